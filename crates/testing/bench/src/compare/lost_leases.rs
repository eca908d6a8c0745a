//! Counts the leases that are lost in leader changes although their clients renew them.
//!
//! Owns:       one cluster at a time, started anew for each round.
//! Invariants: a lease is lost if a response says so, or if the cluster lacks it at the end.
//! Source:     docs/performance.md.

use std::collections::{BTreeSet, VecDeque};
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::sync::oneshot;
use tokio::time::{Instant, interval, sleep};

use super::client::Client;
use super::cluster::{Cluster, Settings};
use super::failover;
use super::run::{self, Run, Samples};
use super::typical::{AFFINITY, MEMBERS};
use crate::numbers::{count, float, size};
use crate::sample::{Metric, Sample};

const STREAMS: usize = 10;
const TTL: Duration = Duration::from_secs(30);
/// Time from a response to the lease's next renewal: a third of the TTL, as in Go's client.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
/// How often a stream sends the renewals that are due, or tries to reconnect.
const TICK: Duration = Duration::from_millis(100);
const CONCURRENT_GRANTS: usize = 256;
const CHANGES: [Change; 5] = [Change::Move, Change::Move, Change::Kill, Change::Move, Change::Kill];
const CHANGE_INTERVAL: Duration = Duration::from_secs(5);
/// How long renewals continue after the last change: longer than the TTL and a new leader's grace.
const OBSERVATION: Duration = Duration::from_secs(40);

#[derive(Clone, Copy)]
enum Change {
    Move,
    Kill,
}

/// The gap is the longest time without a confirmed renewal of one lease.
pub(super) fn measure(run: &Run) -> Result<Samples> {
    Ok(run.rounds(|server| {
        let mut cluster = run.start(server, &Settings::new(MEMBERS))?;
        run::settle();
        sample(run, &mut cluster)
    }))
}

fn sample(run: &Run, cluster: &mut Cluster) -> Result<Sample> {
    let endpoints = cluster.endpoints();
    let (granted, all_granted) = mpsc::channel();
    let (changed, all_changed) = oneshot::channel();
    let changes = async move {
        granted.send(())?;
        all_changed.await?
    };
    std::thread::scope(|scope| {
        let clients = scope.spawn(|| run.generate(async || hold(run, &endpoints, changes).await));
        // Either channel closes only if the clients have failed, and they report why.
        if all_granted.recv().is_ok() {
            let _ =
                changed.send(CHANGES.iter().try_for_each(|it| change_leader(run, cluster, *it)));
        }
        clients.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn change_leader(run: &Run, cluster: &mut Cluster, change: Change) -> Result<()> {
    std::thread::sleep(CHANGE_INTERVAL);
    run.runtime.block_on(async {
        let mut others = connect(&cluster.endpoints())?;
        let position = failover::settled(&others).await?;
        let leader = others.remove(position);
        match change {
            Change::Move => {
                let target = others[position % others.len()].status().await?.header;
                leader
                    .move_leader(target.context("no header")?.member_id)
                    .await
                    .context("move the leader")
            }
            Change::Kill => {
                cluster.kill(position);
                failover::settled(&others).await?;
                cluster.spawn(position, AFFINITY)
            }
        }
    })
}

fn connect(endpoints: &[String]) -> Result<Vec<Client>> {
    endpoints.iter().map(|url| Client::new(url)).collect()
}

/// Grants the leases, and renews each from its grant until well after `changes`.
async fn hold(
    run: &Run,
    endpoints: &[String],
    changes: impl Future<Output = Result<()>>,
) -> Result<Sample> {
    let clients = connect(endpoints)?;
    // The number of leases bounds these channels and all queues of a holder.
    let channels = (0..STREAMS).map(|_| unbounded_channel());
    let (senders, mut holders): (Vec<_>, Vec<_>) =
        channels.map(|(sender, granted)| (sender, Holder::new(granted))).unzip();
    let scenario = async {
        let grant = async |number: usize| {
            let id = clients[number % MEMBERS].grant(TTL).await.context("grant a lease")?;
            senders[number % STREAMS].send(id)?;
            anyhow::Ok(id)
        };
        let grants = stream::iter(0..size(run.options.leases())).map(&grant);
        let granted: BTreeSet<i64> =
            grants.buffer_unordered(CONCURRENT_GRANTS).try_collect().await?;
        changes.await?;
        sleep(OBSERVATION).await;
        let leader = &clients[failover::settled(&clients).await?];
        leader.linearize().await?;
        anyhow::Ok(&granted - &leader.leases().await?)
    };
    let renewals = holders.iter_mut().enumerate().map(|(number, it)| it.run(endpoints, number));
    let mut lost = tokio::select! {
        missing = scenario => missing?,
        Err(error) = try_join_all(renewals) => return Err(error),
    };
    lost.extend(holders.iter().flat_map(|holder| &holder.lost));
    let gap = holders.iter().map(Holder::longest_gap).max().unwrap_or_default();
    let metrics =
        [(Metric::LostLeases, float(count(lost.len()))), (Metric::GapMs, gap.as_secs_f64() * 1e3)];
    Ok(Sample::new(metrics))
}

/// A client that renews its leases on one stream.
struct Holder {
    granted: UnboundedReceiver<i64>,
    /// The live leases with their last confirmation, the oldest first.
    leases: VecDeque<(i64, Instant)>,
    lost: Vec<i64>,
    longest_closed_gap: Duration,
}

impl Holder {
    fn new(granted: UnboundedReceiver<i64>) -> Self {
        Self {
            granted,
            leases: VecDeque::new(),
            lost: Vec::new(),
            longest_closed_gap: Duration::ZERO,
        }
    }

    /// Renews through one member after another, beginning at `first`. Returns only with an error.
    async fn run(&mut self, endpoints: &[String], first: usize) -> Result<()> {
        for url in endpoints.iter().cycle().skip(first) {
            self.renew_until_disconnected(&Client::new(url)?).await?;
            sleep(TICK).await;
        }
        Ok(())
    }

    async fn renew_until_disconnected(&mut self, client: &Client) -> Result<()> {
        let (requests, ids) = unbounded_channel();
        let mut responses = std::pin::pin!(client.keep_alive(ids));
        let mut ticks = interval(TICK);
        let mut in_flight = 0;
        loop {
            tokio::select! {
                Some(id) = self.granted.recv() => self.leases.push_back((id, Instant::now())),
                _ = ticks.tick() => {
                    while let Some((id, confirmed)) = self.leases.get(in_flight)
                        && confirmed.elapsed() >= RENEWAL_INTERVAL
                        && requests.send(*id).is_ok()
                    {
                        in_flight += 1;
                    }
                }
                response = responses.next() => {
                    let Some(Ok(response)) = response else { return Ok(()) };
                    in_flight = in_flight.checked_sub(1).context("a response without a request")?;
                    self.record(response.id, response.ttl)?;
                }
            }
        }
    }

    fn record(&mut self, id: i64, ttl: i64) -> Result<()> {
        self.longest_closed_gap = self.longest_gap();
        let expected = self.leases.pop_front().map(|(id, _)| id);
        ensure!(expected == Some(id), "the response for lease {id} is out of order");
        if ttl > 0 {
            self.leases.push_back((id, Instant::now()));
        } else {
            self.lost.push(id);
        }
        Ok(())
    }

    fn longest_gap(&self) -> Duration {
        let open = self.leases.front().map(|(_, confirmed)| confirmed.elapsed());
        self.longest_closed_gap.max(open.unwrap_or_default())
    }
}
