//! Runs the clients of a workload on one thread, checks their results and measures their waits.

mod large;
mod resume;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::{join_all, try_join_all};
use http::Method;
use prost::Message as _;
use proto::etcdserverpb::{LeaseKeepAliveResponse, WatchResponse};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::full_store;
use super::rule::{Outcome, Severity, Tally};
use super::stream::{self, Connection, Response, STAMP_BYTES, stamp, stored_key, strings};
use super::workload::{Action, Api, Group, Task, Workload};
use crate::compare::client::Client;
use crate::compare::cluster::Cluster;
use crate::compare::relay::{Link, Relay};
use crate::load::message::{fields, nested};
use crate::load::v2::Session;
use crate::numbers::{count, size};
use crate::probe;

const MEMORY_INTERVAL: Duration = Duration::from_millis(50);
/// The number of concurrent requests that store the keys.
const FILL_REQUESTS: u64 = 4;

/// The state that the streams of a run share.
struct Run<'a> {
    workload: &'a Workload,
    tallies: Vec<RefCell<Tally>>,
    /// When each put was sent, by key and number.
    puts: RefCell<BTreeMap<(u64, u64), Instant>>,
    /// The number of keys in a list by its length in bytes, because counting them is slow.
    list_sizes: RefCell<BTreeMap<usize, u64>>,
    /// The last ID of a lease or of a transaction.
    last_id: Cell<u64>,
    /// The first revision after the keys were stored.
    first_revision: Cell<u64>,
    delete_sent: Cell<Option<Instant>>,
    delete_has_ended: watch::Sender<bool>,
}

struct Stream<'a> {
    run: &'a Run<'a>,
    group: &'a Group,
    task: &'a Task,
    tally: &'a RefCell<Tally>,
    address: String,
    connection: Connection,
    /// When the connection was opened. The client cannot wait for anything before that.
    connected: Instant,
    events: Option<Response>,
}

/// Runs a workload to its end, or until the member uses more than `stop_mib`.
pub(super) async fn run(workload: &Workload, cluster: &Cluster, stop_mib: u64) -> Outcome {
    let tallies = workload.tasks().map(|_| RefCell::default()).collect();
    let run = Run {
        workload,
        tallies,
        puts: RefCell::default(),
        list_sizes: RefCell::default(),
        last_id: Cell::new(0),
        first_revision: Cell::new(0),
        delete_sent: Cell::new(None),
        delete_has_ended: watch::Sender::new(false),
    };
    let mut peak_mib = 0;
    let mut measure = || {
        peak_mib = peak_mib.max(memory_mib(cluster)?);
        ensure!(peak_mib <= stop_mib, "stopped at the memory limit");
        Ok(())
    };
    let monitor = async {
        loop {
            measure()?;
            sleep(MEMORY_INTERVAL).await;
        }
    };
    let result = tokio::select! {
        result = run.clients(cluster.addresses()[0]) => result,
        result = monitor => result,
    };
    let aborted = result.and(measure()).err().map(|error| format!("{error:#}"));
    Outcome { peak_mib, aborted, tallies: run.tallies.iter().map(RefCell::take).collect() }
}

/// Returns the member's memory without mapped files. Fails if the member has ended or was killed.
pub(super) fn memory_mib(cluster: &Cluster) -> Result<u64> {
    let status = |name| probe::total(&cluster.pids(), "status", name);

    // Under an enforced limit, the kernel evicts mapped files, so the peak includes an unknown
    // amount of them. There, the kernel catches an excess between two readings.
    let kib = if cluster.is_limited() {
        status("RssAnon:")?
    } else {
        status("VmHWM:")?.saturating_sub(status("RssFile:")?)
    };
    Ok(kib / 1024)
}

