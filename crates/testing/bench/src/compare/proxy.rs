//! Measures what many watches cost behind each server's gRPC proxy: in the proxy, and in the member.
//! The member is always ours, so that only the proxies differ.

use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use e2e::v3::typed::create;
use e2e::v3::{Received, Stream, TIMEOUT};
use prost::Message as _;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCancelRequest, WatchRequest, WatchResponse};

use super::child::Running;
use super::cluster::command;
use super::run::{Run, Samples};
use crate::probe::Usage;
use crate::sample::{Latencies, Metric, Sample};

const STREAMS: usize = 300;
const WATCHES: usize = 30_000;
/// One watch is replaced at this interval.
const INTERVAL: Duration = Duration::from_millis(5);
/// One of this many new watches gets an event.
const WATCHES_PER_PUT: usize = 4;

/// The watches of all clients. The watch with the number `n` has the key `key(n)`, and is on the
/// stream `n % STREAMS`.
struct Watches {
    streams: Vec<Stream>,
    /// The ID of each watch on its stream, by its number.
    ids: Vec<i64>,
}

/// # Errors
/// Never; a server that fails gets a failed sample.
#[expect(clippy::unnecessary_wraps, reason = "the signature of all rows")]
pub(super) fn measure(run: &Run) -> Result<Samples> {
    Ok(run.rounds(|server| round(run, server)))
}

fn round(run: &Run, server: usize) -> Result<Sample> {
    let cluster = run.start(0, &run.pinned())?;
    let address = SocketAddr::from((run.addresses.claim(), 2379));
    let mut proxy = command(&run.options.servers[server]);
    proxy.args(["grpc-proxy", "start", "--listen-addr", &address.to_string(), "--endpoints"]);
    proxy.args(cluster.endpoints());
    let proxy = Running::start(run.server_affinity(), proxy, &cluster.path("proxy.log"))?;
    e2e::until(TIMEOUT, || TcpStream::connect(address).ok())
        .with_context(|| format!("the proxy does not listen{}", proxy.tail()))?;

    let client = e2e::Client::new(address);
    let streams = (0..STREAMS).map(|_| client.stream("/etcdserverpb.Watch/Watch", &[])).collect();
    let mut watches = Watches { streams, ids: Vec::new() };
    (0..WATCHES).try_for_each(|_| watches.add())?;

    watches.replace_for(&client, run.options.warm_up)?;
    let (of_proxy, of_member) = (Usage::read(&[proxy.id()])?, Usage::read(&cluster.pids())?);
    let latencies = watches.replace_for(&client, run.options.steady)?;

    let mut sample = Sample::new(latencies.metrics());
    for (usage, cpu, memory) in [
        (of_proxy, "proxy: CPU us per change", "proxy: anonymous MiB"),
        (of_member, "member: CPU us per change", "member: anonymous MiB"),
    ] {
        let used = usage.until_now(latencies.count())?;
        sample.metrics.insert(Metric::Named(cpu), used[&Metric::ServerCpuUs]);
        sample.metrics.insert(Metric::Named(memory), used[&Metric::RssAnonMib]);
    }
    Ok(sample)
}

impl Watches {
    /// Replaces the oldest watch at each interval. Returns how long the replacements took.
    fn replace_for(&mut self, client: &e2e::Client, length: Duration) -> Result<Latencies> {
        let (mut latencies, began) = (Latencies::default(), Instant::now());
        let mut due = began;
        while began.elapsed() < length {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            due += INTERVAL;

            let (number, sent) = (self.ids.len(), Instant::now());
            self.cancel(number - WATCHES)?;
            self.add()?;
            latencies.record(sent.elapsed());

            if number.is_multiple_of(WATCHES_PER_PUT) {
                client.try_put(key(number), "v").map_err(|error| anyhow!("put: {error:?}"))?;
                ensure!(self.next(number)?.events.len() == 1, "no event for {}", key(number));
            }
        }
        Ok(latencies)
    }

    fn add(&mut self) -> Result<()> {
        let number = self.ids.len();
        self.streams[number % STREAMS].send(&create(key(number), "", 0));
        let response = self.next(number)?;
        ensure!(response.created && !response.canceled, "not created: {response:?}");
        self.ids.push(response.watch_id);
        Ok(())
    }

    fn cancel(&mut self, number: usize) -> Result<()> {
        let request =
            RequestUnion::CancelRequest(WatchCancelRequest { watch_id: self.ids[number] });
        self.streams[number % STREAMS].send(&WatchRequest { request_union: Some(request) });
        ensure!(self.next(number)?.canceled, "{} is not cancelled", key(number));
        Ok(())
    }

    /// Returns the next response on the stream of this watch.
    fn next(&mut self, number: usize) -> Result<WatchResponse> {
        match self.streams[number % STREAMS].receive(TIMEOUT) {
            Received::Message(bytes) => Ok(WatchResponse::decode(bytes)?),
            other => bail!("no response for {}: {other:?}", key(number)),
        }
    }
}

fn key(number: usize) -> String {
    format!("/services/{number:08}")
}
