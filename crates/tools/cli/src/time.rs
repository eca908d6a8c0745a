//! Times as people type them, and as the tools print them: in the local time zone, with its offset.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use config::duration::parse_with_days;
use tz::{DateTime, TimeZone, UtcDateTime};

/// The forms that [`Clock::parse`] accepts, for help and hints.
pub const TIME_FORMS: &str = "2026-12-24T17:59:00Z, '2026-12-24 17:59' (local), 17:59, 'yesterday 17:59', '10 minutes ago' or 2h";

const DAY_MS: i64 = 86_400_000;
const UNITS: [(&[&str], u64); 5] = [
    (&["second", "sec"], 1),
    (&["minute", "min"], 60),
    (&["hour", "hr"], 3_600),
    (&["day"], 86_400),
    (&["week"], 604_800),
];

/// The present time, and the local time zone.
#[derive(Clone, Debug)]
pub struct Clock {
    now_ms: i64,
    zone: TimeZone,
}

impl Clock {
    /// Reads the system's clock, and its time zone or that of the variable `TZ`.
    #[must_use]
    pub fn local() -> Self {
        let zone = std::env::var("TZ")
            .map_or_else(|_| TimeZone::local(), |it| TimeZone::from_posix_tz(&it));
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            now_ms: now.as_millis().try_into().unwrap_or(i64::MAX),
            zone: zone.unwrap_or_else(|_| TimeZone::utc()),
        }
    }

    /// Returns the present time in milliseconds since the Unix epoch.
    #[must_use]
    pub fn now_ms(&self) -> i64 {
        self.now_ms
    }

    /// Parses a time into milliseconds since the Unix epoch; see [`TIME_FORMS`].
    ///
    /// # Errors
    /// The text is no time after 1970, or a local time that a change of the clocks skips or repeats.
    pub fn parse(&self, text: &str) -> Result<i64, String> {
        let lower = text.trim().to_lowercase();
        let parsed = match ago(&lower) {
            Some(ago) => i64::try_from(ago.as_millis()).ok().map(|ago| Ok(self.now_ms - ago)),
            None => self.absolute(&lower),
        };
        match parsed {
            Some(Ok(unix_ms @ 1..)) => Ok(unix_ms),
            Some(Err(why)) => {
                Err(format!("{text:?} {why}; add its offset, as in 2026-10-25T02:30:00+01:00"))
            }
            Some(Ok(_)) | None => Err(format!("{text:?} is no time; write {TIME_FORMS}")),
        }
    }

    /// Formats a time as RFC 3339 with milliseconds, which [`Clock::parse`] reads back.
    #[must_use]
    pub fn show(&self, unix_ms: i64) -> String {
        let Some(time) = self.local_time(unix_ms) else { return format!("@{unix_ms}ms") };
        let (year, month, day) = (time.year(), time.month(), time.month_day());
        let (hour, minute, second, millis) =
            (time.hour(), time.minute(), time.second(), unix_ms.rem_euclid(1_000));
        let offset = match time.local_time_type().ut_offset() / 60 {
            0 => "Z".to_owned(),
            minutes => format!(
                "{}{:02}:{:02}",
                if minutes < 0 { '-' } else { '+' },
                minutes.abs() / 60,
                minutes.abs() % 60
            ),
        };
        format!(
            "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millis:03}{offset}"
        )
    }

    fn local_time(&self, unix_ms: i64) -> Option<DateTime> {
        DateTime::from_timespec(unix_ms.div_euclid(1_000), 0, self.zone.as_ref()).ok()
    }

    fn absolute(&self, text: &str) -> Option<Result<i64, &'static str>> {
        let days_ago = |days: i64| {
            self.local_time(self.now_ms - days * DAY_MS)
                .map(|it| (it.year(), it.month(), it.month_day()))
        };
        if let Some((days, rest)) = [(0, "today"), (1, "yesterday")]
            .into_iter()
            .find_map(|(days, word)| Some((days, text.strip_prefix(word)?)))
        {
            return self.on(days_ago(days)?, rest.trim());
        }
        let (date, time) = text.split_once(['t', ' ']).unwrap_or((text, ""));
        if !date.contains(':') {
            let [year, month, day] = date.split('-').collect::<Vec<_>>().try_into().ok()?;
            let date = (digits(year, 4..=4)?, digits(month, 1..=2)?, digits(day, 1..=2)?);
            return self.on(date, time.trim());
        }
        // A time of day alone is the last one that has passed.
        match self.on(days_ago(0)?, text)? {
            Ok(later) if later > self.now_ms => self.on(days_ago(1)?, text),
            today => Some(today),
        }
    }

    /// Returns a time of a day; an empty one is its start.
    fn on(
        &self,
        (year, month, day): (i32, u8, u8),
        text: &str,
    ) -> Option<Result<i64, &'static str>> {
        let (time, zone) =
            text.split_at(text.find(['z', 'u', '+', '-', ' ']).unwrap_or(text.len()));
        let (time, fraction) = time.split_once(['.', ',']).unwrap_or((time, "0"));
        digits::<u128>(fraction, 1..=30)?;
        let millis: i64 = format!("{fraction:0<3.3}").parse().ok()?;
        let numbers = time.split(':').map(|it| digits(it, 1..=2)).collect::<Option<Vec<u8>>>();
        let (hour, minute, second) = match numbers.as_deref() {
            _ if text.is_empty() => (0, 0, 0),
            Some(&[hour, minute]) if millis == 0 => (hour, minute, 0),
            Some(&[hour, minute, second]) => (hour, minute, second),
            _ => return None,
        };
        let as_utc = UtcDateTime::new(year, month, day, hour, minute, second, 0).ok()?.unix_time();
        if !zone.is_empty() {
            return Some(Ok((as_utc - offset_seconds(zone.trim())?) * 1_000 + millis));
        }
        let found =
            DateTime::find(year, month, day, hour, minute, second, 0, self.zone.as_ref()).ok()?;
        let unique = found.unique().ok_or("is skipped or repeated when the clocks change");
        Some(unique.map(|time| time.unix_time() * 1_000 + millis))
    }
}

