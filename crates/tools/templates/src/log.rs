//! confd's log: `2026-01-02T15:04:05Z host confd[7]: INFO text`, on standard error.

use std::fmt::Display;
use std::io::Write as _;
use std::sync::Arc;

use tz::{DateTime, TimeZone};

/// The severity of a line, highest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    Fatal,
    Error,
    Warning,
    Info,
    Debug,
}

impl Level {
    /// Accepts the names of confd and of consul-template.
    pub(crate) fn parse(name: &str) -> Result<Self, String> {
        match name.to_ascii_lowercase().as_str() {
            "panic" | "fatal" => Ok(Self::Fatal),
            "error" | "err" => Ok(Self::Error),
            "warn" | "warning" => Ok(Self::Warning),
            "info" | "" => Ok(Self::Info),
            "debug" | "trace" => Ok(Self::Debug),
            _ => Err(format!("not a valid level: {name:?}; use error, warn, info or debug")),
        }
    }
}

/// Writes lines at or above one severity.
#[derive(Clone, Debug)]
pub(crate) struct Log {
    level: Level,
    /// The host, the program and its process ID.
    origin: Arc<str>,
    zone: Arc<TimeZone>,
}

impl Log {
    pub(crate) fn new(program: &str, level: Level) -> Self {
        let host = nix::unistd::gethostname().unwrap_or_default();
        let origin = format!("{} {program}[{}]", host.display(), std::process::id());
        let zone = std::env::var("TZ")
            .map_or_else(|_| TimeZone::local(), |name| TimeZone::from_posix_tz(&name));
        Self { level, origin: origin.into(), zone: zone.unwrap_or_else(|_| TimeZone::utc()).into() }
    }

    pub(crate) fn error(&self, text: impl Display) {
        self.write(Level::Error, &text);
    }

    pub(crate) fn warning(&self, text: impl Display) {
        self.write(Level::Warning, &text);
    }

    pub(crate) fn info(&self, text: impl Display) {
        self.write(Level::Info, &text);
    }

    pub(crate) fn debug(&self, text: impl Display) {
        self.write(Level::Debug, &text);
    }

    pub(crate) fn write(&self, level: Level, text: &dyn Display) {
        if level <= self.level {
            // A closed log must not stop rendering.
            let _ = std::io::stderr().write_all(self.line(level, text).as_bytes());
        }
    }

    /// Exits with code 1 and this line.
    pub(crate) fn fatal(&self, text: impl Display) -> cli::Stop {
        cli::Stop::new(1, self.line(Level::Fatal, &text))
    }

    fn line(&self, level: Level, text: &dyn Display) -> String {
        let now = DateTime::now(TimeZone::as_ref(&self.zone)).map(|now| now.to_string());
        let mut now = now.unwrap_or_default();
        if let Some(point) = now.find('.') {
            let digits = now[point + 1..].bytes().take_while(u8::is_ascii_digit).count();
            now.replace_range(point..=point + digits, "");
        }
        let level = format!("{level:?}").to_uppercase();
        format!("{now} {}: {level} {}\n", self.origin, cli::escape(text.to_string().as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_use_the_confd_format_and_escape_control_characters() {
        let zone = TimeZone::fixed(3600).unwrap().into();
        let log = Log { level: Level::Info, origin: "h confd[7]".into(), zone };
        let line = log.line(Level::Warning, &"a\nb\x1b");
        assert_eq!(
            &line["2026-01-02T15:04:05".len()..],
            "+01:00 h confd[7]: WARNING a\\nb\\u{1b}\n"
        );
    }
}
