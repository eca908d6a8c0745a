//! Divides a member's memory, threads and write capacity among its clients.
//!
//! A *client* is one connection. Each resource has a *pool*, which grants amounts of the resource
//! to clients and queues the requests that must wait.
//!
//! Owns:       the [`Memory`] budget; one pool per [`Resource`], with its queue; the counts of
//!             throttled clients.
//! Uses:       `tokio` for timers, and to know the connection of the running task.
//! Never:      knows what a request does.
//! Invariants: a request for memory does not wait while plenty is unused. A flood of requests for
//!             one resource cannot block another resource, because each pool has a guaranteed
//!             capacity. A [`Grant`] is released when it is dropped.
//! Source:     docs/decisions/0071-fair-shares.md.

mod client;
mod grant;
mod memory;
mod pool;
mod queue;
mod report;
mod stalls;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub use client::{Client, Rejection};
pub use grant::Grant;
pub use memory::{Memory, set_trim, trim};
pub use report::{Counts, HeldBack, Outcome, Recording};
pub use stalls::Transfer;

use parking_lot::{Mutex, MutexGuard};
use pool::Pool;
use report::Reports;

/// The memory that each waiting request is assumed to use in addition to its data.
const CALL_BYTES: usize = 8 << 10;
/// The memory that the transport needs at one time to encode a large response: enough for one chunk
/// of the response, or for one large value as JSON.
const RESPONSE_BUFFER_BYTES: usize = 2 << 20;
/// How long a request waits for its share before it is rejected, unless it sets its own timeout.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Something that clients compete for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// Bytes of large requests, from their first byte until they are answered.
    RequestMemory,
    /// Bytes of large responses, until the client has received them.
    ResponseMemory,
    /// Bytes of large watch responses, until the client has received them.
    EventMemory,
    /// Bytes of watchers and their streams.
    WatchMemory,
    /// Bytes of proposals that are not applied yet.
    Writes,
    /// Threads that read a few values from the database.
    ShortReads,
    /// Threads that read many keys.
    LongReads,
    /// The web console's queued or running requests to search keys or to compute sums over them.
    Scans,
}

const RESOURCES: [Resource; 8] = [
    Resource::RequestMemory,
    Resource::ResponseMemory,
    Resource::EventMemory,
    Resource::WatchMemory,
    Resource::Writes,
    Resource::ShortReads,
    Resource::LongReads,
    Resource::Scans,
];

impl Resource {
    /// The name in logs and metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::RequestMemory => "request-memory",
            Self::ResponseMemory => "response-memory",
            Self::EventMemory => "event-memory",
            Self::WatchMemory => "watch-memory",
            Self::Writes => "writes",
            Self::ShortReads => "short-reads",
            Self::LongReads => "long-reads",
            Self::Scans => "scans",
        }
    }

    fn is_memory(self) -> bool {
        matches!(
            self,
            Self::RequestMemory | Self::ResponseMemory | Self::EventMemory | Self::WatchMemory
        )
    }
}

/// The size of one pool.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    /// The amount that the pool guarantees to all clients together, in the unit of the resource.
    /// Memory is granted up to this amount even if none is free.
    ///
    /// A client that holds little is served even when the pool is full. The rule is that the
    /// client's amount, times the number of clients that hold a part of the pool, is at most a
    /// quarter of `capacity`. With 10 such clients, that allows `capacity / 40`.
    pub capacity: usize,
    /// Limit for the memory that all waiting requests use. Above it, the requests that would be
    /// served last are rejected. In a pool of memory, this limit is doubled while more than an
    /// eighth of the process's memory limit is unused.
    pub queue_bytes: usize,
}

/// What a request asks of a pool. A `usize` converts to a demand for exactly that amount.
#[derive(Clone, Copy, Debug)]
pub struct Demand {
    /// How much of the resource the request wants to hold, in the unit of the resource.
    pub amount: usize,
    /// The part of `amount` that the request is known to need; the rest is an estimate. An estimate
    /// may delay the request. But if the estimate cannot be granted, the request gets a smaller
    /// amount instead of being rejected.
    pub at_least: usize,
    /// The bytes of `at_least` that are in memory already, such as values that a response shares
    /// with the store. Granting these bytes takes no free memory, provided that the size of the
    /// process can be measured.
    pub existing: usize,
    /// The memory that the request's data uses while it waits.
    pub waiting_bytes: usize,
    /// How long the request waits in the queue. After that time it asks once more, for only
    /// `at_least`, and is rejected if that fails too.
    pub timeout: Duration,
}

