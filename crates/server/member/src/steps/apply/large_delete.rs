//! Runs large deletes in steps, between other jobs.
//!
//! Invariants: watchers see neither a delete's revision nor any later one until all its rows
//!             exist.
//! Source:     docs/decisions/0051-large-deletes-in-steps.md.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use apply::{Applied, Continued};
use bytes::Bytes;
use mvcc::Event;
use proto::raftpb::Entry;
use types::{RevKey, Revision};

use super::Apply;
use super::delete_events::DeleteEvents;
use crate::host::Host;
use crate::message::{ApplyJob, Message, ToFlush};
use crate::shared::state::Published;

/// Pause before each step of a large delete, so that readers can get the state lock.
const PAUSE: Duration = Duration::from_micros(200);
/// Nothing is committed to the database during a large delete, so the rows of other writes pile up
/// in memory. Once they would fill this many commits, further entries wait for the delete.
const HELD_COMMITS_MAX: usize = 10;
/// During a large delete, further entries also wait once the uncommitted rows of other writes reach
/// this many times their usual memory limit (`overlay_bytes`).
const HELD_OVERLAYS_MAX: usize = 2;
/// Further entries wait while this many large deletes are unfinished, because each unfinished
/// delete can slow down the lookup of a key.
const DELETES_MAX: usize = 256;

/// The unfinished large deletes. A delete of many keys takes its revision and hides its keys at
/// once, but writes its tombstones in *steps*, between which later entries are applied.
pub(super) struct LargeDeletes {
    /// The events so far of each unfinished delete, by its revision. The map is never empty.
    events: BTreeMap<Revision, DeleteEvents>,
    pub(super) step_at: Instant,
    /// Whether the next job of `Apply` cannot run until the deletes have made more progress.
    pub(super) blocks_jobs: bool,
}

impl LargeDeletes {
    pub(super) fn oldest(&self) -> Option<Revision> {
        self.events.keys().next().copied()
    }
}

impl Apply {
    /// Schedules the steps of a delete that has yet to write tombstones for `keys` keys. `events`
    /// are the changes that the delete's entry has already made.
    #[cold]
    pub(super) fn begin_delete(&mut self, revision: Revision, keys: usize, events: Vec<Event>) {
        let deletes = self.large_deletes.get_or_insert_with(|| LargeDeletes {
            events: BTreeMap::new(),
            step_at: self.shared.clock.now() + PAUSE,
            blocks_jobs: false,
        });
        let watched = self.shared.watch.narrow(revision, keys);
        let bytes_max = self.shared.tuning.memory.watch_publish_bytes;
        deletes.events.insert(revision, DeleteEvents::new(events, keys, watched, bytes_max));
    }

    /// Writes the next tombstones of the oldest delete, if there is one and its pause is over.
    pub(super) fn continue_delete(&mut self, host: &dyn Host) {
        let Some(deletes) = &self.large_deletes else { return };
        if deletes.step_at > self.shared.clock.now() {
            return;
        }

        // Later puts into the deleted range split the range into small parts, and one step handles
        // only one part. A pause after each small part would slow the delete down, so steps repeat
        // without a pause until they have deleted `keys_at_once` keys.
        let mut keys = 0;
        while keys < self.settings.store.keys_at_once.max(1)
            && let Some(deleted) = self.delete_step(None, host)
        {
            // A step deletes no key if all keys that it visits have tombstones already. The step
            // has taken time nevertheless, so it is counted as if it had deleted one key.
            keys += deleted.max(1);
        }
    }

    /// Writes all remaining tombstones without a pause.
    pub(super) fn finish_deletes(&mut self, host: &dyn Host) {
        while self.delete_step(None, host).is_some() {}
    }

    /// Prepares for an entry that may put keys which an unfinished delete covers. The tombstone of
    /// such a key must precede the put, so the tombstone is written now, ahead of the delete's
    /// regular steps.
    pub(super) fn delete_blocking_keys(&mut self, entry: &Entry, host: &dyn Host) {
        if self.large_deletes.is_some() {
            let keys = self.shared.state.read().machine.blocking_keys(entry);
            for key in keys {
                while self.delete_step(Some(&key), host).is_some() {}
            }
        }
    }