impl Run<'_> {
    async fn clients(&self, server: SocketAddr) -> Result<()> {
        let client = Client::new(&format!("http://{server}"))?;
        let fill = try_join_all((0..FILL_REQUESTS).map(|part| self.fill(&client, server, part)));
        timeout(self.workload.timeout, fill).await?.context("store the keys")?;
        if let Some(filler) = self.workload.filler {
            let fill = full_store::fill(self.workload, filler, server);
            timeout(self.workload.timeout, fill).await?.context("fill the memory")?;
        }

        self.first_revision.set(client.linearize().await?.cast_unsigned() + 1);
        let (mut streams, mut relays, mut tallies) = (Vec::new(), Vec::new(), &self.tallies[..]);
        for group in &self.workload.groups {
            let round_trip = Duration::from_millis(group.round_trip_ms);
            let link = Link { round_trip, bytes_per_second: group.bytes_per_second };
            let mut address = server;
            if link != Link::default() || group.pause_ms > 0 {
                let relay = Relay::start((Ipv4Addr::LOCALHOST, 0).into(), server, link)?;
                address = relay.address;
                relays.push((relay, Duration::from_millis(group.pause_ms)));
            }
            for _ in 0..group.clients {
                streams.extend(self.connect(group, tallies, &address.to_string()).await?);
            }
            tallies = &tallies[group.tasks.len()..];
        }
        let deadline = Instant::now() + self.workload.timeout;
        join_all(streams.iter_mut().map(|stream| record(stream.tally, deadline, stream.set_up())))
            .await;
        let start = Instant::now();
        for (relay, pause) in &relays {
            relay.pause_until((start + *pause).into_std());
        }
        let streams =
            streams.into_iter().map(|stream| record(stream.tally, deadline, stream.work(start)));
        tokio::join!(join_all(streams), self.compact(&client)).1.context("compact")
    }

    async fn fill(&self, client: &Client, server: SocketAddr, part: u64) -> Result<()> {
        let Workload { keys, value_bytes, .. } = *self.workload;
        let value = "x".repeat(size(value_bytes));
        let batch = (500_000 / value_bytes.max(1)).clamp(1, 128);
        for first in (part * batch..keys).step_by(size(FILL_REQUESTS * batch)) {
            let keys = (first..keys.min(first + batch)).map(stored_key).collect();
            client.put_all(keys, &value.clone().into()).await?;
        }
        let v2_keys = self.workload.tasks().find_map(|(group, task)| match task.action {
            Action::List { keys } if group.api == Api::V2 => Some(keys),
            _ => None,
        });
        for index in (part..v2_keys.unwrap_or(0)).step_by(size(FILL_REQUESTS)) {
            let mut session = Session::connect(&server.to_string()).await?;
            let path = format!("/v2/keys/{}?noValueOnSuccess=true", stored_key(index));
            stream::http(&mut session, Method::PUT, &path, format!("value={value}")).await?;
        }
        Ok(())
    }

    /// Connects the streams of one client.
    async fn connect<'a>(
        &'a self,
        group: &'a Group,
        tallies: &'a [RefCell<Tally>],
        address: &str,
    ) -> Result<Vec<Stream<'a>>> {
        let mut streams: Vec<Stream<'_>> = Vec::new();
        for (task, tally) in group.tasks.iter().zip(tallies) {
            for _ in 0..task.streams {
                let connection = match streams.first().map(|first| &first.connection) {
                    Some(Connection::Grpc(channel)) => Connection::Grpc(channel.clone()),
                    _ => Connection::open(group.api, address).await?,
                };
                streams.push(Stream {
                    run: self,
                    group,
                    task,
                    tally,
                    address: address.to_owned(),
                    connection,
                    connected: Instant::now(),
                    events: None,
                });
            }
        }
        Ok(streams)
    }

    async fn compact(&self, client: &Client) -> Result<()> {
        if self.workload.compacts {
            sleep(Duration::from_secs(1)).await;
            let revision = client.linearize().await?;
            sleep(Duration::from_secs(2)).await;
            timeout(self.workload.timeout, client.compact(revision)).await??;
        }
        Ok(())
    }
}

