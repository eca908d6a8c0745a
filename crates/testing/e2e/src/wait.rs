//! Waits for conditions, with a timeout.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Maximum time for a response or a change of state, even on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Calls `probe` until it returns a value, or returns `None` after `timeout`.
pub fn until<T>(timeout: Duration, probe: impl FnMut() -> Option<T>) -> Option<T> {
    poll_every(POLL_INTERVAL, timeout, probe)
}

/// Like [`until`], with a longer interval for a check that is expensive.
pub fn poll_every<T>(
    interval: Duration,
    timeout: Duration,
    mut probe: impl FnMut() -> Option<T>,
) -> Option<T> {
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(found) = probe() {
            return Some(found);
        }
        if Instant::now() >= deadline {
            return None;
        }
        std::thread::sleep(interval);
    }
}

/// Like [`until`], but fails the test if `timeout` passes. The failure message contains `what`.
///
/// # Panics
/// If `timeout` has passed.
#[track_caller]
pub fn eventually<T>(what: &str, timeout: Duration, probe: impl FnMut() -> Option<T>) -> T {
    match until(timeout, probe) {
        Some(found) => found,
        None => panic!("after {timeout:?}, still waiting for: {what}"),
    }
}

/// Estimates how long `count` consecutive requests currently take on this machine, by making a
/// hundred of them. Tests use the estimate to choose a deadline that a busy machine can also meet.
pub fn time_for<T>(count: usize, mut request: impl FnMut() -> T) -> Duration {
    const TRIED: usize = 100;
    let began = Instant::now();
    for _ in 0..TRIED {
        let _ = request();
    }
    began.elapsed() * u32::try_from(count.div_ceil(TRIED)).unwrap_or(u32::MAX)
}

/// Lets a mock server take as long as a slow network would. A test never waits for a result this way.
pub fn simulate_latency(latency: Duration) {
    std::thread::sleep(latency);
}

/// Sets a flag when it is dropped, even if the test fails. Without this, threads that run until the
/// flag is set would keep a failed test running forever.
#[must_use]
pub struct SetAtEnd<'a>(pub &'a AtomicBool);

impl Drop for SetAtEnd<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
