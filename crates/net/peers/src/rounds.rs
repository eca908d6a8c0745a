//! Says when link heartbeats and probes are due.
//!
//! They go to all peers together, and when possible along with raft's messages, so that they wake
//! neither this member nor its peers more often than necessary.
//!
//! Invariants: while there are peers, two rounds are at least [`limits::LINK_ROUND_INTERVAL`] apart,
//!             and at most [`limits::LINK_ROUND_WAIT_MAX`] more.

use std::time::Instant;

use parking_lot::Mutex;

use crate::limits;
use crate::shared_timer::SharedTimer;

/// A round that is due.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Round {
    pub(crate) now: Instant,
    pub(crate) has_probes: bool,
}

pub(crate) struct Rounds {
    /// When the next round is due, and its number; `None` while there are no peers.
    next: Mutex<Option<(Instant, u64)>>,
    /// Fires when a round times out waiting for a message.
    overdue: SharedTimer,
}

impl Rounds {
    pub(crate) fn new(overdue: SharedTimer) -> Self {
        Self { next: Mutex::default(), overdue }
    }

    /// Starts the rounds, unless they are running.
    pub(crate) fn start(&self) {
        let mut next = self.next.lock();
        if next.is_none() {
            *next = Some((self.plan(Instant::now()), 1));
        }
    }

    pub(crate) fn stop(&self) {
        let mut next = self.next.lock();
        *next = None;
        self.overdue.clear();
    }

    /// Returns a round if one is due. The caller must carry it out.
    pub(crate) fn take(&self) -> Option<Round> {
        let now = Instant::now();
        let mut next = self.next.lock();
        let (_, number) = next.filter(|(due, _)| now >= *due)?;
        *next = Some((self.plan(now), number + 1));
        Some(Round { now, has_probes: number.is_multiple_of(limits::ROUNDS_PER_PROBE) })
    }

    pub(crate) async fn overdue(&self) {
        self.overdue.fired().await;
    }

    fn plan(&self, now: Instant) -> Instant {
        let due = now + limits::LINK_ROUND_INTERVAL;
        self.overdue.set(due + limits::LINK_ROUND_WAIT_MAX);
        due
    }
}
