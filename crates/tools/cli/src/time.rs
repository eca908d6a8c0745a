//! Times as people type them, and as the tools print them: in the local time zone, with its offset.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use goflag::duration::parse_with_days;
use tz::{DateTime, TimeZone, UtcDateTime};

/// The forms that [`Clock::parse`] accepts, for help and hints.
pub const TIME_FORMS: &str = "2026-12-24T17:59:00Z, '2026-12-24 17:59' (local), 17:59, 'yesterday 17:59', '10 minutes ago', 2h, Unix seconds or the output of date";

const DAY_SECONDS: i64 = 86_400;
const WEEKDAYS: &str = "mon tue wed thu fri sat sun";
const MONTHS: &str = "jan feb mar apr may jun jul aug sep oct nov dec";
/// Values of `TZ` that mean UTC on a system without time zone files.
const UTC_NAMES: [&str; 5] = ["", "UTC", "GMT", "Etc/UTC", "Etc/GMT"];
/// The time zone that applies without `TZ`.
const SYSTEM_ZONE: &str = "/etc/localtime";
const UNITS: [(&[&str], u64); 5] = [
    (&["second", "sec"], 1),
    (&["minute", "min"], 60),
    (&["hour", "hr"], 3_600),
    (&["day"], 86_400),
    (&["week"], 604_800),
];

/// The current time, and the local time zone.
#[derive(Clone, Debug)]
pub struct Clock {
    now_ms: i64,
    zone: TimeZone,
    /// The zone cannot be loaded. Times are then shown in UTC, and need an offset.
    is_zone_unknown: bool,
}

impl Clock {
    /// Reads the system's clock, and its time zone or that of the variable `TZ`.
    #[must_use]
    pub fn local() -> Self {
        let name = std::env::var_os("TZ").unwrap_or_else(|| "localtime".into());
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self::new(now.as_millis().try_into().unwrap_or(i64::MAX), &name.to_string_lossy())
    }

    fn new(now_ms: i64, zone_name: &str) -> Self {
        let zone = TimeZone::from_posix_tz(zone_name).ok();
        let is_zone_unknown = zone.is_none()
            && match zone_name.trim_start_matches(':') {
                "localtime" | SYSTEM_ZONE => !is_absent_or_utc(Path::new(SYSTEM_ZONE)),
                name => !UTC_NAMES.contains(&name),
            };
        Self { now_ms, zone: zone.unwrap_or_else(TimeZone::utc), is_zone_unknown }
    }

    /// Returns the current time in milliseconds since the Unix epoch.
    #[must_use]
    pub fn now_ms(&self) -> i64 {
        self.now_ms
    }

    /// Parses a time into milliseconds since the Unix epoch; see [`TIME_FORMS`].
    ///
    /// # Errors
    /// The text is not a time after 1970, or is a local time that a daylight saving change skips or
    /// repeats, or whose time zone cannot be loaded.
    pub fn parse(&self, text: &str) -> Result<i64, String> {
        let lower = text.trim().trim_matches(['"', ',']).to_lowercase();
        let parsed = match ago(&lower) {
            Some(ago) => i64::try_from(ago.as_millis()).ok().map(|ago| Ok(self.now_ms - ago)),
            None => unix_seconds(&lower)
                .map(Ok)
                .or_else(|| self.absolute(&from_date_command(&lower).unwrap_or(lower))),
        };
        match parsed {
            Some(Ok(unix_ms @ 1..)) => Ok(unix_ms),
            Some(Err(why)) => {
                Err(format!("{text:?} {why}; add its offset, as in 2026-10-25T02:30:00+01:00"))
            }
            Some(Ok(_)) | None => Err(format!("{text:?} is not a time; write {TIME_FORMS}")),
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
        // For a time with an offset, the date is the one at that offset.
        let offset = text.find(':').and_then(|colon| offset_seconds(split_zone(&text[colon..]).1));
        let offset =
            offset.unwrap_or(self.local_time(self.now_ms)?.local_time_type().ut_offset().into());
        let days_ago = |days: i64| {
            let time =
                UtcDateTime::from_timespec(self.now_ms / 1_000 + offset - days * DAY_SECONDS, 0)
                    .ok()?;
            Some((time.year(), time.month(), time.month_day()))
        };
        if let Some((days, rest)) = [(0, "today"), (1, "yesterday")]
            .into_iter()
            .find_map(|(days, word)| Some((days, text.strip_prefix(word)?)))
        {
            return self.on(days_ago(days)?, rest.trim());
        }
        let (date, time) = text.split_once(['t', ' ']).unwrap_or((text, ""));
        if !date.contains(':') {
            let [year, month, day] = date.split(['-', '/']).collect::<Vec<_>>().try_into().ok()?;
            let date = (digits(year, 4..=4)?, digits(month, 1..=2)?, digits(day, 1..=2)?);
            return self.on(date, time.trim());
        }
        // A time of day without a date means its most recent occurrence.
        match self.on(days_ago(0)?, text)? {
            Ok(later) if later > self.now_ms => self.on(days_ago(1)?, text),
            today => Some(today),
        }
    }

    /// Returns a time on a given day; an empty time means the start of the day.
    fn on(
        &self,
        (year, month, day): (i32, u8, u8),
        text: &str,
    ) -> Option<Result<i64, &'static str>> {
        let (time, zone) = split_zone(text);
        let (time, fraction) = time.split_once(['.', ',']).unwrap_or((time, "0"));
        let millis = millis(fraction)?;
        let numbers = time.split(':').map(|it| digits(it, 1..=2)).collect::<Option<Vec<u8>>>();
        let (hour, minute, second) = match numbers.as_deref() {
            _ if text.is_empty() => (0, 0, 0),
            Some(&[hour, minute]) if millis == 0 => (hour, minute, 0),
            Some(&[hour, minute, second]) => (hour, minute, second),
            _ => return None,
        };
        let as_utc = UtcDateTime::new(year, month, day, hour, minute, second, 0).ok()?.unix_time();
        if !zone.is_empty() {
            let Some(offset) = offset_seconds(zone).or_else(|| self.local_offset(zone, as_utc))
            else {
                let is_name = zone.len() > 2 && zone.bytes().all(|it| it.is_ascii_alphabetic());
                return is_name.then_some(Err("has a time zone that is not the local one"));
            };
            return Some(Ok((as_utc - offset) * 1_000 + millis));
        }
        if self.is_zone_unknown {
            return Some(Err(
                "is a local time, but the time zone in TZ or /etc/localtime cannot be loaded",
            ));
        }
        let found =
            DateTime::find(year, month, day, hour, minute, second, 0, self.zone.as_ref()).ok()?;
        let unique = found.unique().ok_or("is skipped or repeated when the clocks change");
        Some(unique.map(|time| time.unix_time() * 1_000 + millis))
    }

