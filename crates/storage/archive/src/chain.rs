//! The writer's check that segments lead from a complete base to the newest entry without a gap.
//!
//! A *group* is a directory of consecutive segments. The *open* group is the one being filled.
//!
//! A [`Scan`] lists the whole chain once. Each later check of the [`Chain`] takes three or four
//! listings: the base, the newest segments, and one older group in rotation.
//!
//! Never:      reads an object. Only `verify` notices one whose bytes have changed.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use types::LogIndex;

use crate::catalog::{Base, base_ids, groups, segments};
use crate::names::{BaseId, HistoryId};
use crate::store::{Store, StoreError};

/// How many of the newest copies of the database (*bases*) a [`Scan`] examines. If none of them is
/// usable, the scan reports that a new base is needed.
const BASES_MAX: usize = 8;

/// Why the newest entry cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Break {
    /// None of the bases that were examined is complete and known to be encrypted to the current
    /// keys. A scan examines only the newest few bases, and [`Chain::check`] only its own base.
    #[error("it has no usable base")]
    NoBase,
    /// No segment has the entry with this index.
    #[error("entry {0} is missing")]
    Missing(LogIndex),
}

/// What the writer knows about the objects that a restore of the newest entry needs: a copy of the
/// database (the *base*), and the segments with the entries after it. Segments are stored in
/// numbered directories, called *groups*. The chain records which entries each group had when it
/// was last listed.
#[derive(Clone, Debug)]
pub struct Chain {
    history: HistoryId,
    /// The base that the chain begins with.
    pub base: BaseId,
    /// For each directory of segments, the ranges of consecutive entries that it holds.
    runs: BTreeMap<u64, Vec<RangeInclusive<LogIndex>>>,
    /// The directory to which the writer was adding segments at the last check.
    open_group: u64,
    /// Of the directories before `open_group`, the most recently checked. Each check lists one of
    /// these older directories again, in rotation.
    rotation: u64,
}

/// Builds a [`Chain`] by listing the store, and so finds out whether the newest entry can be
/// restored. The work is split into steps of a few requests each.
#[derive(Debug)]
pub struct Scan {
    history: HistoryId,
    /// Bases before this index are not known to be encrypted to the current keys, so the scan does
    /// not use them.
    base_index_min: LogIndex,
    /// The index of the newest entry, and the number of the directory that holds its segment.
    end: (LogIndex, u64),
    /// The chain so far, and the groups that are not listed yet.
    found: Option<(Chain, Vec<u64>)>,
}

/// The result of a step of a [`Scan`].
#[derive(Debug)]
pub enum Scanned {
    /// The scan needs another step.
    Pending,
    /// The newest entry can be restored.
    Intact(Chain),
    /// The newest entry cannot be restored until there is a new base, or until the missing entries
    /// are stored again.
    Broken(Break),
}

impl Scan {
    /// Starts a scan. `end` has the index of the newest entry, and the number of the directory that
    /// holds its segment. Bases before `base_index_min` are ignored.
    #[must_use]
    pub fn new(history: HistoryId, base_index_min: LogIndex, end: (LogIndex, u64)) -> Self {
        Self { history, base_index_min, end, found: None }
    }

    /// Runs one step. The first step finds the newest usable base. Each later step lists one more
    /// directory of segments, newest first, until the result is known.
    ///
    /// # Errors
    /// The store failed. The step can be repeated.
    pub fn step(&mut self, store: &dyn Store) -> Result<Scanned, StoreError> {
        let (end, open_group) = self.end;

        // The first step finds the base and the names of the groups.
        let Some((chain, unlisted)) = &mut self.found else {
            let Some(base) = self.newest_base(store)? else {
                return Ok(Scanned::Broken(Break::NoBase));
            };
            let chain = Chain {
                history: self.history,
                base,
                runs: BTreeMap::new(),
                open_group,
                rotation: 0,
            };
            self.found = Some((chain, groups(store, &self.history)?));
            return Ok(Scanned::Pending);
        };

        // An entry that seems to be missing may be in a directory that is not listed yet. So a gap
        // is reported only after all directories are listed.
        Ok(match (chain.find_break(end), unlisted.last()) {
            (None, _) => Scanned::Intact(chain.clone()),
            (Some(found), None) => Scanned::Broken(found),
            (Some(_), Some(&group)) => {
                chain.list_group(store, group)?;
                unlisted.pop();
                Scanned::Pending
            }
        })
    }

    fn newest_base(&self, store: &dyn Store) -> Result<Option<BaseId>, StoreError> {
        for id in base_ids(store, &self.history)?.into_iter().rev().take(BASES_MAX) {
            let has_known_keys = id.index >= self.base_index_min;
            if has_known_keys && Base::of(store, &self.history, id)?.is_complete() {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }
}

impl Chain {
    /// Checks that the entry at index `end` can still be restored. `open_group` is the directory to
    /// which the writer is adding segments. Returns the number of segments in that directory, or
    /// the reason why the entry cannot be restored.
    ///
    /// # Errors
    /// The store failed.
    pub fn check(
        &mut self,
        store: &dyn Store,
        (end, open_group): (LogIndex, u64),
    ) -> Result<Result<usize, Break>, StoreError> {
        if !Base::of(store, &self.history, self.base)?.is_complete() {
            return Ok(Err(Break::NoBase));
        }

        // Segments may have disappeared from any older directory, but listing all of them would
        // take too many requests. So each check lists only one older directory, in ascending order,
        // and starts over after the last.
        let older = || self.runs.range(..self.open_group).map(|(group, _)| *group);
        if let Some(group) = older().find(|group| *group > self.rotation).or_else(|| older().next())
        {
            self.list_group(store, group)?;
            self.rotation = group;
        }

        // The writer may have moved on to a new directory since the last check. The directories
        // that it has filled meanwhile have segments that `runs` does not include yet.
        while self.open_group < open_group {
            self.list_group(store, self.open_group)?;
            self.open_group += 1;
        }

        let count = self.list_group(store, open_group)?;
        Ok(self.find_break(end).map_or(Ok(count), Err))
    }

    /// Lists a group and records which entries it has. Returns the number of its segments.
    fn list_group(&mut self, store: &dyn Store, group: u64) -> Result<usize, StoreError> {
        let listed = segments(store, &self.history, group)?;
        self.runs
            .insert(group, merge(listed.iter().map(|(id, _)| id.first..=id.end.index).collect()));
        Ok(listed.len())
    }

    fn find_break(&self, end: LogIndex) -> Option<Break> {
        // The base replaces all entries up to its index, so it is added as a range that begins at
        // 0. After merging, the first range ends at the last entry that can be restored.
        let runs = self.runs.values().flatten().cloned().chain([LogIndex(0)..=self.base.index]);
        let reached = *merge(runs.collect())[0].end();
        (reached < end).then_some(Break::Missing(reached.next()))
    }
}

/// Joins the ranges that overlap or touch.
fn merge(mut ranges: Vec<RangeInclusive<LogIndex>>) -> Vec<RangeInclusive<LogIndex>> {
    ranges.sort_unstable_by_key(|range| *range.start());
    ranges.dedup_by(|next, run| {
        let touches = *next.start() <= run.end().next();
        if touches {
            *run = *run.start()..=*run.end().max(next.end());
        }
        touches
    });
    ranges.shrink_to_fit();
    ranges
}