/// Parses `now`, `2h`, `90s ago`, `an hour ago` and the like.
fn ago(text: &str) -> Option<Duration> {
    let text = text.strip_suffix("ago").unwrap_or(text).trim().trim_start_matches('-');
    if text == "now" {
        return Some(Duration::ZERO);
    }
    let Some((count, unit)) = text.split_once(' ') else {
        // A number alone may be meant as a revision.
        return parse_with_days(text).filter(|_| text.ends_with(char::is_alphabetic));
    };
    let unit = unit.trim().strip_suffix('s').unwrap_or(unit.trim());
    let (_, seconds) = UNITS.iter().find(|(names, _)| names.contains(&unit))?;
    let count: u32 = if matches!(count, "a" | "an") { 1 } else { digits(count, 1..=9)? };
    Some(Duration::from_secs(*seconds) * count)
}

fn offset_seconds(zone: &str) -> Option<i64> {
    if matches!(zone, "z" | "utc") {
        return Some(0);
    }
    let (sign, rest) =
        zone.strip_prefix('+').map(|it| (1, it)).or(zone.strip_prefix('-').map(|it| (-1, it)))?;
    let (hours, minutes) = rest.split_at_checked(2)?;
    let minutes = if minutes.is_empty() {
        0
    } else {
        digits(minutes.strip_prefix(':').unwrap_or(minutes), 2..=2)?
    };
    let hours: i64 = digits(hours, 2..=2)?;
    (hours < 24 && minutes < 60).then_some(sign * (hours * 60 + minutes) * 60)
}

fn digits<T: std::str::FromStr>(text: &str, count: std::ops::RangeInclusive<usize>) -> Option<T> {
    let is_number = count.contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| text.parse().ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_as_people_type_them() {
        let zone = TimeZone::from_posix_tz("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let clock = Clock { now_ms: 1_798_135_200_000, zone };
        for (text, expected) in [
            ("now", "2026-12-24T19:00:00.000+01:00"),
            ("2026-12-24T17:59:00Z", "2026-12-24T18:59:00.000+01:00"),
            ("2026-12-24t17:59:00.123456789-05:30", "2026-12-25T00:29:00.123+01:00"),
            ("2026-12-24 17:59:00 +0800", "2026-12-24T10:59:00.000+01:00"),
            (" 2026-12-24 17:59 UTC", "2026-12-24T18:59:00.000+01:00"),
            ("2026-07-01 17:59:01,5", "2026-07-01T17:59:01.500+02:00"),
            ("2026-12-24", "2026-12-24T00:00:00.000+01:00"),
            ("9:05", "2026-12-24T09:05:00.000+01:00"),
            ("23:30", "2026-12-23T23:30:00.000+01:00"),
            ("17:59 utc", "2026-12-24T18:59:00.000+01:00"),
            ("Yesterday 17:59", "2026-12-23T17:59:00.000+01:00"),
            ("10 minutes ago", "2026-12-24T18:50:00.000+01:00"),
            ("an hour ago", "2026-12-24T18:00:00.000+01:00"),
            ("2h", "2026-12-24T17:00:00.000+01:00"),
            ("1d1h30m ago", "2026-12-23T17:30:00.000+01:00"),
            ("2026-10-25 02:30", "is skipped or repeated"),
            ("2026-03-29 02:30", "is skipped or repeated"),
        ] {
            let shown = clock.parse(text).map_or_else(|error| error, |unix_ms| clock.show(unix_ms));
            assert!(shown.contains(expected), "{text}: {shown}");
            assert!(
                clock.parse(text).is_err() || clock.parse(&shown) == clock.parse(text),
                "{text}"
            );
        }
        for text in [
            "",
            "0",
            "42",
            "24.12.2026",
            "12/24/2026",
            "2026-02-30",
            "25:00",
            "17:59 cet",
            "2 months ago",
            "17:59+é1",
            "999999 weeks ago",
        ] {
            assert!(clock.parse(text).is_err_and(|error| error.contains("is no time")), "{text}");
        }
    }
}
