//! Data that all measurements of a run share.
//!
//! Owns:       the directory of the run, its loopback addresses, and the runtime for the requests
//!             that `bench compare` itself sends.
//! Invariants: in each round, the same load runs on one server after the other. Odd rounds use the
//!             reverse order.

use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context as _, Result};

use super::options::Scale;
use super::pin::{self, Affinity, Cores};
use super::results::{Contender, Sample};
use super::rows::Work;
use super::server::{Cluster, Settings};

/// The data that all measurements of one `bench compare` need.
#[derive(Debug)]
pub(super) struct Run {
    /// How much to measure: the numbers of rounds and keys, and the length of each measurement.
    pub(super) scale: Scale,
    /// The compared servers; the first one is ours.
    pub(super) contenders: Vec<Contender>,
    /// The programs that some rows run beside the servers.
    pub(super) tools: Tools,
    /// Whether the floor is measured beside the servers.
    pub(super) has_floor: bool,
    /// The `GOMAXPROCS` of the servers in the flood rows.
    pub(super) flood_cores: Option<u64>,
    /// The CPU cores for the servers and the load generator.
    pub(super) cores: Cores,
    /// The runtime for the requests that `bench compare` itself sends.
    pub(super) runtime: tokio::runtime::Runtime,
    /// The path of the `bench` binary. Its command `load` is the load generator.
    pub(super) generator: PathBuf,
    /// The directory for the servers' data and logs. It is removed at the end of the run.
    pub(super) directory: PathBuf,
    /// The loopback addresses that the run has reserved.
    pub(super) addresses: e2e::Addresses,
    began: Instant,
}

/// The paths of the programs that some rows run beside the servers.
#[derive(Debug)]
pub(super) struct Tools {
    /// Our `etcdctl`.
    pub(super) etcdctl: PathBuf,
    /// CoreDNS, which answers DNS for the servers that cannot.
    pub(super) coredns: Option<PathBuf>,
    /// The API server of Kubernetes.
    pub(super) kube_apiserver: Option<PathBuf>,
}

/// The results of one measurement.
#[derive(Debug)]
pub(super) struct Measured {
    /// What was measured.
    pub(super) work: Work,
    /// The results of all rounds, as one list per server. The first list is that of our server.
    /// One more list at the end is that of the floor.
    pub(super) samples: Vec<Vec<Sample>>,
    /// A note for readers of the results.
    pub(super) note: Option<String>,
}

impl Run {
    /// Creates a run that uses an existing directory.
    ///
    /// # Errors
    /// If the runtime cannot be started or the path of this binary is unknown.
    pub(super) fn new(
        scale: Scale,
        contenders: Vec<Contender>,
        tools: Tools,
        cores: Cores,
        directory: PathBuf,
    ) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        Ok(Self {
            scale,
            contenders,
            tools,
            has_floor: false,
            flood_cores: None,
            cores,
            runtime: runtime.context("start a runtime")?,
            generator: std::env::current_exe().context("find this program")?,
            directory,
            addresses: e2e::Addresses::new(),
            began: Instant::now(),
        })
    }

    /// Prints what is being measured.
    pub(super) fn say(&self, text: &str) {
        eprintln!("[{:>5.0} s] {text}", self.began.elapsed().as_secs_f64());
    }

    /// Returns the positions of the compared servers in the order in which this round measures
    /// them.
    pub(super) fn order(&self, round: u64) -> Vec<usize> {
        let all = 0..self.contenders.len();
        if round.is_multiple_of(2) { all.collect() } else { all.rev().collect() }
    }

    /// Returns the CPU core on which the servers run.
    pub(super) fn server_affinity(&self) -> Affinity {
        Affinity::Core(self.cores.server)
    }

    /// Starts a new cluster for each compared server.
    ///
    /// # Errors
    /// If a server does not start.
    pub(super) fn found(
        &self,
        label: &str,
        members: usize,
        settings: Settings,
        place: Affinity,
    ) -> Result<Vec<Cluster>> {
        let found = |number| self.found_one(number, label, members, settings, place);
        (0..self.contenders.len()).map(found).collect()
    }

    /// Starts a new cluster of the compared server at position `number`.
    ///
    /// # Errors
    /// If the server does not start.
    pub(super) fn found_one(
        &self,
        number: usize,
        label: &str,
        members: usize,
        settings: Settings,
        place: Affinity,
    ) -> Result<Cluster> {
        let hosts = self.addresses.claim_many(members);
        let directory = self.directory.join(format!("{label}-{number}"));
        let settings = Settings { dns: settings.dns && number == 0, ..settings };
        Cluster::found(&self.contenders[number], &hosts, directory, settings, place)
    }

    /// Runs a client on the core of the load generator, with a runtime of its own.
    ///
    /// # Errors
    /// If the client fails.
    pub(super) fn generate<T: Send>(
        &self,
        client: impl AsyncFnOnce() -> Result<T> + Send,
    ) -> Result<T> {
        pin::on(Affinity::Core(self.cores.generator), || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            tokio::task::LocalSet::new().block_on(&runtime, client())
        })?
    }

    /// Returns an empty list of results for each server.
    pub(super) fn no_samples(&self) -> Vec<Vec<Sample>> {
        vec![Vec::new(); self.contenders.len()]
    }
}

/// Waits until the kernel has written all cached data to disk, so that the writes of one server do
/// not slow down the next one.
pub(super) fn settle() {
    nix::unistd::sync();
}
