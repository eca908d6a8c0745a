//! `etcd check-config`: fails on files with which the server would not start on this machine, or
//! would not do what they say.

use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use cli::{Stop, note, print};
use config::bootstrap::BootstrapError;
use config::check::{Checked, Files};
use config::{Config, LogOutput, datadir, flags};
use nix::unistd::{AccessFlags, access};
use startup::StartError;
use types::with_causes;

/// Checks the files, and prints the settings that differ from the defaults.
pub(crate) fn run(paths: &[String]) -> Result<(), Stop> {
    let mut files = Files::read(paths).map_err(Stop::plain)?;
    let Checked { config, mut warnings, variables, directory } =
        files.check(&crate::default_route_host).map_err(Stop::plain)?;
    if config.archive.is_some() {
        adopt_aws_variables(paths, variables)?;
    }
    if let Some(directory) = directory {
        std::env::set_current_dir(&directory).map_err(|error| {
            Stop::plain(format_args!(
                "enter {directory:?}, the working directory of etcd.service: {error}; \
                 it must exist, and this check must run as the server's user"
            ))
        })?;
    }
    warnings.extend(check_start(&config).map_err(|why| Stop::plain(files.locate(&why)))?);
    for warning in warnings {
        note(&format!("warning: {warning}"));
    }

    // The default data directory is left out, because a unit may set another one.
    let default_dir = format!("{}.etcd", config.flags.name);
    let is_set = |(name, value): &&(&str, String)| match *name {
        "data-dir" => *value != default_dir,
        _ => flags::find(name).is_some_and(|flag| !flag.is_default(value)),
    };
    let mut set = config.effective.iter().filter(is_set);
    set.try_for_each(|(name, value)| print(&format!("--{name}={value:?}\n")))
}

/// The archive takes its credentials from the environment of the process. So if the files set
/// them, the check starts again with them.
fn adopt_aws_variables(paths: &[String], mut variables: Vec<(String, String)>) -> Result<(), Stop> {
    variables.retain(|(name, value)| {
        name.starts_with("AWS_") && std::env::var(name).ok().as_ref() != Some(value)
    });
    if variables.is_empty() {
        return Ok(());
    }
    if let Some(path) = paths.iter().find(|path| !Path::new(path).is_file()) {
        return Err(Stop::plain(format_args!("{path}: AWS_ variables need a regular file")));
    }

    let mut again = Command::new(platform::own_executable());
    let error = again.args(std::env::args_os().skip(1)).envs(variables).exec();
    Err(Stop::plain(format_args!("check with the AWS_ variables: {error}")))
}

/// Checks what depends on this machine. Returns a warning, or why a start would fail.
fn check_start(config: &Config) -> Result<Option<String>, String> {
    startup::check_files(config).map_err(failed)?;
    startup::check_revocations(config).map_err(failed)?;
    startup::check_listeners(config).map_err(failed)?;
    check_paths(config)?;
    let contents = datadir::inspect(&config.flags.data_dir).map_err(|it| with_causes(&it))?;
    startup::check_cluster(config, contents.owner).map_err(failed)
}

fn failed(error: StartError) -> String {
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
    with_causes(&error) + remedy
}

/// Checks the paths to which the server writes.
fn check_paths(config: &Config) -> Result<(), String> {
    let mut checked = vec![("data-dir", &config.flags.data_dir, can_fill(&config.flags.data_dir))];
    checked.extend(config.flags.wal_dir.iter().map(|path| ("wal-dir", path, can_fill(path))));
    let audit_log = config.flags.audit_log.iter();
    checked.extend(audit_log.map(|path| ("audit-log", path, can_append(path, true))));
    for output in &config.log_outputs {
        if let LogOutput::File(path) = output {
            checked.push(("log-outputs", path, can_append(path, config.log_rotation.is_some())));
        }
    }
    for (key, path, outcome) in checked {
        let Err(error) = outcome else { continue };
        let remedy = match error.kind() {
            ErrorKind::PermissionDenied => "run this check as the server's user, who needs access",
            _ => "correct the path, or create it",
        };
        return Err(format!("cannot write to {key} {path:?}: {error}; {remedy}"));
    }
    Ok(())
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
