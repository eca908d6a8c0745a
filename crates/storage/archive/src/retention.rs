//! Deletes the objects that are no longer needed to restore any state within the retention period.
//!
//! A wall clock may be wrong, so ages are measured in *running time*: the total time for which
//! members have archived the log, by their monotonic clocks. The archiving member (the *writer*)
//! periodically stores a *tick*. That is an empty object whose name has the running time so far,
//! and the index of the newest complete copy of the database (a *base*). So neither a wrong clock
//! nor a cluster that was stopped for a month deletes anything early.
//!
//! If the archive's volume is full, only this module can make room. So it keeps deleting even when
//! the store rejects writes, and even when segments are missing.
//!
//! Never:      touches another history, unless it is labelled as an earlier part of the same log.
//! Invariants: every state within the retention period stays restorable at all times. So a base is
//!             deleted only when a later base is complete. The older base's head (the object that
//!             marks it as complete) is deleted first, and the log entries that follow that base
//!             are deleted last.

use std::fmt;

use bytes::Bytes;
use types::LogIndex;

use crate::catalog::{Base, Tail, bases, groups, histories, list, segments};
use crate::digest::digests;
use crate::label::Labels;
use crate::names::{BaseId, HistoryId, exact, numbers};
use crate::store::{Store, StoreError};

/// Longest time between two [`Tick`]s, in milliseconds.
const INTERVAL_MAX_MS: u64 = 3_600_000;
/// Time between two [`Tick`]s while a member has only just begun to archive, in milliseconds.
const FIRST_INTERVAL_MS: u64 = 10_000;
/// At least this many [`Tick`]s are stored per retention period, because the age of an object is
/// known only as precisely as the ticks are spaced.
const TICKS_PER_RETENTION: u64 = 4;

/// Deletes the expired objects of one history, on the member that archives it (the *writer*).
///
/// Ages are measured with *ticks*. A tick is an empty object that the writer stores periodically.
/// Its name has the total time for which the log has been archived, and the index of the newest
/// complete copy of the database (a *base*) at that time.
#[derive(Debug)]
pub struct Retention {
    history: HistoryId,
    retention_ms: u64,
    /// The monotonic time at which this writer began.
    began_ms: u64,
    /// The last tick, and the monotonic time at which this writer made or first saw it. The time
    /// that has passed since then is added to that tick to get the next tick.
    anchor: Option<(Tick, u64)>,
    /// A tick that could not be stored, for example because the volume is full. It is used like a
    /// stored tick, so that objects keep expiring, until any writer stores a new tick.
    unsaved: Option<Tick>,
    /// The newest tick in the previous listing of the store. It shows whether a new tick was stored
    /// after that listing.
    last_stored: Option<Tick>,
}

/// Records that the copy of the database at `base_index` was complete when the log had been
/// archived for a total of `running_ms`. Once a tick is a whole retention period old, the objects
/// before that copy can be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Tick {
    running_ms: u64,
    base_index: LogIndex,
}

/// What retention needs to know about one history: the current history, or an earlier history of
/// the same log.
struct Relative {
    id: HistoryId,
    labels: Labels,
    tail: Tail,
    ticks: Vec<Tick>,
}

impl Retention {
    /// Creates a retention that keeps the states of the last `retention_ms` milliseconds, in
    /// `history` and in the earlier histories of the same log. `now_ms` is a monotonic time.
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

    /// Returns the history that was passed to [`Self::new`].
    #[must_use]
    pub fn history(&self) -> HistoryId {
        self.history
    }

