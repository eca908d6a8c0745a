//! Runs an etcd server in its own process: our server, or a release of Go's.
//!
//! Owns:       the process, but not its data directory, which belongs to the test.
//! Invariants: `start` returns only when the server is healthy. A server can be started again from
//!             its `Spec`.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::etcdctl::Etcdctl;
use crate::front::{self, Front};
use crate::http;
use crate::machine;
use crate::process::{Exit, Process};
use crate::program::Program;
use crate::setup;
use crate::v3::Client;
use crate::wait;

/// Maximum time until a started server is healthy, even on a busy machine.
pub const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time for a server to end after it has received SIGTERM.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum time for a response to a health check.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);

/// How a server gets its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartStyle {
    /// The server gets its settings as environment variables (`ETCD_NAME=...`), and no arguments.
    Environment,
    /// The server gets its settings as flags (`--name=...`).
    Flags,
}

/// The description of a server, from which it can be started repeatedly.
#[derive(Clone, Debug)]
pub struct Spec {
    program: Program,
    style: StartStyle,
    host: Option<Ipv4Addr>,
    /// The options, by their flag names without dashes.
    pub settings: BTreeMap<String, String>,
    variables: BTreeMap<String, String>,
    log: Option<PathBuf>,
    current_dir: Option<PathBuf>,
    /// Whether its cluster began with a member that runs another program than ours.
    pub(crate) has_other_peers: bool,
}

impl Spec {
    /// Describes a server that runs `program` and gets its settings as flags.
    #[must_use]
    pub fn new(program: Program) -> Self {
        Self {
            program,
            style: StartStyle::Flags,
            host: None,
            settings: BTreeMap::new(),
            variables: BTreeMap::new(),
            log: None,
            current_dir: None,
            has_other_peers: false,
        }
    }

    /// Changes the binary that the server runs, and keeps all settings.
    #[must_use]
    pub fn program(mut self, program: Program) -> Self {
        self.program = program;
        self
    }

    /// Whether the described server runs `program`.
    #[must_use]
    pub fn runs(&self, program: Program) -> bool {
        self.program == program
    }

    /// Selects whether the server gets its settings as flags or as environment variables.
    #[must_use]
    pub fn style(mut self, style: StartStyle) -> Self {
        self.style = style;
        self
    }

    /// Sets an option by its flag name without dashes, as `("name", "m1")`.
    #[must_use]
    pub fn set(mut self, option: &str, value: impl Into<String>) -> Self {
        self.settings.insert(option.to_owned(), value.into());
        self
    }

    /// Sets several options.
    #[must_use]
    pub fn set_all(self, options: &[(&str, &str)]) -> Self {
        options.iter().fold(self, |spec, (option, value)| spec.set(option, *value))
    }

    /// Removes a setting, so that the server uses its default.
    #[must_use]
    pub fn unset(mut self, option: &str) -> Self {
        self.settings.remove(option);
        self
    }

    /// Sets an environment variable, even if the settings are passed as flags.
    #[must_use]
    pub fn env(mut self, variable: &str, value: impl Into<String>) -> Self {
        self.variables.insert(variable.to_owned(), value.into());
        self
    }

    /// Describes the only member of a new cluster: sets its name, the data directory
    /// `<directory>/<name>.etcd`, the log `<directory>/<name>.log`, and URLs on `host` with ports
    /// 2379 and 2380.
    #[must_use]
    pub fn member(mut self, name: &str, host: Ipv4Addr, directory: &Path) -> Self {
        let (client, peer) = (client_url(host), peer_url(host));
        self.host = Some(host);
        self.log = Some(directory.join(format!("{name}.log")));
        let data_dir = directory.join(format!("{name}.etcd"));
        self.set("name", name)
            .set("data-dir", data_dir.to_string_lossy())
            .set("listen-client-urls", client.clone())
            .set("advertise-client-urls", client)
            .set("listen-peer-urls", peer.clone())
            .set("initial-advertise-peer-urls", peer.clone())
            .set("initial-cluster", format!("{name}={peer}"))
    }

    /// Sets the file to which the output of the process is written.
    #[must_use]
    pub fn log_file(mut self, log: impl Into<PathBuf>) -> Self {
        self.log = Some(log.into());
        self
    }

    /// Sets the working directory of the process.
    #[must_use]
    pub fn current_dir(mut self, directory: impl Into<PathBuf>) -> Self {
        self.current_dir = Some(directory.into());
        self
    }

    /// The value of an option, if it is set.
    #[must_use]
    pub fn setting(&self, option: &str) -> Option<&str> {
        self.settings.get(option).map(String::as_str)
    }

    /// The data directory.
    ///
    /// # Panics
    /// If no data directory was set.
    #[must_use]
    pub fn data_dir(&self) -> PathBuf {
        PathBuf::from(self.setting("data-dir").expect("a data directory was set"))
    }

