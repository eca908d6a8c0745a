//! Measures the requests and commands whose cost can grow with the size of the store.
//!
//! Source:     docs/performance.md.

use std::fs;

use anyhow::Result;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

use super::cluster::Cluster;
use super::large_store::{self, seconds};
use super::run::{self, Run, Samples};
use crate::numbers::float;
use crate::probe;
use crate::sample::{Metric, Sample};

const PAGE_KEYS: i64 = 500;
/// The number of revisions after the older page. Every tenth creates a key; the others update one.
const LATER_REVISIONS: u64 = 1000;
/// The size of the values that `etcdctl get` prints.
const PRINTED_BYTES: u64 = 50_000_000;

type Results = Vec<(&'static str, f64)>;

pub(super) fn measure(run: &Run) -> Result<Samples> {
    Ok(run.rounds(|server| {
        let mut cluster = large_store::start(run, server, None)?;
        let fill_cpu = probe::cpu_time(cluster.pids()[0])?;
        let mut results = [pages(run, &cluster)?, commands(run, &cluster)?].concat();
        results.push(("FillCpuS", fill_cpu.as_secs_f64()));
        results.push(("RestartS", large_store::restart(&mut cluster)?));
        let catch_up = seconds(|| {
            let learner = cluster.add_learner()?;
            large_store::wait_until_caught_up(run, &cluster, learner)
        })?;
        cluster.kill(1);
        results.push(("CatchUpS", catch_up));
        results.extend(delete_all(run, &cluster)?);
        let metrics = results.into_iter().map(|(name, value)| (Metric::Named(name), value));
        Ok(Sample { metrics: metrics.collect(), ..Sample::default() })
    }))
}

fn pages(run: &Run, cluster: &Cluster) -> Result<Results> {
    let client = run.runtime.block_on(async { cluster.client() })?;
    let older = large_store::revision(run, cluster, 0)?;
    for number in 0..LATER_REVISIONS {
        let key = large_store::updated_key(run, number) + if number % 10 == 0 { "+" } else { "" };
        run.runtime.block_on(client.put(key, large_store::value(run)))?;
    }
    let median = |revision| -> Result<f64> {
        let sample = run.time(|| Ok(run.runtime.block_on(client.page(PAGE_KEYS, revision))?))?;
        Ok(sample.metrics[&Metric::P50Ms])
    };
    Ok(vec![("PageNewestMs", median(0)?), ("PageOlderMs", median(older)?)])
}

fn commands(run: &Run, cluster: &Cluster) -> Result<Results> {
    let get = |format| -> Result<f64> {
        let (limit, before) = (PRINTED_BYTES / run.options.value_bytes, children_cpu_seconds()?);
        cluster.etcdctl(&format!("get fill/ --prefix --limit={limit} {format}"))?;
        Ok(children_cpu_seconds()? - before)
    };
    let restore = || cluster.run_tool("etcdutl", "snapshot restore saved --data-dir=restored");
    let mut results = vec![
        ("DatabaseMib", large_store::database_mib(cluster)?),
        ("GetCpuS", get("-w simple")?),
        ("GetFieldsCpuS", get("-w fields")?),
        ("GetHexCpuS", get("--hex")?),
    ];

    let before = probe::cpu_time(cluster.pids()[0])?;
    results.push(("HashKvS", seconds(|| cluster.etcdctl("endpoint hashkv"))?));
    results.push(("HashKvCpuS", (probe::cpu_time(cluster.pids()[0])? - before).as_secs_f64()));
    results.push(("SaveS", seconds(|| cluster.etcdctl("snapshot save saved"))?));

    let before = children_cpu_seconds()?;
    results.push(("RestoreS", seconds(restore)?));
    results.push(("RestoreCpuS", children_cpu_seconds()? - before));
    fs::remove_file(cluster.path("saved"))?;
    fs::remove_dir_all(cluster.path("restored"))?;
    Ok(results)
}

/// Deletes all keys twice and compacts, while another client puts some of them. Requests that time
/// out are a result here, and do not fail the run.
fn delete_all(run: &Run, cluster: &Cluster) -> Result<Results> {
    run::wait_for_quiet_disk(run);
    let (pid, mut failed) = (cluster.pids()[0], 0);
    let before = probe::memory(&[pid])?[&Metric::RssAnonMib];
    let work = || {
        for _ in 0..2 {
            failed += u64::from(cluster.etcdctl("del fill/ --prefix").is_err());
        }
        let compact = |revision| cluster.etcdctl(&format!("compaction --physical {revision}"));
        failed += u64::from(large_store::revision(run, cluster, 0).and_then(compact).is_err());
        Ok(())
    };
    let updates = || large_store::updates_during(run, &cluster.endpoints()[0], work);
    let (puts, peak) = large_store::peak_memory(pid, updates);
    let puts = puts?;
    Ok(vec![
        ("DeleteAnonBeforeMib", before),
        ("DeleteAnonPeakMib", peak),
        ("DeleteAndCompactS", puts.metrics[&Metric::DurationS]),
        ("DeleteLongestPutMs", puts.metrics[&Metric::MaxMs]),
        ("DeleteFailures", float(failed + puts.failed)),
    ])
}

/// Returns the CPU time of all child processes that have ended.
fn children_cpu_seconds() -> Result<f64> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    Ok(float((usage.user_time() + usage.system_time()).num_microseconds().cast_unsigned()) / 1e6)
}
