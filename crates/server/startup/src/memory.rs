//! Finds the memory that the process may use, divides it, and follows changes of the limit.
//!
//! Source:     docs/guides/maintenance.md.

use std::time::Duration;

use config::Config;
use runtime::{Handle, MemoryBudget, StoreLimits};

/// The most that values use by default. The page cache serves further ones almost as fast, and the
/// system can take its memory back.
const VALUES_DEFAULT_BYTES_MAX: u64 = 256 << 20;
/// The memory that is assumed if no limit can be read.
const UNKNOWN_BYTES: u64 = 4 << 30;
/// How often the limit is read again. Nothing reports a change.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const SOFT_LIMIT_VARIABLE: &str = "GOMEMLIMIT";

/// The memory settings of a member, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Memory {
    /// What the process may use. Requests that would exceed it wait or are rejected.
    pub(crate) limit_bytes: u64,
    /// `GOMEMLIMIT`. Go exceeds it rather than fail, so it only sizes caches.
    soft_bytes: u64,
    /// `--value-memory-bytes`.
    value_flag: u64,
}

impl Memory {
    /// Reads the limit, unless `--memory-limit-bytes` sets it.
    pub(crate) fn of(config: &Config) -> Self {
        let limit_bytes = match config.flags.memory_limit_bytes {
            0 => platform::memory_limit().unwrap_or(UNKNOWN_BYTES),
            bytes => bytes,
        };
        let soft_bytes = soft_limit().unwrap_or(u64::MAX);
        Self { limit_bytes, soft_bytes, value_flag: config.flags.value_memory_bytes }
    }

    /// Returns the memory for current values.
    pub(crate) fn value_bytes(self) -> usize {
        let share = self.limit_bytes.min(self.soft_bytes) / MemoryBudget::VALUES_DIVISOR as u64;
        let bytes = match self.value_flag {
            0 => share.min(VALUES_DEFAULT_BYTES_MAX),
            bytes => bytes,
        };
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    pub(crate) fn store_limits(self) -> StoreLimits {
        self.budget().store_limits(self.value_bytes(), types::limits::DELETE_AT_ONCE_KEYS)
    }

    /// Keeps freed memory from taking the process beyond this limit.
    pub(crate) fn guard(self) {
        runtime::guard_memory(self.budget().total_bytes);
    }

    pub(crate) fn budget(self) -> MemoryBudget {
        MemoryBudget::of(self.limit_bytes).with_soft_limit(self.soft_bytes)
    }
}

/// Fits the member to the limit of its machine or container, now and whenever that changes.
pub(crate) async fn follow_limit(handle: Handle, config: Config) {
    if soft_limit().is_none() {
        tracing::warn!(
            "ignored {SOFT_LIMIT_VARIABLE}: expected off, or a whole number with an optional unit \
             (B, KiB, MiB, GiB or TiB)"
        );
    }

    // Loading the data may have taken minutes since the limit was first read.
    let mut memory = Memory::of(&config);
    loop {
        let limit_bytes = memory.limit_bytes;
        let value_bytes = memory.value_bytes();
        handle.resize(memory.budget(), value_bytes);
        memory.guard();
        tracing::info!(limit_bytes, value_bytes, "set the memory limit");

        // A limit from the flag never changes.
        if config.flags.memory_limit_bytes > 0 {
            return;
        }

        while memory.limit_bytes == limit_bytes {
            tokio::select! {
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
                _ = handle.stopped() => return,
            }
            memory.limit_bytes = platform::memory_limit().unwrap_or(limit_bytes);
        }
    }
}

/// Returns `None` if the variable is invalid, and `u64::MAX` if it sets no limit.
fn soft_limit() -> Option<u64> {
    parse_soft_limit(std::env::var_os(SOFT_LIMIT_VARIABLE).unwrap_or_default().to_str()?)
}

fn parse_soft_limit(text: &str) -> Option<u64> {
    if matches!(text, "" | "off") {
        return Some(u64::MAX);
    }

    let digit_count = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at(digit_count);
    let shift = match unit {
        "" | "B" => 0,
        "KiB" => 10,
        "MiB" => 20,
        "GiB" => 30,
        "TiB" => 40,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(1 << shift)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_soft_limit_has_the_syntax_of_go() {
        for (text, expected) in [
            ("", Some(u64::MAX)),
            ("off", Some(u64::MAX)),
            ("1000", Some(1000)),
            ("7B", Some(7)),
            ("512MiB", Some(512 << 20)),
            ("2TiB", Some(2 << 40)),
            ("512MB", None),
            ("1.5GiB", None),
            ("-1", None),
            ("GiB", None),
            ("99999999999TiB", None),
        ] {
            assert_eq!(parse_soft_limit(text), expected, "{text}");
        }
    }
}
