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
    let (year, month, day) = date(seconds.div_euclid(86_400));
    let second = seconds.rem_euclid(86_400);
    let (hour, minute, second) = (second / 3600, second / 60 % 60, second % 60);
    let fraction = micros.map(|micros| format!(".{micros:06}")).unwrap_or_default();
    Some(format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}{fraction}Z"))
}

/// Converts days since 1970 to year, month and day. The calculation starts each year in March, so that a leap day is
/// the last day of a year.
fn date(days: i64) -> (i64, i64, i64) {
    const DAYS_OF_400_YEARS: i64 = 146_097;
    let days = days + 719_468;
    let (era, day) = (days.div_euclid(DAYS_OF_400_YEARS), days.rem_euclid(DAYS_OF_400_YEARS));
    let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
    let day_of_year = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month + 2) / 5 + 1;
    let month = if month < 10 { month + 3 } else { month - 9 };
    (year + era * 400 + i64::from(month <= 2), month, day)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times() {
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
