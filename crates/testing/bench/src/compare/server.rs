//! Starts the servers to measure, all with the same flags.
//!
//! Owns:       the processes, data directories and logs of these servers, below the directory of
//!             the run.
//! Never:      sets a flag or variable for only one of the compared servers, except
//!             those of features that only ours has; uses `--unsafe-no-fsync`.
//! Invariants: when a cluster is dropped, its servers are killed and its directory is removed.

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use nix::sys::signal::Signal;

use super::certificates::Certificates;
use super::child::Running;
use super::pin::Affinity;
use super::relay::{Link, Relay};
use super::results::Contender;

/// Maximum time for the start of a server with very many keys on a slow machine.
const START_TIMEOUT: Duration = Duration::from_secs(180);
/// Maximum time for a server to stop after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time for a server's response to a request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between two checks whether a server is ready.
const PAUSE: Duration = Duration::from_millis(20);
/// The database quota of the servers. It is larger than any database in the benchmarks.
const QUOTA_BYTES: u64 = 8 << 30;
/// Environment variables that change the behaviour of a server. They are removed from the servers'
/// environment, and so are all variables whose names begin with `ETCD_`.
const VARIABLES: [&str; 5] = ["GOGC", "GOMAXPROCS", "GODEBUG", "GOMEMLIMIT", "MALLOC_CONF"];
/// The flag that disables fsync. No server may have it.
const FORBIDDEN: &str = "unsafe-no-fsync";
/// The port on which DNS is answered, at the address of the member.
pub(super) const DNS_PORT: u16 = 8053;
/// The port for `/health` and `/metrics` of a member with TLS. kubeadm opens the same one.
const METRICS_PORT: u16 = 2381;
/// The port on which a member listens for peers when a relay has its advertised port.
const RELAYED_PEER_PORT: u16 = 2382;

/// The settings of a server, except for its addresses.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Settings {
    /// Whether the v2 API must be enabled.
    pub(super) v2: bool,
    /// Whether the server answers DNS, which only ours can.
    pub(super) dns: bool,
    /// Whether clients and peers need mutual TLS. This cannot change after the first start.
    pub(super) tls: bool,
    /// The most operations in a transaction, or `None` for the default of the server.
    pub(super) txn_ops_max: Option<u64>,
    /// The number of entries between two raft snapshots, or `None` for the default of the server.
    pub(super) snapshot_count: Option<u64>,
    /// Whether the server compacts every second.
    pub(super) compacts: bool,
    /// Whether our server records no authors.
    pub(super) without_authors: bool,
    /// Whether our server keeps an archive in the directory of its cluster.
    pub(super) archive: bool,
    /// The round trip that relays add between members. This cannot change after the first start.
    pub(super) peer_round_trip: Option<Duration>,
    /// The memory size reported to the server. It is not enforced, so excess use can be measured.
    pub(super) memory_mib: Option<u64>,
    /// The number of cores reported to the server, as `GOMAXPROCS`.
    pub(super) cores: Option<u64>,
}

/// The cluster of one compared server, with all its members.
#[derive(Debug)]
pub(super) struct Cluster {
    members: Vec<Member>,
    directory: PathBuf,
    settings: Settings,
    program: PathBuf,
    certificates: Option<Certificates>,
    _relays: Vec<Relay>,
}

/// A running or stopped member.
#[derive(Debug)]
struct Member {
    label: String,
    host: Ipv4Addr,
    data_dir: PathBuf,
    log: PathBuf,
    arguments: Vec<String>,
    running: Option<Running>,
}

impl Settings {
    fn scheme(self) -> &'static str {
        if self.tls { "https" } else { "http" }
    }

    fn metrics_port(self) -> u16 {
        if self.tls { METRICS_PORT } else { 2379 }
    }
}

