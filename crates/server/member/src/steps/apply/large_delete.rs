//! Carries out a large delete between other entries.
//!
//! Invariants: watchers learn of no revision from that of the delete on until all its rows exist.
//! Source:     docs/decisions/0051-large-deletes-in-steps.md.

use std::time::{Duration, Instant};

use mvcc::Event;
use proto::raftpb::EntryType;

use super::Apply;
use crate::host::Host;
use crate::message::{ApplyJob, Message, ToFlush};
use crate::shared::state::Published;

/// Pause before each step, in which readers get the lock.
const PAUSE: Duration = Duration::from_micros(200);
/// Nothing is committed to the database during the delete. So other entries wait for its end once
/// they have gathered the rows of this many commits.
const HELD_COMMITS_MAX: usize = 10;

/// A delete that has its revision, but not all its tombstones.
pub(super) struct LargeDelete {
    revision: i64,
    pub(super) step_at: Instant,
    /// Whether the next job waits for more steps.
    pub(super) blocks_jobs: bool,
    /// The events of the delete; `None` if some were dropped because nobody watched.
    events: Option<Vec<Event>>,
    /// The events of other revisions since the delete began, in order.
    held: Vec<(i64, Vec<Event>)>,
    /// The number and size of the delete's own rows.
    rows: (usize, usize),
}

impl LargeDelete {
    pub(super) fn new(revision: i64, now: Instant) -> Self {
        let (events, held) = (Some(Vec::new()), Vec::new());
        Self { revision, step_at: now + PAUSE, blocks_jobs: false, events, held, rows: (0, 0) }
    }

    /// Keeps the events of another revision until the delete is complete.
    pub(super) fn hold(&mut self, revision: i64, events: Vec<Event>) {
        self.held.push((revision, events));
    }
}

impl Apply {
    /// Makes the next step of the large delete, if there is one and its pause is over.
    pub(super) fn continue_delete(&mut self, host: &dyn Host) {
        let shared = &*self.shared;
        let Some(delete) = self.large_delete.as_mut().filter(|it| it.step_at <= shared.clock.now())
        else {
            return;
        };
        let (events, is_complete) = {
            let Published { machine, overlay } = &mut *shared.state.write();
            let apply::Applied { ops, events, .. } = machine.delete_step();
            let before = overlay.active().bytes();
            delete.rows.0 += ops.len();
            overlay.extend(ops);
            let rows = overlay.active();
            delete.rows.1 += rows.bytes() - before;
            self.excused = (rows.ops(), rows.bytes());
            (events, machine.store().unfinished_delete().is_none())
        };
        match &mut delete.events {
            Some(all) if shared.watch.has_streams() => all.extend(events),
            all => drop((all.take(), events)),
        }
        delete.step_at = shared.clock.now() + PAUSE;
        if let Some(delete) = self.large_delete.take_if(|_| is_complete) {
            self.publish_held(delete);
            host.send(Message::Publish);
            host.send(Message::Flush(ToFlush::Hurry));
        }
    }

    fn publish_held(&self, LargeDelete { revision, events, mut held, .. }: LargeDelete) {
        let hub = &self.shared.watch;
        let position = held.partition_point(|(at, _)| *at < revision);
        match events {
            Some(events) => held.insert(position, (revision, events)),
            None => {
                hub.skip_to(revision);
                held.drain(..position);
            }
        }
        hub.add_held(held);
    }

    /// Whether the next job must wait for more steps of the large delete.
    pub(super) fn must_wait_for_delete(&mut self) -> bool {
        let Some(delete) = &mut self.large_delete else { return false };
        let Published { machine, overlay } = &*self.shared.state.read();
        let rows = overlay.active();
        let is_full = rows.ops() - delete.rows.0
            >= HELD_COMMITS_MAX * self.shared.tuning.flush_rows
            || rows.bytes() - delete.rows.1 >= 2 * self.shared.memory().overlay_bytes;
        delete.blocks_jobs = match self.jobs.front() {
            Some(ApplyJob::Entries(entries)) => entries.as_slice().first().is_some_and(|entry| {
                is_full || (entry.entry_type == EntryType::Normal && !machine.can_apply(entry))
            }),
            Some(ApplyJob::CompactRows(..)) => is_full,
            Some(ApplyJob::Install(_)) => true,
            Some(ApplyJob::CompactFinish(_) | ApplyJob::V2Watch(_)) | None => false,
        };
        delete.blocks_jobs
    }
}
