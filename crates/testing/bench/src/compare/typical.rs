//! Measures a realistic load: three members with mutual TLS, at a low request rate.
//!
//! Owns:       one cluster at a time, so that the device has no other writer.
//! Invariants: each round starts a new cluster, and all servers get the same number of updates. A
//!             window begins and ends with a commit of the databases, and the metrics of the device
//!             include the stop of the cluster. So a server gains nothing by putting off writes.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::cluster::{Cluster, Settings};
use super::device::Written;
use super::floor;
use super::pin::Affinity;
use super::run::{self, Run, Samples};
use super::updates::Updates;
use crate::numbers::{float, per, whole};
use crate::probe::Usage;
use crate::sample::{Latencies, Metric, Sample};

/// Number of members of the cluster.
pub(super) const MEMBERS: usize = 3;
/// Members may use all cores, as on a machine of their own. One core would be full at 300 requests a
/// second, and would hide what it costs to wake a thread on another.
pub(super) const AFFINITY: Affinity = Affinity::Anywhere;
/// An idle cluster is steady, so its window is this many times shorter.
const IDLE_DIVISOR: u32 = 3;
/// CPU use, in ms per second and core, above which requests queue. Queued requests share wake-ups
/// and syncs, which lowers the CPU time per request and raises the latency.
const CROWDED_MS_PER_SECOND: f64 = 600.0;
/// Device measurements get a warning if other processes write more than this share of the bytes.
const FOREIGN_SHARE_MAX: f64 = 0.02;
/// Maximum time for a request, and for the last events.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// A client of a cluster that makes the requests of this load.
pub(super) trait Requests: Clone + 'static {
    /// Makes the get and the update with this number. Returns the latency of the update.
    async fn make(self, number: u64) -> Result<Duration>;
    /// Makes the members flush their deferred writes.
    async fn flush(self) -> Result<()> {
        Ok(())
    }
    /// Waits until each watcher has the events of all requests, of which there were `count`.
    async fn finish(self, _count: u64) -> Result<()> {
        Ok(())
    }
}

/// The results of a window.
pub(super) struct Window {
    /// The counters of the device at the start.
    written: Option<Written>,
    /// The number of requests in the window.
    requests: u64,
    /// The metrics of the processes, and the latencies.
    pub(super) metrics: BTreeMap<Metric, f64>,
}

/// Measures all servers, and the floor if it is wanted, with `rate` gets and updates per second.
pub(super) fn measure(run: &Run, rate: u32) -> Result<Samples> {
    let servers = run.options.servers.len();
    Ok(run::repeat(run.options.rounds, servers + usize::from(run.options.floor), |server| {
        if server < servers {
            return on_cluster(run, server, |cluster| load(run, cluster, rate));
        }
        let mut sample = floor::measure(run, rate)?.sample(run);
        // The floor stores nothing, so its memory is not a lower bound.
        let memory = [Metric::RssAnonMib, Metric::RssFileMib, Metric::RssMib];
        sample.metrics.retain(|metric, _| !memory.contains(metric));
        Ok(sample)
    }))
}

pub(super) fn settings(run: &Run) -> Settings {
    let http_port = !run.options.one_client_port;
    Settings { tls: true, http_port, affinity: AFFINITY, ..Settings::new(MEMBERS) }
}

pub(super) fn load(run: &Run, cluster: &Cluster, rate: u32) -> Result<Window> {
    run.generate(async || {
        let keys = run.options.updated_keys();
        let updates = Updates::connect(&cluster.certificates(), &cluster.addresses(), keys).await?;
        Window::measure(run, updates, &cluster.pids(), rate).await
    })
}

/// Starts a cluster, runs a load, and stops the cluster.
pub(super) fn on_cluster(
    run: &Run,
    server: usize,
    load: impl FnOnce(&Cluster) -> Result<Window>,
) -> Result<Sample> {
    let mut cluster = run.start(server, &settings(run))?;
    run::wait_for_quiet_disk(run);
    let window = load(&cluster)?;
    cluster.stop()?;
    Ok(window.sample(run))
}

