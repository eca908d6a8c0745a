//! Deletes what is no longer needed to restore the states within the retention.
//!
//! Ages come from *ticks*. A tick is an empty object whose name has the total time for which the
//! writers have run, by their monotonic clocks, and the newest complete base at that time. So
//! neither a wrong clock nor a cluster that was stopped for a month deletes anything early.
//!
//! Only retention makes room on a full volume. So it continues while the store rejects writes, and
//! while segments are missing.
//!
//! Never:      touches a history that is not labelled as an earlier part of the same log.
//! Invariants: every state within the retention stays restorable at all times. So a base is
//!             deleted, head first, only when a later base is complete. Its segments are deleted
//!             after it.

use std::fmt;

use bytes::Bytes;
use types::LogIndex;

use crate::catalog::{Base, Tail, bases, groups, histories, list, segments};
use crate::digest::digests;
use crate::label::Labels;
use crate::names::{BaseId, HistoryId, exact, numbers};
use crate::store::{Store, StoreError};

/// Longest time between two ticks, in milliseconds.
const INTERVAL_MAX_MS: u64 = 3_600_000;
/// Time between the first ticks of a writer, in milliseconds.
const FIRST_INTERVAL_MS: u64 = 10_000;
/// A writer ticks at least this many times per retention period, because an age is known only as
/// precisely as the ticks are spaced.
const TICKS_PER_RETENTION: u64 = 4;

/// The retention of one history, as its writer applies it.
#[derive(Debug)]
pub struct Retention {
    history: HistoryId,
    retention_ms: u64,
    /// The monotonic time at which this writer began.
    began_ms: u64,
    /// The last tick, and the monotonic time at which this writer made or first saw it.
    anchor: Option<(Tick, u64)>,
    /// A tick that the store has rejected. It counts as stored until any writer stores a new tick.
    unsaved: Option<Tick>,
    /// The newest tick in the last listing.
    last_stored: Option<Tick>,
}

/// Pairs a complete base with the total time for which the log had been archived by then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Tick {
    running_ms: u64,
    base_index: LogIndex,
}

/// The current history, or an earlier one of the same log.
struct Relative {
    id: HistoryId,
    labels: Labels,
    tail: Tail,
    ticks: Vec<Tick>,
}

impl Retention {
    /// Keeps `retention_ms` milliseconds of a history, and of the earlier ones of its log. `now_ms`
    /// is a monotonic time.
    #[must_use]
    pub fn new(history: HistoryId, retention_ms: u64, now_ms: u64) -> Self {
        Self {
            history,
            retention_ms,
            began_ms: now_ms,
            anchor: None,
            unsaved: None,
            last_stored: None,
        }
    }

    /// Returns the history that it was made for.
    #[must_use]
    pub fn history(&self) -> HistoryId {
        self.history
    }

    /// Returns the time until [`Self::expire`] should be called again, in milliseconds.
    ///
    /// When a writer stops, the time since its last tick is never counted. So a new writer ticks
    /// often, and the interval grows with the time for which the writer has run.
    #[must_use]
    pub fn interval_ms(&self, now_ms: u64) -> u64 {
        // With an interval of half its age, a writer loses at most a third of its running time.
        let half_age_ms = now_ms.saturating_sub(self.began_ms) / 2;
        let for_age_ms = half_age_ms.max(FIRST_INTERVAL_MS);
        for_age_ms.min(self.retention_ms / TICKS_PER_RETENTION).min(INTERVAL_MAX_MS)
    }

