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

/// Maximum number of entries in a [`RenewalQueue`]; merged renewals share one entry. While the
/// queue is full, the server reads no further renewals from the client's stream.
pub const RENEWALS_MAX: usize = 1_024;
/// How long a renewal that has no result yet may delay the responses to later renewals, in
/// milliseconds. A client gives up on a lease whose renewals get no response, so one stuck renewal
/// must not delay the responses for other leases for long. After this time, the later responses are
/// sent out of order.
const ORDER_TIMEOUT_MS: u64 = 1_000;
/// The shortest wait before a renewal without a result is passed to the leader again. Without this
/// minimum, a renewal that has just arrived would be retried in a busy loop.
const BACKOFF_MIN_MS: u64 = 1;
/// The longest wait before a renewal without a result is passed to the leader again. It limits how
/// much the backoff can delay the response.
const BACKOFF_MAX_MS: u64 = 50;

/// Returns how many milliseconds to wait before retrying a renewal that arrived `waited_ms` ago and
/// has no result yet.
#[must_use]
pub fn retry_backoff_ms(waited_ms: u64) -> u64 {
    // The backoff grows with the time already waited. A result that comes soon is thus noticed
    // soon, and a renewal that is stuck causes few retries.
    let half_of_wait_ms = waited_ms / 2;
    half_of_wait_ms.clamp(BACKOFF_MIN_MS, BACKOFF_MAX_MS)
}

/// The renewals that a stream has received and not responded to. Times are monotonic milliseconds.
#[derive(Debug, Default)]
pub struct RenewalQueue(VecDeque<Queued>);

#[derive(Debug)]
struct Queued {
    id: LeaseId,
    /// The number of responses that the client expects for this queue entry. It exceeds 1 if
    /// several renewals of the lease were merged by [`RenewalQueue::merge_repetitions`].
    count: u64,
    arrived_ms: u64,
    /// The TTL in seconds and the header revision to respond with; `None` until the leader has
    /// given a result.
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

    /// Returns the leases of all renewals that have no result yet, in order of arrival. The caller
    /// passes them to the leader, and gives the results to [`RenewalQueue::record`].
    #[must_use]
    pub fn undecided(&self) -> Vec<LeaseId> {
        self.0.iter().filter(|queued| queued.response.is_none()).map(|queued| queued.id).collect()
    }

    /// Records the leader's results, which are in the order of [`RenewalQueue::undecided`].
    /// Renewals beyond the end of `results` stay undecided. `revision` goes into the response
    /// headers; it is the store's revision from before the renewals were passed to the leader.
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

        // A client that gets no response to a renewal sends the renewal again. If these repetitions
        // filled the queue, the renewals of all other leases would stay unread in the connection.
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

    /// Removes and returns the next response that is ready to be sent: a lease, its TTL in seconds
    /// (0 if the lease does not exist), and the revision for the header.
    pub fn pop(&mut self, now_ms: u64) -> Option<(LeaseId, i64, Revision)> {
        // Responses keep the order of the requests, so a renewal without a result blocks all later
        // responses. Once it has waited for `ORDER_TIMEOUT_MS` (is overdue), it is skipped.
        let position = self.0.iter().position(|queued| !queued.is_overdue(now_ms))?;
        let Queued { id, response, ref mut count, .. } = self.0[position];
        let (ttl_seconds, revision) = response?;

        *count -= 1;
        if *count == 0 {
            self.0.remove(position);
        }
        Some((id, ttl_seconds, revision))
    }

    /// Returns how many milliseconds to wait before the renewals without a result are passed to the
    /// leader again, or `None` if all renewals have a result.
    #[must_use]
    pub fn backoff_ms(&self, now_ms: u64) -> Option<u64> {
        // All renewals without a result are retried together, so the shortest backoff applies,
        // which is the backoff of the newest renewal.
        let newest = self.0.iter().rfind(|queued| queued.response.is_none())?;
        Some(retry_backoff_ms(now_ms.saturating_sub(newest.arrived_ms)))
    }
}
