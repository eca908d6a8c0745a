//! Number conversions that cannot fail for the values of this crate.

use std::time::Duration;

/// Converts a count to a floating-point number. The result is exact below 2^53, and rounded above.
pub(crate) fn float(count: u64) -> f64 {
    count as f64
}

/// Converts an index or a size to `usize`. Only 64-bit machines are supported.
pub(crate) fn size(count: u64) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

/// Converts the size of something in memory to `u64`.
pub(crate) fn count(size: usize) -> u64 {
    u64::try_from(size).unwrap_or(u64::MAX)
}

/// Converts a duration to nanoseconds; up to 584 years fit.
pub(crate) fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Returns the integer part of a non-negative number.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "saturates, and there is no other conversion"
)]
pub(crate) fn whole(value: f64) -> u64 {
    value.max(0.0) as u64
}

/// Returns `part / whole`, or 0 if `whole` is 0.
pub(crate) fn per(part: f64, whole: u64) -> f64 {
    if whole == 0 { 0.0 } else { part / float(whole) }
}
