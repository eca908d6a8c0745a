//! Expiration times of v2 keys, in Unix nanoseconds.
//!
//! Never:      reads the clock.
//! Source:     etcd 3.4's v2 API.

pub use gojson::time::{format, parse};

const SECOND: i64 = 1_000_000_000;

/// Go's zero time, which means "no expiration" in snapshots.
pub const GO_ZERO: &str = "0001-01-01T00:00:00Z";

/// Seconds until `expiration`, rounded up; zero or negative if it has passed. As in Go, the
/// difference saturates if it does not fit into an `i64` of nanoseconds.
#[must_use]
pub fn ttl_seconds(expiration: i64, now: i64) -> i64 {
    let left = expiration.saturating_sub(now);
    left / SECOND + i64::from(left % SECOND > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ttl_rounds_up() {
        let cases = [
            (100 * SECOND, 0, 100),
            (100 * SECOND, 1, 100),
            (100 * SECOND, SECOND, 99),
            (5, 5, 0),
            (0, SECOND / 2, 0),
            (0, SECOND, -1),
            (0, SECOND * 3 / 2, -1),
            (i64::MAX, i64::MIN, 9_223_372_037),
            (i64::MIN, i64::MAX, -9_223_372_036),
        ];
        for (expiration, now, expected) in cases {
            assert_eq!(ttl_seconds(expiration, now), expected, "{expiration} {now}");
        }
    }
}
