//! A process in its own network namespace that takes one lock repeatedly.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use e2e::etcd::client_url;
use e2e::{Process, Program, TempDir};
use etch_client::{Client, Error};
use nix::sys::signal::Signal;

use super::history::{self, STOP_TIME_MAX, Tenure};
use super::namespace::Namespace;
use crate::faults::{MEMBERS, network};

const TTL_SECONDS: i64 = 3;
pub(super) const CLAIM_INTERVAL: Duration = Duration::from_millis(100);
/// A holder releases its lock after this many claims, unless the file `KEEP` exists.
const CLAIMS_MIN: usize = 2;
const KEEP: &str = "keep";
const LOG: &str = "log";
/// The arguments are `etcdctl` and the command that it runs.
const ETCDCTL_LOOP: &str = r#"while :; do
    "$0" --endpoints "$CONTENDER_ENDPOINTS" lock --ttl "$CONTENDER_TTL" "$CONTENDER_LOCK" "$1" &&
        echo succeeded || sleep 0.1
done"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Go,
    Rust,
    Etcdctl,
}

impl Kind {
    pub(super) const ALL: [Self; 3] = [Self::Go, Self::Rust, Self::Etcdctl];
}

pub(super) struct Contender {
    /// The contender's number in the network.
    pub(super) host: usize,
    process: Option<Process>,
    kind: Kind,
    lock: usize,
    test: String,
    /// The times at which pauses have ended.
    resumed: Vec<Duration>,
    namespace: Namespace,
    directory: TempDir,
}

impl Contender {
    /// Starts a contender. `test` names a test of this binary that calls [`run_if_child`].
    pub(super) fn spawn(kind: Kind, lock: usize, test: &str) -> Self {
        let host = MEMBERS + lock * Kind::ALL.len() + kind as usize;
        let mut contender = Self {
            host,
            process: None,
            kind,
            lock,
            test: test.to_owned(),
            resumed: Vec::new(),
            namespace: network::connect(host),
            directory: TempDir::new("contender"),
        };
        contender.restart();
        contender
    }

    pub(super) fn restart(&mut self) {
        let go = Program::GoContender.path();
        let (binary, arguments): (PathBuf, Vec<PathBuf>) = match self.kind {
            Kind::Go => (go, Vec::new()),
            Kind::Rust => (
                std::env::current_exe().expect("the test binary"),
                [&self.test, "--exact", "--nocapture", "--quiet"].map(PathBuf::from).into(),
            ),
            Kind::Etcdctl => (
                "sh".into(),
                vec!["-c".into(), ETCDCTL_LOOP.into(), Program::OurEtcdctl.path(), go],
            ),
        };
        let endpoints = (0..MEMBERS).map(|n| client_url(network::host((self.host + n) % MEMBERS)));
        let mut command = Command::new(binary);
        command
            .args(arguments)
            .env("NO_PROXY", "*")
            .env("ETCDCTL_API", "3")
            .env("CONTENDER_ENDPOINTS", Vec::from_iter(endpoints).join(","))
            .env("CONTENDER_LOCK", format!("lock-{}", self.lock))
            .env("CONTENDER_TTL", TTL_SECONDS.to_string())
            .env("CONTENDER_KEEP", self.directory.join(KEEP));
        let label = format!("{:?} contender for lock {}", self.kind, self.lock);
        let log = self.directory.join(LOG);
        self.process = Some(self.namespace.enter(|| Process::spawn(&label, command, &log)));
    }

    pub(super) fn kill(&mut self) {
        assert_eq!(self.process().exit(), None, "{:?} has ended by itself", self.kind);
        self.process().kill();
    }

    pub(super) fn pause(&mut self) {
        self.process().signal_group(Signal::SIGSTOP);
    }

    pub(super) fn resume(&mut self) {
        self.resumed.push(history::now());
        self.process().signal_group(Signal::SIGCONT);
    }

    /// From now on, the contender does not release its lock voluntarily.
    pub(super) fn keep_lock(&self) {
        std::fs::write(self.directory.join(KEEP), "").expect("create the file");
    }

    pub(super) fn yield_lock(&self) {
        std::fs::remove_file(self.directory.join(KEEP)).expect("remove the file");
    }

    /// Waits until the claims of the latest tenure stop, or for long enough to prove a violation.
    pub(super) fn wait_until_silent(&self) {
        let latest = self.tenures().len() - 1;
        let mut previous = None;
        e2e::poll_every(3 * CLAIM_INTERVAL, 2 * STOP_TIME_MAX, || {
            let claim = self.tenures()[latest].last_claim;
            previous.replace(claim).filter(|previous| *previous == claim)
        });
    }

    pub(super) fn tenures(&self) -> Vec<Tenure> {
        let log = std::fs::read_to_string(self.directory.join(LOG)).expect("read the log");
        history::parse(self.kind, &log, &self.resumed)
    }

    fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("started by `spawn`")
    }
}

/// Never returns if this process was started as a [`Kind::Rust`] contender.
pub(super) fn run_if_child() {
    let variables = ["CONTENDER_ENDPOINTS", "CONTENDER_LOCK", "CONTENDER_KEEP"];
    let [Ok(endpoints), Ok(lock), Ok(keep)] = variables.map(std::env::var) else { return };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(async {
        let client = loop {
            // All members may be down.
            if let Ok(client) = Client::connect(endpoints.split(',')).await {
                break client;
            }
        };
        loop {
            if let Err(error) = contend(&client, &lock, Path::new(&keep)).await {
                println!("error: {error}");
                tokio::time::sleep(CLAIM_INTERVAL).await;
            }
        }
    });
}

async fn contend(client: &Client, lock: &str, keep: &Path) -> Result<(), Error> {
    let guard = client.lock(lock, TTL_SECONDS).await?;
    let key = String::from_utf8_lossy(guard.key());
    for claims in 0.. {
        // In this order, a pause between the two readings of the clock can only shorten the claim.
        let now = history::now();
        let Some(left) = guard.deadline().checked_duration_since(Instant::now()) else { break };
        if claims >= CLAIMS_MIN && !keep.exists() {
            println!("releasing {}", now.as_nanos());
            break;
        }
        println!("claim {key} {} {} {}", guard.token(), now.as_nanos(), (now + left).as_nanos());
        tokio::time::sleep(CLAIM_INTERVAL).await;
    }
    guard.release().await
}
