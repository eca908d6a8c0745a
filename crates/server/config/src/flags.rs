//! The table of all flags that etcd has had since 3.4, and how this server treats each of them.
//!
//! Owns:       names, types, defaults and help texts.
//! Invariants: names are unique, and all defaults can be parsed (tested). Each flag has an
//!             environment variable: `ETCD_` and the name in upper case, with `_` for `-`.
//! Source:     Go's etcd. Defaults are those of 3.7, or of the last
//!             release that had the flag.

use goflag::{duration, parse_bool, parse_signed, parse_unsigned};

mod declare;
mod hidden;
mod table;
mod value;

pub(crate) use self::table::FLAG;
pub use self::table::Flags;
pub(crate) use self::value::Value;
pub use self::value::{DurationOrDefault, Hosts, Origins, PeerTimeout};
use crate::settings::{LogFormat, LogLevel};
use crate::url::EndpointUrl;

/// One flag.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// Name without dashes.
    pub name: &'static str,
    /// The type of the flag's values.
    pub kind: Kind,
    /// Default value of the flag, as shown in the help.
    pub default: &'static str,
    /// How this server treats the flag.
    pub status: Status,
    /// The section of the help that lists the flag.
    pub group: Group,
    /// Description for the help; empty for flags that the help does not list.
    pub help: &'static str,
}

/// The type of a flag's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Go's boolean; the value must follow after `=`.
    Bool,
    /// Unsigned 64-bit number in Go's syntax (`0x10`, `1_000`).
    Unsigned,
    /// Unsigned 32-bit number, as parsed by etcd.
    Unsigned32,
    /// Signed 64-bit number in Go's syntax.
    Signed,
    /// Go duration.
    Duration,
    /// Comma-separated list of URLs; an empty string means the default.
    Urls,
    /// `*`, or a comma-separated list of URLs.
    Origins,
    /// Any text.
    Text,
    /// One of the choices in this list.
    Choice(&'static [&'static str]),
    /// A log level.
    Level,
    /// A log format.
    Format,
}

/// How this server treats a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The flag is supported.
    Supported,
    /// The flag is an older name of a supported flag.
    OldNameOf(&'static str),
    /// The flag is an older name of a feature gate.
    Gate,
    /// Any value but the default is refused, for this reason.
    Refused(&'static str),
    /// The flag means nothing here. The server logs a warning that names this alternative.
    NoEffect(&'static str),
    /// etcd accepts and ignores the flag, with a message. It counts as a boolean flag, so the next
    /// argument is not its value.
    Ignored,
    /// etcd accepts the flag with a value, which the latest release ignores.
    IgnoredValue,
}

/// A section of the help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// The member itself: name, directory, listeners.
    Member,
    /// Files, history and checks of the data.
    Storage,
    /// Limits and APIs for clients.
    Clients,
    /// The archive of all changes.
    Archive,
    /// Responses to DNS queries.
    Dns,
    /// Finding the members of a new cluster.
    Discovery,
    /// TLS between members.
    PeerSecurity,
    /// Bootstrap and membership.
    Clustering,
    /// TLS and tokens of clients.
    Security,
    /// The v2 proxy.
    Proxy,
    /// Logs.
    Logging,
    /// Flags that can cause data loss.
    Unsafe,
    /// Not shown in the help.
    Hidden,
}

impl Group {
    /// The sections in the order of the help, with their titles.
    pub const LISTED: [(Self, &'static str); 12] = [
        (Self::Member, "Member"),
        (Self::Clustering, "Clustering"),
        (Self::Discovery, "Discovery"),
        (Self::Storage, "Storage"),
        (Self::Archive, "Archive"),
        (Self::Clients, "Clients"),
        (Self::Dns, "DNS"),
        (Self::Security, "Security"),
        (Self::PeerSecurity, "Security between members"),
        (Self::Proxy, "Proxy"),
        (Self::Logging, "Logging"),
        (Self::Unsafe, "Unsafe feature"),
    ];
}

/// Returns all flags. Those of one group are in the order of the help.
pub fn all() -> impl Iterator<Item = &'static Flag> {
    table::LISTED.iter().chain(hidden::HIDDEN)
}

/// Returns the flag with this name.
#[must_use]
pub fn find(name: &str) -> Option<&'static Flag> {
    all().find(|flag| flag.name == name)
}