impl Cluster {
    /// Starts a new cluster in an empty directory and waits until all members are healthy.
    ///
    /// # Errors
    /// If a member does not start; the error contains the end of its log.
    pub(super) fn found(
        contender: &Contender,
        hosts: &[Ipv4Addr],
        directory: PathBuf,
        settings: Settings,
        place: Affinity,
    ) -> Result<Self> {
        std::fs::create_dir_all(&directory).context("create a directory for servers")?;
        let certificates = settings.tls.then(|| Certificates::write(&directory, hosts));
        let (certificates, scheme) = (certificates.transpose()?, settings.scheme());
        let peers: Vec<String> = hosts
            .iter()
            .enumerate()
            .map(|(number, host)| format!("m{number}={scheme}://{host}:2380"))
            .collect();
        let member = |(number, host): (usize, &Ipv4Addr)| Member {
            label: format!("m{number} of {}", contender.label),
            host: *host,
            data_dir: directory.join(format!("m{number}.etcd")),
            log: directory.join(format!("m{number}.log")),
            arguments: arguments(number, (settings, *host), &directory, &peers.join(",")),
            running: None,
        };
        let members = hosts.iter().enumerate().map(member).collect();
        let program = contender.path.clone();
        let relay = |&host: &Ipv4Addr| {
            let target = (host, RELAYED_PEER_PORT).into();
            let link = Link { round_trip: settings.peer_round_trip?, ..Link::default() };
            Some(Relay::start((host, 2380).into(), target, link))
        };
        let _relays =
            hosts.iter().filter_map(relay).collect::<Result<_, _>>().context("start a relay")?;
        let mut cluster = Self { members, directory, settings, program, certificates, _relays };
        cluster.start(place)?;
        Ok(cluster)
    }

    /// Starts all members of a stopped cluster and waits until they are healthy.
    ///
    /// # Errors
    /// Like [`Cluster::found`].
    pub(super) fn start(&mut self, place: Affinity) -> Result<()> {
        for number in 0..self.members.len() {
            self.spawn(number, place)?;
        }
        self.wait_ready()
    }

    /// Starts a stopped member without waiting until it is healthy.
    ///
    /// # Errors
    /// If the process cannot be started.
    pub(super) fn spawn(&mut self, number: usize, place: Affinity) -> Result<()> {
        let archive =
            self.settings.archive.then(|| format!("--archive-url={}", self.archive_url()));
        let member = self.members.get_mut(number).context("no such member")?;
        let mut flags = flags(self.settings, member.host);
        flags.extend(archive);
        flags.extend(self.certificates.iter().flat_map(Certificates::flags));
        let arguments = member.arguments.iter().chain(&flags);
        let mut command = match self.settings.memory_mib {
            None => command(&self.program, arguments)?,
            Some(mib) => {
                let meminfo = self.directory.join("meminfo");
                std::fs::write(&meminfo, format!("MemTotal: {} kB\n", mib * 1024))?;
                let script = r#"mount --bind "$0" /proc/meminfo && exec "$@""#;
                let (meminfo, program) =
                    (meminfo.to_string_lossy(), self.program.to_string_lossy());
                let wrapper = ["-rm", "sh", "-c", script, &meminfo, &program].map(str::to_owned);
                command(Path::new("unshare"), wrapper.iter().chain(arguments))?
            }
        };
        command.envs(self.settings.cores.map(|cores| ("GOMAXPROCS", cores.to_string())));
        let running = Running::start(&member.label, place, command, &member.log, None)?;
        member.running = Some(running);
        Ok(())
    }

