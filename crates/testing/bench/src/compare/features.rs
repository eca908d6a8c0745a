//! Measures the cost of auth, of recording authors, and of the archive.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use serde_json::{Value, json};

use super::child::Running;
use super::cluster::{Cluster, Settings};
use super::pin::Affinity;
use super::run::{self, Run, Samples};
use super::{stored, typical};
use crate::load::{Job, Kind, Load};
use crate::sample::{Metric, Sample};

/// Maximum time for a restore, and until the archive has all entries.
const TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The entries that are replayed write this many times as many revisions as there are keys.
const REVISIONS_PER_KEY: u64 = 10;

/// Saturates one server, alternately without auth and as a user who is not root.
pub(super) fn auth(run: &Run, kind: Kind) -> Result<Samples> {
    let load = Load::new(kind, 100, 10);
    let clusters = run.start_all(&run.pinned())?;
    for cluster in &clusters {
        add_users(cluster)?;
        // The first load creates the keys, which costs more than changing them.
        run.load(&run.job(cluster, load))?;
    }
    Ok(run.rounds(|server| {
        let cluster = &clusters[server];
        let job = run.job(cluster, load);
        let without = run.load(&job)?;
        post(cluster, "enable", None, &json!({}))?;
        let with = run.load(&Job { token: Some(login(cluster, "user")?), ..job })?;
        post(cluster, "disable", Some(&login(cluster, "root")?), &json!({}))?;
        cpu_ratio(with, without)
    }))
}

/// Adds the users `root` and `user`, who may read and write all keys.
pub(super) fn add_users(cluster: &Cluster) -> Result<()> {
    let all_keys = json!({"permType": "READWRITE", "key": "AA==", "range_end": "AA=="});
    for name in ["root", "user"] {
        post(cluster, "user/add", None, &json!({"name": name, "password": name}))?;
        post(cluster, "role/add", None, &json!({ "name": name }))?;
        post(cluster, "role/grant", None, &json!({"name": name, "perm": all_keys}))?;
        post(cluster, "user/grant", None, &json!({"user": name, "role": name}))?;
    }
    Ok(())
}

pub(super) fn login(cluster: &Cluster, name: &str) -> Result<String> {
    let reply = post(cluster, "authenticate", None, &json!({"name": name, "password": name}))?;
    Ok(reply["token"].as_str().context("a login without a token")?.to_owned())
}

/// Calls a method of the service `Auth`.
pub(super) fn post(
    cluster: &Cluster,
    method: &str,
    token: Option<&str>,
    request: &Value,
) -> Result<Value> {
    let (server, path) = (cluster.addresses()[0], format!("/v3/auth/{method}"));
    let header = token.map(|token| ("Authorization", token));
    let reply = e2e::http::request(server, "POST", &path, header.as_slice(), &request.to_string())?;
    ensure!(reply.status == 200, "{path}: {}", reply.body);
    Ok(serde_json::from_str(&reply.body)?)
}

pub(super) fn authors(run: &Run) -> Result<Samples> {
    Ok(cost(
        run,
        &typical::settings(run),
        &typical::settings(run).with("record-authors", false),
        Some(300),
    ))
}

/// Uses the typical load at `rate`, or else saturates a single member with puts.
pub(super) fn archive(run: &Run, rate: Option<u32>) -> Result<Samples> {
    let without = if rate.is_some() { typical::settings(run) } else { run.pinned() };
    Ok(cost(run, &Settings { archive: true, ..without.clone() }, &without, rate))
}

/// Loads two clusters of our server at the same time, so that both meet the same disturbances.
/// Those are larger than the difference.
fn cost(run: &Run, with: &Settings, without: &Settings, rate: Option<u32>) -> Samples {
    let load = |cluster: &Cluster| -> Result<(Sample, f64)> {
        let sample = match rate {
            None => run.load(&run.job(cluster, Load::new(Kind::Put, 100, 10)))?,
            Some(rate) => Sample::new(typical::load(run, cluster, rate)?.metrics),
        };
        let bytes = cluster.metric("etcd_mvcc_db_total_size_in_use_in_bytes")?;
        Ok((sample, bytes / cluster.metric("etcd_debugging_mvcc_current_revision")?))
    };
    run::repeat(run.options.rounds, 1, |ours| {
        let with = run.start(ours, with)?;
        let without = run.start(ours, without)?;
        std::thread::scope(|scope| {
            let other = scope.spawn(|| load(&without));
            let (sample, bytes) = load(&with)?;
            let (other, other_bytes) =
                other.join().map_err(|_| anyhow!("a load has panicked"))??;
            let mut sample = cpu_ratio(sample, other)?;
            sample.metrics.insert(Metric::SizeWithOverWithout, bytes / other_bytes);
            Ok(sample)
        })
    })
}

pub(super) fn cpu_ratio(with: Sample, without: Sample) -> Result<Sample> {
    let cpu = |sample: &Sample| {
        let cpu = sample.metrics.get(&Metric::ServerCpuUs).copied();
        cpu.with_context(|| format!("no response within the window {:?}", sample.notes))
    };
    let ratio = cpu(&with)? / cpu(&without)?;
    Ok(Sample {
        metrics: [(Metric::ServerCpuUs, cpu(&with)?), (Metric::CpuWithOverWithout, ratio)].into(),
        failed: with.failed + without.failed,
        notes: [with.notes, without.notes].concat(),
    })
}

/// Measures `etcdutl archive restore` of many entries.
pub(super) fn replay(run: &Run) -> Result<Samples> {
    let settings = Settings::new(1).with("auto-compaction-retention", "1s");
    let mut cluster = run.start(0, &Settings { archive: true, ..settings })?;
    let safe = || cluster.metric("etcd_archive_safe_timestamp_seconds").ok().filter(|it| *it > 0.0);
    e2e::until(TIMEOUT, safe).context("the archive has no base")?;
    for _ in 0..REVISIONS_PER_KEY {
        stored::fill(run, &cluster, run.options.keys / REVISIONS_PER_KEY)?;
    }
    cluster.stop()?;
    Ok(run::repeat(run.options.rounds, 1, |ours| {
        let output = cluster.path("restored.db");
        let mut command = Command::new(run.options.servers[ours].with_file_name("etcdutl"));
        command.args(["archive", "restore", &cluster.archive_url(), "--output"]).arg(&output);
        command.arg(format!("--to-revision={}", run.options.keys));
        let began = Instant::now();
        let mut etcdutl =
            Running::start(Affinity::Anywhere, command, &cluster.path("restore.log"))?;
        e2e::poll_every(POLL_INTERVAL, TIMEOUT, || etcdutl.process.exit())
            .context("the restore hangs")?;
        let seconds = began.elapsed().as_secs_f64();
        ensure!(std::fs::remove_file(output).is_ok(), "nothing was restored{}", etcdutl.tail());
        Ok(Sample::new([(Metric::DurationS, seconds)]))
    }))
}