    /// Returns the offset for a zone abbreviation, if the local time zone uses it near
    /// `unix_seconds`. Other abbreviations are ambiguous: CST is used in China, Cuba and Chicago.
    fn local_offset(&self, abbreviation: &str, unix_seconds: i64) -> Option<i64> {
        let mut types = [-DAY_SECONDS, DAY_SECONDS]
            .into_iter()
            .flat_map(|shift| self.zone.find_local_time_type(unix_seconds + shift));
        types
            .find(|it| it.time_zone_designation().eq_ignore_ascii_case(abbreviation))
            .map(|it| it.ut_offset().into())
    }
}

fn split_zone(text: &str) -> (&str, &str) {
    let (time, zone) = text.split_at(text.find(['z', 'u', '+', '-', ' ']).unwrap_or(text.len()));
    (time, zone.trim())
}

/// Parses seconds since the Unix epoch into milliseconds. Without `@`, they must have ten digits,
/// because a smaller number is more likely a revision.
fn unix_seconds(text: &str) -> Option<i64> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let seconds: i64 =
        seconds.strip_prefix('@').map_or(digits(seconds, 10..=10), |it| digits(it, 1..=10))?;
    Some(seconds * 1_000 + millis(fraction)?)
}

fn millis(fraction: &str) -> Option<i64> {
    digits::<u128>(fraction, 1..=30)?;
    format!("{fraction:0<3.3}").parse().ok()
}

/// Rewrites what `date` or `date -R` prints in an English locale, such as
/// `thu dec 24 05:59:00 pm cet 2026`, as `2026-12-24 17:59:00 cet`.
fn from_date_command(text: &str) -> Option<String> {
    let mut words: Vec<&str> =
        text.split([',', ' ', '\u{202f}']).filter(|it| !it.is_empty()).collect();
    let mut take = |is_wanted: &dyn Fn(&str) -> bool| {
        words.iter().position(|it| is_wanted(it)).map(|at| words.remove(at))
    };
    let position = |names: &str, word: &str| names.split(' ').position(|name| name == word);
    let month = 1 + position(MONTHS, take(&|it| position(MONTHS, it).is_some())?)?;
    take(&|it| position(WEEKDAYS, it).is_some());
    let day = take(&|it| digits::<u8>(it, 1..=2).is_some())?;
    let year = take(&|it| digits::<u16>(it, 4..=4).is_some())?;
    let (hour, rest) = take(&|it| it.contains(':'))?.split_once(':')?;
    let hour = match (digits::<u8>(hour, 1..=2)?, take(&|it| matches!(it, "am" | "pm"))) {
        (hour, None) => hour,
        (hour @ 1..=12, Some(half)) => hour % 12 + if half == "pm" { 12 } else { 0 },
        _ => return None,
    };
    Some(format!("{year}-{month}-{day} {hour}:{rest} {}", words.join(" ")))
}

