//! Adapts the clusters of `e2e` for measurements: any binary, pinned cores, mutual TLS, distant
//! peers, and a reported memory size.
//!
//! Never:      passes on environment variables that change a server's behaviour, such as the one
//!             that turns off fsync.
//! Invariants: when a cluster is dropped, its servers are killed and its directory is removed.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use e2e::{Program, Spec};
use nix::sys::signal::Signal;

use super::certificates::Certificates;
use super::child::{self, Running};
use super::client::Client;
use super::memory_limit::MemoryLimit;
use super::pin::Affinity;
use super::relay::{Link, Relay};

/// Maximum time for the start of a server with very many keys on a slow machine.
const START_TIMEOUT: Duration = Duration::from_secs(180);
/// Maximum time for a server to stop after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time for a server's response to a health check.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);
/// The database quota of the servers. Only the group `huge` needs more.
const QUOTA_BYTES: u64 = 8 << 30;
/// Environment variables that change the behaviour of a server. They are removed from the servers'
/// environment, and so are all variables whose names begin with `ETCD_`.
const VARIABLES: [&str; 5] = ["GOGC", "GOMAXPROCS", "GODEBUG", "GOMEMLIMIT", "MALLOC_CONF"];
/// The port on which DNS is answered, at the address of the member.
pub(super) const DNS_PORT: u16 = 8053;
/// The port for `/health` and `/metrics` of a member with TLS. kubeadm opens the same one.
const METRICS_PORT: u16 = 2381;
/// The port on which a member listens for peers when a relay has its advertised port.
const RELAYED_PEER_PORT: u16 = 2382;
/// The port for HTTP clients, if they do not share that of gRPC.
const HTTP_PORT: u16 = 2383;
/// With TLS, Go serves gRPC through its slower HTTP server unless this flag moves HTTP elsewhere.
const HTTP_FLAG: &str = "listen-client-http-urls";

#[derive(Clone, Debug, Default)]
pub(super) struct Settings {
    pub(super) members: usize,
    pub(super) affinity: Affinity,
    /// Further flags, without their dashes.
    pub(super) flags: Vec<(&'static str, String)>,
    /// Whether clients and peers need mutual TLS.
    pub(super) tls: bool,
    /// Whether HTTP clients get a port of their own, if the server has a flag for that.
    pub(super) http_port: bool,
    /// Whether our server answers DNS.
    pub(super) dns: bool,
    /// Whether our server keeps an archive in the directory of its cluster.
    pub(super) archive: bool,
    /// The round trip that relays add between members.
    pub(super) peer_round_trip: Option<Duration>,
    /// The memory size reported to the server. It is not enforced, so excess use can be measured.
    pub(super) memory_mib: Option<u64>,
    /// The enforced memory limit of each member.
    pub(super) memory_limit_mib: Option<u64>,
    /// The number of cores reported to the server, as `GOMAXPROCS`.
    pub(super) cores: Option<u64>,
}

impl Settings {
    /// Describes members that may use all cores.
    pub(super) fn new(members: usize) -> Self {
        Self { members, ..Self::default() }
    }

    pub(super) fn with(mut self, flag: &'static str, value: impl ToString) -> Self {
        self.flags.push((flag, value.to_string()));
        self
    }
}

/// The cluster of one compared server.
#[derive(Debug)]
pub(super) struct Cluster {
    /// The first field, so that the members end before their directory is removed.
    running: BTreeMap<usize, Running>,
    limits: Vec<MemoryLimit>,
    _relays: Vec<Relay>,
    layout: e2e::Cluster,
    binary: PathBuf,
    settings: Settings,
}

impl Cluster {
    /// Starts a new cluster and waits until all members are healthy.
    ///
    /// # Errors
    /// If a member does not start; the error contains the end of its log.
    pub(super) fn start(binary: &Path, settings: &Settings) -> Result<Self> {
        ensure!(binary.is_file(), "{} is missing", binary.display());
        let programs = vec![Program::Ours; settings.members];
        let layout = e2e::Cluster::describe("bench", &programs, |_, spec| spec);
        child::remove_on_signal(layout.directory().path());
        if settings.tls {
            Certificates::write(layout.directory().path(), layout.hosts())?;
        }
        let relays = layout.hosts().iter().filter_map(|&host| {
            let link = Link { round_trip: settings.peer_round_trip?, ..Link::default() };
            Some(Relay::start((host, 2380).into(), (host, RELAYED_PEER_PORT).into(), link))
        });
        let mut cluster = Self {
            running: BTreeMap::new(),
            limits: Vec::new(),
            _relays: relays.collect::<Result<_, _>>().context("start a relay")?,
            layout,
            binary: std::path::absolute(binary)?,
            settings: settings.clone(),
        };
        cluster.settings.http_port = settings.http_port && has_flag(binary, HTTP_FLAG)?;
        (0..settings.members).try_for_each(|number| cluster.spawn(number, settings.affinity))?;
        cluster.wait_ready()?;
        cluster.check_http_port()?;
        Ok(cluster)
    }