impl Demand {
    /// Returns the demand for sending a response whose `bytes` are in memory already. The response
    /// is encoded piece by piece as the client reads it, so only a buffer counts as new memory.
    #[must_use]
    pub fn to_send(bytes: usize) -> Self {
        Self { existing: bytes.saturating_sub(RESPONSE_BUFFER_BYTES), ..bytes.into() }
    }

    /// Returns the demand of a request whose size is only estimated: it may need up to `bytes`, or
    /// nothing at all.
    #[must_use]
    pub fn estimate(bytes: usize) -> Self {
        Self { at_least: 0, ..bytes.into() }
    }

    /// The bytes that the request has yet to allocate.
    #[must_use]
    pub fn new_bytes(self) -> usize {
        self.amount - self.existing
    }

    fn without_estimate(self) -> Self {
        Self { amount: self.at_least, ..self }
    }
}

impl From<usize> for Demand {
    fn from(amount: usize) -> Self {
        Self { amount, at_least: amount, existing: 0, waiting_bytes: 0, timeout: WAIT_TIMEOUT }
    }
}

/// The pools of one member.
pub struct Shares {
    memory: Arc<Memory>,
    reclaim: Box<dyn Fn() + Send + Sync>,
    pools: [Mutex<Pool>; RESOURCES.len()],
    reports: Mutex<Reports>,
    next_client: AtomicU64,
}

impl Shares {
    /// Creates unused pools. `reclaim` is called when a request starts to wait for memory, so that
    /// the member can free some memory for it. `reclaim` must not block.
    pub fn new(
        memory: Memory,
        limit: impl Fn(Resource) -> Limit,
        reclaim: impl Fn() + Send + Sync + 'static,
    ) -> Arc<Self> {
        let memory = Arc::new(memory);
        Arc::new(Self {
            pools: RESOURCES
                .map(|resource| Mutex::new(Pool::new(resource, limit(resource), &memory))),
            memory,
            reclaim: Box::new(reclaim),
            reports: Mutex::default(),
            next_client: AtomicU64::new(0),
        })
    }

    /// Adds a connection. A connection on a Unix socket has no address.
    #[must_use]
    pub fn connect(self: &Arc<Self>, address: Option<SocketAddr>) -> Client {
        Client::new(Arc::clone(self), self.next_client.fetch_add(1, Ordering::Relaxed), address)
    }

    /// Changes the memory limit, in bytes, and the sizes of the pools. Existing grants stay valid.
    pub fn resize(&self, memory_bytes: usize, limit: impl Fn(Resource) -> Limit) {
        self.memory.set_limit(memory_bytes);
        for resource in RESOURCES {
            let limit = limit(resource);
            pool::change(self.pool(resource), |pool| pool.limit = limit);
        }
    }

    /// Returns the size of a pool.
    #[must_use]
    pub fn limit(&self, resource: Resource) -> Limit {
        self.pool(resource).limit
    }

    /// Returns the bytes that caches may take: 0 while anybody waits for memory.
    #[must_use]
    pub fn free_memory(&self) -> usize {
        let mut resources = RESOURCES.into_iter().filter(|resource| resource.is_memory());
        let nobody_waits = resources.all(|resource| self.pool(resource).queue.is_empty());
        if nobody_waits { self.memory.free(memory::LIGHTEST_LOAD) } else { 0 }
    }

    /// Caps the estimated size of a response. An estimate may be far too high, and must leave
    /// memory to other requests.
    #[must_use]
    pub fn cap_estimate(&self, bytes: usize) -> usize {
        let half_guarantee = self.limit(Resource::ResponseMemory).capacity / 2;
        if bytes <= half_guarantee {
            return bytes;
        }

        let half_unused = self.memory.unused() / 2;
        bytes.min(half_guarantee.max(half_unused))
    }

    /// Returns how often clients were throttled (see [`Outcome`]) since startup, by IP address.
    #[must_use]
    pub fn held_back(&self) -> Counts {
        self.reports.lock().totals.clone()
    }

    /// Returns how often each connection was throttled in the last 15 s. Only the latest 1,000
    /// cases of each resource are counted.
    #[must_use]
    pub fn recently_held_back(&self) -> Counts {
        self.reports.lock().recent()
    }

    /// Starts counting throttled clients, by connection.
    #[must_use]
    pub fn record(&self) -> Recording {
        self.reports.lock().record()
    }

    fn pool(&self, resource: Resource) -> MutexGuard<'_, Pool> {
        self.pools[resource as usize].lock()
    }
}

#[cfg(test)]
mod memory_rule_tests;
#[cfg(test)]
mod tests;
