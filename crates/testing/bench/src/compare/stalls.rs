//! Measures writes at a fixed rate while a server compacts, defragments or saves a snapshot.
//!
//! Owns:       a cluster of one member for each compared server, with many revisions per key.
//! Invariants: the compaction or the snapshot must happen within the measured window; otherwise
//!             there is an error.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use tokio::task::JoinSet;
use tonic::Code;

use super::client::Client;
use super::generator::Steady;
use super::results::Sample;
use super::rows::Work;
use super::run::{Measured, Run};
use super::server::{Cluster, Settings};

/// Number of puts per transaction while the servers are filled, below etcd's limit of 128.
const PUTS_PER_TXN: u64 = 100;
/// Number of concurrent transactions while the servers are filled.
const TXNS_UNDER_WAY: usize = 16;
/// Number of revisions per key when the servers have been filled.
const REVISIONS_PER_KEY: u64 = 10;
/// Size of a value in bytes.
const VALUE_BYTES: usize = 256;
/// Time from the start of the measured window to the start of the compaction or snapshot.
const LEAD: Duration = Duration::from_secs(1);
/// How many times longer than usual the measured window is: with a compaction, and with a snapshot
/// that a client reads. Both take long.
const COMPACTION_WINDOWS: u32 = 4;
const STREAM_WINDOWS: u32 = 2;
/// Number of entries between two raft snapshots, for measurements in which clients cannot request a
/// snapshot. It is so low that the server saves several raft snapshots in each measured window.
const SNAPSHOT_ENTRIES: u64 = 500;

/// What makes the server save a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SnapshotTrigger {
    /// A client reads the whole database through `Maintenance.Snapshot`.
    Stream,
    /// The server saves a raft snapshot after a number of entries. This is used if one of the
    /// compared servers does not support `Maintenance.Snapshot`.
    Raft,
}

/// Measures writes during compactions, defragmentations and snapshots.
///
/// # Errors
/// If a server does not start or cannot be filled. Later errors are passed to the function `done`.
pub(super) fn measure(
    run: &Run,
    works: &[Work],
    done: &mut dyn FnMut(Result<Measured>),
) -> Result<()> {
    let mut clusters = run.found("stalls", 1, Settings::default(), run.server_affinity())?;
    for (cluster, contender) in clusters.iter().zip(&run.contenders) {
        run.say(&format!("put {} revisions into {}", run.scale.keys, contender.label));
        run.runtime.block_on(fill_revisions(cluster, run.scale.keys))?;
    }
    if works.contains(&Work::Snapshot) {
        done(snapshots(run, &mut clusters));
    }
    if works.contains(&Work::Compaction) {
        done(once(run, &clusters, (Work::Compaction, "compaction"), compact));
    } else if works.contains(&Work::Defragmentation) {
        clusters.iter().try_for_each(|cluster| run.runtime.block_on(compact(cluster)))?;
    }
    if works.contains(&Work::Defragmentation) {
        done(once(run, &clusters, (Work::Defragmentation, "defragmentation"), defragment));
    }
    Ok(())
}

/// Measures writes during `request`, in one round only: a second would find nothing left to do.
fn once(
    run: &Run,
    clusters: &[Cluster],
    (work, name): (Work, &str),
    request: impl AsyncFn(&Cluster) -> Result<()>,
) -> Result<Measured> {
    let mut samples = run.no_samples();
    let mut notes = Vec::new();
    for place in run.order(0) {
        let (cluster, label) = (&clusters[place], &run.contenders[place].label);
        let mut load = Steady::start(run, cluster, run.scale.window() * COMPACTION_WINDOWS)?;
        std::thread::sleep(run.scale.warm_up() + LEAD);
        let began = Instant::now();
        run.runtime.block_on(request(cluster)).with_context(|| format!("{name} of {label}"))?;
        let (took, within) = (began.elapsed(), load.is_running()?);
        let sample = load.finish()?;
        run.say(&format!("{name} of {label}, {took:.1?}: {}", sample.line()));
        let longer = if within { "" } else { ", longer than the window" };
        notes.push(format!("{label} {:.1} s{longer}", took.as_secs_f64()));
        samples[place].push(sample);
    }
    let note = format!("time of the {name}s: {}", notes.join(", "));
    Ok(Measured { work, samples, note: Some(note) })
}

fn snapshots(run: &Run, clusters: &mut [Cluster]) -> Result<Measured> {
    let saving = saving(run, clusters)?;
    if saving == SnapshotTrigger::Raft {
        for cluster in clusters.iter_mut() {
            restart(run, cluster, Some(SNAPSHOT_ENTRIES))?;
        }
    }
    let mut samples = run.no_samples();
    for round in 0..run.scale.rounds {
        for place in run.order(round) {
            let (cluster, label) = (&clusters[place], &run.contenders[place].label);
            let sample = snapshot(run, cluster, saving)
                .with_context(|| format!("save a snapshot of {label}"))?;
            run.say(&format!("snapshot of {label}, round {}: {}", round + 1, sample.line()));
            samples[place].push(sample);
        }
    }
    let note = match saving {
        SnapshotTrigger::Stream => "a client reads Maintenance.Snapshot to its end".to_owned(),
        SnapshotTrigger::Raft => {
            for cluster in clusters.iter_mut() {
                restart(run, cluster, None)?;
            }
            format!(
                "etch does not serve Maintenance.Snapshot: raft snapshots (.snap and what they wait \
                 for) every {SNAPSHOT_ENTRIES} entries instead, on all servers"
            )
        }
    };
    Ok(Measured { work: Work::Snapshot, samples, note: Some(note) })
}

