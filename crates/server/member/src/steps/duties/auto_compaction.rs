//! Proposes automatic compactions while this member is the leader. The `duties` crate decides when
//! one is due.

use std::time::{Duration, Instant};

use duties::Retention;
use proto::etcdserverpb::{CompactionRequest, InternalRaftRequest};
use types::{EtcdError, Revision};

use super::proposer::{Pending, Proposer};
use crate::steps::handles::DutiesHandles;

/// Shortest time between two checks of the schedule, and so between two compactions.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Backoff after a failed compaction.
const RETRY_BACKOFF: Duration = Duration::from_secs(10);

pub(super) struct AutoCompaction {
    retention: Retention,
    schedule: duties::AutoCompaction,
    origin: Instant,
    /// The earliest time for the next check.
    check_at: Instant,
    /// When time alone can make a compaction due, relative to the origin.
    wanted_at: Option<Duration>,
    proposed: Option<Proposed>,
}

struct Proposed {
    revision: Revision,
    /// The time of the proposal, relative to the origin.
    at: Duration,
    pending: Pending,
}

impl AutoCompaction {
    pub(super) fn new(retention: Retention, now: Instant) -> Self {
        let schedule = duties::AutoCompaction::new(retention);
        Self {
            retention,
            schedule,
            origin: now,
            check_at: now + CHECK_INTERVAL,
            wanted_at: Some(Duration::ZERO),
            proposed: None,
        }
    }

    /// Returns the time of the next check; `None` while waiting for a proposal or a state change.
    pub(super) fn run(&mut self, shared: &DutiesHandles, proposer: &Proposer) -> Option<Instant> {
        let now = shared.clock.now();
        if let Some(Proposed { revision, at, pending }) = &mut self.proposed {
            let (result, revision, retention) = (pending.result()?, *revision, self.retention);
            self.check_at = now + CHECK_INTERVAL;
            match result {
                Ok(()) | Err(EtcdError::Compacted) => {
                    tracing::info!(
                        revision = revision.0,
                        ?retention,
                        "compacted the history automatically"
                    );
                    self.schedule.compacted(*at);
                }
                // The next leader has the same schedule.
                Err(EtcdError::NoLeader) => {}
                Err(error) => {
                    tracing::warn!(revision = revision.0, %error, "failed to compact the history automatically");
                    self.check_at += RETRY_BACKOFF;
                }
            }
            (self.proposed, self.wanted_at) = (None, Some(Duration::ZERO));
        }
        if now >= self.check_at {
            self.check_at = now + CHECK_INTERVAL;
            self.proposed = self.propose_if_due(shared, proposer, now - self.origin);
            self.wanted_at = self.schedule.next_change(now - self.origin);
        }
        let wanted_at = self.wanted_at.filter(|_| self.proposed.is_none())?;
        Some(self.check_at.max(self.origin + wanted_at))
    }

    fn propose_if_due(
        &mut self,
        shared: &DutiesHandles,
        proposer: &Proposer,
        at: Duration,
    ) -> Option<Proposed> {
        let (current, compacted) = {
            let published = shared.state.read();
            let store = published.machine.store();
            (store.current_revision(), store.compacted_revision())
        };
        let revision = self.schedule.due(at, current)?;
        (revision > compacted && shared.raft.view().is_leader).then(|| {
            let compaction = Some(CompactionRequest { revision: revision.0, physical: false });
            let pending =
                proposer.propose(InternalRaftRequest { compaction, ..Default::default() });
            Proposed { revision, at, pending }
        })
    }
}
