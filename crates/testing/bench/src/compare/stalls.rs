//! Measures 500 puts a second while a server does one large piece of work.
//!
//! Invariants: a sample has a note if the work outlasted the measured window.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::task::JoinSet;

use super::client::Client;
use super::cluster::{Cluster, Settings};
use super::run::{self, Run, Samples};
use super::stored;
use crate::load::{Job, Kind, Load, keys};
use crate::numbers::size;
use crate::sample::{Metric, Sample};

/// The measured puts, and the time between two of them.
const PUTS: Load = Load { keys: 10_000, ..Load::new(Kind::Put, 20, 10) };
const PUT_INTERVAL: Duration = Duration::from_millis(2);
/// Number of puts per transaction while the servers are filled, below etcd's limit of 128.
const PUTS_PER_TXN: u64 = 100;
/// Number of concurrent transactions while the servers are filled.
const TXNS_IN_FLIGHT: usize = 16;
/// Number of revisions per key when the servers have been filled.
const REVISIONS_PER_KEY: u64 = 10;
/// Size of a value in bytes.
const VALUE_BYTES: usize = 256;
/// Time from the start of the measured window to the start of the work.
const LEAD: Duration = Duration::from_secs(1);
/// How many times longer than usual the measured window is: with a compaction, and with a snapshot
/// that a client reads. Both take long.
const COMPACTION_WINDOWS: u32 = 4;
const STREAM_WINDOWS: u32 = 2;
/// Length of the other measured windows.
const LIST_WINDOW: Duration = Duration::from_secs(8);
const DELETE_WINDOW: Duration = Duration::from_secs(10);
const EXPIRY_WINDOW: Duration = Duration::from_secs(8);
const LEASES: u32 = 50_000;
/// Number of leases that are granted at a time.
const GRANTS_IN_FLIGHT: u32 = 200;
/// Time from the first grant to the end of the last lease.
const UNTIL_EXPIRY: Duration = Duration::from_secs(40);
/// Timeout and poll interval for the revocation of the expired leases.
const EXPIRY_TIMEOUT: Duration = Duration::from_secs(300);
const COUNT_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn compaction(run: &Run) -> Result<Samples> {
    let window = run.options.window * COMPACTION_WINDOWS;
    Ok(run.rounds(|server| puts_during(run, &with_revisions(run, server)?, window, compact)))
}

pub(super) fn snapshot(run: &Run) -> Result<Samples> {
    let save = async |client: &Client| {
        ensure!(client.snapshot().await? > 0, "the snapshot is empty");
        Ok(())
    };
    let mut clusters = Vec::new();
    for server in 0..run.options.servers.len() {
        let cluster = with_revisions(run, server)?;
        // The first snapshot also commits the revisions, so it is not measured.
        run.runtime.block_on(async { save(&cluster.client()?).await })?;
        clusters.push(cluster);
    }
    let window = run.options.window * STREAM_WINDOWS;
    Ok(run.rounds(|server| puts_during(run, &clusters[server], window, save)))
}

pub(super) fn list(run: &Run) -> Result<Samples> {
    let clusters = run.start_all(&run.pinned())?;
    clusters.iter().try_for_each(|cluster| stored::fill(run, cluster, run.options.keys))?;
    Ok(run.rounds(|server| puts_during(run, &clusters[server], LIST_WINDOW, Client::list_all)))
}

pub(super) fn delete(run: &Run) -> Result<Samples> {
    let clusters = run.start_all(&run.pinned())?;
    Ok(run.rounds(|server| {
        let cluster = &clusters[server];
        put_all(run, cluster, run.options.keys, PUTS_PER_TXN, |number| {
            format!("fill/{number:010}")
        })?;
        puts_during(run, cluster, DELETE_WINDOW, async |client| Ok(client.delete_filled().await?))
    }))
}

/// Lets many leases expire within one second, and measures the time from the last deadline until
/// all are revoked.
pub(super) fn expiry(run: &Run) -> Result<Samples> {
    let clusters = run.start_all(&Settings::new(3))?;
    Ok(run.rounds(|server| expire(run, &clusters[server])))
}

