//! `etcd check-config`: fails on a file that would keep the server from starting on this machine.

use std::io::{self, ErrorKind};
use std::path::Path;

use cli::{Stop, note, print};
use config::bootstrap::BootstrapError;
use config::datadir::{self, DataDirError};
use config::{Config, LogOutput, NoteLevel, Outcome, flags};
use nix::unistd::{AccessFlags, access};
use startup::StartError;
use types::with_causes;

/// Checks a file, and prints the settings that differ from the defaults.
pub(crate) fn run(path: &str) -> Result<(), Stop> {
    check(path).map_err(|stop| {
        let text = stop.text().trim_end();
        // Errors about a single line or the whole file need no more context. A pipe cannot be read
        // again.
        if text.starts_with(path) || !Path::new(path).is_file() {
            return stop;
        }
        let lines = config::file::lines_named_in(&std::fs::read(path).unwrap_or_default(), text);
        let lines: String = lines.iter().map(|line| format!(", line {line}")).collect();
        Stop::plain(format_args!("{path}{lines}: {text}"))
    })
}

fn check(path: &str) -> Result<(), Stop> {
    let flag = format!("--config-file={path}");
    let outcome = config::parse(&[flag], &[], &crate::default_route_host).map_err(Stop::plain)?;
    let Outcome::Run { config, notes } = outcome else { return Ok(()) };
    for warning in notes.iter().filter(|note| note.level == NoteLevel::Warn) {
        if warning.message == config::file::SETS_NOTHING {
            return Err(Stop::plain(format_args!("{path}: {}", warning.message)));
        }
        let fields = warning.fields.iter().map(|(key, value)| format!(" {key}={value:?}"));
        note(&format!("warning: {}{}", warning.message, fields.collect::<String>()));
    }
    startup::check_files(&config).map_err(failed)?;
    startup::check_listeners(&config).map_err(failed)?;
    check_paths(&config)?;
    let owner = match datadir::inspect(&config.flags.data_dir) {
        Ok(contents) => contents.owner,
        // `check_paths` has already warned.
        Err(DataDirError::List { source, .. }) if is_denied(&source) => None,
        Err(error) => return Err(Stop::plain(with_causes(&error))),
    };
    if let Some(warning) = startup::check_cluster(&config, owner).map_err(failed)? {
        note(&format!("warning: {warning}"));
    }
    let is_set =
        |(name, value): &&(&str, String)| flags::find(name).is_some_and(|it| !it.is_default(value));
    let mut set = config.effective.iter().filter(is_set);
    set.try_for_each(|(name, value)| print(&format!("--{name}={value:?}\n")))
}

fn failed(error: StartError) -> Stop {
    let remedy = match error {
        StartError::Cluster(BootstrapError::NameMissing(_)) => {
            "; set `name` to one of the names in `initial-cluster`"
        }
        StartError::Cluster(BootstrapError::Map(_)) => {
            "; write initial-cluster as NAME=http://HOST:PORT,NAME=..."
        }
        StartError::Cluster(
            BootstrapError::NotAdvertised { .. } | BootstrapError::NotInCluster { .. },
        ) => {
            "; set `initial-cluster` to NAME=URL for each member, with this member's advertised peer URLs"
        }
        _ => "",
    };
    Stop::plain(with_causes(&error) + remedy)
}

/// Checks the paths to which the server writes.
fn check_paths(config: &Config) -> Result<(), Stop> {
    let mut checked = vec![("data-dir", &config.flags.data_dir, can_fill(&config.flags.data_dir))];
    checked.extend(config.flags.wal_dir.iter().map(|path| ("wal-dir", path, can_fill(path))));
    for output in &config.log_outputs {
        if let LogOutput::File(path) = output {
            checked.push(("log-outputs", path, can_append(path, config.log_rotation.is_some())));
        }
    }
    for (key, path, outcome) in checked {
        let Err(error) = outcome else { continue };
        let text = format!("cannot write to {key} {path:?}: {error}");
        if !is_denied(&error) {
            return Err(Stop::plain(format_args!("{text}; correct the path, or create it")));
        }
        note(&format!("warning: {text}; check the file as the user that runs the server"));
    }
    Ok(())
}

/// The server may run as another user, so this is not necessarily a failure.
fn is_denied(error: &io::Error) -> bool {
    error.kind() == ErrorKind::PermissionDenied
}

/// Checks that files can be created in a directory. The server creates a missing one with its
/// parents.
fn can_fill(directory: &Path) -> io::Result<()> {
    match (can_write_in(directory), directory.parent()) {
        (Err(error), Some(parent)) if error.kind() == ErrorKind::NotFound => {
            if directory.is_symlink() { Err(error) } else { can_fill(parent) }
        }
        (outcome, _) => outcome,
    }
}

fn can_write_in(directory: &Path) -> io::Result<()> {
    // Appending `.` makes a file fail with "not a directory", and makes an empty path mean the
    // current directory.
    Ok(access(&directory.join("."), AccessFlags::W_OK)?)
}

fn can_append(file: &Path, makes_parents: bool) -> io::Result<()> {
    let parent = file.parent().unwrap_or(file);
    match file.metadata() {
        Ok(metadata) if metadata.is_dir() => Err(ErrorKind::IsADirectory.into()),
        Ok(_) => Ok(access(file, AccessFlags::W_OK)?),
        Err(_) if makes_parents => can_fill(parent),
        Err(_) => can_write_in(parent),
    }
}
