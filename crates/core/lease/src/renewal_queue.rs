//! The renewals of one keep-alive stream, from their arrival to their response.
//!
//! Invariants: each attempt includes all undecided renewals. So none waits for another before it
//!             counts, and the responses for one lease keep their order.

use std::collections::{BTreeMap, VecDeque};

use types::{LeaseId, Revision};

use crate::deadlines::Renewal;

/// Maximum number of renewals in a [`RenewalQueue`]. Further ones stay unread in the connection.
pub const RENEWALS_MAX: usize = 1_024;
/// How long an undecided renewal holds back later responses, in milliseconds. Clients give up on a
/// lease that gets no response, so order matters less after that.
const ORDER_TIMEOUT_MS: u64 = 1_000;

/// Returns the milliseconds until the next attempt for a renewal that has waited this long.
#[must_use]
pub fn retry_backoff_ms(waited_ms: u64) -> u64 {
    (waited_ms / 2).clamp(1, 50)
}

/// The renewals that a stream has received and not responded to. Times are monotonic milliseconds.
#[derive(Debug, Default)]
pub struct RenewalQueue(VecDeque<Queued>);

#[derive(Debug)]
struct Queued {
    id: LeaseId,
    /// The number of responses that the client expects.
    count: u64,
    arrived_ms: u64,
    /// The TTL and the revision of the response.
    response: Option<(i64, Revision)>,
}

impl Queued {
    fn is_overdue(&self, now_ms: u64) -> bool {
        self.response.is_none() && now_ms >= self.arrived_ms + ORDER_TIMEOUT_MS
    }
}

impl RenewalQueue {
    /// Whether another renewal may be pushed.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.0.len() < RENEWALS_MAX
    }

    /// Adds a renewal.
    ///
    /// # Panics
    /// If there is no room.
    pub fn push(&mut self, now_ms: u64, id: LeaseId) {
        assert!(self.has_room(), "the renewal queue is full");
        self.0.push_back(Queued { id, count: 1, arrived_ms: now_ms, response: None });
    }

    /// Returns the leases for the next attempt.
    #[must_use]
    pub fn undecided(&self) -> Vec<LeaseId> {
        self.0.iter().filter(|it| it.response.is_none()).map(|it| it.id).collect()
    }

    /// Records the results for the first leases of [`RenewalQueue::undecided`], and the revision
    /// from before the attempt.
    pub fn record(&mut self, results: &[Renewal], revision: Revision) {
        for (queued, result) in self.0.iter_mut().filter(|it| it.response.is_none()).zip(results) {
            queued.response = match result {
                Renewal::Renewed(ttl_seconds) => Some((*ttl_seconds, revision)),
                Renewal::NotFound => Some((0, revision)),
                Renewal::Undecided => None,
            };
        }
        if !self.has_room() && results.contains(&Renewal::Undecided) {
            self.merge_repetitions();
        }
    }

    /// Clients repeat an overdue renewal, which must not fill the queue.
    fn merge_repetitions(&mut self) {
        let mut counts = BTreeMap::new();
        for queued in self.0.iter().filter(|it| it.response.is_none()) {
            *counts.entry(queued.id).or_insert(0) += queued.count;
        }
        self.0.retain_mut(|queued| {
            if queued.response.is_none() {
                queued.count = counts.remove(&queued.id).unwrap_or(0);
            }
            queued.count > 0
        });
    }

    /// Removes the next response: a lease, its TTL in seconds (0 if it does not exist), and the
    /// revision for the header.
    pub fn pop(&mut self, now_ms: u64) -> Option<(LeaseId, i64, Revision)> {
        let position = self.0.iter().position(|it| !it.is_overdue(now_ms))?;
        let Queued { id, response, ref mut count, .. } = self.0[position];
        let (ttl_seconds, revision) = response?;
        *count -= 1;
        if *count == 0 {
            self.0.remove(position);
        }
        Some((id, ttl_seconds, revision))
    }

    /// Returns the milliseconds until the next attempt, or `None` if nothing is undecided.
    #[must_use]
    pub fn backoff_ms(&self, now_ms: u64) -> Option<u64> {
        let newest = self.0.iter().rfind(|it| it.response.is_none())?;
        Some(retry_backoff_ms(now_ms.saturating_sub(newest.arrived_ms)))
    }
}
