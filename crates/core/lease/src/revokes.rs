//! Selects which expired leases to revoke next, one batch at a time.
//!
//! Owns:       the queue of expired leases, and the leases whose revoke is in progress.
//! Uses:       [`Deadlines`].
//! Never:      proposes a revoke to raft; the caller does that, and calls [`Revokes::finished`]
//!             when the revoke is done.
//! Invariants: at most `QUEUED_MAX` leases are queued and at most [`IN_FLIGHT_MAX`] revokes are
//!             in progress. A lease is returned only if it is still expired.
//! Source:     etcd's v3 API.

use std::collections::{BTreeSet, VecDeque};

use types::LeaseId;

use crate::deadlines::Deadlines;

/// Shortest interval between two regular calls of [`Revokes::check`], in milliseconds.
/// [`Revokes::next`] checks sooner if the last check had no room to queue all expired leases.
pub const CHECK_INTERVAL_MS: u64 = 500;
/// Size of the queue of expired leases. Further leases stay in [`Deadlines`] until a later check
/// finds room for them.
const QUEUED_MAX: usize = 500;
/// Maximum number of revokes that are proposed but not yet applied. Proposing many at once lets one
/// sync of the log cover several revokes. The limit ensures that a client's write waits behind at
/// most this many revokes.
pub const IN_FLIGHT_MAX: usize = 256;

/// The expired leases that the leader has to revoke, and the revokes in progress.
#[derive(Clone, Debug, Default)]
pub struct Revokes {
    queued: VecDeque<LeaseId>,
    in_flight: BTreeSet<LeaseId>,
    /// Whether the last [`Revokes::check`] used all room in the queue, so that [`Deadlines`] may
    /// have further expired leases.
    has_more: bool,
}

impl Revokes {
    /// Creates an empty queue.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Fills the queue with expired leases. Must be called no later than [`CHECK_INTERVAL_MS`]
    /// after the time that [`Deadlines::next_due_ms`] returns.
    pub fn check(&mut self, now_ms: u64, deadlines: &mut Deadlines) {
        let waiting: BTreeSet<LeaseId> = self.queued.iter().copied().collect();
        let room = QUEUED_MAX.saturating_sub(waiting.len());
        let due = deadlines.due(now_ms, room);
        self.has_more = due.len() == room;

        // `Deadlines::due` returns a lease again after `RETRY_MS`, even if its revoke is still
        // queued or in progress. The lease must not be queued a second time.
        let is_new = |id: &LeaseId| !waiting.contains(id) && !self.in_flight.contains(id);
        self.queued.extend(due.into_iter().filter(is_new));
    }

    /// Returns the next lease to revoke, unless too many revokes are in progress. A queued lease is
    /// skipped if it is no longer expired: while it was queued, a client may have revoked it and
    /// been granted a new lease with the same ID.
    pub fn next(&mut self, now_ms: u64, deadlines: &mut Deadlines) -> Option<LeaseId> {
        while self.in_flight.len() < IN_FLIGHT_MAX {
            // The last check ran out of room. Waiting for the next regular check would limit the
            // revokes to `QUEUED_MAX` per `CHECK_INTERVAL_MS`, so the queue is refilled at once.
            if self.queued.is_empty() && self.has_more {
                self.check(now_ms, deadlines);
            }

            let id = self.queued.pop_front()?;
            // `insert` marks the revoke as in progress. It always returns true here, because
            // `check` queues no lease that is already queued or in progress.
            if deadlines.has_expired(now_ms, id) && self.in_flight.insert(id) {
                return Some(id);
            }
        }
        None
    }

    /// Records that the revoke of a lease was applied, or that its result will not become known.
    pub fn finished(&mut self, id: LeaseId) {
        self.in_flight.remove(&id);
    }
}
