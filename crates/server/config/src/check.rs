//! Reads files of settings for `etcd check-config`, which is stricter than a member's start.
//!
//! Invariants: files pass only if the member would use every setting in them as it is written.
//! Source:     docs/guides/configuration.md.

mod service;
mod systemd;
mod unit;

use std::net::IpAddr;
use std::path::PathBuf;

use self::service::Service;
use self::unit::Unit;
use crate::file::{self, LineError};
use crate::flags::{self, FLAG, Flag};
use crate::load::{self, ConfigError, Note, NoteLevel, Outcome, Source};
use crate::settings::Config;

/// Settings in which `$`, `%` and `~` are ordinary characters.
const FREE_TEXT: [Flag; 5] = [
    FLAG.console_name,
    FLAG.initial_cluster_token,
    FLAG.discovery_token,
    FLAG.client_cert_allowed_cn,
    FLAG.peer_cert_allowed_cn,
];

/// The outcome of a successful check.
pub struct Checked {
    /// The settings with which the member would start.
    pub config: Box<Config>,
    /// Warnings about settings that work as they are written.
    pub warnings: Vec<String>,
    /// The variables that systemd would give to the member.
    pub variables: Vec<(String, String)>,
    /// The directory in which systemd would start the member.
    pub directory: Option<PathBuf>,
}

/// The files of one member. Each is read once, because it may be a pipe.
pub struct Files(Vec<File>);

struct File {
    path: String,
    bytes: Vec<u8>,
}

impl File {
    fn read(path: &str) -> Result<Self, String> {
        Ok(Self { path: path.to_owned(), bytes: file::read_bytes(path)? })
    }

    fn at(&self, (line, why): LineError) -> String {
        format!("{}, line {line}: {why}", self.path)
    }
}

