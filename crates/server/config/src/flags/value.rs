//! The types that a flag can have, each with its syntax and its parser.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::Duration;

use goflag::duration::{parse_nanos, positive};
use goflag::{parse_bool, parse_signed, parse_unsigned};

use super::Kind;
use crate::automatic::ArchiveRestore;
use crate::{ClusterState, EndpointUrl, Fallback, LogFormat, LogLevel, ProxyMode, QuotaAlarm};
use crate::{console, origins};

/// Minimum timeout for streams between members, which send heartbeats more often than this.
const PEER_TIMEOUT_MIN: Duration = Duration::from_secs(5);

/// The type of a flag.
pub(crate) trait Value: Sized {
    /// The syntax, which is checked when the flag is given.
    const KIND: Kind;

    /// Converts a value of that syntax. `None` stands for the flag's default.
    fn parse(text: &str) -> Option<Self>;
}

/// Sorted, and without duplicates.
pub(crate) type Urls = Vec<EndpointUrl>;

/// A duration for which 0 stands for the flag's default. A negative one counts as no time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationOrDefault(pub Duration);

/// A timeout for streams between members: at least 5 s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerTimeout(pub Duration);

/// A duration that may be negative.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Nanos(pub(crate) i64);

/// The allowed origins; `None` allows all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origins(pub Option<BTreeSet<String>>);

/// The allowed host names; `None` allows all. As in etcd, an empty list contains one empty name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hosts(pub Option<BTreeSet<String>>);

/// One of [`console::COLORS`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Color(pub(crate) String);

macro_rules! value {
    ($type:ty, $kind:expr, |$text:ident| $parse:expr) => {
        impl Value for $type {
            const KIND: Kind = $kind;

            fn parse($text: &str) -> Option<Self> {
                $parse
            }
        }
    };
}

macro_rules! choice {
    ($type:ty, $($name:literal => $variant:ident),+) => {
        value!($type, Kind::Choice(&[$($name),+]), |text| match text {
            $($name => Some(Self::$variant),)+
            _ => None,
        });
    };
}

value!(bool, Kind::Bool, |text| parse_bool(text));
value!(i64, Kind::Signed, |text| parse_signed(text));
value!(u32, Kind::Unsigned32, |text| parse_unsigned(text)?.try_into().ok());
value!(u64, Kind::Unsigned, |text| parse_unsigned(text));
// 0 stands for the flag's default.
value!(NonZeroU64, Kind::Unsigned, |text| Self::new(parse_unsigned(text)?));
value!(String, Kind::Text, |text| Some(text.into()));
value!(PathBuf, Kind::Text, |text| Some(text.into()));

// An empty value is `None`.
value!(Option<bool>, Kind::Bool, |text| Some(parse_bool(text)));
value!(Option<String>, Kind::Text, |text| Some((!text.is_empty()).then(|| text.into())));
value!(Option<PathBuf>, Kind::Text, |text| Some((!text.is_empty()).then(|| text.into())));

// A duration that is not positive is 0 or `None`.
value!(Duration, Kind::Duration, |text| Some(positive(parse_nanos(text)?).unwrap_or_default()));
value!(Option<Duration>, Kind::Duration, |text| parse_nanos(text).map(positive));
value!(DurationOrDefault, Kind::Duration, |text| match parse_nanos(text)? {
    0 => None,
    _ => Duration::parse(text).map(Self),
});
value!(PeerTimeout, Kind::Duration, |text| {
    Duration::parse(text).map(|given| Self(given.max(PEER_TIMEOUT_MIN)))
});
value!(Nanos, Kind::Duration, |text| parse_nanos(text).map(Self));

value!(Vec<String>, Kind::Text, |text| {
    let items = text.split(',').map(str::trim);
    Some(items.filter(|item| !item.is_empty()).map(str::to_owned).collect())
});
// Unlike a list, a set keeps spaces and empty items.
value!(BTreeSet<String>, Kind::Text, |text| Some(text.split(',').map(str::to_owned).collect()));
value!(Urls, Kind::Urls, |text| match text {
    "" => Some(Vec::new()),
    _ => EndpointUrl::parse_list(text).ok(),
});
value!(Option<Origins>, Kind::Origins, |text| match text {
    "" => Some(None),
    _ => origins::parse(text).ok().map(Origins).map(Some),
});
value!(Hosts, Kind::Text, |text| {
    let hosts = BTreeSet::parse(text)?;
    Some(Self((!hosts.contains(origins::ANY)).then_some(hosts)))
});

choice!(ArchiveRestore, "wait" => Wait, "auto" => Auto, "never" => Never);
choice!(ClusterState, "new" => New, "existing" => Existing, "auto" => Auto);
choice!(Fallback, "exit" => Exit, "proxy" => Proxy);
choice!(ProxyMode, "off" => Off, "readonly" => Readonly, "on" => On);
choice!(QuotaAlarm, "auto" => Auto, "manual" => Manual);
value!(Color, Kind::Choice(console::COLORS), |text| Some(Self(text.into())));

// etcd's logger `zap` accepts a level in any case.
value!(LogLevel, Kind::Level, |text| match text.to_ascii_lowercase().as_str() {
    "debug" => Some(Self::Debug),
    "info" | "" => Some(Self::Info),
    "warn" | "warning" => Some(Self::Warn),
    "error" => Some(Self::Error),
    "dpanic" | "panic" => Some(Self::Panic),
    "fatal" => Some(Self::Fatal),
    _ => None,
});
value!(LogFormat, Kind::Format, |text| match text {
    "json" | "" => Some(Self::Json),
    "console" => Some(Self::Console),
    _ => None,
});