    /// Writes a tick for the newest complete base, and deletes what has expired. `now_ms` returns a
    /// monotonic time.
    ///
    /// # Errors
    /// The store failed. If it only rejected the tick, all else is done. Calling this again resumes
    /// the work.
    pub fn expire(
        &mut self,
        store: &dyn Store,
        now_ms: &dyn Fn() -> u64,
    ) -> Result<(), StoreError> {
        let family = family(store, self.history)?;
        let stored = family.iter().flat_map(|it| it.ticks.iter().copied());

        // If another writer has stored a tick, continue from that tick and forget `unsaved`. The
        // other writer has not counted the time in `unsaved`. Keeping that time would make the new
        // tick look older than it is, and expire its predecessors' bases early.
        let last_stored = stored.clone().max();
        let has_new_tick = last_stored > self.last_stored;
        if has_new_tick {
            self.unsaved = None;
        }
        self.last_stored = last_stored;

        let ticks: Vec<Tick> = stored.chain(self.unsaved).collect();
        let last = ticks.iter().copied().max();

        // If this history has no base yet, the tick repeats the base of the last tick, which may
        // belong to an earlier history. That lets the earlier history expire meanwhile.
        let base_index = newest_base(store, &self.history)?.or(last.map(|tick| tick.base_index));

        // Without a base, there is nothing to keep yet, and so nothing to count.
        let Some(base_index) = base_index else { return Ok(()) };

        // The time is read after the listings, so that the base is not newer than its tick.
        let now_ms = now_ms();
        let elapsed_ms = last.map(|last| self.observe_tick(last, now_ms));
        let running_ms = last.map_or(0, |last| last.running_ms) + elapsed_ms.unwrap_or(0);

        // The caller waits one interval between calls, but the interval may have grown meanwhile.
        // Requiring a whole interval would then skip the tick, so half an interval is enough.
        let is_tick_due =
            elapsed_ms.is_none_or(|elapsed_ms| elapsed_ms > self.interval_ms(now_ms) / 2);
        let mut saved = Ok(());
        if is_tick_due {
            let own_ticks = &family[0].ticks;
            saved = self.save(store, own_ticks, Tick { running_ms, base_index }, now_ms);
        }

        // A rejected tick must not stop the deletion, because only that makes room on a full
        // volume.
        self.delete_expired(store, &family, ticks, running_ms).and(saved)
    }

    /// Returns the age of the last tick. The age of another writer's tick is unknown, so this
    /// records in `anchor` when it first sees the tick, and counts from that moment.
    fn observe_tick(&mut self, last: Tick, now_ms: u64) -> u64 {
        match self.anchor {
            Some((known, seen_ms)) if known == last => now_ms.saturating_sub(seen_ms),
            _ => {
                self.anchor = Some((last, now_ms));
                0
            }
        }
    }

    /// Stores a tick, or remembers it if the store rejects it. `earlier` are the stored ticks of
    /// this history.
    fn save(
        &mut self,
        store: &dyn Store,
        earlier: &[Tick],
        tick: Tick,
        now_ms: u64,
    ) -> Result<(), StoreError> {
        let put = || store.put(&tick.name(&self.history), Bytes::new());
        let saved = put().or_else(|error| {
            // The volume may be out of inodes, so free one and try again. A tick is safe to delete
            // if the tick before it names the same base, because that earlier tick expires first.
            let spare = earlier.windows(2).find(|pair| pair[0].base_index == pair[1].base_index);
            let Some([_, spare]) = spare else { return Err(error) };
            store.delete(&[spare.name(&self.history)]).map_err(|_| error)?;
            put()
        });

        // Only one rejected tick is remembered. If several name the same base, keep the earliest,
        // because it expires first.
        let has_earlier = self.unsaved.is_some_and(|it| it.base_index == tick.base_index);
        if saved.is_ok() || !has_earlier {
            self.unsaved = saved.is_err().then_some(tick);
            self.anchor = Some((tick, now_ms));
        }
        saved
    }

    fn delete_expired(
        &self,
        store: &dyn Store,
        family: &[Relative],
        ticks: Vec<Tick>,
        running_ms: u64,
    ) -> Result<(), StoreError> {
        // The newest expired tick names a base that was complete a whole retention period ago. No
        // state within the retention needs anything before that base.
        let (expired, current): (Vec<_>, Vec<_>) =
            ticks.into_iter().partition(|tick| running_ms - tick.running_ms >= self.retention_ms);

        // The store can be replaced for a while, as when its volume is unmounted. A history that
        // began during that time has restarted its ticks at zero. Such a tick looks old but names
        // a recent base, so it must not become the cutoff.
        let is_in_order =
            |tick: &Tick| current.iter().all(|later| tick.base_index <= later.base_index);
        let Some(cutoff) = expired.into_iter().filter(is_in_order).max() else { return Ok(()) };

        let mut covered_from = None;
        let mut obsolete = Vec::new();
        for relative in family {
            // If a later history keeps a base at or after this history's end, all of it can go.
            let is_covered = covered_from >= Some(relative.tail.index());
            if is_covered {
                assert_ne!(relative.id, self.history, "the current history is never obsolete");
                obsolete.push(relative);
                continue;
            }

            covered_from = covered_from.max(trim(store, &relative.id, cutoff.base_index)?);
            let old = relative.ticks.iter().filter(|tick| **tick < cutoff);
            store.delete(&old.map(|tick| tick.name(&relative.id)).collect::<Vec<_>>())?;
        }

        // Oldest first, because older histories can be found only through the labels of later ones.
        obsolete.into_iter().rev().try_for_each(|relative| relative.delete(store))
    }
}

