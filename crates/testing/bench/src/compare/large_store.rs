//! A member with `--keys` keys of `--value-bytes`, and steady updates of these keys.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::task::JoinSet;

use super::client::Client;
use super::cluster::{Cluster, Settings};
use super::run::{self, Run};
use crate::load::keys;
use crate::numbers::{float, size};
use crate::probe;
use crate::sample::{Latencies, Metric, Sample};

const QUOTA_BYTES: u64 = 1 << 40;
/// Limits of one transaction of the fill, within those of the servers.
const TXN_PUTS: u64 = 100;
const TXN_BYTES: u64 = 1 << 20;
const TXNS_IN_FLIGHT: usize = 8;
/// Time between two updates: 500 a second.
const INTERVAL: Duration = Duration::from_millis(2);
/// A prime, so that consecutive updates are far apart.
const STRIDE: u64 = 611_953;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(900);

/// Starts one member on all cores, and fills it in a random order.
pub(super) fn start(run: &Run, server: usize, memory_limit_mib: Option<u64>) -> Result<Cluster> {
    let settings = Settings { memory_limit_mib, ..Settings::new(1) };
    // The short log makes a new member need a snapshot.
    let settings = settings.with("snapshot-count", 1000).with("quota-backend-bytes", QUOTA_BYTES);
    let cluster = run.start(server, &settings)?;
    run.generate(async || {
        let (client, value) = (cluster.client()?, value(run));
        let txns = stream::iter(keys::shuffled(run.options.keys).into_iter().map(key))
            .chunks(size(TXN_PUTS.min(TXN_BYTES / run.options.value_bytes)))
            .map(|keys| client.put_all(keys, &value))
            .buffer_unordered(TXNS_IN_FLIGHT);
        txns.try_collect::<()>().await.context("fill the store")
    })?;
    Ok(cluster)
}

fn key(number: u64) -> String {
    format!("fill/{number:027}")
}

/// Returns the key of the update with this number.
pub(super) fn updated_key(run: &Run, number: u64) -> String {
    key(number * STRIDE % run.options.keys)
}

pub(super) fn value(run: &Run) -> Bytes {
    (0..run.options.value_bytes).map(|_| rand::random::<u8>()).collect()
}

/// Returns the seconds that `work` takes, once earlier work no longer occupies the disk.
pub(super) fn seconds(work: impl FnOnce() -> Result<()>) -> Result<f64> {
    run::settle();
    let began = Instant::now();
    work().map(|()| began.elapsed().as_secs_f64())
}

/// Runs `work` while the member at `endpoint` gets updates. Their latency runs from the due time.
pub(super) fn updates_during(
    run: &Run,
    endpoint: &str,
    work: impl FnOnce() -> Result<()>,
) -> Result<Sample> {
    let (began, is_over) = (Instant::now(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let updates = scope.spawn(|| run.generate(async || update(run, endpoint, &is_over).await));
        let took = work().map(|()| began.elapsed());
        is_over.store(true, Ordering::Relaxed);
        let mut sample = updates.join().unwrap_or_else(|it| std::panic::resume_unwind(it))?;
        sample.metrics.insert(Metric::DurationS, took?.as_secs_f64());
        Ok(sample)
    })
}

async fn update(run: &Run, endpoint: &str, is_over: &AtomicBool) -> Result<Sample> {
    let (client, value, mut puts) = (Client::new(endpoint)?, value(run), JoinSet::new());
    let mut ticks = tokio::time::interval(INTERVAL);
    let first = u64::from(rand::random::<u32>());
    while puts.is_empty() || !is_over.load(Ordering::Relaxed) {
        let (due, client, value) = (ticks.tick().await, client.clone(), value.clone());
        let key = updated_key(run, first + puts.len() as u64);
        puts.spawn_local(async move { (client.put(key, value).await, due.elapsed()) });
    }
    let (mut sample, mut latencies) = (Sample::default(), Latencies::default());
    for (result, latency) in puts.join_all().await {
        result.unwrap_or_else(|error| sample.fail(&error));
        latencies.record(latency);
    }
    Ok(Sample { metrics: latencies.metrics(), ..sample })
}

/// Returns the revision of a member's store.
pub(super) fn revision(run: &Run, cluster: &Cluster, member: usize) -> Result<i64> {
    run.runtime.block_on(async {
        let status = Client::new(&cluster.endpoints()[member])?.status().await?;
        Ok(status.header.unwrap_or_default().revision)
    })
}

/// Waits until a member has what the first one had at the previous check.
pub(super) fn wait_until_caught_up(run: &Run, cluster: &Cluster, member: usize) -> Result<()> {
    let mut wanted = i64::MAX;
    let has_caught_up = || {
        let found = revision(run, cluster, member).ok()?;
        (found >= std::mem::replace(&mut wanted, revision(run, cluster, 0).ok()?)).then_some(())
    };
    e2e::until(CATCH_UP_TIMEOUT, has_caught_up).context("a member does not catch up")
}

/// Stops the only member, and returns the seconds from its start until it is healthy.
pub(super) fn restart(cluster: &mut Cluster) -> Result<f64> {
    cluster.stop()?;
    seconds(|| cluster.spawn(0, Default::default()).and_then(|()| cluster.wait_ready()))
}

pub(super) fn database_mib(cluster: &Cluster) -> Result<f64> {
    Ok(cluster.metric("etcd_mvcc_db_total_size_in_bytes")? / float(1 << 20))
}

/// Runs `work`, and also returns the most anonymous memory that a process had meanwhile, in MiB.
pub(super) fn peak_memory<T>(pid: u32, work: impl FnOnce() -> T) -> (T, f64) {
    let is_over = AtomicBool::new(false);
    let read = || probe::memory(&[pid]).map_or(0.0, |it| it[&Metric::RssAnonMib]);
    let mut peak = read();
    let result = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                std::thread::sleep(Duration::from_millis(50));
                peak = peak.max(read());
            }
        });
        let result = work();
        is_over.store(true, Ordering::Relaxed);
        result
    });
    (result, peak)
}
