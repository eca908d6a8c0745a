//! The renewals of one keep-alive stream, from their arrival to their response.
//!
//! An *attempt* passes renewals to the leader. A renewal is *undecided* until an attempt yields its
//! response, and *overdue* once it has been undecided for [`ORDER_TIMEOUT_MS`].
//!
//! Invariants: each attempt includes all undecided renewals. So a renewal that has to be repeated
//!             does not keep later renewals from extending their leases, and the responses for one
//!             lease keep their order.

use std::collections::{BTreeMap, VecDeque};

use types::{LeaseId, Revision};

use crate::deadlines::Renewal;

/// Maximum number of renewals in a [`RenewalQueue`]. Further ones stay unread in the connection.
pub const RENEWALS_MAX: usize = 1_024;
/// How long an undecided renewal holds back later responses, in milliseconds. A client gives up on
/// a lease whose renewals get no response, so one stuck renewal must not delay the responses for
/// other leases for long. After this time, those responses are sent out of order.
const ORDER_TIMEOUT_MS: u64 = 1_000;
/// The shortest backoff between attempts, which keeps a new renewal from retrying in a busy loop.
const BACKOFF_MIN_MS: u64 = 1;
/// The longest backoff between attempts, which bounds the delay that it adds to a response.
const BACKOFF_MAX_MS: u64 = 50;

/// Returns the milliseconds until the next attempt for a renewal that has waited this long.
#[must_use]
pub fn retry_backoff_ms(waited_ms: u64) -> u64 {
    // The backoff grows with the wait, so short waits end promptly and long waits cost little.
    let half_of_wait_ms = waited_ms / 2;
    half_of_wait_ms.clamp(BACKOFF_MIN_MS, BACKOFF_MAX_MS)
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
        self.0.iter().filter(|queued| queued.response.is_none()).map(|queued| queued.id).collect()
    }

    /// Records the results of an attempt, which are in the order of [`RenewalQueue::undecided`].
    /// Renewals beyond the end of `results` stay undecided. `revision` is the store's revision from
    /// before the attempt, for the response headers.
    pub fn record(&mut self, results: &[Renewal], revision: Revision) {
        let undecided = self.0.iter_mut().filter(|queued| queued.response.is_none());
        for (queued, result) in undecided.zip(results) {
            queued.response = match result {
                Renewal::Renewed(ttl_seconds) => Some((*ttl_seconds, revision)),
                // The API reports a missing lease with a TTL of 0, not with an error.
                Renewal::NotFound => Some((0, revision)),
                Renewal::Undecided => None,
            };
        }

        // Clients repeat an overdue renewal. If the repetitions filled the queue, the renewals of
        // all other leases would stay unread in the connection.
        if !self.has_room() && results.contains(&Renewal::Undecided) {
            self.merge_repetitions();
        }
    }

    /// Merges the undecided renewals of each lease into one queue entry, at the position of the
    /// first. The client still gets one response for each merged renewal.
    fn merge_repetitions(&mut self) {
        let mut counts = BTreeMap::new();
        for queued in self.0.iter().filter(|queued| queued.response.is_none()) {
            *counts.entry(queued.id).or_insert(0) += queued.count;
        }

        self.0.retain_mut(|queued| {
            if queued.response.is_none() {
                // The first renewal of a lease takes the whole count, and the others get 0.
                queued.count = counts.remove(&queued.id).unwrap_or(0);
            }
            queued.count > 0
        });
    }

    /// Removes the next response: a lease, its TTL in seconds (0 if it does not exist), and the
    /// revision for the header.
    pub fn pop(&mut self, now_ms: u64) -> Option<(LeaseId, i64, Revision)> {
        // Responses keep their order, so an undecided renewal holds back all later responses until
        // it is overdue.
        let position = self.0.iter().position(|queued| !queued.is_overdue(now_ms))?;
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
        // All undecided renewals share an attempt, and the newest has the shortest backoff.
        let newest = self.0.iter().rfind(|queued| queued.response.is_none())?;
        Some(retry_backoff_ms(now_ms.saturating_sub(newest.arrived_ms)))
    }
}