impl Tick {
    fn parse(name: &str) -> Option<Self> {
        let [running_ms, base_index] = numbers(name, [10; 2])?;
        exact(name, Self { running_ms, base_index: LogIndex(base_index) })
    }

    fn name(self, history: &HistoryId) -> String {
        format!("{history}/ticks/{self}")
    }
}

impl fmt::Display for Tick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:013}-{}", self.running_ms, self.base_index)
    }
}

impl Relative {
    fn of(store: &dyn Store, id: HistoryId) -> Result<Self, StoreError> {
        let ticks = list(store, &format!("{id}/ticks"), Tick::parse)?;
        Ok(Self { id, labels: Labels::of(store, &id)?, tail: Tail::of(store, &id)?, ticks })
    }

    fn delete(&self, store: &dyn Store) -> Result<(), StoreError> {
        let id = &self.id;

        // Digests are deleted first. If a history has a digest but no base, `verify` reports a
        // loss.
        store.delete(&Vec::from_iter(digests(store, id)?.into_iter().map(|(_, name)| name)))?;
        bases(store, id)?.iter().try_for_each(|base| delete_base(store, id, base))?;
        store.delete(&self.tail.marks.iter().map(|mark| id.mark(mark)).collect::<Vec<_>>())?;
        delete_segments(store, id, LogIndex(u64::MAX))?;

        let mut rest: Vec<_> = self.ticks.iter().map(|tick| tick.name(id)).collect();
        rest.extend(self.labels.0.iter().map(|label| id.label(label)));
        store.delete(&rest)
    }
}

/// Returns a history, and then those that it follows, directly or not.
fn family(store: &dyn Store, current: HistoryId) -> Result<Vec<Relative>, StoreError> {
    let existing = histories(store)?;
    let mut family = vec![Relative::of(store, current)?];

    let mut next = 0;
    while let Some(labels) = family.get(next).map(|it| it.labels.clone()) {
        for (id, index) in labels.followed().filter(|(id, _)| existing.contains(id)) {
            if family.iter().all(|it| it.id != id) {
                // Skip a history that has grown past the labelled index: it has its own writer.
                family.extend(Some(Relative::of(store, id)?).filter(|it| it.tail.index() <= index));
            }
        }
        next += 1;
    }
    Ok(family)
}

/// Deletes what precedes the newest complete base up to an index. Returns the index of that base.
fn trim(
    store: &dyn Store,
    history: &HistoryId,
    index_max: LogIndex,
) -> Result<Option<LogIndex>, StoreError> {
    let all = bases(store, history)?;
    let may_stay = |base: &&Base| base.is_complete() && base.id.index <= index_max;
    let Some(index) = all.iter().rfind(may_stay).map(|base| base.id.index) else { return Ok(None) };

    for base in all.iter().filter(|base| base.id.index < index) {
        delete_base(store, history, base)?;
    }

    // The segment that ends at the base stays. Its name records until when the state of the base
    // was current.
    delete_segments(store, history, index).map(|()| Some(index))
}

fn newest_base(store: &dyn Store, history: &HistoryId) -> Result<Option<LogIndex>, StoreError> {
    Ok(bases(store, history)?.iter().rfind(|base| base.is_complete()).map(|base| base.id.index))
}

/// Deletes the parts of a base whose writer has given up before it sent the head.
///
/// # Errors
/// The store failed.
pub fn delete_unfinished_base(
    store: &dyn Store,
    history: &HistoryId,
    id: BaseId,
) -> Result<(), StoreError> {
    store.delete(&Base::of(store, history, id)?.part_names(history))
}

fn delete_base(store: &dyn Store, history: &HistoryId, base: &Base) -> Result<(), StoreError> {
    // The head goes first. An interruption then leaves what looks like an unfinished base, and not
    // a base that has lost parts.
    store.delete(base.head_name(history).as_slice())?;
    store.delete(&base.part_names(history))
}

/// Deletes the segments that end before an index.
fn delete_segments(
    store: &dyn Store,
    history: &HistoryId,
    index: LogIndex,
) -> Result<(), StoreError> {
    for group in groups(store, history)? {
        let all = segments(store, history, group)?;
        let old = all.iter().filter(|(id, _)| id.end.index < index);
        let old: Vec<_> = old.map(|(id, seal)| format!("{}{seal}", history.segment(id))).collect();

        // Later groups have later entries, so the first group without an old segment ends the work.
        if old.is_empty() && !all.is_empty() {
            break;
        }
        store.delete(&old)?;
    }
    Ok(())
}
