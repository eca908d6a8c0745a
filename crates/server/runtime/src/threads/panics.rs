//! Counts the panics that the process has survived.
//!
//! A panic in the archive, DNS, the console, tracing or a request ends only that part. The operator
//! must still learn of it, so the count goes into the metrics and the member's report.

use std::sync::atomic::{AtomicU64, Ordering};

static PANICS: AtomicU64 = AtomicU64::new(0);

/// Counts a panic. The panic hook of the process calls this.
pub fn count_panic() {
    PANICS.fetch_add(1, Ordering::Relaxed);
}

/// Returns the number of panics since the process started.
#[must_use]
pub fn panic_count() -> u64 {
    PANICS.load(Ordering::Relaxed)
}