    /// A binary that embeds Go's server can accept the flag without passing it on. It would then be
    /// measured with its slower gRPC server, and nothing would show that.
    fn check_http_port(&self) -> Result<()> {
        if self.settings.http_port {
            TcpStream::connect((self.layout.hosts()[0], HTTP_PORT))
                .with_context(|| format!("the server accepts --{HTTP_FLAG}, but ignores it"))?;
        }
        Ok(())
    }

    /// Starts a stopped member without waiting until it is healthy.
    pub(super) fn spawn(&mut self, number: usize, affinity: Affinity) -> Result<()> {
        if let Some(mib) = self.settings.memory_limit_mib.filter(|_| number == self.limits.len()) {
            self.limits.push(MemoryLimit::new(mib)?);
        }
        let mut command = match self.settings.memory_mib {
            None => match self.limits.get(number) {
                Some(limit) => limit.command(&self.binary),
                None => command(&self.binary),
            },
            Some(mib) => {
                let meminfo = self.path("meminfo");
                std::fs::write(&meminfo, format!("MemTotal: {} kB\n", mib * 1024))?;
                let script = r#"mount --bind "$0" /proc/meminfo && exec "$@""#;
                let mut command = command(Path::new("unshare"));
                command.args(["-rm", "sh", "-c", script]).arg(meminfo).arg(&self.binary);
                command
            }
        };
        for (flag, value) in &self.spec(number).settings {
            command.arg(format!("--{flag}={}", value.replace("http://", self.scheme())));
        }
        if self.settings.tls {
            command.args(self.certificates().flags());
            command.arg(format!("--listen-metrics-urls=http://{}", self.metrics_address(number)));
        }
        command.envs(self.settings.cores.map(|cores| ("GOMAXPROCS", cores.to_string())));
        let log = self.path(&format!("m{number}.log"));
        self.running.insert(number, Running::start(affinity, command, &log)?);
        Ok(())
    }

    fn spec(&self, number: usize) -> Spec {
        let host = self.layout.hosts()[number];
        let mut spec = self.layout.specs()[number]
            .clone()
            .set("quota-backend-bytes", QUOTA_BYTES.to_string())
            .set("logger", "zap")
            .set("log-level", "warn");
        if self.settings.peer_round_trip.is_some() {
            spec = spec.set("listen-peer-urls", format!("http://{host}:{RELAYED_PEER_PORT}"));
        }
        if self.settings.http_port {
            spec = spec.set(HTTP_FLAG, format!("http://{host}:{HTTP_PORT}"));
        }
        if self.settings.dns {
            spec = spec.set("listen-dns", format!("{host}:{DNS_PORT}"));
        }
        if self.settings.archive {
            spec = spec.set("archive-url", self.archive_url());
        }
        self.settings.flags.iter().fold(spec, |spec, (flag, value)| spec.set(flag, value))
    }

    /// Waits until all members are healthy. An error contains the end of a member's log.
    pub(super) fn wait_ready(&mut self) -> Result<()> {
        for number in 0..self.settings.members {
            let address = self.metrics_address(number);
            let member = self.running.get_mut(&number).context("a member was not started")?;
            let started = e2e::until(START_TIMEOUT, || {
                let response = e2e::http::get_within(address, "/health", HEALTH_TIMEOUT);
                let is_healthy = response.is_ok_and(|response| response.status == 200);
                (is_healthy || member.process.exit().is_some()).then_some(is_healthy)
            });
            ensure!(started == Some(true), "m{number} did not start{}", member.tail());
        }
        Ok(())
    }

    /// Stops the members with SIGTERM, one at a time: Go's leader would wait for seconds to hand
    /// over to a member that is stopping too.
    pub(super) fn stop(&mut self) -> Result<()> {
        (0..self.layout.hosts().len()).try_for_each(|number| self.stop_member(number))
    }

    /// Stops one member with SIGTERM, if it is running.
    pub(super) fn stop_member(&mut self, number: usize) -> Result<()> {
        if let Some(mut member) = self.running.remove(&number) {
            member.process.signal(Signal::SIGTERM);
            e2e::until(STOP_TIMEOUT, || member.process.exit()).context("a member does not stop")?;
        }
        Ok(())
    }