    /// Runs [`apply::Machine::delete_step`], and returns the number of deleted keys. Returns `None`
    /// if no delete is unfinished, or if no unfinished delete covers `key`.
    fn delete_step(&mut self, key: Option<&Bytes>, host: &dyn Host) -> Option<usize> {
        let shared = &self.shared;
        let deletes = self.large_deletes.as_mut()?;

        let (is_unfinished, applied, position) = {
            let Published { machine, overlay, .. } = &mut *shared.state.write();
            let Continued { applied, position, keys } = machine.delete_step(key)?;
            let sub = i64::try_from(position).unwrap_or(i64::MAX);
            overlay.add_tombstones(RevKey::new(applied.revision, sub), keys);
            shared.summary.update(machine);
            (machine.store().is_unfinished(applied.revision), applied, position)
        };

        // With a `key`, the step ran out of order, because a put needs that key's tombstone first.
        let Applied { revision, events, .. } = applied;
        let deleted = Some(events.len());
        let mut all = deletes.events.remove(&revision).expect("the delete was scheduled");
        if key.is_some() {
            all.add_early(position, events);
        } else {
            all.add_next(position, events);
            deletes.step_at = shared.clock.now() + PAUSE;
        }
        if is_unfinished {
            deletes.events.insert(revision, all);
            return deleted;
        }

        // `Flush` has skipped its commits while deletes were unfinished, and does not retry by
        // itself. So a commit is requested when the last unfinished delete ends.
        if deletes.events.is_empty() {
            self.large_deletes = None;
            host.send(Message::Flush(ToFlush::Hurry));
        }

        // Watchers get revisions in order, so the events of later revisions were held back in
        // `self.events`. The delete's events are inserted before them.
        if let Some(events) = all.finish() {
            let position = self.events.partition_point(|(other, _)| *other < revision);
            self.events.insert(position, (revision, events));
        } else {
            self.dropped_events.push(revision);
        }
        self.publish_events(host);
        // Wake `Publish` even if there are no watch streams. `begin_delete` may have made the table
        // of watchers remember which keys were watched when the delete began, and the table frees
        // that set only when the delete's revision is published.
        host.send(Message::Publish);
        deleted
    }

    /// Whether the next job must wait for more steps of the large deletes. Also stores the result
    /// in [`LargeDeletes::blocks_jobs`].
    pub(super) fn must_wait_for_delete(&mut self) -> bool {
        let Some(deletes) = &mut self.large_deletes else { return false };

        // Nothing is committed during a large delete, so the rows of other writes stay in memory.
        // Once they reach a limit, jobs that add more rows wait for the delete.
        let (rows, bytes) = self.shared.state.read().overlay.active().without_tombstones();
        let is_full = rows >= HELD_COMMITS_MAX * self.shared.tuning.flush_rows
            || bytes >= HELD_OVERLAYS_MAX * self.shared.tuning.memory.overlay_bytes;

        deletes.blocks_jobs = match self.jobs.front() {
            Some(ApplyJob::Entries(..)) => is_full || deletes.events.len() >= DELETES_MAX,
            Some(ApplyJob::CompactRows(..)) => is_full,
            // A snapshot replaces the store. The deletes could never finish after that, and the
            // watch events of later revisions would be held back forever.
            Some(ApplyJob::Install(..)) => true,
            Some(ApplyJob::CompactFinish(..) | ApplyJob::V2Watch(_)) | None => false,
        };
        deletes.blocks_jobs
    }
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::{DeleteRangeRequest, InternalRaftRequest as Request, PutRequest};

    use super::*;
    use crate::steps::{Next, Step as _, fixture};

    #[test]
    fn puts_into_a_large_delete_neither_wait_for_it_nor_slow_it_down() {
        let (host, mut steps) =
            fixture::start(Default::default(), |it| it.store.keys_at_once = 100);
        let put = |number| {
            let put =
                Some(PutRequest { key: format!("k{number:03}").into(), ..Default::default() });
            Request { put, ..Default::default() }
        };
        let all = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
        let delete = Request { delete_range: Some(all), ..Default::default() };
        let requests = (0..400).map(put).chain([delete]).chain((0..400).step_by(2).map(put));
        for (index, request) in (1..).zip(requests) {
            steps.apply.receive(fixture::entry(index, request));
            while steps.apply.run(&*host).unwrap() == Next::Again {}
        }
        assert_eq!(steps.shared.state.read().machine.store().key_count(), 200);
        let mut pauses = 0;
        while steps.apply.run(&*host).unwrap() != Next::Idle {
            *host.now.lock() += PAUSE;
            pauses += 1;
        }
        assert_eq!(pauses, 2);
    }
}
