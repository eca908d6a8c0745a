//! Finds and ends the transfers that hold memory without moving.
//!
//! A *transfer* is a large request or response that a client is sending or reading. To *evict* it
//! is to reset its stream or close its connection.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::task::AtomicWaker;
use tokio::time::Instant;

use crate::{Client, Outcome, Resource};

/// A stream that can be reset counts as stalled when more than this many periodic checks have found
/// the socket's send queue empty while the stream made no progress. Checks are counted instead of
/// time, because a pause of this process must not look like a pause of the client.
pub(crate) const STALL_CHECKS: u32 = 12;
/// A whole connection counts as stalled if this many checks in a row find no progress. This limit
/// is higher than [`STALL_CHECKS`], because the TCP window of a slow reader can stay closed for
/// seconds.
const SILENT_CHECKS: u32 = 40;
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A large request that a client is sending, or a large response that it is reading. Through this
/// handle, the transport reports progress, and learns when it must reset a stalled stream.
#[derive(Default)]
pub struct Transfer {
    /// Whether progress depends on the client, so that a lack of progress counts as a stall. False
    /// for a response until the server has encoded something that the client could read.
    pub(crate) is_clients_turn: AtomicBool,
    /// Whether the transport can end this stream without closing the connection.
    can_reset: AtomicBool,
    has_moved: AtomicBool,
    is_evicted: AtomicBool,
    transport: AtomicWaker,
}

impl Transfer {
    /// Records that flow control has let more of this response pass.
    pub fn moved(&self) {
        self.has_moved.store(true, Ordering::Relaxed);
    }

    /// Returns `Ready` when the stream has stalled and the transport must reset it. A transport
    /// that calls this method must also call [`Transfer::moved`], or the stream looks stalled even
    /// while the client reads it.
    pub fn poll_evicted(&self, context: &Context<'_>) -> Poll<()> {
        self.transport.register(context.waker());
        self.can_reset.store(true, Ordering::Relaxed);
        if self.is_evicted.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

pub(crate) struct Stalls {
    resource: Resource,
    /// The transfers in progress, by the memory address of their [`Transfer`].
    transfers: BTreeMap<usize, Tracked>,
    next_check: Instant,
}

#[derive(Clone)]
pub(crate) struct Tracked {
    pub(crate) client: Client,
    pub(crate) amount: usize,
    transfer: Arc<Transfer>,
    /// [`Client::transferred`] at the last check.
    transferred: Option<u64>,
    /// The checks since the connection last transferred anything.
    silent_checks: u32,
    /// The number of checks that have found the socket's send queue empty since this stream last
    /// made progress.
    unread_checks: u32,
}

impl Tracked {
    /// Whether the connection has transferred nothing for [`STALL_CHECKS`] checks. This is true
    /// well before the connection counts as stalled, which takes [`SILENT_CHECKS`].
    pub(crate) fn is_silent(&self) -> bool {
        self.silent_checks >= STALL_CHECKS
    }

    /// Ends the stalled transfer by resetting its stream. Closes the whole connection instead if
    /// the transport cannot reset streams, or if an earlier reset has not ended the transfer.
    pub(crate) fn evict(&self, resource: Resource) {
        self.client.report(resource, Outcome::Disconnected);
        if self.can_reset() {
            self.transfer.is_evicted.store(true, Ordering::Release);
            self.transfer.transport.wake();
        } else {
            self.client.disconnect();
        }
    }

    fn can_reset(&self) -> bool {
        let Transfer { can_reset, is_evicted, .. } = &*self.transfer;
        can_reset.load(Ordering::Relaxed) && !is_evicted.load(Ordering::Relaxed)
    }

    /// Records the progress since the last check, and returns whether the transfer has stalled.
    fn check(&mut self, resource: Resource) -> bool {
        let unsent = self.client.unsent();
        let before = self.transferred.replace(self.client.transferred(resource, unsent));

        self.silent_checks = self.silent_checks.saturating_add(1);

        // An empty send queue shows that the network is not the bottleneck. If the stream still
        // does not move, the client is not reading it. If the size of the queue is unknown
        // (`None`), `unread_checks` does not grow, and only the whole connection can be found
        // stalled.
        let is_send_queue_empty = unsent == Some(0);
        self.unread_checks = self.unread_checks.saturating_add(u32::from(is_send_queue_empty));

        if before != self.transferred {
            self.silent_checks = 0;
        }
        if self.transfer.has_moved.swap(false, Ordering::Relaxed) {
            self.unread_checks = 0;
        }

        let is_connection_stalled = self.silent_checks >= SILENT_CHECKS;

        // A single unread stream counts as stalled only if it can be reset on its own. Otherwise
        // ending it would mean closing a connection that may be serving other streams.
        is_connection_stalled || (self.can_reset() && self.unread_checks > STALL_CHECKS)
    }
}

impl Stalls {
    pub(crate) fn new(resource: Resource) -> Self {
        Self { resource, transfers: BTreeMap::new(), next_check: Instant::now() }
    }

    pub(crate) fn begin(&mut self, client: &Client, amount: usize) -> Arc<Transfer> {
        // A client can stall its request from the start. It can stall a response only after the
        // server has encoded something to read (see `Grant::attach_encoded`).
        let is_clients_turn = (self.resource == Resource::RequestMemory).into();
        let transfer = Arc::new(Transfer { is_clients_turn, ..Transfer::default() });
        let tracked = Tracked {
            client: client.clone(),
            amount,
            transfer: Arc::clone(&transfer),
            transferred: None,
            silent_checks: 0,
            unread_checks: 0,
        };
        self.transfers.insert(Arc::as_ptr(&transfer).addr(), tracked);
        transfer
    }

    pub(crate) fn end(&mut self, transfer: &Arc<Transfer>) {
        self.transfers.remove(&Arc::as_ptr(transfer).addr());
    }

    /// Returns the stalled transfers, or `None` within [`CHECK_INTERVAL`] of the last check.
    pub(crate) fn check(&mut self) -> Option<Vec<Tracked>> {
        let now = Instant::now();
        if now < self.next_check {
            return None;
        }
        self.next_check = now + CHECK_INTERVAL;

        // A transfer that waits for the server has not been stalled by its client.
        let open = self.transfers.values_mut();
        let open = open.filter(|tracked| tracked.transfer.is_clients_turn.load(Ordering::Relaxed));
        let stalled =
            open.filter_map(|tracked| tracked.check(self.resource).then(|| tracked.clone()));
        Some(stalled.collect())
    }
}
