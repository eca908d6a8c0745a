//! Deletes what is no longer needed to restore the states within the retention.
//!
//! Ages come from *ticks*, which add up how long the writers have run by their monotonic clocks. So
//! neither a wrong clock nor a cluster that was stopped for a month deletes anything early.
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

/// The retention of one history, as its writer applies it.
#[derive(Debug)]
pub struct Retention {
    history: HistoryId,
    retention_ms: u64,
    /// The last tick, and the monotonic time at which this writer stored or first saw it.
    anchor: Option<(Tick, u64)>,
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
    /// Keeps `retention_ms` milliseconds of a history, and of the earlier ones of its log.
    #[must_use]
    pub fn new(history: HistoryId, retention_ms: u64) -> Self {
        Self { history, retention_ms, anchor: None }
    }

    /// Returns how often [`Self::expire`] should be called, in milliseconds.
    #[must_use]
    pub fn interval_ms(&self) -> u64 {
        (self.retention_ms / 4).min(INTERVAL_MAX_MS)
    }

    /// Writes a tick for the newest `base`, and deletes what has expired. `now_ms` returns a
    /// monotonic time.
    ///
    /// # Errors
    /// The store failed. Calling this again resumes the work.
    pub fn expire(
        &mut self,
        store: &dyn Store,
        base: &BaseId,
        now_ms: &dyn Fn() -> u64,
    ) -> Result<(), StoreError> {
        let family = family(store, self.history)?;
        let ticks = || family.iter().flat_map(|it| it.ticks.iter().copied());
        let running_ms = self.tick(store, ticks().max(), base, now_ms())?;
        let (expired, current): (Vec<_>, Vec<_>) =
            ticks().partition(|tick| running_ms - tick.running_ms >= self.retention_ms);
        // A history that began while the store was swapped has restarted its ticks at zero.
        let is_in_order =
            |tick: &Tick| current.iter().all(|later| tick.base_index <= later.base_index);
        let Some(cutoff) = expired.into_iter().filter(is_in_order).max() else { return Ok(()) };
        let mut covered_from = None;
        let mut obsolete = Vec::new();
        for relative in &family {
            if covered_from >= Some(relative.tail.index()) {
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

    /// Returns the running time, and stores it unless the last tick is recent.
    fn tick(
        &mut self,
        store: &dyn Store,
        last: Option<Tick>,
        base: &BaseId,
        now_ms: u64,
    ) -> Result<u64, StoreError> {
        let mut running_ms = 0;
        if let Some(last) = last {
            // The age of another writer's tick is unknown, so it counts as new.
            self.anchor.take_if(|(known, _)| *known != last);
            let elapsed_ms = now_ms.saturating_sub(self.anchor.get_or_insert((last, now_ms)).1);
            running_ms = last.running_ms + elapsed_ms;
            if elapsed_ms <= self.interval_ms() / 2 {
                return Ok(running_ms);
            }
        }
        let tick = Tick { running_ms, base_index: base.index };
        assert!(last < Some(tick), "tick {tick} is not after {last:?}");
        store.put(&tick.name(&self.history), Bytes::new())?;
        self.anchor = Some((tick, now_ms));
        Ok(running_ms)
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
        bases(store, id)?.iter().try_for_each(|base| delete_base(store, id, base))?;
        store.delete(&self.tail.marks.iter().map(|mark| id.mark(mark)).collect::<Vec<_>>())?;
        delete_segments(store, id, LogIndex(u64::MAX))?;
        let mut rest: Vec<_> = digests(store, id)?.into_iter().map(|(_, name)| name).collect();
        rest.extend(self.ticks.iter().map(|tick| tick.name(id)));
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
    // The segment that ends at the base stays, because its name records how long that state stayed
    // current.
    delete_segments(store, history, index).map(|()| Some(index))
}

fn delete_base(store: &dyn Store, history: &HistoryId, base: &Base) -> Result<(), StoreError> {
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
        if old.is_empty() && !all.is_empty() {
            break;
        }
        store.delete(&old)?;
    }
    Ok(())
}