    /// Returns the time until [`Self::expire`] should be called again, in milliseconds.
    ///
    /// `expire` records in the store how long the log has been archived. When a member stops
    /// archiving, the time since its last record is never counted, which delays deletions. So the
    /// interval is short at first, and grows with the time for which the member has been archiving.
    #[must_use]
    pub fn interval_ms(&self, now_ms: u64) -> u64 {
        // With an interval of half the time for which the member has been archiving, at most a
        // third of its total time goes uncounted when it stops.
        let half_age_ms = now_ms.saturating_sub(self.began_ms) / 2;
        let for_age_ms = half_age_ms.max(FIRST_INTERVAL_MS);
        for_age_ms.min(self.retention_ms / TICKS_PER_RETENTION).min(INTERVAL_MAX_MS)
    }

    /// Stores a *tick* if one is due, and deletes what has expired. A tick records the total time
    /// for which the log has been archived, and the newest complete copy of the database (a
    /// *base*). `now_ms` returns a monotonic time.
    ///
    /// # Errors
    /// The store failed. A failure to store the tick does not prevent the deletion of expired
    /// objects, and is returned after it. Calling this method again resumes the work.
    pub fn expire(
        &mut self,
        store: &dyn Store,
        now_ms: &dyn Fn() -> u64,
    ) -> Result<(), StoreError> {
        let family = family(store, self.history)?;
        let stored = family.iter().flat_map(|it| it.ticks.iter().copied());

        // If another member has stored a tick, continue from its tick and forget `unsaved`. The
        // other member has not counted the time in `unsaved`. Adding that time here would make the
        // other member's tick look older than it is, and the bases before that tick would be
        // deleted early.
        let last_stored = stored.clone().max();
        let has_new_tick = last_stored > self.last_stored;
        if has_new_tick {
            self.unsaved = None;
        }
        self.last_stored = last_stored;

        let ticks: Vec<Tick> = stored.chain(self.unsaved).collect();
        let last = ticks.iter().copied().max();

        // If this history has no base yet, the new tick names the same base as the last tick, which
        // may belong to an earlier history. The counted time thus keeps advancing, and the old
        // objects of the earlier history still expire.
        let base_index = newest_base(store, &self.history)?.or(last.map(|tick| tick.base_index));

        // No base is complete yet, so no state is restorable, and there is no age to measure.
        let Some(base_index) = base_index else { return Ok(()) };

        // The tick claims that its base was complete at the tick's time. So the clock is read only
        // after the base was found in the store.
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

        // Deletion goes ahead even if the tick could not be stored. The volume may be full, and
        // only deleting makes room on it.
        self.delete_expired(store, &family, ticks, running_ms).and(saved)
    }

    /// Returns how many milliseconds have passed since the tick `last` was made. That is unknown
    /// for a tick of another member. So this method records in `anchor` when it first sees the
    /// tick, and counts from that moment.
    fn observe_tick(&mut self, last: Tick, now_ms: u64) -> u64 {
        match self.anchor {
            Some((known, seen_ms)) if known == last => now_ms.saturating_sub(seen_ms),
            // This is the first tick that the writer sees, or `last` is not the tick that it knew.
            _ => {
                self.anchor = Some((last, now_ms));
                0
            }
        }
    }

