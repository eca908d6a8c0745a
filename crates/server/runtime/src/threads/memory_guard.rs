//! Keeps freed memory from taking the process beyond its limit.
//!
//! The allocator returns memory a second after it was freed, and often takes new memory meanwhile.
//! A start or a snapshot frees more in that second than a small member has to spare.
//!
//! Owns:       the thread `memory-guard`.
//! Never:      wakes by the wall clock.
//! Source:     docs/decisions/0021-allocator-and-instructions.md.

use std::sync::Once;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// The most new memory that the process can fill in a second of CPU time.
const GROWTH_BYTES_PER_SECOND: f64 = 2e9;
/// The least CPU time between two checks.
const INTERVAL_MIN: Duration = Duration::from_millis(10);
/// The most CPU time between two checks, because the limit may be lowered.
const INTERVAL_MAX: Duration = Duration::from_secs(1);

static LIMIT_BYTES: AtomicUsize = AtomicUsize::new(usize::MAX);

/// From now on, returns freed memory at once while the process uses over three quarters of
/// `limit_bytes`. A later call changes the limit.
pub fn guard_memory(limit_bytes: usize) {
    static START: Once = Once::new();

    LIMIT_BYTES.store(limit_bytes, Ordering::Relaxed);
    START.call_once(|| {
        if let Err(error) = std::thread::Builder::new().name("memory-guard".to_owned()).spawn(run) {
            tracing::warn!(%error, "freed memory will be released late, also near the limit");
        }
    });
}

fn run() {
    while let Some(resident_bytes) = platform::resident_bytes() {
        let threshold_bytes = LIMIT_BYTES.load(Ordering::Relaxed) / 4 * 3;
        let left_bytes = threshold_bytes.saturating_sub(resident_bytes);
        if left_bytes == 0 {
            shares::trim();
        }

        // Sleep for as long as the process needs, at worst, to reach the threshold.
        #[expect(clippy::cast_precision_loss, reason = "the result is an estimate")]
        let interval = Duration::from_secs_f64(left_bytes as f64 / GROWTH_BYTES_PER_SECOND);
        platform::wait_for_cpu_time(interval.clamp(INTERVAL_MIN, INTERVAL_MAX));
    }
}
