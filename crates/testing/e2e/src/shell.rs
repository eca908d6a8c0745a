//! Runs command lines in a shell, in which the command `etcdctl` starts the tested client.
//!
//! Owns:       a directory with the shell's files and a link to the tested client.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use crate::process::Process;
use crate::program::Program;
use crate::{Finished, TIMEOUT, etcdctl, machine};

/// The directory for files of this module, inside the shell's working directory. Because of the
/// dot, `ls` does not show it.
const HIDDEN: &str = ".shell";

/// Runs command lines, all with the same working directory and variables.
#[derive(Debug)]
pub struct Shell {
    home: PathBuf,
    /// The address of the first endpoint. If it has a machine of its own, the shell runs there.
    address: Option<Ipv4Addr>,
    variables: Vec<(String, String)>,
    started: AtomicU32,
}

impl Shell {
    /// Creates the working directory `home`. In the shell, the command `etcdctl` runs `client`,
    /// which connects to `endpoints`.
    ///
    /// # Panics
    /// If the binary does not exist or the directory cannot be written.
    #[must_use]
    pub fn new(home: PathBuf, client: Program, endpoints: &str) -> Self {
        let programs = home.join(HIDDEN);
        std::fs::create_dir_all(&programs).expect("create a directory for shells");
        std::os::unix::fs::symlink(client.path(), programs.join("etcdctl")).expect("link etcdctl");
        let search = std::env::var("PATH").unwrap_or_default();
        let variables = vec![
            ("PATH".to_owned(), format!("{}:{search}", programs.display())),
            ("ETCDCTL_ENDPOINTS".to_owned(), endpoints.to_owned()),
        ];
        Self {
            home,
            address: machine::first_address(endpoints),
            variables,
            started: AtomicU32::new(0),
        }
    }

    /// Sets an environment variable for all later command lines, like `export`.
    pub fn export(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), value.to_owned()));
    }

    /// The working directory of the shell.
    #[must_use]
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// Returns the command that runs `line` in a shell.
    #[must_use]
    pub fn command(&self, line: &str) -> Command {
        let mut command = machine::command_on(self.address, "sh");
        command.arg("-c").arg(line).current_dir(&self.home);
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        command
    }

    /// Runs a command line, for at most [`TIMEOUT`].
    #[must_use]
    #[track_caller]
    pub fn run(&self, line: &str) -> Finished {
        etcdctl::run(self.command(line), "", TIMEOUT)
    }

    /// Runs a command line that must succeed, and returns its standard output.
    #[track_caller]
    pub fn ok(&self, line: &str) -> String {
        self.run(line).success()
    }

    /// Starts a command line in the background. Its output is in the log of the returned process.
    #[must_use]
    pub fn start(&self, line: &str) -> Process {
        let number = self.started.fetch_add(1, Ordering::Relaxed);
        let output = self.home.join(HIDDEN).join(format!("{number}.output"));
        Process::spawn(line, self.command(&format!("exec {line}")), &output)
    }
}