impl Window {
    /// Creates the keys, warms up, and measures the processes `pids` at `rate` requests a second.
    ///
    /// # Errors
    /// If a request fails, or an event is missing.
    pub(super) async fn measure(
        run: &Run,
        client: impl Requests,
        pids: &[u32],
        rate: u32,
    ) -> Result<Self> {
        let keys = run.options.updated_keys();
        for number in 0..keys {
            tokio::time::timeout(TIMEOUT, client.clone().make(number)).await??;
        }
        run::settle();
        let (warm_up, requests) = counts(run, rate);
        let (first, end) = (keys + warm_up, keys + warm_up + requests);
        pace(&client, keys..first, run.options.warm_up).await?;
        tokio::time::timeout(TIMEOUT, client.clone().flush()).await??;
        run::settle();
        let length = run.options.steady / if rate == 0 { IDLE_DIVISOR } else { 1 };
        let written = Written::read(run.directory.path(), pids);
        let sent = segments();
        let usage = Usage::read(pids)?;
        let latencies = pace(&client, first..end, length).await?;
        if requests > 0 {
            tokio::time::timeout(TIMEOUT, client.clone().flush()).await??;
        }
        tokio::time::timeout(TIMEOUT, client.finish(end)).await.context("events are missing")??;
        let mut metrics = usage.until_now(requests)?;
        if requests > 0 {
            metrics.extend(latencies.metrics());
            let sent = segments().zip(sent).map(|(now, before)| now.saturating_sub(before));
            metrics.extend(sent.map(|sent| (Metric::Messages, per(float(sent), requests))));
        }
        Ok(Self { written, requests, metrics })
    }

    /// Adds the metrics of the device. The servers must have stopped.
    fn sample(self, run: &Run) -> Sample {
        let mut sample = Sample::new(self.metrics);
        let crowded = CROWDED_MS_PER_SECOND * float(run.cores.count as u64);
        if sample.metrics[&Metric::CpuMsPerSecond] > crowded {
            sample.notes.push("the cores were nearly full, so requests queued".to_owned());
        }
        if self.requests == 0 {
            return sample;
        }
        run::settle();
        let Some((now, before)) = Written::read(run.directory.path(), &[]).zip(self.written) else {
            sample.notes.push("the data is not on a block device; set TMPDIR".to_owned());
            return sample;
        };
        let Written { bytes, flushes, foreign_bytes } = now.since(before);
        sample.metrics.insert(Metric::DeviceBytes, per(float(bytes), self.requests));
        sample.metrics.insert(Metric::DeviceSyncs, per(float(flushes), self.requests));
        if float(foreign_bytes) > float(bytes) * FOREIGN_SHARE_MAX {
            let note =
                format!("DISTURBED: others wrote {foreign_bytes} B, the device got {bytes} B");
            sample.notes.push(note);
        }
        sample
    }
}

/// Returns the numbers of requests in the warm-up and in the window.
fn counts(run: &Run, rate: u32) -> (u64, u64) {
    let count = |length: Duration| whole((length.as_secs_f64() * f64::from(rate)).ceil());
    (count(run.options.warm_up), count(run.options.steady))
}

/// Spreads requests evenly over `length`. Each starts on time, whether or not earlier ones have
/// been answered.
pub(super) async fn pace(
    client: &impl Requests,
    numbers: std::ops::Range<u64>,
    length: Duration,
) -> Result<Latencies> {
    let (began, count) = (Instant::now(), float(numbers.end - numbers.start));
    let (mut in_flight, mut latencies) = (JoinSet::new(), Latencies::default());
    for (done, number) in (0..).zip(numbers) {
        tokio::time::sleep_until(began + length.mul_f64(float(done) / count)).await;
        in_flight.spawn_local(tokio::time::timeout(TIMEOUT, client.clone().make(number)));
        while let Some(ended) = in_flight.try_join_next() {
            latencies.record(ended?.context("no response")??);
        }
    }
    while let Some(ended) = in_flight.join_next().await {
        latencies.record(ended?.context("no response")??);
    }
    tokio::time::sleep_until(began + length).await;
    Ok(latencies)
}

/// Returns the number of TCP segments with data that this machine has sent. On loopback, a write of
/// up to 64 KB is one segment.
fn segments() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/net/netstat").ok()?;
    let mut lines = text.lines().filter(|line| line.starts_with("TcpExt:"));
    let mut counters = lines.next()?.split(' ').zip(lines.next()?.split(' '));
    counters.find(|(name, _)| *name == "TCPOrigDataSent")?.1.parse().ok()
}
