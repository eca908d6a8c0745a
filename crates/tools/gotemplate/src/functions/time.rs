//! The clock, and the methods and layouts of Go's `time.Time`.

use std::rc::Rc;
use std::sync::LazyLock;

use tz::{DateTime, LocalTimeType, TimeZone, UtcDateTime};

use super::{Args, Function, function};
use crate::limits::append;
use crate::value::Type::{Int, Text};
use crate::value::{Code, Outcome, Value};

const SECOND_NANOS: i128 = 1_000_000_000;
/// Seconds from Go's zero time (year 1) to the Unix epoch.
const EPOCH_SECONDS: i128 = 62_135_596_800;
const MONTHS: &str =
    "January February March April May June July August September October November December";
const WEEKDAYS: &str = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday";

/// The tokens of a layout. Among those with a common prefix, longer ones come first.
const TOKENS: &str = "January Jan Monday Mon MST 002 01 02 03 04 05 06 15 1 2006 2 __2 _2 3 4 5 \
    PM pm -070000 -07:00:00 -0700 -07:00 -07 Z070000 Z07:00:00 Z0700 Z07:00 Z07";

static LOCAL: LazyLock<TimeZone> = LazyLock::new(|| {
    let zone =
        std::env::var("TZ").map_or_else(|_| TimeZone::local(), |it| TimeZone::from_posix_tz(&it));
    zone.unwrap_or_else(|_| TimeZone::utc())
});

pub(super) const METHODS: &[Function] = &[
    function("Format", &[Text], |_, a| Value::text(format(&this(a)?, a.text(1))?)),
    function("String", &[], |_, a| Value::text(default_text(&this(a)?))),
    function("Unix", &[], |_, a| since_1970(a, SECOND_NANOS)),
    function("UnixMilli", &[], |_, a| since_1970(a, 1_000_000)),
    function("UnixMicro", &[], |_, a| since_1970(a, 1000)),
    function("UnixNano", &[], |_, a| since_1970(a, 1)),
    function("UTC", &[], |_, a| at(this(a)?.total_nanoseconds(), None)),
    function("Local", &[], |_, a| at(this(a)?.total_nanoseconds(), Some(&LOCAL))),
    function("Year", &[], |_, a| Ok(Value::Int(this(a)?.year().into()))),
    function("Month", &[], |_, a| Ok(Value::Coded(this(a)?.month().into(), Code::Month))),
    function("Day", &[], |_, a| Ok(Value::Int(this(a)?.month_day().into()))),
    function("Weekday", &[], |_, a| Ok(Value::Coded(this(a)?.week_day().into(), Code::Weekday))),
    function("YearDay", &[], |_, a| Ok(Value::Int(i64::from(this(a)?.year_day()) + 1))),
    function("Hour", &[], |_, a| Ok(Value::Int(this(a)?.hour().into()))),
    function("Minute", &[], |_, a| Ok(Value::Int(this(a)?.minute().into()))),
    function("Second", &[], |_, a| Ok(Value::Int(this(a)?.second().into()))),
    function("Nanosecond", &[], |_, a| Ok(Value::Int(this(a)?.nanoseconds().into()))),
    function("Add", &[Int], |_, a| moved(&this(a)?, a.int(1).into())),
    function("AddDate", &[Int, Int, Int], |_, a| add_date(a)),
    function("Truncate", &[Int], |_, a| {
        let since_year_1 = this(a)?.total_nanoseconds() + EPOCH_SECONDS * SECOND_NANOS;
        moved(&this(a)?, -since_year_1.rem_euclid(a.int(1).max(1).into()))
    }),
];

/// The methods of a month and a weekday.
pub(super) const METHODS_OF_NAMES: &[Function] =
    &[function("String", &[], |_, a| Value::text(crate::format::print(a.0)?))];

fn this(args: Args) -> Result<DateTime, String> {
    if let Value::Time(time) = &args.0[0] { Ok(**time) } else { Err("not a time".to_owned()) }
}

/// The time this many nanoseconds after 1970, in UTC if there is no zone.
fn at(nanos: i128, zone: Option<&TimeZone>) -> Outcome {
    let time = match zone {
        Some(zone) => DateTime::from_total_nanoseconds(nanos, zone.as_ref()),
        None => DateTime::from_total_nanoseconds_and_local(nanos, LocalTimeType::utc()),
    };
    Ok(Value::Time(Rc::new(time.map_err(|error| error.to_string())?)))
}

fn now_nanos() -> Result<i128, String> {
    UtcDateTime::now().map(|now| now.total_nanoseconds()).map_err(|error| error.to_string())
}

pub(super) fn now() -> Outcome {
    at(now_nanos()?, Some(&LOCAL))
}

/// consul-template's `timestamp`, with a layout, `"unix"` or nothing. It is in UTC.
pub(super) fn timestamp(args: &[Value]) -> Outcome {
    let now = this(Args(&[at(now_nanos()?, None)?]))?;
    match args {
        [] => Value::text(format(&now, b"2006-01-02T15:04:05Z07:00")?),
        [layout] if layout.bytes() == "unix" => Value::text(now.unix_time().to_string()),
        [layout] => Value::text(format(&now, layout.bytes())?),
        _ => Err(format!("wrong number of arguments, expected 0 or 1, but got {}", args.len())),
    }
}

fn since_1970(args: Args, unit_nanos: i128) -> Outcome {
    let count = this(args)?.total_nanoseconds().div_euclid(unit_nanos);
    Ok(Value::Int(i64::try_from(count).map_err(|_| "the time is too far from 1970")?))
}

fn zone_of(time: &DateTime) -> Option<&'static TimeZone> {
    (*time.local_time_type() != LocalTimeType::utc()).then(|| &*LOCAL)
}

