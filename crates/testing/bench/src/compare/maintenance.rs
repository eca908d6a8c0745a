//! Measures the latency of puts during a purge of the log, a compaction and a defragmentation.
//!
//! Owns:       one cluster of one member at a time, so that the disk has no other writer.
//! Invariants: a put counts only if it was due between [`BEFORE`] before the work and [`AFTER`]
//!             after it. Latency runs from the due time.

use std::cell::Cell;
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use tokio::task::JoinSet;

use super::client::Client;
use super::cluster::Cluster;
use super::run::{self, Run, Samples};
use super::stalls;
use crate::floor::wire::VALUE_BYTES;
use crate::sample::{Latencies, Metric, Sample};

/// Time between two puts: 500 a second.
const INTERVAL: Duration = Duration::from_millis(2);
/// Number of keys that the puts write.
const KEYS: u32 = 1000;
/// How long puts are also measured before and after each kind of work.
const BEFORE: Duration = Duration::from_secs(1);
const AFTER: Duration = Duration::from_secs(3);
/// How long a purge goes on after a segment has left the directory: etch unlinks the file, and frees
/// its blocks 3 s later.
const PURGE_UNSEEN: Duration = Duration::from_secs(3);
/// Entries between two raft snapshots, as kubeadm sets it. Segments are purged only after a
/// snapshot.
const SNAPSHOT_ENTRIES: u64 = 10_000;
/// Number and size of the puts that fill eight segments of 64 MB, three more than a server keeps.
/// The measured puts then reach the snapshot.
const SEGMENT_PUTS: u32 = 9000;
const SEGMENT_PUT_BYTES: usize = 56_000;
const SEGMENT_WRITERS: u32 = 8;
/// Maximum time until a purge, which is due every 30 s, and the interval between two checks.
const PURGE_TIMEOUT: Duration = Duration::from_secs(130);
const PURGE_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn purge(run: &Run) -> Result<Samples> {
    Ok(run.rounds(|server| {
        let cluster = run.start(server, &run.pinned().with("snapshot-count", SNAPSHOT_ENTRIES))?;
        run.runtime.block_on(fill_segments(&cluster))?;
        puts_during(run, &cluster, async || wait_for_purge(&cluster).await)
    }))
}

pub(super) fn compaction(run: &Run) -> Result<Samples> {
    Ok(run.rounds(|server| compact(run, &stalls::with_revisions(run, server)?)))
}

/// Defragments the database that [`compaction`] leaves.
pub(super) fn defragmentation(run: &Run) -> Result<Samples> {
    Ok(run.rounds(|server| {
        let cluster = stalls::with_revisions(run, server)?;
        compact(run, &cluster)?;
        let defragment = async { Ok(cluster.client()?.defragment().await?) };
        puts_during(run, &cluster, async || timed(defragment).await)
    }))
}

fn compact(run: &Run, cluster: &Cluster) -> Result<Sample> {
    puts_during(run, cluster, async || timed(stalls::compact(&cluster.client()?)).await)
}

/// Puts at a fixed rate around `work`, which returns the period in which the server was busy.
/// Returns the latencies and the length of that period.
fn puts_during(
    run: &Run,
    cluster: &Cluster,
    work: impl AsyncFnOnce() -> Result<Range<Instant>> + Send,
) -> Result<Sample> {
    run::wait_for_quiet_disk(run);
    run.generate(async move || {
        let (client, is_over) = (cluster.client()?, Cell::new(false));
        client.linearize().await?;
        let work = async {
            tokio::time::sleep(run.options.warm_up + BEFORE).await;
            let busy = work().await?;
            tokio::time::sleep_until((busy.end + AFTER).into()).await;
            is_over.set(true);
            Ok(busy)
        };
        let (busy, puts) = tokio::try_join!(work, put_until(&client, &is_over))?;
        let mut latencies = Latencies::default();
        let counted = puts.iter().filter(|put| put.start + BEFORE >= busy.start);
        counted.for_each(|put| latencies.record(put.end - put.start));
        let mut metrics = latencies.metrics();
        metrics.insert(Metric::DurationS, (busy.end - busy.start).as_secs_f64());
        Ok(Sample::new(metrics))
    })
}

/// Returns for each put when it was due, and when it was answered.
async fn put_until(client: &Client, is_over: &Cell<bool>) -> Result<Vec<Range<Instant>>> {
    let (began, value) = (Instant::now(), Bytes::from(vec![b'v'; VALUE_BYTES]));
    let mut puts = JoinSet::new();
    for number in (0..).take_while(|_| !is_over.get()) {
        let (due, client, value) = (began + INTERVAL * number, client.clone(), value.clone());
        tokio::time::sleep_until(due.into()).await;
        puts.spawn_local(async move {
            client.put(format!("steady/{}", number % KEYS), value).await.context("put")?;
            Ok(due..Instant::now())
        });
    }
    puts.join_all().await.into_iter().collect()
}

async fn timed(request: impl Future<Output = Result<()>>) -> Result<Range<Instant>> {
    let began = Instant::now();
    request.await?;
    Ok(began..Instant::now())
}

async fn fill_segments(cluster: &Cluster) -> Result<()> {
    let client = cluster.client()?;
    let value = Bytes::from(vec![b'v'; SEGMENT_PUT_BYTES]);
    let write = |writer| {
        let (client, value) = (client.clone(), value.clone());
        async move {
            for _ in 0..SEGMENT_PUTS / SEGMENT_WRITERS {
                client
                    .put(format!("large/{writer}"), value.clone())
                    .await
                    .context("fill the log")?;
            }
            Ok(())
        }
    };
    JoinSet::from_iter((0..SEGMENT_WRITERS).map(write)).join_all().await.into_iter().collect()
}

/// Waits until segments have vanished. Returns the time from when the first one did until
/// [`PURGE_UNSEEN`] after the last one.
async fn wait_for_purge(cluster: &Cluster) -> Result<Range<Instant>> {
    let (deadline, mut oldest) = (Instant::now() + PURGE_TIMEOUT, oldest_segment(cluster));
    let mut busy: Option<Range<Instant>> = None;
    loop {
        tokio::time::sleep(PURGE_INTERVAL).await;
        let (now, found) = (Instant::now(), oldest_segment(cluster));
        if std::mem::replace(&mut oldest, found) != oldest {
            busy.get_or_insert(now..now).end = now + PURGE_UNSEEN;
        }
        if let Some(busy) = busy.take_if(|busy| now >= busy.end + AFTER) {
            return Ok(busy);
        }
        ensure!(now < deadline, "no segment of the log was purged within {PURGE_TIMEOUT:?}");
    }
}

fn oldest_segment(cluster: &Cluster) -> Option<PathBuf> {
    let files = std::fs::read_dir(cluster.path("m0.etcd/member/wal")).ok()?.flatten();
    files.map(|file| file.path()).filter(|path| path.extension() == Some("wal".as_ref())).min()
}
