//! Measures all of kube-apiserver's requests together, on a store beyond etch's value budget.
//!
//! Owns:       one cluster of three members with mutual TLS at a time.
//! Invariants: each round starts and fills a new cluster. All servers get the same number of
//!             updates, progress requests, lists and compactions.
//! Source:     docs/performance.md.

mod objects;
mod resource;
mod watcher;

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::objects::{Objects, VALUE_BYTES};
use self::resource::Resource;
use self::watcher::{Observed, Watcher};
use super::cluster::{self, Cluster, Settings};
use super::run::{self, Run, Samples};
use super::typical::{self, Requests, TIMEOUT};
use crate::numbers::{count, float, per, size, whole};
use crate::probe::Usage;
use crate::sample::{Latencies, Metric, Sample};

/// Number of resources, such as pods or secrets. Each member serves three.
const RESOURCES: u64 = 9;
/// The stored values are this many times as large as etch's budget for them.
const VALUES_PER_BUDGET: u64 = 4;
const BUDGET_FLAG: &str = "value-memory-bytes";
/// The interval between two updates, of all resources together.
const UPDATE_INTERVAL: Duration = Duration::from_millis(5);
/// The interval between two lists, each of one whole resource.
const LIST_INTERVAL: Duration = Duration::from_secs(1);
/// kube-apiserver requests progress this often while a read waits for the cache of a resource.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum time to store the objects, and for a compaction.
const BULK_TIMEOUT: Duration = Duration::from_secs(600);

/// Measures all servers.
pub(super) fn measure(run: &Run) -> Result<Samples> {
    let keys = run.options.objects().div_ceil(RESOURCES);
    let budget_bytes = RESOURCES * keys * count(VALUE_BYTES) / VALUES_PER_BUDGET;

    Ok(run.rounds(|server| {
        let memory_limit_mib = run.options.memory_mib;
        let mut settings = Settings { memory_limit_mib, ..typical::settings(run) };
        // Go has no budget: it leaves all values to the page cache.
        if cluster::has_flag(&run.options.servers[server], BUDGET_FLAG)? {
            settings = settings.with(BUDGET_FLAG, budget_bytes);
        }

        let cluster = run.start(server, &settings)?;
        run.generate(async || load(run, &cluster, keys).await)
    }))
}

/// Stores `keys` objects per resource, warms up, and measures the window.
async fn load(run: &Run, cluster: &Cluster, keys: u64) -> Result<Sample> {
    let client = timeout(BULK_TIMEOUT, ApiServer::start(cluster, keys)).await;
    let client = client.context("no response").flatten().context("store the objects")?;
    run::wait_for_quiet_disk(run);
    if !run.options.warm_up.is_zero() {
        client.run_for(run.options.warm_up).await.context("warm up")?;
    }

    let usage = Usage::read(&cluster.pids())?;
    let mut sample = client.run_for(run.options.steady).await?;
    let mut used = usage.until_now(0)?;
    used.remove(&Metric::WakeUpsPerSecond);
    sample.metrics.extend(used);
    Ok(sample)
}

/// A client like kube-apiserver. Clones use the same connections.
#[derive(Clone)]
struct ApiServer(Rc<Shared>);

struct Shared {
    resources: Vec<Resource>,
    /// The watcher of each resource.
    watchers: Vec<Watcher>,
    /// The numbers of updates and lists so far. The window continues where the warm-up ended.
    updates: Cell<u64>,
    lists: Cell<u64>,
    /// The revision of the last complete list. No later list reads an older one.
    listed: Cell<i64>,
    /// The revision of the last compaction.
    compacted: Cell<i64>,
}

impl ApiServer {
    /// Connects to an empty cluster, stores the objects, and starts the watchers.
    async fn start(cluster: &Cluster, keys: u64) -> Result<Self> {
        let mut resources = Vec::new();
        for (number, address) in (0..RESOURCES).zip(cluster.addresses().into_iter().cycle()) {
            let channel = cluster.certificates().channel(address).await?;
            resources.push(Resource::new(channel, Objects::new(number, keys)));
        }
        try_join_all(resources.iter().map(Resource::fill)).await?;

        let watchers = try_join_all(resources.iter().map(Resource::watch)).await?;
        let listed = Cell::new(watchers[0].revision());
        Ok(Self(Rc::new(Shared {
            resources,
            watchers,
            updates: Cell::new(0),
            lists: Cell::new(0),
            listed,
            compacted: Cell::new(0),
        })))
    }