    /// The flags with which `snapshot restore` writes the data directory of this member.
    #[must_use]
    pub fn restore_flags(&self) -> Vec<String> {
        let names =
            "name data-dir initial-cluster initial-cluster-token initial-advertise-peer-urls";
        names
            .split(' ')
            .filter_map(|name| Some(format!("--{name}={}", self.setting(name)?)))
            .collect()
    }

    /// Runs `tool` with `arguments` and the [`Spec::restore_flags`], in place of the old directory.
    #[track_caller]
    pub fn restore(&self, tool: Program, arguments: &[&str]) {
        if self.data_dir().exists() {
            std::fs::remove_dir_all(self.data_dir()).expect("remove the old directory");
        }
        let flags = self.restore_flags();
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        Etcdctl::offline(tool).ok(&[arguments, &flags].concat());
    }

    /// The command that starts the server, with its arguments and environment.
    #[must_use]
    pub fn command(&self) -> Command {
        if let Some(automatic) = setup::with_automatic_membership(self) {
            return automatic.command();
        }

        let mut command = machine::command_on(self.host, self.program.path());
        for (name, _) in std::env::vars_os() {
            if name.as_encoded_bytes().starts_with(b"ETCD_") {
                command.env_remove(name);
            }
        }
        let budget = "value-memory-bytes";
        if setup::keeps_values_on_disk()
            && self.runs(Program::Ours)
            && self.setting(budget).is_none()
        {
            command.env(variable_of(budget), "1");
        }
        for (option, value) in &self.settings {
            match self.style {
                StartStyle::Flags => command.arg(format!("--{option}={value}")),
                StartStyle::Environment => command.env(variable_of(option), value),
            };
        }
        command.envs(&self.variables);
        if let Some(directory) = &self.current_dir {
            command.current_dir(directory);
        }
        command
    }

    /// Starts the process without waiting until it is healthy.
    ///
    /// # Panics
    /// If the binary does not exist or no log file was set.
    #[must_use]
    pub fn spawn(&self) -> Etcd {
        let log = self.log.as_deref().expect("a log file was set");
        let label = self.setting("name").unwrap_or("etcd");
        let label = format!("{label} ({:?}, {})", self.program, log.display());
        let before = std::fs::metadata(log).map_or(0, |metadata| metadata.len());

        let host = self.host.filter(|host| front::Kind::suits(self, *host));
        let start_front =
            |(kind, host)| Front::start(kind, self, host, log.parent().unwrap_or(log));
        let (front, behind_front) = setup::front().zip(host).map(start_front).unzip();
        let process = Process::spawn(&label, behind_front.as_ref().unwrap_or(self).command(), log);
        Etcd { spec: self.clone(), process, front, log_start: usize::try_from(before).unwrap_or(0) }
    }

    /// Starts the process and waits until it responds to `GET /health` with 200.
    ///
    /// # Panics
    /// If the process ends or is not healthy in time.
    #[must_use]
    #[track_caller]
    pub fn start(&self) -> Etcd {
        let mut etcd = self.spawn();
        etcd.wait_ready(START_TIMEOUT);
        etcd
    }

    /// Starts a process that is expected to end by itself, and waits until it ends. Returns how the
    /// process ended, and its log.
    ///
    /// # Panics
    /// If the process still runs after `timeout`.
    #[track_caller]
    #[must_use]
    pub fn run_to_end(&self, timeout: Duration) -> (Exit, String) {
        let mut etcd = self.spawn();
        let exit = etcd.wait_exit(timeout);
        (exit, etcd.log())
    }
}

/// A running or stopped server process.
#[derive(Debug)]
pub struct Etcd {
    spec: Spec,
    process: Process,
    /// Only in the set-ups that have one, and only while the process runs.
    front: Option<Front>,
    log_start: usize,
}

impl Etcd {
    /// Creates the description of a server.
    #[must_use]
    pub fn builder(program: Program) -> Spec {
        Spec::new(program)
    }

    /// The description of this server.
    #[must_use]
    pub fn spec(&self) -> &Spec {
        &self.spec
    }

    /// The address on which the server listens for clients.
    ///
    /// # Panics
    /// If the server was described without [`Spec::member`].
    #[must_use]
    pub fn client(&self) -> SocketAddr {
        let host = self.spec.host.expect("a host was set");
        SocketAddr::from((host, 2379))
    }

    /// The address on which the server listens for other members.
    ///
    /// # Panics
    /// If the server was described without [`Spec::member`].
    #[must_use]
    pub fn peer(&self) -> SocketAddr {
        let host = self.spec.host.expect("a host was set");
        SocketAddr::from((host, 2380))
    }

    /// The URL for clients: `http://host:2379`.
    #[must_use]
    pub fn client_url(&self) -> String {
        format!("http://{}", self.client())
    }

    /// Returns an anonymous client with a new connection.
    #[must_use]
    pub fn connect(&self) -> Client {
        Client::new(self.client())
    }