fn expire(run: &Run, cluster: &Cluster) -> Result<Sample> {
    let client = run.runtime.block_on(async { cluster.client() })?;
    let last = Instant::now() + UNTIL_EXPIRY;
    let grants = (0..GRANTS_IN_FLIGHT).map(|first| grant(client.clone(), first, last));
    let granted = run.runtime.block_on(async { JoinSet::from_iter(grants).join_all().await });
    granted.into_iter().collect::<Result<(), _>>().context("grant leases")?;
    let load_from = last - Duration::from_secs(1) - LEAD - run.options.warm_up;
    std::thread::sleep(load_from.checked_duration_since(Instant::now()).context("slow grants")?);
    let mut late = Duration::ZERO;
    let mut sample = puts_during(run, cluster, EXPIRY_WINDOW, async |client| {
        while client.count_leased().await? > 0 {
            ensure!(last.elapsed() < EXPIRY_TIMEOUT, "the leases do not expire");
            tokio::time::sleep(COUNT_INTERVAL).await;
        }
        late = last.elapsed();
        Ok(())
    })?;
    sample.metrics.insert(Metric::LateS, late.as_secs_f64());
    Ok(sample)
}

/// Grants a share of the leases, each with a key. TTLs are whole seconds, so the leases expire in
/// the second before `last`.
async fn grant(client: Client, first: u32, last: Instant) -> Result<(), tonic::Status> {
    for number in (first..LEASES).step_by(GRANTS_IN_FLIGHT as usize) {
        client.put_leased(number, last.saturating_duration_since(Instant::now())).await?;
    }
    Ok(())
}

/// Measures the puts for `window`. `work` begins [`LEAD`] after its start.
fn puts_during(
    run: &Run,
    cluster: &Cluster,
    window: Duration,
    work: impl AsyncFnOnce(&Client) -> Result<()>,
) -> Result<Sample> {
    let job = Job { window, interval: Some(PUT_INTERVAL), ..run.job(cluster, PUTS) };
    run::settle();
    std::thread::scope(|scope| {
        let puts = scope.spawn(|| run.generate(async || job.run().await));
        std::thread::sleep(job.warm_up + LEAD);
        let began = Instant::now();
        run.runtime.block_on(async { work(&cluster.client()?).await })?;
        let took = began.elapsed();
        let mut sample = puts.join().map_err(|_| anyhow!("the load has panicked"))??;
        sample.metrics.insert(Metric::DurationS, took.as_secs_f64());
        if LEAD + took > window {
            sample.notes.push("INCOMPLETE latencies: the work outlasted the window".to_owned());
        }
        Ok(sample)
    })
}

/// Compacts at the current revision, and waits until the old revisions are deleted.
pub(super) async fn compact(client: &Client) -> Result<()> {
    client.compact(client.linearize().await?).await.context("compact")
}

/// Starts a member with `--keys` revisions, of which a compaction deletes most.
pub(super) fn with_revisions(run: &Run, server: usize) -> Result<Cluster> {
    let cluster = run.start(server, &run.pinned())?;
    let keys = (run.options.keys / REVISIONS_PER_KEY).max(PUTS_PER_TXN);

    // A transaction must not put a key twice, so each round through the keys has its own.
    for _ in 0..run.options.keys.div_ceil(keys) {
        put_all(run, &cluster, keys, PUTS_PER_TXN, |number| format!("fill/{number:010}"))?;
    }
    Ok(cluster)
}

/// Puts the keys with the numbers below `count` in a random order, in transactions of `per_txn`.
pub(super) fn put_all(
    run: &Run,
    cluster: &Cluster,
    count: u64,
    per_txn: u64,
    key: impl Fn(u64) -> String,
) -> Result<()> {
    let client = run.runtime.block_on(async { cluster.client() })?;
    let value = Bytes::from(vec![b'v'; VALUE_BYTES]);
    let txns = stream::iter(keys::shuffled(count).into_iter().map(key))
        .chunks(size(per_txn))
        .map(|keys| client.put_all(keys, &value))
        .buffer_unordered(TXNS_IN_FLIGHT);
    run.runtime.block_on(txns.try_collect()).context("put many keys")
}
