//! Runs a large delete in steps, between other jobs.
//!
//! Invariants: watchers see neither the delete's revision nor any later one until all its rows
//!             exist.
//! Source:     docs/decisions/0051-large-deletes-in-steps.md.

use std::time::{Duration, Instant};

use apply::{Applied, Continued};
use proto::raftpb::EntryType;
use types::Revision;

use super::Apply;
use crate::host::Host;
use crate::message::{ApplyJob, Message, ToFlush};
use crate::shared::history::OverlayHistory;
use crate::shared::state::Published;
use crate::steps::FatalError;
use crate::waiters::Outcome;

/// Pause before each step, in which readers get the lock.
const PAUSE: Duration = Duration::from_micros(200);
/// Nothing is committed to the database during the delete. So other entries wait for it to finish
/// once they have accumulated this many commits' worth of rows.
const HELD_COMMITS_MAX: usize = 10;

/// A delete that has its revision, but not all its tombstones.
pub(super) struct LargeDelete {
    pub(super) revision: Revision,
    pub(super) step_at: Instant,
    /// Whether the next job waits for more steps.
    pub(super) blocks_jobs: bool,
    /// Whether there was a watch stream at each step. If not, the events are not kept.
    is_watched: bool,
    /// The number and size of the delete's own rows.
    rows: (usize, usize),
}

impl LargeDelete {
    pub(super) fn new(revision: Revision, now: Instant) -> Self {
        Self { revision, step_at: now + PAUSE, blocks_jobs: false, is_watched: true, rows: (0, 0) }
    }
}

impl Apply {
    /// Runs the next step of the large delete, if there is one and its pause is over.
    pub(super) fn continue_delete(&mut self, host: &dyn Host) -> Result<(), FatalError> {
        let shared = &self.shared;
        let Some(delete) = self.large_delete.as_mut().filter(|it| it.step_at <= shared.clock.now())
        else {
            return Ok(());
        };
        let (Continued { applied, position, events_left }, is_complete) = {
            let Published { machine, overlay, .. } = &mut *shared.state.write();
            let view = &shared.state.view();
            let mut step = machine.delete_step(&OverlayHistory { overlay, view })?;
            let before = overlay.active().bytes();
            delete.rows.0 += step.applied.ops.len();
            overlay.extend(std::mem::take(&mut step.applied.ops));
            delete.rows.1 += overlay.active().bytes() - before;
            (step, machine.store().unfinished_delete().is_none())
        };
        shared.stats.applied(&applied, Duration::ZERO);
        let Applied { request_id, reply, revision, term, events, .. } = applied;
        // Older events have already gone to the watchers, so the delete goes first.
        if self.events.first().is_none_or(|(first, _)| *first != revision) {
            self.events.insert(0, (revision, Vec::new()));
        }
        delete.is_watched &= shared.watch.has_streams();
        if delete.is_watched {
            let all = &mut self.events[0].1;
            all.reserve(events.len() + events_left);
            all.splice(position..position, events);
        }
        delete.step_at = shared.clock.now() + PAUSE;
        let Some(delete) = self.large_delete.take_if(|_| is_complete) else { return Ok(()) };
        host.send(Message::Flush(ToFlush::Hurry));
        if !delete.is_watched {
            self.events.remove(0);
            shared.watch.skip_to(revision);
            host.send(Message::Publish);
        }
        self.publish_events(host);
        if let Some(reply) = reply {
            let outcome = Outcome { reply: Ok(reply), revision, term, passage: None };
            self.waiters.settle(vec![(request_id, outcome)]);
        }
        Ok(())
    }

    /// Whether the next job must wait for more steps of the large delete.
    pub(super) fn must_wait_for_delete(&mut self) -> bool {
        let Some(delete) = &mut self.large_delete else { return false };
        let Published { machine, overlay, .. } = &*self.shared.state.read();
        let rows = overlay.active();
        let is_full = rows.ops() - delete.rows.0
            >= HELD_COMMITS_MAX * self.shared.tuning.flush_rows
            || rows.bytes() - delete.rows.1 >= 2 * self.shared.tuning.memory.overlay_bytes;
        delete.blocks_jobs = match self.jobs.front() {
            Some(ApplyJob::Entries(entries, _)) => {
                entries.as_slice().first().is_some_and(|entry| {
                    is_full || (entry.entry_type == EntryType::Normal && !machine.can_apply(entry))
                })
            }
            Some(ApplyJob::CompactRows(..)) => is_full,
            Some(ApplyJob::Install(..)) => true,
            Some(ApplyJob::CompactFinish(..) | ApplyJob::V2Watch(_)) | None => false,
        };
        delete.blocks_jobs
    }
}
