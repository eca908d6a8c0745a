//! Measures how long writes fail after the leader was killed.
//!
//! It sends a write to each surviving member every 10 ms, without waiting for earlier ones.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use tokio::task::JoinSet;

use super::client::Client;
use super::cluster::{Cluster, Settings};
use super::pin::Affinity;
use super::run::{self, Run, Samples};
use crate::sample::{Metric, Sample};

/// Number of members in the cluster.
const MEMBERS: usize = 3;
/// Interval between two writes to the same surviving member.
const PROBE_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum number of concurrent writes. While this many are unanswered, no further write is sent.
const IN_FLIGHT_MAX: usize = 3000;
/// Maximum time until a write succeeds, and until all members agree on a leader and are up to date.
const TIMEOUT: Duration = Duration::from_secs(60);
/// A member counts as up to date if it lacks at most this many log entries.
const CAUGHT_UP_ENTRIES: u64 = 5;
/// Interval between the restart of a member and the next kill, so that all members have connections
/// to each other and know the leader.
const REST: Duration = Duration::from_millis(1500);

/// For each compared server, kills the leader of its cluster as many times as requested.
///
/// # Errors
/// If a cluster does not start.
pub(super) fn measure(run: &Run) -> Result<Samples> {
    let mut clusters = run.start_all(&Settings::new(MEMBERS))?;
    let servers = clusters.len();
    Ok(run::repeat(run.options.kills, servers, |server| kill_leader(run, &mut clusters[server])))
}

fn kill_leader(run: &Run, cluster: &mut Cluster) -> Result<Sample> {
    let entered = run.runtime.enter();
    let endpoints = cluster.endpoints();
    let clients: Result<Vec<Client>> = endpoints.iter().map(|at| Client::new(at)).collect();
    let clients = clients?;
    drop(entered);
    let leader = run.runtime.block_on(settled(&clients))?;
    let mut survivors = clients.clone();
    survivors.remove(leader);
    // Connects to the surviving members before the leader is killed, because normal clients are
    // connected at that time, too.
    for survivor in &survivors {
        run.runtime.block_on(survivor.linearize()).context("read through a survivor")?;
    }
    let at = cluster.kill(leader);
    let (first, all) = run.runtime.block_on(probe(&survivors, at))?;
    cluster.spawn(leader, Affinity::Anywhere)?;
    cluster.wait_ready()?;
    run.runtime.block_on(settled(&clients))?;
    std::thread::sleep(REST);
    let ms = |gap: Duration| gap.as_secs_f64() * 1e3;
    let metrics = [(Metric::GapMs, ms(first)), (Metric::GapAllMs, ms(all))];
    Ok(Sample::new(metrics))
}

/// Waits until all members agree on a leader and are up to date. Returns the leader's index in
/// `clients`.
pub(super) async fn settled(clients: &[Client]) -> Result<usize> {
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        let mut statuses = Vec::new();
        for client in clients {
            statuses.extend(client.status().await.ok());
        }
        let newest = statuses.iter().map(|status| status.raft_index).max().unwrap_or(0);
        let is_settled = statuses.len() == clients.len()
            && statuses
                .iter()
                .all(|status| status.leader != 0 && status.leader == statuses[0].leader)
            && statuses.iter().all(|of| of.raft_applied_index + CAUGHT_UP_ENTRIES >= newest);
        let id = |status: &proto::etcdserverpb::StatusResponse| {
            status.header.as_ref().map_or(0, |header| header.member_id)
        };
        let leader = statuses.iter().position(|status| id(status) == status.leader);
        if let (true, Some(leader)) = (is_settled, leader) {
            return Ok(leader);
        }
        tokio::time::sleep(PROBE_INTERVAL).await;
    }
    bail!("members do not agree on a leader within {TIMEOUT:?}")
}

/// Returns two times, both measured from the kill of the leader: until the first surviving member
/// acknowledged a write, and until every surviving member had acknowledged one. Only writes sent
/// after the kill count.
async fn probe(survivors: &[Client], killed: Instant) -> Result<(Duration, Duration)> {
    let mut in_flight: JoinSet<Option<usize>> = JoinSet::new();
    let mut acknowledged: Vec<Option<Duration>> = vec![None; survivors.len()];
    let mut ticks = tokio::time::interval(PROBE_INTERVAL);
    while acknowledged.contains(&None) {
        if killed.elapsed() > TIMEOUT {
            bail!("no write is acknowledged within {TIMEOUT:?}: {acknowledged:?}");
        }
        tokio::select! {
            _ = ticks.tick() => {
                for (number, client) in survivors.iter().enumerate() {
                    if acknowledged[number].is_none() && in_flight.len() < IN_FLIGHT_MAX {
                        let (client, key) = (client.clone(), format!("probe/{number}"));
                        let value = Bytes::from_static(b"probe");
                        in_flight.spawn(async move {
                            client.put(key, value).await.ok().map(|()| number)
                        });
                    }
                }
            }
            Some(ended) = in_flight.join_next() => {
                if let Ok(Some(number)) = ended {
                    acknowledged[number].get_or_insert_with(|| killed.elapsed());
                }
            }
        }
    }
    let times = || acknowledged.iter().flatten().copied();
    Ok((times().min().unwrap_or_default(), times().max().unwrap_or_default()))
}
