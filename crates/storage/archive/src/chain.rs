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

/// How many of the newest bases a scan tries. If all are incomplete, a new base is needed.
const BASES_MAX: usize = 8;

/// Why the newest entry cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Break {
    /// No base is complete and encrypted to the current keys.
    #[error("it has no usable base")]
    NoBase,
    /// No segment has the entry with this index.
    #[error("entry {0} is missing")]
    Missing(LogIndex),
}

/// A base, and the entries that the store had when their groups were last listed.
#[derive(Clone, Debug)]
pub struct Chain {
    history: HistoryId,
    /// The base that the chain begins with.
    pub base: BaseId,
    /// For each group, its runs of consecutive entries.
    runs: BTreeMap<u64, Vec<RangeInclusive<LogIndex>>>,
    /// The group that was being filled at the last check.
    open_group: u64,
    /// The older group that was last listed.
    rotation: u64,
}

/// A search for the chain, in steps of a few requests each.
#[derive(Debug)]
pub struct Scan {
    history: HistoryId,
    /// Bases before this index are encrypted to unknown keys.
    base_index_min: LogIndex,
    /// The index and the group of the newest entry.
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
    /// The newest entry cannot be restored until there is a new base.
    Broken(Break),
}

impl Scan {
    /// Starts a scan up to the entry whose index and group are `end`.
    #[must_use]
    pub fn new(history: HistoryId, base_index_min: LogIndex, end: (LogIndex, u64)) -> Self {
        Self { history, base_index_min, end, found: None }
    }

    /// Finds the base, or lists one more group, newest first.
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

        // A gap may lie in a group that is not listed yet. It is a break once all are listed.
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
    /// Checks the chain up to the entry whose index and group are given. Returns the number of
    /// segments in that group, or the break.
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

        // Listing every group would take too many requests. So each check lists the next older
        // group, and starts over after the last.
        let older = || self.runs.range(..self.open_group).map(|(group, _)| *group);
        if let Some(group) = older().find(|group| *group > self.rotation).or_else(|| older().next())
        {
            self.list_group(store, group)?;
            self.rotation = group;
        }

        // Groups that have been filled since the last check have segments that are not recorded
        // yet.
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
        // The base stands for all entries up to its index, so the first run always begins at 0.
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
