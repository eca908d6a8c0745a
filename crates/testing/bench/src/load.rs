//! The load generator: saturates servers, or sends them requests at a fixed rate.
//!
//! Owns:       all parts of a load, from the preparation of keys to its results.
//! Uses:       one thread; `h2` and `hyper` without higher layers.
//! Never:      does work that is not needed to send a request, check its response and count it.
//! Source:     docs/performance.md.

pub(crate) mod channel;
mod engine;
mod fanout;
pub(crate) mod keys;
pub(crate) mod lease;
pub(crate) mod message;
mod unary;
pub(crate) mod v2;
mod watch;

use std::time::Duration;

use anyhow::{Context as _, Result};

use self::channel::Channel;
use crate::sample::Sample;

/// Maximum time that a load may take beyond its window, to connect, prepare keys and finish.
const SPARE: Duration = Duration::from_secs(120);

/// The requests of a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Puts each key once in a random order, this many per request. This creates the keys of other loads.
    Fill(u64),
    Put,
    PutLease,
    /// Linearizable gets of single keys.
    Get,
    /// Ranges of this many consecutive keys.
    Range(u64),
    /// The same through `RangeStream`.
    RangeStream(u64),
    /// Ranges of this many consecutive keys, without values.
    KeysOnly(u64),
    /// Ranges over all keys, with this limit.
    Page(u64),
    /// Requests for the number of all keys.
    CountOnly,
    /// Transactions with three compares that succeed, and a put.
    Txn,
    /// Deletes of existing keys, until none is left.
    Delete,
    /// 90 % linearizable gets and 10 % puts.
    Mixed,
    /// Puts of a key that has this many watchers, a multiple of the connections.
    Watch(u64),
    /// Watchers that start this many revisions in the past.
    CatchUp(u64),
    Keepalive,
    /// Locks that nobody holds, until each name is locked.
    Lock,
    GatewayPut,
    V2Set,
    V2Get,
    V2QuorumGet,
    /// Sets of a key that each connection long-polls.
    V2Watch,
}

/// The kind and the size of a load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    pub(crate) kind: Kind,
    pub(crate) connections: u64,
    /// Concurrent requests per connection. HTTP/1.1 always has one.
    pub(crate) outstanding: u64,
    pub(crate) keys: u64,
    pub(crate) value_bytes: u64,
}

impl Load {
    pub(crate) const fn new(kind: Kind, connections: u64, outstanding: u64) -> Self {
        Self { kind, connections, outstanding, keys: 100_000, value_bytes: 256 }
    }

    pub(crate) fn is_v2(&self) -> bool {
        matches!(self.kind, Kind::V2Set | Kind::V2Get | Kind::V2QuorumGet | Kind::V2Watch)
    }
}

/// A load on one cluster.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub(crate) load: Load,
    /// HOST:PORT of the members. Connections are distributed over them.
    pub(crate) endpoints: Vec<String>,
    pub(crate) pids: Vec<u32>,
    /// The auth token of gRPC requests.
    pub(crate) token: Option<String>,
    pub(crate) warm_up: Duration,
    pub(crate) window: Duration,
    /// The time between two requests. Without it, each request follows its sender's last response,
    /// so a server that stalls gets fewer requests, and the latencies hide the stall.
    pub(crate) interval: Option<Duration>,
}

impl Job {
    /// Creates the keys that the load reads, and runs it. Watch loads count events as requests.
    ///
    /// # Errors
    /// If a server does not respond or has ended. Failed requests are in the sample.
    pub(crate) async fn run(&self) -> Result<Sample> {
        let load = async {
            match self.load.kind {
                Kind::Keepalive => lease::keep_alive(self).await,
                Kind::Watch(watchers) => watch::fan_out(self, watchers).await,
                Kind::CatchUp(revisions) => watch::catch_up(self, revisions).await,
                Kind::V2Watch => v2::watch(self).await,
                kind if kind == Kind::GatewayPut || self.load.is_v2() => v2::run(self).await,
                _ => unary::run(self).await,
            }
        };
        let timeout = self.warm_up + self.window + SPARE;
        tokio::time::timeout(timeout, load).await.context("wait for responses")?
    }

    /// Runs a load of [`Kind::Fill`] to its end, without measuring it.
    ///
    /// # Errors
    /// If a put fails or times out.
    pub(crate) async fn fill(&self, load: Load) -> Result<()> {
        let channels = Self { load, ..self.clone() }.connect().await?;
        let senders = unary::senders(&load, channels, 0).await?.into_iter();
        let puts = senders.map(async |mut sender| {
            while let Some(result) = tokio::time::timeout(SPARE, sender.send()).await? {
                result?;
            }
            anyhow::Ok(())
        });
        futures_util::future::try_join_all(puts).await.map(drop).context("put the keys")
    }

    /// Returns a channel for each concurrent request. Neighbours use different connections.
    async fn connect(&self) -> Result<Vec<Channel>> {
        let mut channels = Vec::new();
        for (_, endpoint) in (0..self.load.connections).zip(self.endpoints.iter().cycle()) {
            channels.push(Channel::connect(endpoint, self.token.as_deref()).await?);
        }
        Ok((0..self.load.outstanding).flat_map(|_| channels.clone()).collect())
    }
}

#[cfg(test)]
mod tests;
