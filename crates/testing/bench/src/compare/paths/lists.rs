//! Measures pages of a list: from disk, in front of other requests, and through the TCP proxy.

use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use bytes::Bytes;
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use tokio::sync::{mpsc, oneshot};

use super::{connect, cpu_ms, fill, sample_of};
use crate::compare::child::Running;
use crate::compare::cluster::{self, Cluster, Settings};
use crate::compare::run::{Run, Samples};
use crate::load::channel::Channel;
use crate::load::{Job, Kind, Load, keys, message};
use crate::numbers::{count, per, size};
use crate::sample::{Latencies, Metric, Sample};

const RANGE: &str = "/etcdserverpb.KV/Range";
const BUDGET_FLAG: &str = "value-memory-bytes";
/// The page size of kubectl and of informers.
const PAGE_KEYS: u64 = 500;
/// One page of large objects.
const LARGE_PAGE: Load =
    Load { keys: PAGE_KEYS, value_bytes: 4096, ..Load::new(Kind::Range(PAGE_KEYS), 1, 1) };
/// Interval between two timed gets, so that each finds the server at rest.
const REST: Duration = Duration::from_millis(5);

/// Measures pages whose values etch does not keep in memory. Go keeps none.
pub(in crate::compare) fn from_disk(run: &Run) -> Result<Samples> {
    let keys = run.options.objects().next_multiple_of(PAGE_KEYS);
    let pages = Load { keys, value_bytes: 2048, ..LARGE_PAGE };

    Ok(run.rounds(|server| {
        let mut settings = run.pinned();
        if cluster::has_flag(&run.options.servers[server], BUDGET_FLAG)? {
            settings = settings.with(BUDGET_FLAG, 1);
        }
        let cluster = run.start(server, &settings)?;
        fill(run, &cluster, pages)?;

        // A server may remember what it has read, so the first list is a result of its own.
        let first_ms = run.generate(async || {
            let channel = connect(&cluster).await?;
            cpu_ms(run, &cluster, list(&channel, keys)).await
        })?;
        let mut sample = run.load(&run.job(&cluster, pages))?;
        let streams = Load { kind: Kind::RangeStream(PAGE_KEYS), ..pages };
        let streamed = run.load(&run.job(&cluster, streams))?;
        ensure!(streamed.failed == 0, "RangeStream has failed: {:?}", streamed.notes);

        let results = sample_of([
            ("FirstListCpuUs", per(first_ms * 1e3, keys / PAGE_KEYS)),
            ("RangeStreamCpuUs", streamed.metrics[&Metric::ServerCpuUs]),
        ]);
        sample.metrics.extend(results.metrics);
        Ok(sample)
    }))
}

/// Reads each page once.
async fn list(channel: &Channel, keys: u64) -> Result<()> {
    for first in (0..keys).step_by(size(PAGE_KEYS)) {
        let response: RangeResponse = channel.call(RANGE, &page(first)).await?;
        ensure!(count(response.kvs.len()) == PAGE_KEYS, "the page at {first} is incomplete");
    }
    Ok(())
}

/// Measures a small get that is sent when the response to a page has begun.
pub(in crate::compare) fn behind_a_list(run: &Run) -> Result<Samples> {
    Ok(run.rounds(|server| {
        let cluster = run.start(server, &Settings::new(1))?;
        fill(run, &cluster, LARGE_PAGE)?;

        // The other connection has a thread of its own, so that reading the page does not delay it.
        let (asks, mut asked) = mpsc::unbounded_channel::<oneshot::Sender<Result<Duration>>>();
        let other_client = async || {
            let channel = connect(&cluster).await?;
            while let Some(result) = asked.recv().await {
                drop(result.send(get(&channel).await));
            }
            Ok(())
        };

        std::thread::scope(|scope| {
            let other = scope.spawn(|| run.generate(other_client));
            let sample = run.generate(async || time_gets(run, &cluster, asks).await);
            other.join().map_err(|_| anyhow!("a client has panicked"))?.and(sample)
        })
    }))
}

/// Each message to `other` makes another client send a get.
async fn time_gets(
    run: &Run,
    cluster: &Cluster,
    other: mpsc::UnboundedSender<oneshot::Sender<Result<Duration>>>,
) -> Result<Sample> {
    let channel = connect(cluster).await?;
    let other_get = async || {
        let (sender, result) = oneshot::channel();
        other.send(sender).ok().context("the other client has ended")?;
        result.await?
    };

    let [mut alone, mut beside, mut same] = std::array::from_fn(|_| Latencies::default());
    let end = Instant::now() + run.options.window;
    while alone.count() == 0 || Instant::now() < end {
        tokio::time::sleep(REST).await;
        alone.record(other_get().await?);
        beside.record(during_page(&channel, other_get()).await?);
        same.record(during_page(&channel, get(&channel)).await?);
    }

    let [alone, beside, same] = [alone, beside, same].map(|it| it.metrics()[&Metric::P50Ms]);
    Ok(sample_of([("AloneMs", alone), ("OtherConnectionMs", beside), ("SameConnectionMs", same)]))
}

/// Asks for a page, and runs `work` while it arrives.
async fn during_page<T>(channel: &Channel, work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::time::sleep(REST).await;
    let (mut reply, mut requests) = channel.clone().begin(&channel.head(RANGE)?).await?;
    requests.send_data(message::frame(&page(0)).into(), true)?;
    reply.begun().await?;

    let (result, page) = tokio::join!(biased; work, reply.whole());
    page?;
    result
}

/// Returns the latency of a linearizable get.
async fn get(channel: &Channel) -> Result<Duration> {
    let request = RangeRequest { key: "none".into(), ..RangeRequest::default() };
    let sent = Instant::now();
    channel.call::<RangeResponse>(RANGE, &request).await?;
    Ok(sent.elapsed())
}

/// Measures each server's `gateway`. The member is always ours, so that only the proxies differ.
pub(in crate::compare) fn tcp_proxy(run: &Run) -> Result<Samples> {
    let cluster = run.start(0, &Settings::new(1))?;
    fill(run, &cluster, LARGE_PAGE)?;

    Ok(run.rounds(|server| {
        let address = SocketAddr::from((run.addresses.claim(), 2379));
        let mut proxy = cluster::command(&run.options.servers[server]);
        proxy.args(["gateway", "start", "--listen-addr", &address.to_string(), "--endpoints"]);
        proxy.arg(cluster.addresses()[0].to_string());
        let proxy = Running::start(run.server_affinity(), proxy, &cluster.path("proxy.log"))?;
        e2e::until(e2e::TIMEOUT, || TcpStream::connect(address).ok())
            .with_context(|| format!("the proxy does not listen{}", proxy.tail()))?;

        let through_proxy = |load| {
            let endpoints = vec![address.to_string()];
            run.load(&Job { endpoints, pids: vec![proxy.id()], ..run.job(&cluster, load) })
        };
        let mut sample = through_proxy(LARGE_PAGE)?;
        let gets = through_proxy(Load { kind: Kind::Get, connections: 10, ..LARGE_PAGE })?;
        ensure!(gets.failed == 0, "a get has failed: {:?}", gets.notes);
        sample.metrics.insert(Metric::Named("GetCpuUs"), gets.metrics[&Metric::ServerCpuUs]);
        Ok(sample)
    }))
}

fn page(first: u64) -> RangeRequest {
    let key = |index| Bytes::copy_from_slice(&keys::name(index));
    RangeRequest { key: key(first), range_end: key(first + PAGE_KEYS), ..RangeRequest::default() }
}