    /// Stores `tick`, or keeps it in `unsaved` if the store rejects it. `earlier` has the ticks
    /// that are already stored for this history.
    fn save(
        &mut self,
        store: &dyn Store,
        earlier: &[Tick],
        tick: Tick,
        now_ms: u64,
    ) -> Result<(), StoreError> {
        let put = || store.put(&tick.name(&self.history), Bytes::new());
        let saved = put().or_else(|error| {
            // The volume may be out of inodes, so delete a redundant tick and try again. A tick is
            // redundant if the tick before it names the same base: the earlier tick expires first,
            // and already allows the same deletions.
            let spare = earlier.windows(2).find(|pair| pair[0].base_index == pair[1].base_index);
            let Some([_, spare]) = spare else { return Err(error) };
            store.delete(&[spare.name(&self.history)]).map_err(|_| error)?;
            put()
        });

        // `unsaved` holds only one tick. If the store rejects several ticks that name the same
        // base, keep the earliest, because it is the first to expire and to allow deletions.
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

        // The archive can look empty for a while, as when its volume is unmounted. A history that
        // began during that time found no ticks, and restarted its count at zero. Its ticks look
        // old but name a recent base, so they must not become the cutoff. They are recognised by
        // naming a newer base than some tick that has not expired.
        let is_in_order =
            |tick: &Tick| current.iter().all(|later| tick.base_index <= later.base_index);
        let Some(cutoff) = expired.into_iter().filter(is_in_order).max() else { return Ok(()) };

        let mut covered_from = None;
        let mut obsolete = Vec::new();
        for relative in family {
            // This whole history can be deleted if a later history keeps a base between this
            // history's end and the cutoff. `covered_from` is the highest index of the bases that
            // `trim` has found so far. It starts as `None`, which is less than any `Some`, so the
            // current history, which comes first, is never covered.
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

        // An older history can be found only through the labels of a later history. Deleting the
        // oldest first lets the next call find the rest after an interruption.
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

        // The hashes of the database (*digests*) are deleted before the bases. Otherwise an
        // interruption could leave a digest without a base, which `etcdutl archive verify` reports
        // as a lost base.
        store.delete(&Vec::from_iter(digests(store, id)?.into_iter().map(|(_, name)| name)))?;
        bases(store, id)?.iter().try_for_each(|base| delete_base(store, id, base))?;
        store.delete(&self.tail.marks.iter().map(|mark| id.mark(mark)).collect::<Vec<_>>())?;
        delete_segments(store, id, LogIndex(u64::MAX))?;

        let mut rest: Vec<_> = self.ticks.iter().map(|tick| tick.name(id)).collect();
        rest.extend(self.labels.0.iter().map(|label| id.label(label)));
        store.delete(&rest)
    }
}

/// Returns the history `current`, and then the earlier histories whose log it continues according
/// to the labels, directly or through other histories.
fn family(store: &dyn Store, current: HistoryId) -> Result<Vec<Relative>, StoreError> {
    let existing = histories(store)?;
    let mut family = vec![Relative::of(store, current)?];

    let mut next = 0;
    while let Some(labels) = family.get(next).map(|it| it.labels.clone()) {
        // A label stays after retention has deleted the history that it names.
        for (id, index) in labels.followed().filter(|(id, _)| existing.contains(id)) {
            if family.iter().all(|it| it.id != id) {
                // The label vouches for a shared log only up to `index`. Skip a history that has
                // grown past `index`, because another member has continued to write it.
                family.extend(Some(Relative::of(store, id)?).filter(|it| it.tail.index() <= index));
            }
        }
        next += 1;
    }
    Ok(family)
}

/// Finds the newest complete copy of the database (a *base*) at or before `index_max`, and deletes
/// the older bases and log entries. Returns the index of the base that was found, or `None` if
/// there is none.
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

    // The segment that ends exactly at the base's index is kept. The time in its name records until
    // when the base's state was still the cluster's newest state.
    delete_segments(store, history, index).map(|()| Some(index))
}

fn newest_base(store: &dyn Store, history: &HistoryId) -> Result<Option<LogIndex>, StoreError> {
    Ok(bases(store, history)?.iter().rfind(|base| base.is_complete()).map(|base| base.id.index))
}

/// Deletes the objects that were already uploaded for a copy of the database (a *base*), after the
/// upload was abandoned before its last object (the *head*). This function does not look for the
/// head, so the caller must be sure that no attempt was made to store it.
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
    // The head, the object that marks the base as complete, is deleted first. An interruption then
    // leaves what looks like an unfinished upload, and not like a complete base that has lost
    // objects.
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

        // Segments are stored in numbered directories (*groups*), in log order. So if a group has
        // segments but none is old enough, the later groups have none to delete either.
        if old.is_empty() && !all.is_empty() {
            break;
        }
        store.delete(&old)?;
    }
    Ok(())
}