    /// Returns our `etcdctl` for the v3 API of this server.
    #[must_use]
    pub fn etcdctl(&self) -> Etcdctl {
        Etcdctl::ours(vec![self.client_url()])
    }

    /// The process ID of the server.
    #[must_use]
    pub fn id(&self) -> u32 {
        self.process.id()
    }

    /// The resident memory of the process in bytes.
    ///
    /// # Panics
    /// If the process does not run.
    #[must_use]
    pub fn resident_bytes(&self) -> u64 {
        self.process.resident_bytes()
    }

    /// The number after `label` in `/proc/PID/status`. Sizes are in KiB. The process must run.
    #[must_use]
    pub fn process_status(&self, label: &str) -> u64 {
        self.process.status(label)
    }

    /// The output of the current server process. Output of earlier processes in the same log file
    /// is left out. A running server writes its log from a separate thread, so a line may follow the
    /// response that it belongs to: expect lines with [`Etcd::wait_log`].
    #[must_use]
    pub fn log(&self) -> String {
        let log = self.process.log();
        log.get(self.log_start..).unwrap_or_default().to_owned()
    }

    /// Whether the server responds to `GET /health` with 200.
    #[must_use]
    pub fn is_healthy(&self) -> bool {
        // While the server starts, the kernel already accepts connections, but nothing responds to
        // requests on them. The health check therefore has a timeout.
        let reply = http::get_within(self.client(), "/health", HEALTH_TIMEOUT);
        reply.is_ok_and(|reply| reply.status == 200)
    }

    /// Waits until the server is healthy.
    ///
    /// # Panics
    /// If the server ends or is not healthy in time.
    #[track_caller]
    pub fn wait_ready(&mut self, timeout: Duration) {
        let outcome =
            wait::eventually("server to become healthy", timeout, || match self.process.exit() {
                Some(exit) => Some(Err(exit)),
                None => self.is_healthy().then_some(Ok(())),
            });
        if let Err(exit) = outcome {
            panic!("server ended with {exit:?} instead of becoming healthy");
        }
    }

    /// Waits until the log contains `text`.
    ///
    /// # Panics
    /// If that takes longer than `timeout`.
    #[track_caller]
    pub fn wait_log(&self, text: &str, timeout: Duration) {
        wait::eventually(&format!("log line {text:?}"), timeout, || {
            self.log().contains(text).then_some(())
        });
    }

    /// How the process ended, or `None` if it still runs.
    pub fn exit(&mut self) -> Option<Exit> {
        self.process.exit().inspect(|_| self.front = None)
    }

    /// Waits until the process ends.
    ///
    /// # Panics
    /// If the process still runs after `timeout`.
    #[track_caller]
    pub fn wait_exit(&mut self, timeout: Duration) -> Exit {
        let exit = self.process.wait(timeout);
        self.front = None;
        exit
    }

    /// Asserts that a removed member exits with code 0. With automatic membership it must report the
    /// removal instead, and is then stopped.
    #[track_caller]
    pub fn assert_leaves(&mut self, timeout: Duration) {
        if setup::with_automatic_membership(&self.spec).is_some() {
            self.wait_log("this member was removed from the cluster", timeout);
            self.terminate();
        } else {
            assert_eq!(self.wait_exit(timeout), Exit::Code(0));
        }
    }

    /// Sends a signal to the server process.
    pub fn signal(&mut self, signal: Signal) {
        self.process.signal(signal);
    }

    /// Kills the process with SIGKILL and waits until it has ended.
    pub fn kill9(&mut self) {
        self.process.kill();
        self.front = None;
    }

    /// Stops the process with SIGTERM and waits until it has ended.
    ///
    /// # Panics
    /// If the process does not end within [`STOP_TIMEOUT`].
    #[track_caller]
    pub fn terminate(&mut self) -> Exit {
        self.process.signal(Signal::SIGTERM);
        self.wait_exit(STOP_TIMEOUT)
    }

    /// Kills the process, starts it again, and waits until it is healthy.
    #[track_caller]
    pub fn kill_and_restart(&mut self) {
        self.kill9();
        self.restart();
    }

    /// Starts the stopped server again.
    ///
    /// # Panics
    /// If the server still runs, or is not healthy in time after the new start.
    #[track_caller]
    pub fn restart(&mut self) {
        assert!(self.exit().is_some(), "stop it before starting it again");
        *self = self.spec.clone().start();
    }
}

/// The environment variable for an option, such as `ETCD_DATA_DIR` for `data-dir`.
#[must_use]
pub fn variable_of(option: &str) -> String {
    format!("ETCD_{}", option.to_uppercase().replace('-', "_"))
}

/// Client URL of a member on `host`.
#[must_use]
pub fn client_url(host: Ipv4Addr) -> String {
    format!("http://{host}:2379")
}

/// Peer URL of a member on `host`.
#[must_use]
pub fn peer_url(host: Ipv4Addr) -> String {
    format!("http://{host}:2380")
}