    /// Waits until all members are healthy.
    ///
    /// # Errors
    /// If a member ends or does not become healthy; the error contains the end of its log.
    pub(super) fn wait_ready(&mut self) -> Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        for member in &mut self.members {
            let running = member.running.as_mut().context("a member was not started")?;
            let address = SocketAddr::from((member.host, self.settings.metrics_port()));
            while !is_healthy(address) {
                if let Some(exit) = running.exit()? {
                    let tail = running.tail();
                    bail!("{} ended with {exit} instead of serving{tail}", member.label);
                }
                if Instant::now() >= deadline {
                    bail!("{} is not healthy in time{}", member.label, running.tail());
                }
                std::thread::sleep(PAUSE);
            }
        }
        Ok(())
    }

    /// Stops the members with SIGTERM, one at a time: Go's leader would wait for seconds to hand
    /// over to a member that is stopping too.
    ///
    /// # Errors
    /// If a member does not end in time.
    pub(super) fn stop(&mut self) -> Result<()> {
        for member in &mut self.members {
            if let Some(mut running) = member.running.take() {
                running.signal(Signal::SIGTERM);
                running.wait(STOP_TIMEOUT)?;
            }
        }
        Ok(())
    }

    /// Kills a member with SIGKILL; returns the time of the signal.
    ///
    /// # Errors
    /// If the member is not running.
    pub(super) fn kill(&mut self, number: usize) -> Result<Instant> {
        let member = self.members.get_mut(number).context("no such member")?;
        let mut running = member.running.take().context("the member is not running")?;
        let at = Instant::now();
        running.kill();
        Ok(at)
    }

    /// Changes the settings that the members get at their next start.
    pub(super) fn set(&mut self, settings: Settings) {
        self.settings = settings;
    }

    /// Returns the client URLs of all members.
    pub(super) fn endpoints(&self) -> Vec<String> {
        let scheme = self.settings.scheme();
        self.members.iter().map(|member| format!("{scheme}://{}:2379", member.host)).collect()
    }

    /// Returns the certificates that clients need.
    ///
    /// # Errors
    /// If the cluster has no TLS.
    pub(super) fn certificates(&self) -> Result<&Certificates> {
        self.certificates.as_ref().context("the cluster has no TLS")
    }

    /// Returns the client addresses of all members.
    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        self.members.iter().map(|member| SocketAddr::from((member.host, 2379))).collect()
    }

    /// Returns the path of a file that is removed with the cluster.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    pub(super) fn archive_url(&self) -> String {
        format!("file://{}", self.path("archive").display())
    }

    /// Returns the value of an unlabelled metric on the first member.
    ///
    /// # Errors
    /// If the member does not answer, or lacks the metric.
    pub(super) fn metric(&self, name: &str) -> Result<f64> {
        let host = self.members.first().context("no member")?.host;
        let text =
            e2e::http::get(SocketAddr::from((host, self.settings.metrics_port())), "/metrics")?
                .body;
        let value =
            text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
        value.with_context(|| format!("no metric {name}"))
    }

    /// Returns the process IDs of all running members.
    pub(super) fn pids(&self) -> Vec<u32> {
        self.members.iter().filter_map(|member| member.running.as_ref().map(Running::id)).collect()
    }

    /// Returns the names of the first member's raft snapshot files (`.snap`).
    pub(super) fn snapshots(&self) -> Vec<OsString> {
        self.files("snap")
    }

    /// Returns the name of the first member's oldest segment of the log.
    pub(super) fn oldest_segment(&self) -> Option<OsString> {
        self.files("wal").into_iter().next()
    }

    /// Returns the sorted names of the first member's files `member/KIND/*.KIND`.
    fn files(&self, kind: &str) -> Vec<OsString> {
        let Some(member) = self.members.first() else { return Vec::new() };
        let entries = std::fs::read_dir(member.data_dir.join("member").join(kind));
        let names = entries.into_iter().flatten().flatten().map(|entry| entry.file_name());
        let mut names: Vec<_> =
            names.filter(|name| Path::new(name).extension().is_some_and(|e| e == kind)).collect();
        names.sort();
        names
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for member in &mut self.members {
            member.running = None;
        }
        // The cluster's directory is removed now to free disk space for later measurements. Errors
        // are ignored, because the directory of the whole run is removed at the end anyway.
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

/// Checks that no environment variable makes the results meaningless.
///
/// # Errors
/// If a variable disables fsync.
pub(super) fn check_environment() -> Result<()> {
    let forbidden = FORBIDDEN.to_uppercase().replace('-', "_");
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().to_uppercase().contains(&forbidden) {
            bail!("{} is set: results without fsync are meaningless", name.display());
        }
    }
    Ok(())
}

