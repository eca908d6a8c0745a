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
use super::failover;
use super::real::{self, AFFINITY, MEMBERS, Requests};
use super::results::Sample;
use super::rows::{FollowerLoad, Work};
use super::run::{self, Measured, Run};
use super::server::{Cluster, Settings};
use crate::numbers::{nanos, whole};

/// The key that [`Puts`] updates.
const KEY: &str = "updated";
const VALUE_BYTES: usize = 256;

/// Measures all servers.
///
/// # Errors
/// If a server does not start. Other failures are in the samples.
pub(super) fn measure(run: &Run, load: FollowerLoad) -> Result<Measured> {
    let peer_round_trip = match load {
        FollowerLoad::Events { peer_round_trip, .. } => peer_round_trip,
        FollowerLoad::StaleReads | FollowerLoad::Renewals { .. } => None,
    };
    let settings = Settings { peer_round_trip, ..Settings::default() };
    let mut samples = run.no_samples();
    for round in 0..run.scale.rounds {
        for position in run.order(round) {
            let label = &run.contenders[position].label;
            run.say(&format!("{label}: {load:?}"));
            let cluster = run.found_one(position, "followers", MEMBERS, settings, AFFINITY)?;
            run::settle();
            let sample = run.generate(async || sample(run, &cluster, load).await);
            samples[position].push(sample.unwrap_or_else(|error| Sample::of_error(label, &error)));
        }
    }
    Ok(Measured { work: Work::Followers(load), samples, note: None })
}

async fn sample(run: &Run, cluster: &Cluster, load: FollowerLoad) -> Result<Sample> {
    let mut followers: Vec<Client> =
        cluster.endpoints().iter().map(|url| Client::new(url)).collect::<Result<_>>()?;
    let position = failover::settled(&followers).await?;
    let leader = followers.remove(position);
    let term = leader.status().await?.raft_term;
    let figures = match load {
        FollowerLoad::Events { rate, .. } => {
            events::measure(run, &leader, &followers, rate).await?
        }
        FollowerLoad::StaleReads => stale_reads::measure(run, &leader, &followers).await?,
        FollowerLoad::Renewals { sync_delay } => {
            return renewals::measure(run, cluster, position, &followers[0], sync_delay).await;
        }
    };
    ensure!(leader.status().await?.raft_term == term, "the leader changed during the measurement");
    Ok(Sample { figures, failed: 0 })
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
        real::pace(self, 0..Self::count(rate, length), length).await.map(drop)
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

    async fn finish(self, _count: u64) -> Result<()> {
        Ok(())
    }
}