/// Does the work of a stream, and records its error.
async fn record(tally: &RefCell<Tally>, deadline: Instant, work: impl Future<Output = Result<()>>) {
    if let Err(error) = timeout_at(deadline, work).await.context("still waiting").flatten() {
        let severity = error.downcast_ref().copied().unwrap_or(Severity::Failed);
        let mut tally = tally.borrow_mut();
        tally.failed_streams += 1;
        tally.error = tally.error.take().max(Some((severity, format!("{error:#}"))));
    }
}

fn wrong(message: impl Into<String>) -> anyhow::Error {
    anyhow!(message.into()).context(Severity::Wrong)
}

impl Stream<'_> {
    async fn set_up(&mut self) -> Result<()> {
        let Action::Watch { watchers, .. } = self.task.action else { return Ok(()) };
        let sent = Instant::now();
        let mut events = self.send(0).await?;
        // In v2, the headers confirm the watcher.
        for _ in 0..if self.group.api == Api::V2 { 0 } else { watchers } {
            let (response, _) = self.next_events(&mut events).await?;
            ensure!(
                !response.canceled,
                anyhow!(response.cancel_reason).context(Severity::Rejected)
            );
        }
        self.events = Some(events);
        let mut tally = self.tally.borrow_mut();
        tally.setup = tally.setup.max(sent.elapsed());
        Ok(())
    }

    async fn work(mut self, start: Instant) -> Result<()> {
        let at = |ms| start + Duration::from_millis(ms);
        if let Action::Watch { key, watchers } = self.task.action {
            sleep_until(at(self.task.stall_ms)).await;
            return self.watch(key, watchers).await;
        }
        if let Action::Resume { events, prev_kv, moment } = self.task.action {
            sleep_until(at(self.task.start_ms)).await;
            return self.resume(events, prev_kv, moment).await;
        }

        for mut number in 0..self.task.requests {
            sleep_until(at(self.task.start_ms + number * self.task.interval_ms)).await;
            let sent = Instant::now();
            let is_delete = matches!(self.task.action, Action::Delete { .. });
            if let Action::Put { key, .. } = self.task.action {
                self.run.puts.borrow_mut().insert((key, number), sent);
            } else if matches!(self.task.action, Action::Lease | Action::ListInWrite { .. }) {
                number = self.run.last_id.get() + 1;
                self.run.last_id.set(number);
            } else if is_delete {
                self.run.delete_sent.set(Some(sent));
            }

            let response = self.send(number).await?;
            sleep_until(at(self.task.stall_ms)).await;
            let result = self.check(response, number).await;
            if is_delete {
                self.run.delete_has_ended.send_replace(true);
            }

            match result {
                Ok(()) => self.received(sent),
                Err(error) => self.check_refusal(error, number, sent).await?,
            }
        }
        Ok(())
    }

    async fn send(&mut self, number: u64) -> Result<Response> {
        self.connection.send(self.run.workload, self.task.action, number).await
    }

    async fn check(&mut self, mut response: Response, number: u64) -> Result<()> {
        let (first, bytes) = response.finish().await?;
        let is_grpc = matches!(self.group.api, Api::Grpc { .. });
        let expected_keys = match self.task.action {
            Action::List { keys } => Some(keys),
            Action::Newest => Some(1),
            Action::Snapshot => None,
            Action::Put { .. } | Action::Watch { .. } | Action::Resume { .. } => return Ok(()),
            Action::ListInWrite { keys } => return self.check_list_in_write(&first, keys),
            Action::Delete { keys, prev_kv } => return self.check_delete(&first, keys, prev_kv),
            Action::Lease => {
                let (renewal, _) = self.connection.renew(number).await?.finish().await?;
                let is_alive = if is_grpc {
                    LeaseKeepAliveResponse::decode(renewal)?.ttl > 0
                } else {
                    !strings(&renewal, "TTL").is_empty()
                };
                ensure!(is_alive, wrong(format!("lease {number} was lost")));
                None
            }
        };
        ensure!(
            bytes >= self.run.workload.bytes(self.task.action),
            wrong(format!("only {bytes} bytes"))
        );
        let Some(expected_keys) = expected_keys else { return Ok(()) };
        let mut sizes = self.run.list_sizes.borrow_mut();
        let keys = sizes.entry(first.len()).or_default();
        if *keys != expected_keys && is_grpc {
            *keys = 0;
            fields(&first, |tag, _| *keys += u64::from(tag == 2)).map_err(wrong)?;
        } else if *keys != expected_keys {
            *keys = count(strings(&first, "value").len());
        }
        ensure!(*keys == expected_keys, wrong(format!("{keys} keys instead of {expected_keys}")));
        Ok(())
    }

    /// Expects each put once and in order for each watcher.
    async fn watch(&mut self, key: u64, mut watchers: u64) -> Result<()> {
        // A failed setup is already recorded.
        let Some(mut events) = self.events.take() else { return Ok(()) };
        let puts = self.run.workload.writer(key).requests;
        let mut next_numbers = BTreeMap::new();
        while watchers > 0 {
            let (response, stamps) = self.next_events(&mut events).await?;
            if let Action::Resume { prev_kv: true, .. } = self.task.action {
                resume::check_previous_puts(&response).context(Severity::Wrong)?;
            }
            let WatchResponse { canceled, compact_revision, cancel_reason, watch_id, .. } =
                response;
            if canceled {
                bail!("watcher cancelled, compact revision {compact_revision} {cancel_reason}");
            }
            let next = next_numbers.entry(watch_id).or_insert(0);
            for found in stamps {
                ensure!(
                    found == stamp(*next).as_bytes(),
                    wrong(format!("event {} instead of {next}", found.escape_ascii()))
                );
                self.received(*self.run.puts.borrow().get(&(key, *next)).context(Severity::Wrong)?);
                *next += 1;
                watchers -= u64::from(*next == puts);
            }
        }
        Ok(())
    }

    /// Returns the next watch response, and the stamps of its events.
    async fn next_events(&self, events: &mut Response) -> Result<(WatchResponse, Vec<Vec<u8>>)> {
        let message = events.message().await?.context("the watch has ended")?;
        let head = |value: &[u8], bytes: usize| value.get(..bytes).unwrap_or(value).to_vec();
        if let Api::Grpc { .. } = self.group.api {
            let response = WatchResponse::decode(message)?;
            let pairs = response.events.iter().filter_map(|event| event.kv.as_ref());
            let stamps = pairs
                .map(|pair| head(nested(&pair.0, 5).unwrap_or_default(), STAMP_BYTES))
                .collect();
            return Ok((response, stamps));
        }
        let (values, mut response) = (strings(&message, "value"), WatchResponse::default());
        if values.is_empty() {
            let result = &serde_json::from_slice::<serde_json::Value>(&message)?["result"];
            response.canceled = result["canceled"] == true;
            response.cancel_reason = result["cancel_reason"].as_str().unwrap_or_default().into();
            response.compact_revision =
                result["compact_revision"].as_str().unwrap_or("0").parse()?;
        }
        let stamps = if self.group.api == Api::V2 {
            // The second value is the previous one.
            values.iter().take(1).map(|value| head(value, STAMP_BYTES)).collect()
        } else {
            values
                .iter()
                .map(|value| STANDARD.decode(head(value, STAMP_BYTES / 3 * 4)))
                .collect::<Result<_, _>>()?
        };
        Ok((response, stamps))
    }

    fn received(&self, sent: Instant) {
        self.waited(sent);
        self.tally.borrow_mut().received += 1;
    }

    fn refused(&self, sent: Instant) {
        self.waited(sent);
        self.tally.borrow_mut().refused += 1;
    }

    fn waited(&self, sent: Instant) {
        let mut tally = self.tally.borrow_mut();
        tally.wait = tally.wait.max(sent.max(self.connected).elapsed());
    }
}