    /// Makes all kinds of requests for this time, and returns what the client has observed.
    async fn run_for(&self, length: Duration) -> Result<Sample> {
        let (updates, pages, progress_requests, compaction) = tokio::try_join!(
            self.update(length),
            self.list(length),
            self.request_progress(length),
            self.compact(length),
        )?;
        let observed = timeout(TIMEOUT, self.drain_watchers()).await;
        let observed = observed.context("events are missing")??;

        let answered = per(100.0 * float(observed.progress_responses), progress_requests);
        let mut sample = Sample::new([
            (Metric::Named("CompactS"), compaction.as_secs_f64()),
            (Metric::Named("ProgressRequests"), float(progress_requests)),
            (Metric::Named("ProgressResponses"), float(observed.progress_responses)),
            (Metric::Named("ProgressPercent"), answered),
        ]);
        for (p50, p99, latencies) in [
            ("UpdateP50Ms", "UpdateP99Ms", updates),
            ("EventP50Ms", "EventP99Ms", observed.events),
            ("PageP50Ms", "PageP99Ms", pages),
        ] {
            let quantiles = latencies.metrics();
            sample.metrics.insert(Metric::Named(p50), quantiles[&Metric::P50Ms]);
            sample.metrics.insert(Metric::Named(p99), quantiles[&Metric::P99Ms]);
        }
        Ok(sample)
    }

    async fn update(&self, length: Duration) -> Result<Latencies> {
        let first = self.0.updates.get();
        let end = first + repetitions(length, UPDATE_INTERVAL);
        self.0.updates.set(end);
        typical::pace(self, first..end, length).await.context("update")
    }

    /// Lists the resources in turn, one at a time. Returns the latencies of the pages.
    async fn list(&self, length: Duration) -> Result<Latencies> {
        let mut pages = Latencies::default();
        for due in schedule(length, LIST_INTERVAL) {
            sleep_until(due).await;
            let number = self.0.lists.replace(self.0.lists.get() + 1);
            let revision = self.resource(number).list(&mut pages).await.context("list")?;
            self.0.listed.set(revision);
        }
        Ok(pages)
    }

    /// Returns the number of requests.
    async fn request_progress(&self, length: Duration) -> Result<u64> {
        // Real resources do not ask at the same moment, so these take turns.
        let interval = PROGRESS_INTERVAL.div_f64(float(RESOURCES));
        let mut requests = 0;
        for (due, watcher) in schedule(length, interval).zip(self.0.watchers.iter().cycle()) {
            sleep_until(due).await;
            watcher.request_progress()?;
            requests += 1;
        }
        Ok(requests)
    }

    /// Compacts once, in the middle of `length`. Returns how long that took.
    async fn compact(&self, length: Duration) -> Result<Duration> {
        sleep(length / 2).await;

        // kube-apiserver keeps minutes of history, so it does not break its own lists and watchers.
        let watched = self.0.watchers.iter().map(Watcher::revision);
        let revision = watched.fold(self.0.listed.get(), i64::min);
        // Compacting a revision again is an error. Only a very short window has no newer one.
        if revision <= self.0.compacted.replace(revision) {
            return Ok(Duration::ZERO);
        }

        let began = Instant::now();
        let compaction = timeout(BULK_TIMEOUT, self.0.resources[0].compact(revision)).await;
        compaction.context("the compaction does not end")?.context("compact")?;
        Ok(began.elapsed())
    }

    /// Waits for all outstanding watch responses, and returns what the watchers have observed.
    ///
    /// A server may drop a progress request, so the client cannot wait for its response. Instead it
    /// waits for the event of one more update, which takes longer and arrives on the same stream.
    async fn drain_watchers(&self) -> Result<Observed> {
        let mut observed = Observed::default();
        for (resource, watcher) in self.0.resources.iter().zip(&self.0.watchers) {
            resource.update().await?;
            observed.add(&watcher.take_after(resource.updates()).await?);
        }
        Ok(observed)
    }

    fn resource(&self, number: u64) -> &Resource {
        &self.0.resources[size(number % RESOURCES)]
    }
}

impl Requests for ApiServer {
    async fn make(self, number: u64) -> Result<Duration> {
        self.resource(number).update().await
    }
}

/// Returns how often something that repeats at `interval` begins within `length`.
fn repetitions(length: Duration, interval: Duration) -> u64 {
    whole(length.div_duration_f64(interval).ceil())
}

/// Returns the times of these repetitions, from now on.
fn schedule(length: Duration, interval: Duration) -> impl Iterator<Item = Instant> {
    let start = Instant::now();
    (0..repetitions(length, interval)).map(move |number| start + interval.mul_f64(float(number)))
}
