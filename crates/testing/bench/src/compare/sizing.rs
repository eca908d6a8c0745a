//! Runs each kind of maintenance on a large store under steady updates.
//!
//! The cluster has one voter, and later a learner, so that two copies of the database suffice.
//!
//! Invariants: a failed update or an election fails the run.
//! Source:     docs/guides/maintenance.md.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::cluster::Cluster;
use super::large_store;
use super::pin::Affinity;
use super::run::{self, Run, Samples};
use crate::sample::{Metric, Sample};

/// Maximum time until a restarted member has become the archive's writer.
const WRITER_TIMEOUT: Duration = Duration::from_secs(60);

/// The names of a phase's duration and p99 latency, and its work.
type Phase = (&'static str, &'static str, fn(&Run, &mut Cluster) -> Result<()>);

const PHASES: [Phase; 6] = [
    // A member with a new archive writes a base by itself, so this may wait for two.
    ("ArchiveS", "ArchiveP99Ms", |_, cluster| {
        let write = || cluster.etcdctl("archive base");
        e2e::until(WRITER_TIMEOUT, || write().ok()).map_or_else(write, Ok)
    }),
    ("SaveS", "SaveP99Ms", |_, cluster| cluster.etcdctl("snapshot save saved")),
    ("CompactS", "CompactP99Ms", |run, cluster| {
        let revision = large_store::revision(run, cluster, 0)?;
        cluster.etcdctl(&format!("compaction --physical {revision}"))
    }),
    ("DefragmentS", "DefragmentP99Ms", |_, cluster| cluster.etcdctl("defrag")),
    ("AddMemberS", "AddMemberP99Ms", |run, cluster| {
        let learner = cluster.add_learner()?;
        large_store::wait_until_caught_up(run, cluster, learner)
    }),
    ("RestartLearnerS", "RestartLearnerP99Ms", |run, cluster| {
        cluster.stop_member(1)?;
        cluster.spawn(1, Affinity::Anywhere)?;
        large_store::wait_until_caught_up(run, cluster, 1)
    }),
];

pub(super) fn measure(run: &Run) -> Result<Samples> {
    Ok(run::repeat(run.options.rounds, 1, |server| {
        let mut cluster = large_store::start(run, server, run.options.memory_mib)?;
        let database = large_store::database_mib(&cluster)?;
        let mut sample = Sample::new([(Metric::Named("DatabaseMib"), database)]);
        cluster.enable_archive();
        sample.metrics.insert(Metric::StartS, large_store::restart(&mut cluster)?);
        for phase in PHASES {
            run::wait_for_quiet_disk(run);
            run_phase(run, &mut cluster, phase, &mut sample)?;
            // Frees the space of the snapshot, outside any measurement.
            fs::write(cluster.path("saved"), "")?;
        }
        Ok(sample)
    }))
}

fn run_phase(run: &Run, cluster: &mut Cluster, phase: Phase, sample: &mut Sample) -> Result<()> {
    let (duration, p99, work) = phase;
    let leaders = |cluster: &Cluster| cluster.metric("etcd_server_leader_changes_seen_total");
    let (endpoint, pid, before) =
        (cluster.endpoints().remove(0), cluster.pids()[0], leaders(cluster)?);
    let updates = || large_store::updates_during(run, &endpoint, || work(run, cluster));
    let (updates, memory) = large_store::peak_memory(pid, updates);
    let Sample { metrics, failed, notes } = updates?;
    eprintln!("  {duration}: {metrics:.1?}");
    ensure!(leaders(cluster)? <= before, "a leader was elected");
    sample.failed += failed;
    sample.notes.extend(notes);
    sample.metrics.insert(Metric::Named(duration), metrics[&Metric::DurationS]);
    sample.metrics.insert(Metric::Named(p99), metrics[&Metric::P99Ms]);
    for (metric, value) in [(Metric::RssAnonMib, memory), (Metric::MaxMs, metrics[&Metric::MaxMs])]
    {
        let highest = sample.metrics.entry(metric).or_default();
        *highest = highest.max(value);
    }
    Ok(())
}
