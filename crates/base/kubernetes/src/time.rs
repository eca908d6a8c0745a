//! Formats times according to RFC 3339.

/// Go's zero time, which is the first second of the year 1. It means that no time is set.
const NEVER: i64 = -62_135_596_800;
/// The last second of the year 9999.
const LAST: i64 = 253_402_300_799;

/// Formats a time in UTC, with microseconds if they are given. `None` if the seconds are Go's zero time or out of
/// range.
pub(crate) fn rfc3339(seconds: i64, micros: Option<u32>) -> Option<String> {
    if !(NEVER + 1..=LAST).contains(&seconds) {
        return None;
    }
    let time = chrono::DateTime::from_timestamp(seconds, 0)?.format("%FT%T");
    let fraction = micros.map(|micros| format!(".{micros:06}")).unwrap_or_default();
    Some(format!("{time}{fraction}Z"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_as_rfc3339() {
        for (seconds, micros, expected) in [
            (0, None, Some("1970-01-01T00:00:00Z")),
            (951_782_400, None, Some("2000-02-29T00:00:00Z")),
            (1_709_251_199, Some(7), Some("2024-02-29T23:59:59.000007Z")),
            (-1, None, Some("1969-12-31T23:59:59Z")),
            (NEVER + 1, None, Some("0001-01-01T00:00:01Z")),
            (LAST, None, Some("9999-12-31T23:59:59Z")),
            (NEVER, None, None),
            (i64::MIN, None, None),
            (i64::MAX, None, None),
        ] {
            assert_eq!(rfc3339(seconds, micros).as_deref(), expected);
        }
    }
}
