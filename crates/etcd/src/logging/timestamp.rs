//! Wall-clock time as `2006-01-02T15:04:05.000000Z`.

use std::time::SystemTime;

use chrono::{DateTime, SecondsFormat, Utc};

/// Formats a time in UTC with microseconds; times before 1970 are shown as 1970.
pub(super) fn utc(time: SystemTime) -> String {
    DateTime::<Utc>::from(time.max(SystemTime::UNIX_EPOCH))
        .to_rfc3339_opts(SecondsFormat::Micros, true)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn timestamps_are_formatted_as_rfc_3339_with_microseconds() {
        let cases = [
            (0, 0, "1970-01-01T00:00:00.000000Z"),
            (951_782_399, 999_999, "2000-02-28T23:59:59.999999Z"),
            (951_782_400, 1, "2000-02-29T00:00:00.000001Z"),
            (1_709_164_800, 0, "2024-02-29T00:00:00.000000Z"),
            (1_795_337_330, 156_099, "2026-11-22T08:48:50.156099Z"),
            (4_107_542_400, 0, "2100-03-01T00:00:00.000000Z"),
        ];
        for (seconds, micros, text) in cases {
            let time = SystemTime::UNIX_EPOCH + Duration::new(seconds, micros * 1_000);
            assert_eq!(utc(time), text);
        }
    }
}
