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
    /// When the schedule must be checked again even if the revision does not change, as the time
    /// since `origin`. `None` if only a new revision can make a compaction due.
    wanted_at: Option<Duration>,
    proposed: Option<Proposed>,
}

struct Proposed {
    revision: Revision,
    /// When the compaction was proposed, as the time since `AutoCompaction::origin`.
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
            let result = pending.result()?;
            let revision = *revision;
            let retention = self.retention;

            self.check_at = now + CHECK_INTERVAL;
            match result {
                // If somebody else has already compacted this far, the goal is reached too.
                Ok(()) | Err(EtcdError::Compacted) => {
                    tracing::info!(
                        revision = revision.0,
                        ?retention,
                        "compacted the history automatically"
                    );
                    self.schedule.compacted(*at);
                }
                // This member has lost its leadership, or is transferring it. Every member updates
                // its own copy of the schedule, so whichever member leads next will propose the
                // compaction.
                Err(EtcdError::NoLeader) => {}
                Err(error) => {
                    tracing::warn!(revision = revision.0, %error, "failed to compact the history automatically");
                    self.check_at += RETRY_BACKOFF;
                }
            }

            self.proposed = None;
            self.wanted_at = Some(Duration::ZERO);
        }

        if now >= self.check_at {
            self.check_at = now + CHECK_INTERVAL;
            self.proposed = self.propose_if_due(shared, proposer, now - self.origin);
            self.wanted_at = self.schedule.next_change(now - self.origin);
        }

        // The outcome of a proposal wakes the step, so no timer is needed until then.
        if self.proposed.is_some() {
            return None;
        }
        let wanted_at = self.wanted_at?;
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

        // The schedule is updated before the check for leadership. Followers thus track the
        // revisions too, and can continue the schedule if they are elected.
        let revision = self.schedule.due(at, current)?;
        if revision <= compacted || !shared.raft.view().is_leader {
            return None;
        }

        let compaction = Some(CompactionRequest { revision: revision.0, physical: false });
        let pending = proposer.propose(InternalRaftRequest { compaction, ..Default::default() });
        Some(Proposed { revision, at, pending })
    }
}
