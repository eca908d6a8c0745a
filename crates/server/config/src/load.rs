//! Combines arguments and environment into an [`Outcome`]: decides which of them takes precedence,
//! refuses unsupported settings, and collects messages to log.
//!
//! Owns:       the order of the checks, and the exit code for each kind of error.
//! Source:     the order is that of 3.5.1.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::args::{self, Stop};
use crate::build;
use crate::environment;
use crate::file;
use crate::flags::{FLAG, Flag, Kind, Status, Value};
use crate::gates;
use crate::old_names::{self, Name};
use crate::settings::Config;
use crate::usage::{USAGE, flags_help};
use crate::version;

/// What the process must do.
#[derive(Debug)]
pub enum Outcome {
    /// Run the server. The caller must log the messages in `notes` once logging is configured.
    Run {
        /// The checked settings.
        config: Box<Config>,
        /// Messages for the user about the settings.
        notes: Vec<Note>,
    },
    /// Print texts, such as the help, and exit with 0.
    Print {
        /// Text for standard output.
        stdout: String,
        /// Text for standard error.
        stderr: String,
    },
}

/// Why the process cannot start. [`ConfigError::exit_code`] gives the exit code.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The command line is malformed; the text and the usage are printed to stderr. The second
    /// field is the name of the flag.
    #[error("{0}\n{USAGE}")]
    Syntax(String, String),
    /// The setting exists in etcd, but this server does not support it.
    #[error("{what} is not supported: {reason}")]
    NotSupported {
        /// The flag, variable or argument with its value, as the user wrote it.
        what: String,
        /// Why the setting cannot work here.
        reason: &'static str,
        /// The exit code that etcd uses for invalid values: 2 for a flag, 1 for an environment
        /// variable.
        exit_code: u8,
    },
    /// An environment variable is set and its flag is given too. The unbalanced bracket is also in
    /// etcd's error message.
    #[error(
        "conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))"
    )]
    Shadowed {
        /// Name of the variable.
        variable: String,
    },
    /// Listen URLs were given without URLs to advertise to clients. etcd logs a second line for
    /// this error.
    #[error("--advertise-client-urls is required when --listen-client-urls is set explicitly")]
    AdvertiseMissing,
    /// The settings violate one of etcd's rules.
    #[error("{0}")]
    Verify(String),
}

impl ConfigError {
    /// Returns the exit code that etcd uses for this kind of error.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Syntax(..) => 2,
            Self::NotSupported { exit_code, .. } => *exit_code,
            Self::Shadowed { .. } | Self::AdvertiseMissing | Self::Verify(_) => 1,
        }
    }
}

/// A message to log about the settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Severity.
    pub level: NoteLevel,
    /// The message without its fields.
    pub message: &'static str,
    /// The structured fields of the message.
    pub fields: Vec<(&'static str, String)>,
    /// Whether a warning is about settings that work as they are written. Other warnings fail
    /// `etcd check-config`.
    pub is_advice: bool,
}

/// Severity of a [`Note`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoteLevel {
    /// For information.
    Info,
    /// A warning: the setting is probably a mistake.
    Warn,
}

impl Note {
    pub(crate) fn info(message: &'static str) -> Self {
        Self { level: NoteLevel::Info, message, fields: Vec::new(), is_advice: false }
    }

    pub(crate) fn warn(message: &'static str) -> Self {
        Self { level: NoteLevel::Warn, ..Self::info(message) }
    }

    pub(crate) fn advice(message: &'static str) -> Self {
        Self { is_advice: true, ..Self::warn(message) }
    }

    pub(crate) fn with(mut self, key: &'static str, value: impl Into<String>) -> Self {
        self.fields.push((key, value.into()));
        self
    }
}

/// Where a setting came from; this decides the exit code for an invalid value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    CommandLine,
    Environment,
    File,
}

impl Source {
    pub(crate) fn exit_code(self) -> u8 {
        match self {
            Self::CommandLine => 2,
            Self::Environment | Self::File => 1,
        }
    }