fn moved(time: &DateTime, nanos: i128) -> Outcome {
    at(time.total_nanoseconds() + nanos, zone_of(time))
}

/// Days beyond the end of a month roll over into the next; the time of day is unchanged.
fn add_date(args: Args) -> Outcome {
    let time = this(args)?;
    let [years, months, days] = [1, 2, 3].map(|index| i128::from(args.int(index)));
    let first_of = |months: i128| {
        let (year, month) = (months.div_euclid(12).try_into().ok()?, months.rem_euclid(12) + 1);
        Some(
            UtcDateTime::new(year, month.try_into().ok()?, 1, 0, 0, 0, 0).ok()?.total_nanoseconds(),
        )
    };
    let now = i128::from(time.year()) * 12 + i128::from(time.month()) - 1;
    let (from, to) =
        first_of(now).zip(first_of(now + years * 12 + months)).ok_or("no such year")?;
    let nanos = to - from + days * 86_400 * SECOND_NANOS;
    let offset = |time: &DateTime| i128::from(time.local_time_type().ut_offset()) * SECOND_NANOS;
    let guess = this(Args(&[moved(&time, nanos)?]))?;
    moved(&time, nanos + offset(&time) - offset(&guess))
}

/// The name of a month or a weekday.
pub(crate) fn name(number: i64, code: Code) -> String {
    let (names, first) = if code == Code::Month { (MONTHS, 1) } else { (WEEKDAYS, 0) };
    let name = usize::try_from(number - first).ok().and_then(|index| names.split(' ').nth(index));
    name.map_or_else(|| format!("%!Month({number})"), str::to_owned)
}

pub(crate) fn default_text(time: &DateTime) -> Vec<u8> {
    format(time, b"2006-01-02 15:04:05.999999999 -0700 MST").unwrap_or_default()
}

pub(super) fn json_text(time: &DateTime) -> Vec<u8> {
    format(time, b"2006-01-02T15:04:05.999999999Z07:00").unwrap_or_default()
}

fn format(time: &DateTime, mut layout: &[u8]) -> Result<Vec<u8>, String> {
    let mut out = Vec::new();
    while !layout.is_empty() {
        let is_token = |token: &&str| match layout.strip_prefix(token.as_bytes()) {
            // "Month" and "Janet" are not layout tokens, and "_2006" is a year.
            Some([b'a'..=b'z', ..]) if matches!(*token, "Jan" | "Mon") => false,
            Some(rest) => !(*token == "_2" && rest.starts_with(b"006")),
            None => false,
        };
        let found = TOKENS.split(' ').find(is_token).map(|token| (token.len(), part(time, token)));
        let found = found.or_else(|| fraction(time, layout));
        let (length, text) = found.as_ref().map_or((1, &layout[..1]), |it| (it.0, it.1.as_bytes()));
        append(&mut out, text)?;
        layout = &layout[length..];
    }
    Ok(out)
}

fn part(time: &DateTime, token: &str) -> String {
    let month = || name(time.month().into(), Code::Month);
    let weekday = || name(time.week_day().into(), Code::Weekday);
    let zone = time.local_time_type();
    let number = match token {
        "January" => return month(),
        "Jan" => return month()[..3].to_owned(),
        "Monday" => return weekday(),
        "Mon" => return weekday()[..3].to_owned(),
        "MST" if zone.time_zone_designation().is_empty() => return "UTC".to_owned(),
        "MST" => return zone.time_zone_designation().to_owned(),
        "PM" | "pm" if time.hour() >= 12 => return token.to_owned(),
        "PM" | "pm" => return token.replace('P', "A").replace('p', "a"),
        "2006" if time.year() < 0 => return format!("{:05}", time.year()),
        "2006" => time.year(),
        "06" => time.year().max(0) % 100,
        "01" | "1" => time.month().into(),
        "02" | "2" | "_2" => time.month_day().into(),
        "002" | "__2" => i32::from(time.year_day()) + 1,
        "15" => time.hour().into(),
        "03" | "3" => i32::from(time.hour() + 11) % 12 + 1,
        "04" | "4" => time.minute().into(),
        "05" | "5" => time.second().into(),
        _ => return offset(zone.ut_offset(), token),
    };
    let width = token.len();
    if token.starts_with('_') { format!("{number:width$}") } else { format!("{number:0width$}") }
}

fn offset(seconds: i32, token: &str) -> String {
    if seconds == 0 && token.starts_with('Z') {
        return "Z".to_owned();
    }
    let size = seconds.unsigned_abs();
    let parts = [size / 3600, size / 60 % 60, size % 60].map(|it| format!("{it:02}"));
    let count = token.bytes().filter(u8::is_ascii_digit).count() / 2;
    let digits = parts[..count].join(if token.contains(':') { ":" } else { "" });
    format!("{}{digits}", if seconds < 0 { '-' } else { '+' })
}

/// Formats a fractional-second token: `.000`, or `.999`, which drops trailing zeros. Returns the
/// token's length and the output.
fn fraction(time: &DateTime, layout: &[u8]) -> Option<(usize, String)> {
    let [point @ (b'.' | b','), digit @ (b'0' | b'9'), ..] = *layout else { return None };
    let count = layout[1..].iter().take_while(|byte| **byte == digit).count();
    if layout.get(1 + count).is_some_and(u8::is_ascii_digit) {
        return None;
    }
    let digits = format!("{:09}", time.nanoseconds());
    let digits = &digits[..count.min(9)];
    let digits = if digit == b'9' { digits.trim_end_matches('0') } else { digits };
    let point = if digits.is_empty() { String::new() } else { char::from(point).to_string() };
    Some((1 + count, point + digits))
}
