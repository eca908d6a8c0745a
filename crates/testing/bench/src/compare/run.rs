//! What all measurements of a run share: its options, cores and rounds.
//!
//! Invariants: in each round, the same load runs on one server after the other. Odd rounds use the
//!             reverse order.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

use super::cluster::{Cluster, Settings};
use super::options::Options;
use super::pin::{self, Affinity, Cores};
use super::{balloon, child};
use crate::load::{Job, Load};
use crate::sample::{Latencies, Sample};

/// Interval between two timed actions, so that each finds the server at rest.
const REST: Duration = Duration::from_millis(10);

/// The rounds of each server, in the order of [`Run::labels`].
pub(super) type Samples = Vec<Vec<Sample>>;

#[derive(Debug)]
pub(super) struct Run {
    pub(super) options: Options,
    /// The names of the servers, ours first, and then that of the floor.
    pub(super) labels: Vec<String>,
    pub(super) cores: Cores,
    /// The runtime for requests that prepare or disturb a measurement.
    pub(super) runtime: tokio::runtime::Runtime,
    /// The directory and the addresses of the processes that run beside the servers.
    pub(super) directory: e2e::TempDir,
    pub(super) addresses: e2e::Addresses,
}

impl Run {
    /// Fails if one of the binaries is not an etcd server.
    pub(super) fn new(options: Options) -> Result<Self> {
        let labels = options.servers.iter().map(|binary| label(binary));
        let labels = labels.chain([Ok("floor".to_owned())]).collect::<Result<_>>()?;
        let cores = Cores::choose()?;
        if cores.count == 1 {
            eprintln!("one core only: generator and servers share it");
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let directory = e2e::TempDir::new("bench");
        child::remove_on_signal(directory.path());
        Ok(Self { options, labels, cores, runtime, directory, addresses: e2e::Addresses::new() })
    }

    /// Measures each server in each round.
    pub(super) fn rounds(&self, measure: impl FnMut(usize) -> Result<Sample>) -> Samples {
        repeat(self.options.rounds, self.options.servers.len(), measure)
    }

    /// Describes one member on the servers' core.
    pub(super) fn pinned(&self) -> Settings {
        Settings { affinity: self.server_affinity(), ..Settings::new(1) }
    }

    pub(super) fn server_affinity(&self) -> Affinity {
        Affinity::Core(self.cores.server)
    }

    /// Starts a new cluster of one of the compared servers.
    pub(super) fn start(&self, server: usize, settings: &Settings) -> Result<Cluster> {
        Cluster::start(&self.options.servers[server], settings)
            .with_context(|| format!("start {}", self.labels[server]))
    }

    /// Starts a new cluster of each compared server.
    pub(super) fn start_all(&self, settings: &Settings) -> Result<Vec<Cluster>> {
        (0..self.options.servers.len()).map(|server| self.start(server, settings)).collect()
    }

    /// Describes a load that saturates a cluster for the usual time.
    pub(super) fn job(&self, cluster: &Cluster, load: Load) -> Job {
        let endpoints = cluster.addresses().iter().map(ToString::to_string).collect();
        let Options { warm_up, window, .. } = self.options;
        Job { load, endpoints, pids: cluster.pids(), token: None, warm_up, window, interval: None }
    }

    pub(super) fn load(&self, job: &Job) -> Result<Sample> {
        settle();
        self.generate(async || job.run().await)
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

    /// Repeats an action for the warm-up and the window, and returns its latencies.
    pub(super) fn time(&self, mut action: impl FnMut() -> Result<()>) -> Result<Sample> {
        let mut phase = |length| -> Result<Latencies> {
            let mut latencies = Latencies::default();
            let end = Instant::now() + length;
            while latencies.count() == 0 || Instant::now() < end {
                std::thread::sleep(REST);
                let began = Instant::now();
                action()?;
                latencies.record(began.elapsed());
            }
            Ok(latencies)
        };
        phase(self.options.warm_up)?;
        Ok(Sample::new(phase(self.options.window)?.metrics()))
    }
}

/// Measures the first `servers` servers `rounds` times. An error becomes a failed sample, so that
/// the other results are kept.
pub(super) fn repeat(
    rounds: u64,
    servers: usize,
    mut measure: impl FnMut(usize) -> Result<Sample>,
) -> Samples {
    let mut samples = vec![Vec::new(); servers];
    let mut order = Vec::from_iter(0..servers);
    for _ in 0..rounds {
        for &server in &order {
            samples[server].push(measure(server).unwrap_or_else(|error| {
                let mut sample = Sample::default();
                sample.fail(&error);
                sample
            }));
        }
        order.reverse();
    }
    samples
}

/// Waits until the kernel has written all cached data to disk, so that the writes of one server do
/// not slow down the next one.
pub(super) fn settle() {
    nix::unistd::sync();
}

/// Like [`settle`], and also waits for a virtual machine to return freed memory, which can stall its
/// disk. A run without a warm-up does not wait for that.
pub(super) fn wait_for_quiet_disk(run: &Run) {
    settle();
    if !run.options.warm_up.is_zero() {
        balloon::wait_until_quiet();
    }
}

/// Returns a name such as `etcd 3.4.23` or `etch 0.5.0`.
fn label(binary: &Path) -> Result<String> {
    let output = Command::new(binary).arg("--version").output();
    let output = output.with_context(|| format!("run {}", binary.display()))?;
    let versions = String::from_utf8_lossy(&output.stdout).replace(" Version:", "");
    let find = |name| versions.lines().find(|line| line.starts_with(name)).map(str::to_owned);
    let label = find("etch ").or_else(|| find("etcd "));
    label.with_context(|| format!("{} is not an etcd server", binary.display()))
}
