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
    /// `None` while there are no peers.
    next: Mutex<Option<NextRound>>,
    /// Fires when a round times out waiting for a message.
    overdue: SharedTimer,
}

#[derive(Clone, Copy)]
struct NextRound {
    due: Instant,
    /// Counts the rounds from 1, to choose the rounds that send probes.
    number: u64,
}

impl Rounds {
    pub(crate) fn new(overdue: SharedTimer) -> Self {
        Self { next: Mutex::default(), overdue }
    }

    /// Starts the rounds, unless they are running.
    pub(crate) fn start(&self) {
        let mut next = self.next.lock();
        if next.is_none() {
            *next = Some(self.schedule(1, Instant::now()));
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
        let NextRound { due, number } = (*next)?;
        if now < due {
            return None;
        }

        *next = Some(self.schedule(number + 1, now));
        Some(Round { now, has_probes: number.is_multiple_of(limits::ROUNDS_PER_PROBE) })
    }

    /// Waits until a round can wait no longer for a message from raft.
    pub(crate) async fn overdue(&self) {
        self.overdue.fired().await;
    }

    /// Returns the round that follows `now`, and sets the timer for when it will be overdue.
    fn schedule(&self, number: u64, now: Instant) -> NextRound {
        let due = now + limits::LINK_ROUND_INTERVAL;
        self.overdue.set(due + limits::LINK_ROUND_WAIT_MAX);
        NextRound { due, number }
    }
}