    /// Adds a learner, and starts it without waiting. Returns its number.
    pub(super) fn add_learner(&mut self) -> Result<usize> {
        let number = self.layout.hosts().len();
        let (url, _) = self.layout.describe_joiner(Program::Ours);
        self.etcdctl(&format!("member add m{number} --learner --peer-urls={url}"))?;
        self.spawn(number, self.settings.affinity).map(|()| number)
    }

    /// Turns the archive on for the members that start from now on.
    pub(super) fn enable_archive(&mut self) {
        self.settings.archive = true;
    }

    /// Runs the server's own `etcdctl` against the first member; see [`Cluster::run_tool`].
    pub(super) fn etcdctl(&self, arguments: &str) -> Result<()> {
        let endpoint = &self.endpoints()[0];
        self.run_tool(
            "etcdctl",
            &format!("--endpoints={endpoint} --command-timeout=1h {arguments}"),
        )
    }

    /// Runs a binary beside the server's in the cluster's directory, and discards its output.
    /// Spaces separate the arguments.
    pub(super) fn run_tool(&self, name: &str, arguments: &str) -> Result<()> {
        let binary = self.binary.with_file_name(name);
        let mut tool = command(&binary);
        tool.args(arguments.split(' ')).current_dir(self.path("")).stdout(Stdio::null());
        let output = tool.output().with_context(|| format!("run {}", binary.display()))?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{name} {arguments}: {errors}");
        Ok(())
    }

    /// Kills a member with SIGKILL; returns the time of the signal.
    pub(super) fn kill(&mut self, number: usize) -> Instant {
        let time = Instant::now();
        self.running.remove(&number);
        time
    }

    /// Returns a client of the first member. Must be called within a Tokio runtime.
    pub(super) fn client(&self) -> Result<Client> {
        Client::new(&self.endpoints()[0])
    }

    /// Returns the client URLs of all members.
    pub(super) fn endpoints(&self) -> Vec<String> {
        self.addresses().iter().map(|address| format!("{}{address}", self.scheme())).collect()
    }

    /// Returns the client addresses of all members.
    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        self.layout.hosts().iter().map(|host| (*host, 2379).into()).collect()
    }

    /// Returns the process IDs of all running members.
    pub(super) fn pids(&self) -> Vec<u32> {
        self.running.values().map(Running::id).collect()
    }

    /// Whether the kernel enforces a memory limit on the members.
    pub(super) fn is_limited(&self) -> bool {
        !self.limits.is_empty()
    }

    /// Returns the certificates of a cluster with TLS.
    pub(super) fn certificates(&self) -> Certificates {
        Certificates::at(self.layout.directory().path())
    }

    /// Returns the path of a file that is removed with the cluster.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.layout.directory().join(name)
    }

    pub(super) fn archive_url(&self) -> String {
        format!("file://{}", self.path("archive").display())
    }

    /// Returns the value of an unlabelled metric on the first member.
    pub(super) fn metric(&self, name: &str) -> Result<f64> {
        let page = e2e::http::get(self.metrics_address(0), "/metrics")?.body;
        let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok();
        page.lines().find_map(value).with_context(|| format!("no metric {name}"))
    }

    fn metrics_address(&self, number: usize) -> SocketAddr {
        (self.layout.hosts()[number], if self.settings.tls { METRICS_PORT } else { 2379 }).into()
    }

    fn scheme(&self) -> &'static str {
        if self.settings.tls { "https://" } else { "http://" }
    }
}

/// Returns the command for a server, without the variables that would change its behaviour.
pub(super) fn command(binary: &Path) -> Command {
    let mut command = Command::new(binary);
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"ETCD_") || VARIABLES.iter().any(|v| name == *v) {
            command.env_remove(name);
        }
    }
    command
}

/// Whether the help of a server lists this flag, which is given without its dashes.
pub(super) fn has_flag(binary: &Path, flag: &str) -> Result<bool> {
    let output = command(binary).arg("--help").output();
    let output = output.with_context(|| format!("run {} --help", binary.display()))?;

    // The servers differ in the stream that they print to, and in the number of dashes.
    let help = [output.stdout, output.stderr].concat();
    let help = String::from_utf8_lossy(&help);
    let mut first_words = help.lines().filter_map(|line| line.split_whitespace().next());
    Ok(first_words.any(|word| word.trim_start_matches('-') == flag))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_exits_at_startup_gives_an_error_with_its_log() {
        let error = Cluster::start("/bin/cat".as_ref(), &Settings::new(1)).unwrap_err().to_string();
        assert!(error.contains("m0 did not start") && error.contains("--advertise"), "{error}");
    }
}