impl Files {
    /// Reads one YAML or JSON file, or files of variables in the order of the unit.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn read(paths: &[String]) -> Result<Self, String> {
        paths.iter().map(|path| File::read(path)).collect::<Result<_, _>>().map(Self)
    }

    /// Builds the settings as the member would. `detect_host` is as for [`crate::parse`].
    ///
    /// # Errors
    /// One line for each problem, with its position.
    pub fn check(&mut self, detect_host: &dyn Fn() -> Option<IpAddr>) -> Result<Checked, String> {
        let paths = Vec::from_iter(self.0.iter().map(|file| file.path.clone()));
        let service = Service::reading(&paths)?;
        if service.is_none() && matches!(&self.0[..], [only] if !file::has_variables(&only.bytes)) {
            return self.check_config_file(detect_host);
        }

        // The unit decides which of its files the member gets, and which of them wins.
        if let Some(service) = &service
            && paths.iter().all(|path| service.reads(path))
        {
            let files = service.files.iter().map(|path| File::read(&path.to_string_lossy()));
            self.0 = files.collect::<Result<_, _>>()?;
        }

        let mut unit = Unit::new(service.unwrap_or_default());
        let mut problems = Vec::new();
        for file in &self.0 {
            let found = unit.add_file(&file.bytes).unwrap_or_else(|error| vec![error]);
            problems.extend(found.into_iter().map(|problem| file.at(problem)));
        }
        if !problems.is_empty() {
            return Err(problems.join("\n"));
        }
        let checked = self.check_unit(&unit, detect_host)?;
        Ok(Checked { variables: unit.variables(), directory: unit.service.directory, ..checked })
    }

    fn check_unit(
        &mut self,
        unit: &Unit,
        detect_host: &dyn Fn() -> Option<IpAddr>,
    ) -> Result<Checked, String> {
        let (mut named, mut others): (Vec<_>, Vec<_>) =
            unit.settings().into_iter().partition(|(flag, _)| flag.name == FLAG.config_file.name);
        if let Some((_, path)) = named.pop() {
            // The package's defaults are meant to give way.
            others.retain(|(flag, value)| !unit.inherits(&flag.env_name(), value));
            if !others.is_empty() {
                let names = Vec::from_iter(others.iter().map(|(flag, _)| flag.name)).join(", ");
                let why = format!("with --config-file, the server ignores {names}");
                return Err(self.locate(&why) + &format!("; move that to {path}, or remove it"));
            }
            let path = unit.service.directory.clone().unwrap_or_default().join(path);
            self.0 = vec![File::read(&path.to_string_lossy())?];
            return self.check_config_file(detect_host);
        }

        let mut notes = Vec::new();
        let outcome =
            load::parse_with_notes(&unit.arguments(), &unit.variables(), detect_host, &mut notes);
        let config = outcome.and_then(|outcome| match outcome {
            Outcome::Run { config, .. } => Ok(config),
            Outcome::Print { .. } => Err(ConfigError::Verify(format!(
                "the server would only print its version; remove --version from {}",
                unit::ARGUMENTS
            ))),
        });
        let config = config.map_err(|error| match error {
            ConfigError::Shadowed { variable } => ConfigError::Verify(unit.conflict(&variable)),
            other => other,
        });
        self.judge(config, &notes)
    }

    fn check_config_file(
        &self,
        detect_host: &dyn Fn() -> Option<IpAddr>,
    ) -> Result<Checked, String> {
        let (file, mut notes) = (&self.0[0], Vec::new());
        let flags = file::parse(&file.bytes, &mut notes).map_err(|error| file.at(error))?;
        if flags.is_empty() {
            let mut problems = Vec::from_iter(notes.iter().map(|note| self.describe(note)));
            problems.push(format!("{}: {}", file.path, file::SETS_NOTHING));
            return Err(problems.join("\n"));
        }
        let given: Vec<_> = flags.into_iter().map(|(flag, it)| (flag, it, Source::File)).collect();
        let config = load::build_config(&given, detect_host, &mut notes);
        self.judge(config, &notes)
    }

    /// Fails if the member would warn of a setting that it does not use as written. Such a setting
    /// is listed before an error, which it has often caused.
    fn judge(
        &self,
        config: Result<Box<Config>, ConfigError>,
        notes: &[Note],
    ) -> Result<Checked, String> {
        let (mut warnings, mut problems) = (Vec::new(), Vec::new());
        for note in notes.iter().filter(|note| note.level == NoteLevel::Warn) {
            let list = if note.is_advice { &mut warnings } else { &mut problems };
            list.push(self.describe(note));
        }
        // Only the first is named, because the defaults of other settings repeat the member's name.
        let mut effective = config.iter().flat_map(|config| &config.effective);
        if let Some((name, value)) = effective.find(|(name, value)| is_unexpanded(name, value)) {
            let why = "has a placeholder, which nothing expands; write the value";
            problems.push(self.locate(&format!("--{name} {value:?} {why}")));
        }
        if !problems.is_empty() {
            problems.push(
                "the server would not use these settings as written; correct or remove them"
                    .to_owned(),
            );
        }

        match config {
            Ok(config) if problems.is_empty() => {
                return Ok(Checked { config, warnings, variables: Vec::new(), directory: None });
            }
            Ok(_) => {}
            Err(error) => problems.push(self.locate(error.to_string().trim_end())),
        }
        Err(problems.join("\n"))
    }

    fn describe(&self, note: &Note) -> String {
        let line = note.fields.iter().find(|(key, _)| *key == "line");
        let fields = note.fields.iter().filter(|(key, _)| *key != "line");
        let fields: String = fields.map(|(key, value)| format!(" {key}={value:?}")).collect();
        let position = match line {
            Some((_, line)) => format!("{}, line {line}", self.0[0].path),
            // Messages have ordinary words, such as "name", that are flags too.
            None => {
                let flags = note.message.split(' ').filter(|word| word.starts_with("--"));
                let subject = note.fields.first().map(|(_, value)| value.as_str());
                self.position(&Vec::from_iter(flags.chain(subject)).join(" "))
            }
        };
        format!("{position}: {}{fields}", note.message)
    }

    /// Adds the lines that set the flags which a message names. For YAML, also adds the keys of
    /// those flags whose names are not keys.
    #[must_use]
    pub fn locate(&self, message: &str) -> String {
        let mut located = format!("{}: {message}", self.position(message));
        if matches!(&self.0[..], [only] if !file::has_variables(&only.bytes)) {
            let words = message.split(|it: char| !it.is_alphanumeric() && it != '-');
            for flag in words.filter_map(|word| flags::find(word.strip_prefix("--")?)) {
                if let Some(key) = file::nested_key(flag.name) {
                    located += &format!("; --{} is {}", flag.name, file::describe_key(key));
                }
            }
        }
        located
    }

    fn position(&self, message: &str) -> String {
        let of_file = |file: &File| {
            let lines = file::lines_named_in(&file.bytes, message);
            let lines: String = lines.iter().map(|line| format!(", line {line}")).collect();
            format!("{}{lines}", file.path)
        };
        Vec::from_iter(self.0.iter().map(of_file)).join(" and ")
    }
}

/// Whether an effective value was written for a template engine, a shell or a unit to expand.
/// Passwords are already hidden in it.
fn is_unexpanded(name: &str, value: &str) -> bool {
    let is_variable = |it: &str| it.starts_with(|it: char| it.is_alphabetic() || "_(".contains(it));
    let has_syntax = value.split('$').skip(1).any(is_variable)
        || value.split([',', '=']).any(|item| item.starts_with('~'))
        || ["%H", "%m"].iter().any(|specifier| value.contains(specifier));
    file::is_placeholder(value) || (has_syntax && FREE_TEXT.iter().all(|flag| flag.name != name))
}