fn arguments(
    number: usize,
    (settings, host): (Settings, Ipv4Addr),
    directory: &Path,
    peers: &str,
) -> Vec<String> {
    let scheme = settings.scheme();
    let peer_port = if settings.peer_round_trip.is_some() { RELAYED_PEER_PORT } else { 2380 };
    let (client, peer) = (format!("{scheme}://{host}:2379"), format!("{scheme}://{host}:2380"));
    let data_dir = directory.join(format!("m{number}.etcd"));
    vec![
        format!("--name=m{number}"),
        format!("--data-dir={}", data_dir.display()),
        format!("--listen-client-urls={client}"),
        format!("--advertise-client-urls={client}"),
        format!("--listen-peer-urls={scheme}://{host}:{peer_port}"),
        format!("--initial-advertise-peer-urls={peer}"),
        format!("--initial-cluster={peers}"),
        "--initial-cluster-token=bench".to_owned(),
        "--initial-cluster-state=new".to_owned(),
        format!("--quota-backend-bytes={QUOTA_BYTES}"),
        "--logger=zap".to_owned(),
        "--log-level=warn".to_owned(),
    ]
}

fn flags(settings: Settings, host: Ipv4Addr) -> Vec<String> {
    let mut flags = Vec::new();
    if settings.v2 {
        flags.push("--enable-v2=true".to_owned());
    }
    if settings.tls {
        flags.push(format!("--listen-metrics-urls=http://{host}:{METRICS_PORT}"));
    }
    if settings.dns {
        flags.push(format!("--listen-dns={host}:{DNS_PORT}"));
    }
    flags.extend(settings.compacts.then(|| "--auto-compaction-retention=1s".to_owned()));
    flags.extend(settings.without_authors.then(|| "--record-authors=false".to_owned()));
    flags.extend(settings.txn_ops_max.map(|count| format!("--max-txn-ops={count}")));
    if let Some(count) = settings.snapshot_count {
        flags.push(format!("--snapshot-count={count}"));
    }
    flags
}

/// Returns the command for a server, without the variables that would change its behaviour.
///
/// # Errors
/// If an argument disables fsync.
pub(super) fn command<'a>(
    program: &Path,
    arguments: impl Iterator<Item = &'a String>,
) -> Result<Command> {
    let arguments: Vec<&String> = arguments.collect();
    if arguments.iter().any(|argument| argument.contains(FORBIDDEN)) {
        bail!("no server is measured with --{FORBIDDEN}");
    }
    let mut command = Command::new(program);
    command.args(arguments);
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"ETCD_") || VARIABLES.iter().any(|v| name == *v) {
            command.env_remove(name);
        }
    }
    Ok(command)
}

fn is_healthy(server: SocketAddr) -> bool {
    e2e::http::get_within(server, "/health", ANSWER_TIMEOUT).is_ok_and(|reply| reply.status == 200)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fsync_stays_on() {
        let arguments = ["--name=a".to_owned(), "--unsafe-no-fsync=true".to_owned()];
        assert!(command(Path::new("etcd"), arguments.iter()).is_err());
        assert!(command(Path::new("etcd"), arguments[..1].iter()).is_ok());
    }

    #[test]
    fn a_server_that_ends_is_an_error_with_its_log() {
        let directory = e2e::TempDir::new("bench-server");
        let script = directory.join("etcd");
        let source = directory.join("source");
        std::fs::write(&source, "#!/bin/sh\necho no such flag >&2\nexit 2\n").unwrap();
        // A child of another test may inherit our open file, which could then not be executed.
        assert!(Command::new("install").args([&source, &script]).status().unwrap().success());
        let contender =
            Contender { label: "fake".to_owned(), path: script, version: "0".to_owned() };
        let hosts = [e2e::Addresses::new().claim()];
        let place = directory.join("servers");
        let error = Cluster::found(
            &contender,
            &hosts,
            place.clone(),
            Settings::default(),
            Affinity::Anywhere,
        )
        .unwrap_err()
        .to_string();
        assert!(error.contains("m0 of fake ended with exit status: 2"), "{error}");
        assert!(error.contains("no such flag"), "{error}");
        assert!(!place.exists(), "its directory was not removed");
    }
}