fn restart(run: &Run, cluster: &mut Cluster, snapshot_count: Option<u64>) -> Result<()> {
    cluster.stop()?;
    cluster.set(Settings { snapshot_count, ..Settings::default() });
    cluster.start(run.server_affinity())
}

/// Finds out whether all compared servers support `Maintenance.Snapshot`.
fn saving(run: &Run, clusters: &[Cluster]) -> Result<SnapshotTrigger> {
    for (cluster, contender) in clusters.iter().zip(&run.contenders) {
        let endpoint = cluster.endpoints().remove(0);
        let size = run.runtime.block_on(async { Ok(Client::new(&endpoint)?.snapshot().await) });
        match size {
            Ok(Ok(_)) => {}
            Ok(Err(status)) if status.code() == Code::Unimplemented => {
                return Ok(SnapshotTrigger::Raft);
            }
            Ok(Err(status)) => bail!("snapshot of {}: {status}", contender.label),
            Err::<_, anyhow::Error>(error) => return Err(error),
        }
    }
    Ok(SnapshotTrigger::Stream)
}

fn snapshot(run: &Run, cluster: &Cluster, saving: SnapshotTrigger) -> Result<Sample> {
    let before = cluster.snapshots();
    let windows = if saving == SnapshotTrigger::Stream { STREAM_WINDOWS } else { 1 };
    let mut load = Steady::start(run, cluster, run.scale.window() * windows)?;
    if saving == SnapshotTrigger::Stream {
        std::thread::sleep(run.scale.warm_up() + LEAD);
        let endpoint = cluster.endpoints().remove(0);
        run.runtime.block_on(async {
            let size = Client::new(&endpoint)?.snapshot().await.context("read a snapshot")?;
            if size == 0 { bail!("the snapshot is empty") } else { Ok(()) }
        })?;
        if !load.is_running()? {
            bail!("the snapshot took longer than the window");
        }
    }
    let sample = load.finish()?;
    if saving == SnapshotTrigger::Raft && cluster.snapshots() == before {
        bail!("no raft snapshot was saved within the window");
    }
    Ok(sample)
}

/// Compacts at the current revision and waits until the old revisions are deleted from the
/// database.
pub(super) async fn compact(cluster: &Cluster) -> Result<()> {
    let client = Client::new(&cluster.endpoints().remove(0))?;
    let revision = client.linearize().await.context("read the revision")?;
    client.compact(revision).await.context("compact")
}

/// Returns when the database is defragmented.
pub(super) async fn defragment(cluster: &Cluster) -> Result<()> {
    Ok(Client::new(&cluster.endpoints().remove(0))?.defragment().await?)
}

/// Creates this many revisions, of which a compaction deletes most.
pub(super) async fn fill_revisions(cluster: &Cluster, revisions: u64) -> Result<()> {
    fill(cluster, (revisions / REVISIONS_PER_KEY).max(PUTS_PER_TXN), revisions).await
}

/// Creates `revisions` revisions of `keys` keys under `fill/`, with many puts per request.
pub(super) async fn fill(cluster: &Cluster, keys: u64, revisions: u64) -> Result<()> {
    put_all(cluster, revisions, PUTS_PER_TXN, |place| format!("fill/{:010}", place % keys)).await
}

/// Makes `puts` puts in transactions of `per_txn`. `name` returns the key for the number of a put.
pub(super) async fn put_all(
    cluster: &Cluster,
    puts: u64,
    per_txn: u64,
    name: impl Fn(u64) -> String,
) -> Result<()> {
    let client = Client::new(&cluster.endpoints().remove(0))?;
    let value = Bytes::from(vec![b'v'; VALUE_BYTES]);
    let mut under_way: JoinSet<Result<(), tonic::Status>> = JoinSet::new();
    for txn in 0..puts.div_ceil(per_txn) {
        if under_way.len() >= TXNS_UNDER_WAY {
            finish_one(&mut under_way).await?;
        }
        let first = txn * per_txn;
        let names = (first..puts.min(first + per_txn)).map(&name);
        let (client, names, value) = (client.clone(), names.collect(), value.clone());
        under_way.spawn(async move { client.put_all(names, &value).await });
    }
    while !under_way.is_empty() {
        finish_one(&mut under_way).await?;
    }
    Ok(())
}

async fn finish_one(under_way: &mut JoinSet<Result<(), tonic::Status>>) -> Result<()> {
    let ended = under_way.join_next().await.context("no request is under way")?;
    ended.context("a request panicked")?.context("put many keys")
}