    /// Returns the setting as the user wrote it. Secrets are hidden, because the text may be
    /// logged.
    pub(crate) fn as_written(self, flag: &Flag, value: &str) -> String {
        let value = flag.loggable(value);
        match self {
            Self::CommandLine => format!("flag --{}={value}", flag.name),
            Self::Environment => format!("environment variable {}={value}", flag.env_name()),
            Self::File => format!("{}: {value} in the configuration file", flag.name),
        }
    }
}

/// A value that was given for a flag.
#[derive(Clone, Debug)]
pub(crate) struct Given {
    pub(crate) value: String,
    pub(crate) source: Source,
}

/// Given values by flag name, without defaults.
#[derive(Default)]
pub(crate) struct Settings(pub(crate) BTreeMap<&'static str, Given>);

impl Settings {
    pub(crate) fn is_given(&self, flag: &Flag) -> bool {
        self.0.contains_key(flag.name)
    }

    pub(crate) fn source(&self, flag: &Flag) -> Option<Source> {
        self.0.get(flag.name).map(|given| given.source)
    }

    /// Returns the value as it was written, or else the default.
    pub(crate) fn text(&self, flag: &Flag) -> &str {
        self.0.get(flag.name).map_or(flag.default, |given| &given.value)
    }

    pub(crate) fn value<T: Value>(&self, flag: &Flag) -> T {
        T::parse(self.text(flag)).or_else(|| T::parse(flag.default)).expect("defaults are valid")
    }

    /// Returns a warning for each of `flags` that was given a value other than its default.
    pub(crate) fn warn_if_given(&self, flags: &[Flag], message: &'static str) -> Vec<Note> {
        let given = flags.iter().filter(|flag| !flag.is_default(self.text(flag)));
        given.map(|flag| Note::warn(message).with("setting", format!("--{}", flag.name))).collect()
    }
}

/// Parses the arguments (without the program name) and the environment.
///
/// `detect_host` returns the address of the interface with the default route. It is called only
/// when a listener on 0.0.0.0 is combined with a default advertised URL.
///
/// # Errors
/// [`ConfigError`]: the text to print, and the exit code.
pub fn parse(
    arguments: &[String],
    variables: &[(String, String)],
    detect_host: &dyn Fn() -> Option<IpAddr>,
) -> Result<Outcome, ConfigError> {
    parse_with_notes(arguments, variables, detect_host, &mut Vec::new())
}

/// Like [`parse`]; `notes` has the messages after an error too.
pub(crate) fn parse_with_notes(
    arguments: &[String],
    variables: &[(String, String)],
    detect_host: &dyn Fn() -> Option<IpAddr>,
    notes: &mut Vec<Note>,
) -> Result<Outcome, ConfigError> {
    let line = match args::parse(arguments) {
        Ok(line) => line,
        Err(Stop::Help) => {
            return Ok(Outcome::Print { stdout: flags_help(), stderr: USAGE.to_owned() });
        }
        Err(Stop::LineError(text, flag)) => return Err(ConfigError::Syntax(text, flag)),
    };
    if let Some(operand) = line.operands.first() {
        return Err(ConfigError::Verify(format!("'{operand}' is not a valid flag")));
    }
    let asks_version = line
        .flags
        .iter()
        .rev()
        .find(|(flag, _)| flag.name == "version")
        .is_some_and(|(_, value)| goflag::parse_bool(value) == Some(true));
    if asks_version {
        return Ok(Outcome::Print { stdout: version::text(), stderr: String::new() });
    }
    let given = collect(line.flags, variables, notes)?;
    let config = build_config(&given, detect_host, notes)?;
    Ok(Outcome::Run { config, notes: notes.clone() })
}

/// Builds the checked settings from the given values, of which later ones override earlier ones.
pub(crate) fn build_config(
    given: &[(&'static Flag, String, Source)],
    detect_host: &dyn Fn() -> Option<IpAddr>,
    notes: &mut Vec<Note>,
) -> Result<Box<Config>, ConfigError> {
    let mut settings = merge(given, notes)?;
    if let Some(gates) = settings.0.get_mut(FLAG.feature_gates.name) {
        let lists = given.iter().filter(|(flag, ..)| flag.name == FLAG.feature_gates.name);
        let joined = gates::join(lists.map(|(_, list, _)| list.as_str()));
        gates.value = joined.map_err(|reason| match gates.source {
            Source::CommandLine => ConfigError::Syntax(
                format!("invalid value for flag -feature-gates: {reason}"),
                "feature-gates".to_owned(),
            ),
            Source::Environment | Source::File => ConfigError::Verify(reason),
        })?;
    }
    build::config(&settings, detect_host, notes).map(Box::new)
}

/// Returns what the configuration file says if there is one, and otherwise what the environment and
/// the command line say.
fn collect(
    flags: Vec<(&'static Flag, String)>,
    variables: &[(String, String)],
    notes: &mut Vec<Note>,
) -> Result<Vec<(&'static Flag, String, Source)>, ConfigError> {
    let from = |source| move |(flag, value)| (flag, value, source);
    // If a flag is repeated, the last one wins.
    let on_command_line: BTreeMap<&'static str, &str> =
        flags.iter().map(|(flag, value)| (flag.name, value.as_str())).collect();
    let variable = variables.iter().filter(|it| it.0 == "ETCD_CONFIG_FILE").map(|it| &*it.1);
    let mut paths = on_command_line.get(FLAG.config_file.name).copied().into_iter().chain(variable);
    if let Some(path) = paths.find(|path| !path.is_empty()) {
        let message = "loaded server configuration; other flags and variables are ignored";
        notes.push(Note::info(message).with("path", path));
        return Ok(file::read(path, notes)?.into_iter().map(from(Source::File)).collect());
    }
    let variables = environment::read(variables, &on_command_line, notes)?.into_iter();
    let flags = flags.into_iter().map(from(Source::CommandLine));
    Ok(variables.map(from(Source::Environment)).chain(flags).collect())
}

/// Converts older names, drops ignored flags and refuses unsupported ones.
fn merge(
    all: &[(&'static Flag, String, Source)],
    notes: &mut Vec<Note>,
) -> Result<Settings, ConfigError> {
    let mut settings = Settings::default();
    let mut older = Vec::new();
    for (at, &(flag, ref value, source)) in all.iter().enumerate() {
        // The last value wins, unless it is an empty list of URLs.
        if flag.kind != Kind::Urls && all[at + 1..].iter().any(|later| later.0.name == flag.name) {
            continue;
        }
        let given = Given { value: value.clone(), source };
        match flag.status {
            // This flag is required beside `--listen-client-urls`, and counts even if it is empty.
            Status::Supported
                if flag.name == FLAG.advertise_client_urls.name && value.is_empty() =>
            {
                settings.0.entry(flag.name).or_insert(Given { value: flag.default.into(), source });
            }
            Status::Supported if flag.kind == Kind::Urls && value.is_empty() => {}
            Status::Supported | Status::Gate => drop(settings.0.insert(flag.name, given)),
            Status::OldNameOf(newer) => older.push((flag, newer, given)),
            Status::Refused(_) if flag.is_default(value) => {}
            Status::Refused(reason) => {
                let (what, exit_code) = (source.as_written(flag, value), source.exit_code());
                return Err(ConfigError::NotSupported { what, reason, exit_code });
            }
            Status::NoEffect(_) if flag.is_default(value) => {}
            Status::NoEffect(instead) => {
                notes.push(without_effect(source.as_written(flag, value), instead));
            }
            Status::Ignored | Status::IgnoredValue => notes.push(
                Note::warn("flag is no longer supported; ignoring it").with("flag", flag.name),
            ),
        }
    }
    for (flag, newer, given) in older {
        notes.push(
            Note::advice("flag has a newer name").with("flag", flag.name).with("newer-name", newer),
        );
        let chosen = match settings.0.get(newer) {
            Some(other) => {
                old_names::choose((flag.name, given.source), (newer, other.source), notes)
            }
            None => Ok(Name::Old),
        };
        if chosen.map_err(ConfigError::Verify)? == Name::Old {
            settings.0.insert(newer, given);
        }
    }
    Ok(settings)
}

/// Builds the log message for a setting that means nothing here.
pub(crate) fn without_effect(setting: String, instead: &str) -> Note {
    Note::warn("setting has no effect").with("setting", setting).with("use-instead", instead)
}
