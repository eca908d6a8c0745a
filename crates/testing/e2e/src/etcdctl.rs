//! Runs `etcdctl` or other tools with arguments, input and a timeout.

use std::io::{Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use crate::program::Program;
use crate::{machine, process::Exit, wait};

/// Maximum time for a command.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The API version that `etcdctl` uses, selected by the variable `ETCDCTL_API`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Api {
    /// The v2 API: directories and keys over HTTP.
    V2,
    /// The v3 API: keys with revisions over gRPC.
    V3,
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finished {
    /// How the process ended.
    pub exit: Exit,
    /// What the process wrote to standard output.
    pub stdout: String,
    /// What the process wrote to standard error.
    pub stderr: String,
}

impl Finished {
    /// Returns the standard output of a successful command.
    ///
    /// # Panics
    /// If the exit code is not 0.
    #[track_caller]
    #[must_use]
    pub fn success(self) -> String {
        assert_eq!(self.exit, Exit::Code(0), "stdout: {}\nstderr: {}", self.stdout, self.stderr);
        self.stdout
    }
}

/// A client binary with its API version and endpoints.
#[derive(Clone, Debug)]
pub struct Etcdctl {
    program: Program,
    api: Api,
    endpoints: Vec<String>,
}

impl Etcdctl {
    /// Creates a client for `endpoints` (`http://host:port` or `host:port`).
    #[must_use]
    pub fn new(program: Program, api: Api, endpoints: Vec<String>) -> Self {
        Self { program, api, endpoints }
    }

    /// Creates our client for the v3 API.
    #[must_use]
    pub fn ours(endpoints: Vec<String>) -> Self {
        Self::new(Program::OurEtcdctl, Api::V3, endpoints)
    }

    /// Creates a tool without endpoints, such as `etcdutl`.
    #[must_use]
    pub fn offline(program: Program) -> Self {
        Self::new(program, Api::V3, Vec::new())
    }

    /// Changes the binary and keeps the API version and the endpoints.
    #[must_use]
    pub fn program(mut self, program: Program) -> Self {
        self.program = program;
        self
    }

    /// Runs a command that must succeed, and returns its standard output.
    #[track_caller]
    pub fn ok(&self, arguments: &[&str]) -> String {
        self.run(arguments).success()
    }

    /// Runs a command without input.
    ///
    /// # Panics
    /// If the command does not end in time.
    #[track_caller]
    #[must_use]
    pub fn run(&self, arguments: &[&str]) -> Finished {
        self.run_with_input(arguments, "")
    }

    /// Runs a command with `input` on its standard input.
    ///
    /// # Panics
    /// If the command does not end in time.
    #[track_caller]
    #[must_use]
    pub fn run_with_input(&self, arguments: &[&str], input: &str) -> Finished {
        run(self.command(arguments), input, TIMEOUT)
    }

    /// Runs a command in another working directory.
    #[track_caller]
    #[must_use]
    pub fn run_in(&self, directory: &Path, arguments: &[&str]) -> Finished {
        let mut command = self.command(arguments);
        command.current_dir(directory);
        run(command, "", TIMEOUT)
    }

    /// Returns the command without running it, for callers that run it in the background.
    #[must_use]
    pub fn command(&self, arguments: &[&str]) -> Command {
        let address = machine::first_address(&self.endpoints.join(","));
        let mut command = machine::command_on(address, self.program.path());
        let api = match self.api {
            Api::V2 => "2",
            Api::V3 => "3",
        };
        command.env("ETCDCTL_API", api);
        if !self.endpoints.is_empty() {
            command.arg(format!("--endpoints={}", self.endpoints.join(",")));
        }
        command.args(arguments);
        clear_environment(&mut command);
        command
    }
}

/// Removes etcd's variables from the inherited environment. Variables that the command itself sets
/// are kept.
fn clear_environment(command: &mut Command) {
    for (name, _) in std::env::vars_os() {
        let name = name.to_string_lossy().into_owned();
        if name.starts_with("ETCD") && !command.get_envs().any(|(set, _)| set == name.as_str()) {
            command.env_remove(name);
        }
    }
}

/// Runs a command with `input` on its standard input, and waits until the command ends. Removes
/// etcd's variables from the inherited environment; variables that `command` itself sets are kept.
///
/// # Panics
/// If the command cannot be started or does not end within `timeout`.
#[track_caller]
#[must_use]
pub fn run(mut command: Command, input: &str, timeout: Duration) -> Finished {
    clear_environment(&mut command);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0)
        .spawn()
        .unwrap_or_else(|error| panic!("start {command:?}: {error}"));
    let stdout = drain(child.stdout.take().expect("piped"));
    let stderr = drain(child.stderr.take().expect("piped"));
    let mut stdin = child.stdin.take().expect("piped");
    // Writing the input fails if the command closes its standard input without reading it. This is
    // not an error.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    let exit = wait::until(timeout, || child.try_wait().expect("wait for child"));
    if exit.is_none() {
        let group = Pid::from_raw(i32::try_from(child.id()).expect("process IDs fit"));
        let _ = killpg(group, Signal::SIGKILL);
        let _ = child.wait();
    }
    let read = |from: mpsc::Receiver<String>| from.recv_timeout(TIMEOUT).unwrap_or_default();
    let (stdout, stderr) = (read(stdout), read(stderr));
    let Some(exit) = exit else {
        panic!("no end within {timeout:?}: {command:?}\nstdout: {stdout}\nstderr: {stderr}");
    };
    Finished { exit: exit.into(), stdout, stderr }
}

fn drain(mut from: impl Read + Send + 'static) -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        let _ = from.read_to_end(&mut bytes);
        let _ = sender.send(String::from_utf8_lossy(&bytes).into_owned());
    });
    receiver
}