/// Parses `now`, `2h`, `90s ago`, `an hour ago` and the like.
fn ago(text: &str) -> Option<Duration> {
    let text = text.strip_suffix("ago").unwrap_or(text).trim().trim_start_matches('-');
    if text == "now" {
        return Some(Duration::ZERO);
    }
    let Some((count, unit)) = text.split_once(' ') else {
        // Require a unit, because a bare number may be meant as a revision.
        return parse_with_days(text).filter(|_| text.ends_with(char::is_alphabetic));
    };
    let unit = unit.trim().strip_suffix('s').unwrap_or(unit.trim());
    let (_, seconds) = UNITS.iter().find(|(names, _)| names.contains(&unit))?;
    let count: u32 = if matches!(count, "a" | "an") { 1 } else { digits(count, 1..=9)? };
    Some(Duration::from_secs(*seconds) * count)
}

fn offset_seconds(zone: &str) -> Option<i64> {
    // Go prints the offset, and then its abbreviation.
    let zone = zone
        .split_once(' ')
        .filter(|(offset, _)| offset.len() == "+0100".len())
        .map_or(zone, |it| it.0);
    if matches!(zone, "z" | "utc" | "gmt") {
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

/// Whether `zone_file` does not exist, or is a link to a UTC zone. In a container image without
/// time zone data, that link can exist although its target does not.
fn is_absent_or_utc(zone_file: &Path) -> bool {
    match zone_file.read_link() {
        Ok(target) => target.ends_with("UTC") || target.ends_with("GMT"),
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 1_798_135_200_000;

    #[test]
    fn an_unknown_time_zone_makes_local_times_fail_to_parse() {
        for (name, is_known) in [
            ("Europe/Berlim", false),
            (":/no/file", false),
            ("", true),
            ("UTC", true),
            (":Etc/UTC", true),
        ] {
            let clock = Clock::new(NOW_MS, name);
            for local in
                ["2026-12-24 17:59", "2026-12-24", "17:59", "yesterday", "Dec 24 17:59 2026"]
            {
                let result = clock.parse(local).map(drop).map_err(|error| error.contains("TZ"));
                assert_eq!(result, if is_known { Ok(()) } else { Err(true) }, "{name} {local}");
            }
            for exact in ["2026-12-24T17:59:00Z", "18:59+01:00", "1m", "1798135140"] {
                assert_eq!(clock.parse(exact), Ok(NOW_MS - 60_000), "{name} {exact}");
            }
        }
    }

    #[test]
    fn a_corrupt_localtime_file_is_not_treated_as_utc() {
        let file = std::env::temp_dir().join(format!("etch-localtime-{}", std::process::id()));
        assert!(is_absent_or_utc(&file));
        for (target, is_utc) in [("/none/Etc/UTC", true), ("/none/Europe/Berlin", false)] {
            std::os::unix::fs::symlink(target, &file).unwrap();
            assert_eq!(is_absent_or_utc(&file), is_utc, "{target}");
            std::fs::remove_file(&file).unwrap();
        }
        std::fs::write(&file, "TZif").unwrap();
        assert!(!is_absent_or_utc(&file));
        std::fs::remove_file(&file).unwrap();
    }

    #[test]
    fn common_time_formats_parse_and_invalid_times_are_refused() {
        let clock = Clock::new(NOW_MS, "CET-1CEST,M3.5.0,M10.5.0/3");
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
            ("06:40+13:00", "2026-12-24T18:40:00.000+01:00"),
            ("07:40+13:00", "2026-12-23T19:40:00.000+01:00"),
            ("today 06:40+13:00", "2026-12-24T18:40:00.000+01:00"),
            ("yesterday 06:40 +13", "2026-12-23T18:40:00.000+01:00"),
            ("23:00-11:00", "2026-12-24T11:00:00.000+01:00"),
            ("Thu Dec 24 17:59:00 UTC 2026", "2026-12-24T18:59:00.000+01:00"),
            ("Fri Dec  4 05:59:00 PM CET 2026", "2026-12-04T17:59:00.000+01:00"),
            ("Thu 24 Dec 2026 12:10:00 AM +03", "2026-12-23T22:10:00.000+01:00"),
            ("Thu, 24 Dec 2026 17:59:00 -0500", "2026-12-24T23:59:00.000+01:00"),
            ("Sun Oct 25 02:30:00 CEST 2026", "2026-10-25T02:30:00.000+02:00"),
            ("Sun Oct 25 02:30:00 CET 2026", "2026-10-25T02:30:00.000+01:00"),
            ("Thu Dec 24 17:59:00 CST 2026", "not the local one"),
            (r#""2026-12-24T17:59:00.123456Z","#, "2026-12-24T18:59:00.123+01:00"),
            ("2026-12-24 17:59:00.5 +0000 UTC", "2026-12-24T18:59:00.500+01:00"),
            ("2026/12/24 17:59:00", "2026-12-24T17:59:00.000+01:00"),
            ("1798135140", "2026-12-24T18:59:00.000+01:00"),
            ("@1798135140.25", "2026-12-24T18:59:00.250+01:00"),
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
            "Dec 24 2026 13:00 pm",
            "1798135140000",
            "2 months ago",
            "17:59+é1",
            "999999 weeks ago",
        ] {
            assert!(
                clock.parse(text).is_err_and(|error| error.contains("is not a time")),
                "{text}"
            );
        }
    }
}
