//! Measures servers with many keys: start-up, memory use, and loads that read the keys.
//!
//! Owns:       a cluster of one member for each compared server. It is filled once.
//! Invariants: all servers have the same keys. Each server is idle for the same time before its
//!             memory is read.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use tokio::task::JoinSet;

use super::client::Client;
use super::cluster::{Cluster, Settings};
use super::pin::Affinity;
use super::run::{self, Run, Samples};
use super::{balloon, stalls};
use crate::load::{Kind, Load};
use crate::probe;
use crate::sample::{Metric, Sample};

/// Interval between two requests to a starting server.
const PROBE_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum number of concurrent requests to a starting server.
const PROBES_MAX: usize = 8;
/// Maximum time to wait for the first response of a starting server.
const START_TIMEOUT: Duration = Duration::from_secs(180);
/// Number of puts in a transaction of [`after_txns`].
const PUTS_PER_TXN: u64 = 500;

/// Returns a cluster of each server that was filled and then restarted.
pub(super) fn filled(run: &Run) -> Result<Vec<Cluster>> {
    let mut clusters = run.start_all(&run.pinned())?;
    for cluster in &mut clusters {
        fill(run, cluster, run.options.keys)?;
        cluster.stop()?;
        cluster.spawn(0, run.server_affinity())?;
        cluster.wait_ready()?;
    }
    Ok(clusters)
}

pub(super) fn after_puts(run: &Run) -> Result<Samples> {
    measure(run, &run.pinned(), |cluster| fill(run, cluster, run.options.keys))
}

/// Kubernetes writes all of its keys in transactions.
pub(super) fn after_txns(run: &Run) -> Result<Samples> {
    let key_of_64_bytes = |number| format!("fill/{number:059}");
    measure(run, &run.pinned().with("max-txn-ops", PUTS_PER_TXN), |cluster| {
        stalls::put_all(run, cluster, run.options.keys, PUTS_PER_TXN, key_of_64_bytes)
    })
}

/// Reads the memory of each filled server once. Then restarts it in each round, on all cores, with
/// a warm page cache and the log as it was left.
fn measure(
    run: &Run,
    settings: &Settings,
    fill: impl Fn(&Cluster) -> Result<()>,
) -> Result<Samples> {
    let mut clusters = run.start_all(settings)?;
    let mut memory = Vec::new();
    for cluster in &clusters {
        fill(cluster)?;
        std::thread::sleep(run.options.idle);
        memory.push(probe::memory(&cluster.pids())?);
    }
    Ok(run.rounds(|server| {
        balloon::wait_until_quiet();
        clusters[server].stop()?;
        run::settle();
        let mut metrics = std::mem::take(&mut memory[server]);
        metrics.insert(Metric::StartS, start(run, &mut clusters[server])?.as_secs_f64());
        Ok(Sample::new(metrics))
    }))
}

/// Starts a stopped server. Returns the time until the server first answers a linearizable read.
fn start(run: &Run, cluster: &mut Cluster) -> Result<Duration> {
    let began = Instant::now();
    cluster.spawn(0, Affinity::Anywhere)?;
    let endpoint = cluster.endpoints().remove(0);
    let took = run.runtime.block_on(first_response(&endpoint, began));
    // If the server has ended, this call returns the reason. Otherwise, it waits until the server
    // is ready.
    cluster.wait_ready()?;
    took
}

/// Sends linearizable reads until the server answers one. Each read uses a new connection, like a
/// client that has just started.
async fn first_response(endpoint: &str, began: Instant) -> Result<Duration> {
    let mut probes: JoinSet<Result<i64>> = JoinSet::new();
    let mut ticks = tokio::time::interval(PROBE_INTERVAL);
    while began.elapsed() < START_TIMEOUT {
        tokio::select! {
            _ = ticks.tick() => if probes.len() < PROBES_MAX {
                let client = Client::new(endpoint)?;
                probes.spawn(async move { Ok(client.linearize().await?) });
            },
            Some(probe) = probes.join_next() => {
                if let Ok(Ok(_)) = probe {
                    return Ok(began.elapsed());
                }
            }
        }
    }
    bail!("no linearizable response within {START_TIMEOUT:?}")
}

/// Puts `keys` keys of the load generator, one per request.
pub(super) fn fill(run: &Run, cluster: &Cluster, keys: u64) -> Result<()> {
    let load = Load { keys, ..Load::new(Kind::Fill(1), 20, 50) };
    run.generate(async || run.job(cluster, load).fill(load).await)
}
