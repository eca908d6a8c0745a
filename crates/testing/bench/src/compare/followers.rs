//! Measures what the clients of followers see: watch events, serializable gets and lease renewals.
//!
//! Owns:       one cluster at a time, started anew for each round.
//! Invariants: events and gets are measured on both followers, so a leader gains nothing by
//!             favouring one of them.
//! Source:     docs/performance.md.

mod events;
mod renewals;
mod stale_reads;

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use super::client::Client;
use super::cluster::{Cluster, Settings};
use super::failover;
use super::run::{self, Run, Samples};
use super::typical::{self, AFFINITY, MEMBERS, Requests};
use crate::numbers::{nanos, whole};
use crate::sample::Sample;

/// The key that [`Puts`] updates.
const KEY: &str = "updated";
const VALUE_BYTES: usize = 256;

#[derive(Clone, Copy)]
enum FollowerLoad {
    Events { rate: u32 },
    StaleReads,
    Renewals { sync_delay: Duration },
}

/// Watches a key that is updated `rate` times a second.
pub(super) fn events(run: &Run, rate: u32, peer_round_trip: Option<Duration>) -> Result<Samples> {
    Ok(measure(run, FollowerLoad::Events { rate }, peer_round_trip))
}

/// Makes serializable gets right after puts.
pub(super) fn stale_reads(run: &Run) -> Result<Samples> {
    Ok(measure(run, FollowerLoad::StaleReads, None))
}

/// Renews a lease while each sync of the leader is delayed.
pub(super) fn renewals(run: &Run, delay_ms: u64) -> Result<Samples> {
    Ok(measure(run, FollowerLoad::Renewals { sync_delay: Duration::from_millis(delay_ms) }, None))
}

fn measure(run: &Run, load: FollowerLoad, peer_round_trip: Option<Duration>) -> Samples {
    run.rounds(|server| {
        let cluster = run.start(server, &Settings { peer_round_trip, ..Settings::new(MEMBERS) })?;
        run::wait_for_quiet_disk(run);
        run.generate(async || sample(run, &cluster, load).await)
    })
}

async fn sample(run: &Run, cluster: &Cluster, load: FollowerLoad) -> Result<Sample> {
    let mut followers: Vec<Client> =
        cluster.endpoints().iter().map(|url| Client::new(url)).collect::<Result<_>>()?;
    let position = failover::settled(&followers).await?;
    let leader = followers.remove(position);
    let term = leader.status().await?.raft_term;
    let metrics = match load {
        FollowerLoad::Events { rate } => events::measure(run, &leader, &followers, rate).await?,
        FollowerLoad::StaleReads => stale_reads::measure(run, &leader, &followers).await?,
        FollowerLoad::Renewals { sync_delay } => {
            return renewals::measure(run, cluster, position, &followers[0], sync_delay).await;
        }
    };
    ensure!(leader.status().await?.raft_term == term, "the leader changed during the measurement");
    Ok(Sample::new(metrics))
}

/// Updates [`KEY`] with values that begin with the time at which they were sent.
#[derive(Clone)]
struct Puts {
    client: Client,
    epoch: Instant,
}

impl Puts {
    fn new(client: &Client) -> Self {
        Self { client: client.clone(), epoch: Instant::now() }
    }

    /// Returns the number of puts that [`Puts::send`] makes.
    fn count(rate: u32, length: Duration) -> u64 {
        whole((length.as_secs_f64() * f64::from(rate)).ceil())
    }

    /// Sends `rate` puts a second, each on time even if earlier ones are unanswered.
    async fn send(&self, rate: u32, length: Duration) -> Result<()> {
        typical::pace(self, 0..Self::count(rate, length), length).await.map(drop)
    }

    fn sent_at(&self, value: &[u8]) -> Result<Instant> {
        let time = value.first_chunk().context("a value is truncated")?;
        Ok(self.epoch + Duration::from_nanos(u64::from_le_bytes(*time)))
    }
}

impl Requests for Puts {
    async fn make(self, _number: u64) -> Result<Duration> {
        let sent = Instant::now();
        let mut value = nanos(sent - self.epoch).to_le_bytes().to_vec();
        value.resize(VALUE_BYTES, 0);
        self.client.put(KEY.to_owned(), value.into()).await?;
        Ok(sent.elapsed())
    }
}
