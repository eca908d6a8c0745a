//! The number of cores for which the process sizes its thread pools.

use std::sync::OnceLock;

/// Each busy core costs thread stacks, allocator pages and the requests that its threads work on.
const BYTES_PER_CORE: u64 = 64 << 20;
/// Limit for any setting, because some tables have a row for each core.
const CORES_MAX: usize = 1024;

static CHOSEN: OnceLock<Cores> = OnceLock::new();

/// How many cores the process uses, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cores {
    /// From 1 to 1,024.
    pub count: usize,
    /// What has decided the count, for the log.
    pub source: &'static str,
}

/// Returns the number of cores for which to size a thread pool: at least 1, and always the same.
#[must_use]
pub fn cores() -> usize {
    let chosen = CHOSEN.get().copied();
    chosen.unwrap_or_else(|| choose_cores(0, crate::memory_limit().unwrap_or(u64::MAX))).count
}

/// Sets the result of [`cores`] to `flag`. If that is 0, takes `GOMAXPROCS` or else the visible
/// cores, and lowers a number above 2 to one for each 64 MiB of `memory_bytes`.
///
/// Only the first call of either function decides; later ones return its choice.
pub fn choose_cores(flag: usize, memory_bytes: u64) -> Cores {
    *CHOSEN.get_or_init(|| {
        let visible = std::thread::available_parallelism().map_or(1, usize::from);
        let variable = std::env::var("GOMAXPROCS").unwrap_or_default();
        choose(flag, &variable, visible, memory_bytes)
    })
}

fn choose(flag: usize, variable: &str, visible: usize, memory_bytes: u64) -> Cores {
    // Go ignores all but a positive 32-bit number.
    let (wanted, source) = match variable.parse::<i32>().map(usize::try_from) {
        Ok(Ok(count @ 1..)) => (count, "GOMAXPROCS"),
        _ => (visible, "visible cores"),
    };
    let affordable = usize::try_from(memory_bytes / BYTES_PER_CORE).unwrap_or(usize::MAX).max(2);
    let (count, source) = match flag {
        0 if wanted > affordable => (affordable, "memory limit"),
        0 => (wanted, source),
        _ => (flag, "flag"),
    };
    Cores { count: count.min(CORES_MAX), source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_limit_caps_the_core_count_unless_the_flag_is_set() {
        for (flag, variable, visible, mib, count, source) in [
            (0, "", 64, 4096, 64, "visible cores"),
            (0, "", 64, 512, 8, "memory limit"),
            (0, "", 64, 32, 2, "memory limit"),
            (0, "", 1, 32, 1, "visible cores"),
            (0, "1", 64, 512, 1, "GOMAXPROCS"),
            (0, "6", 2, 512, 6, "GOMAXPROCS"),
            (0, "64", 2, 512, 8, "memory limit"),
            (16, "4", 2, 512, 16, "flag"),
            (usize::MAX, "", 2, 512, CORES_MAX, "flag"),
        ] {
            assert_eq!(choose(flag, variable, visible, mib << 20), Cores { count, source });
        }
    }

    #[test]
    fn an_invalid_gomaxprocs_is_ignored() {
        for variable in ["0", "-1", "1.5", "500m", " 4", "0x4", "2147483648"] {
            assert_eq!(choose(0, variable, 3, u64::MAX).count, 3, "{variable}");
        }
    }
}