impl Flag {
    /// Returns the name of the flag's environment variable.
    #[must_use]
    pub fn env_name(&self) -> String {
        format!("ETCD_{}", self.name.to_ascii_uppercase().replace('-', "_"))
    }

    /// Returns a value as it may be logged: without passwords.
    #[must_use]
    pub fn loggable(&self, value: &str) -> String {
        match self.name {
            "discovery-password" | "discovery-user" if !value.is_empty() => "...".to_owned(),
            _ => crate::without_password(value),
        }
    }

    /// Returns whether the flag can be given without a value.
    #[must_use]
    pub fn is_switch(&self) -> bool {
        self.kind == Kind::Bool
    }

    /// Checks the syntax of a value.
    ///
    /// # Errors
    /// Go's or etcd's error message, for use after `invalid value ...: `.
    pub fn check(&self, value: &str) -> Result<(), String> {
        if matches!(self.status, Status::Ignored | Status::NoEffect(_)) {
            return Ok(());
        }
        let parse_error = || "parse error".to_owned();
        match self.kind {
            Kind::Text => Ok(()),
            Kind::Bool => parse_bool(value).map(drop).ok_or_else(parse_error),
            Kind::Unsigned => parse_unsigned(value).map(drop).ok_or_else(parse_error),
            Kind::Unsigned32 => check_unsigned32(value),
            Kind::Signed => parse_signed(value).map(drop).ok_or_else(parse_error),
            Kind::Duration => duration::parse_nanos(value).map(drop).ok_or_else(parse_error),
            Kind::Urls if value.is_empty() => Ok(()),
            Kind::Urls => EndpointUrl::parse_list(value).map(drop).map_err(|e| e.to_string()),
            Kind::Origins => crate::origins::parse(value).map(drop).map_err(|e| e.to_string()),
            Kind::Choice(choices) if choices.contains(&value) => Ok(()),
            Kind::Choice(_) => Err("invalid value".to_owned()),
            // For invalid log levels and formats, Go etcd panics and exits with 2; the text is the
            // first line of the panic.
            Kind::Level if LogLevel::parse(value).is_some() => Ok(()),
            Kind::Level => Err(format!("unrecognized level: {value:?}")),
            Kind::Format if LogFormat::parse(value).is_some() => Ok(()),
            Kind::Format => {
                Err(format!("unknown log format: {value}, supported values json, console"))
            }
        }
    }

    /// Returns whether a syntactically valid value is equivalent to the default.
    #[must_use]
    pub fn is_default(&self, value: &str) -> bool {
        let other = self.default;
        match self.kind {
            Kind::Bool => parse_bool(value) == parse_bool(other),
            Kind::Unsigned32 => parse_unsigned(value) == parse_unsigned(other),
            Kind::Unsigned => parse_unsigned(value) == parse_unsigned(other),
            Kind::Signed => parse_signed(value) == parse_signed(other),
            Kind::Duration => duration::parse_nanos(value) == duration::parse_nanos(other),
            _ => value == other,
        }
    }
}

/// Parses a number like `strconv.ParseUint(value, 0, 32)`, with the same error messages.
fn check_unsigned32(value: &str) -> Result<(), String> {
    match parse_unsigned(value) {
        Some(number) if u32::try_from(number).is_ok() => Ok(()),
        Some(_) => Err(format!("strconv.ParseUint: parsing {value:?}: value out of range")),
        None => Err(format!("strconv.ParseUint: parsing {value:?}: invalid syntax")),
    }
}

#[cfg(test)]
mod tests;
