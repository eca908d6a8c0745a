//! Searches for the highest rate of guarded updates that one member with many objects sustains.
//!
//! Invariants: a rate counts only if the generator has kept it, and all watchers have kept up.
//! Source:     docs/performance.md.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::Bytes;
use proto::etcdserverpb::{CompactionRequest, RangeRequest, TxnResponse, WatchCreateRequest};
use tokio::sync::watch;

use super::cluster::Cluster;
use super::run::{self, Run, Samples};
use super::typical::{self, Requests};
use super::updates::update;
use crate::load::channel::Channel;
use crate::numbers::{size, whole};
use crate::sample::{Metric, Sample};

const P99_MAX_MS: f64 = 50.0;
const WATCHERS: usize = 3;
const BATCH_KEYS: u64 = 100;
/// The search ends when a failed rate is within this factor of a sustained one.
const PRECISION: f64 = 1.1;
/// A prime, so that consecutive updates are far apart and all objects get their turn.
const STRIDE: u64 = 611_953;

pub(super) fn measure(run: &Run) -> Result<Samples> {
    Ok(run.rounds(|server| {
        let cluster = run.start(server, &run.pinned())?;
        run.generate(async || search(run, &cluster).await)
    }))
}

async fn search(run: &Run, cluster: &Cluster) -> Result<Sample> {
    let objects = Objects::create(cluster, run.options.keys).await?;
    run::wait_for_quiet_disk(run);
    let (mut sustained, mut failed, mut rate, mut sent) = (0.0, f64::INFINITY, 2_000.0, 0);
    while failed > PRECISION * f64::max(sustained, 100.0) {
        // The database stays the same size. The row `tail-compaction` measures this work.
        let compaction = CompactionRequest { revision: objects.latest.get(), physical: true };
        objects.channel.call::<()>("/etcdserverpb.KV/Compact", &compaction).await?;
        let (began, length) = (Instant::now(), run.options.window);
        let numbers = sent..sent + whole(rate * length.as_secs_f64());
        sent = numbers.end;
        let latencies = typical::pace(&objects, numbers, length).await?;
        Rc::clone(&objects).finish(sent).await?;
        let (p99, took) = (latencies.metrics()[&Metric::P99Ms], began.elapsed());
        eprintln!("  {rate:.0} updates a second: p99 {p99:.1} ms, in {took:.1?}");
        if p99 < P99_MAX_MS && took < length.mul_f64(1.05) {
            sustained = rate
        } else {
            failed = rate
        }
        rate = f64::min(1.5 * rate, f64::midpoint(sustained, failed));
    }
    Ok(Sample::new([(Metric::RequestsPerSecond, sustained)]))
}

struct Objects {
    channel: Channel,
    value: Bytes,
    /// The revision of each object's last update.
    revisions: RefCell<Vec<i64>>,
    latest: Cell<i64>,
    /// The number of events that each watcher has received.
    events: Vec<watch::Receiver<u64>>,
}

impl Objects {
    async fn create(cluster: &Cluster, count: u64) -> Result<Rc<Self>> {
        let (client, address) = (cluster.client()?, cluster.addresses()[0].to_string());
        let (value, mut revisions, mut latest) = (Bytes::from(vec![7; 1000]), Vec::new(), 1);
        for first in (0..count).step_by(size(BATCH_KEYS)) {
            client.put_all((first..first + BATCH_KEYS).map(key).collect(), &value).await?;
            latest += 1;
            revisions.resize(size(first + BATCH_KEYS), latest);
        }
        let mut events = Vec::new();
        for _ in 0..WATCHERS {
            events.push(count_events(&address, latest + 1).await?);
        }
        let channel = Channel::connect(&address, None).await?;
        Ok(Rc::new(Self {
            channel,
            value,
            revisions: revisions.into(),
            latest: latest.into(),
            events,
        }))
    }
}

impl Requests for Rc<Objects> {
    async fn make(self, number: u64) -> Result<Duration> {
        let index = number * STRIDE % self.revisions.borrow().len() as u64;
        let get = RangeRequest { key: key(index).into(), ..RangeRequest::default() };
        let request = update(get, self.revisions.borrow()[size(index)], self.value.clone());
        let sent = Instant::now();
        let response: TxnResponse = self.channel.call("/etcdserverpb.KV/Txn", &request).await?;
        ensure!(response.succeeded, "update {number} was not made; --keys may be too low");
        let revision = response.header.unwrap_or_default().revision;
        self.revisions.borrow_mut()[size(index)] = revision;
        self.latest.update(|latest| latest.max(revision));
        Ok(sent.elapsed())
    }

    async fn finish(self, count: u64) -> Result<()> {
        for mut events in self.events.clone() {
            tokio::time::timeout(Duration::from_secs(60), events.wait_for(|it| *it == count))
                .await??;
        }
        Ok(())
    }
}

fn key(index: u64) -> String {
    format!("/registry/leases/node-{index:08}")
}

async fn count_events(address: &str, start_revision: i64) -> Result<watch::Receiver<u64>> {
    let (key, range_end) = ("/registry/".into(), "/registry0".into());
    let create =
        WatchCreateRequest { key, range_end, start_revision, prev_kv: true, ..Default::default() };
    let (mut reply, requests) = Channel::connect(address, None).await?.watch(create, 1).await?;
    let (count, events) = watch::channel(0);
    tokio::task::spawn_local(async move {
        let _open = requests;
        while let Ok(events) = reply.count_events().await {
            count.send_modify(|count| *count += events);
        }
    });
    Ok(events)
}
