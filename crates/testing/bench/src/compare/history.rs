//! Measures how the member's CPU time for `etcdctl history` grows with the history. Only etch has
//! that command.

use anyhow::{Context as _, Result};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::cluster::{Cluster, Settings};
use super::run::{self, Run, Samples};
use crate::numbers::size;
use crate::probe::Usage;
use crate::sample::{Metric, Sample};

/// The highest `--limit` of `etcdctl history`.
const CHANGES_MAX: u64 = 100_000;
const PUTS_IN_FLIGHT: usize = 200;

/// A kind of history.
struct Shape {
    /// The names of the CPU time for the long history, and of its ratio to that for the short one.
    metrics: [&'static str; 2],
    /// The key of the change with this number; `None` for sets in v2.
    key: Option<fn(u64) -> String>,
    /// Each change is followed by this many changes outside the prefix.
    others: u64,
}

const SHAPES: [Shape; 4] = [
    Shape { metrics: ["many keys: CPU ms", "many keys: growth"], key: Some(own_key), others: 0 },
    Shape { metrics: ["one key: CPU ms", "one key: growth"], key: Some(same_key), others: 0 },
    Shape { metrics: ["sparse: CPU ms", "sparse: growth"], key: Some(own_key), others: 9 },
    Shape { metrics: ["v2: CPU ms", "v2: growth"], key: None, others: 0 },
];

/// # Errors
/// Never; a server that fails gets a failed sample.
#[expect(clippy::unnecessary_wraps, reason = "the signature of all rows")]
pub(super) fn measure(run: &Run) -> Result<Samples> {
    let changes = run.options.keys.div_ceil(10).min(CHANGES_MAX);
    Ok(run::repeat(run.options.rounds, 1, |_| {
        let mut sample = Sample::default();
        for shape in &SHAPES {
            let short = cpu_ms(run, shape, changes.div_ceil(10))?;
            let long = cpu_ms(run, shape, changes)?;
            sample
                .metrics
                .extend(shape.metrics.map(Metric::Named).into_iter().zip([long, long / short]));
        }
        Ok(sample)
    }))
}

/// Makes this many changes in a new member, and returns its CPU time for listing them.
fn cpu_ms(run: &Run, shape: &Shape, changes: u64) -> Result<f64> {
    let mut cluster = run.start(0, &Settings::new(1).with("enable-v2", true))?;
    match shape.key {
        Some(key) => put(
            run,
            &cluster,
            (0..changes).flat_map(|number| {
                let others = (0..shape.others).map(|other| format!("/other/{other}"));
                others.chain([key(number)])
            }),
        )?,
        None => set_in_v2(run, &cluster, changes)?,
    }

    // After a restart, the member has nothing left to write, so all of its work is the listing.
    cluster.stop()?;
    cluster.spawn(0, run.server_affinity())?;
    cluster.wait_ready()?;

    let usage = Usage::read(&cluster.pids())?;
    let is_v2 = shape.key.is_none();
    cluster.etcdctl(&format!("history --v2={is_v2} --prefix /app/ --limit {changes}"))?;
    Ok(usage.until_now(1)?[&Metric::ServerCpuUs] / 1e3)
}

fn put(run: &Run, cluster: &Cluster, keys: impl Iterator<Item = String>) -> Result<()> {
    let client = run.runtime.block_on(async { cluster.client() })?;
    let value = Bytes::from(vec![b'v'; size(run.options.value_bytes)]);
    let puts = stream::iter(keys).map(|key| client.put(key, value.clone()));
    run.runtime
        .block_on(puts.buffer_unordered(PUTS_IN_FLIGHT).try_collect())
        .context("put the keys")
}

fn set_in_v2(run: &Run, cluster: &Cluster, keys: u64) -> Result<()> {
    let value = "v".repeat(size(run.options.value_bytes));
    let lines: Vec<String> = (0..keys).map(|number| format!("key-{number}: {value}\n")).collect();
    std::fs::write(cluster.path("keys.yaml"), lines.concat())?;
    cluster.etcdctl("apply --v2 /app/ keys.yaml --yes")
}

fn own_key(number: u64) -> String {
    format!("/app/key-{number}")
}

fn same_key(_: u64) -> String {
    "/app/key".to_owned()
}
