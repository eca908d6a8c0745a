//! The revisions that one command has written, as `revert --undo` names them.

use std::ops::RangeInclusive;

/// Linux limits the length of one argument, so a long list is split over several flags.
const RUNS_PER_FLAG: usize = 1000;

/// Runs of consecutive revisions, in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Revisions(Vec<RangeInclusive<i64>>);

impl Revisions {
    /// Parses items such as `42` and `44-47`; `None` unless they are ascending revisions of writes.
    pub(crate) fn parse(items: &[String]) -> Option<Self> {
        let mut revisions = Self::default();
        for item in items {
            let (first, last) = item.split_once('-').unwrap_or((item, item));
            let (first, last): (i64, i64) = (first.parse().ok()?, last.parse().ok()?);

            // Revision 1 is the empty store.
            if first <= revisions.last().unwrap_or(1) || last < first {
                return None;
            }
            revisions.add(first..=last);
        }
        revisions.last().map(|_| revisions)
    }

    /// Adds revisions that are later than all others.
    pub(super) fn add(&mut self, run: RangeInclusive<i64>) {
        match self.0.last_mut() {
            Some(last) if *last.end() == run.start() - 1 => *last = *last.start()..=*run.end(),
            _ => self.0.push(run),
        }
    }

    pub(crate) fn runs(&self) -> &[RangeInclusive<i64>] {
        &self.0
    }

    pub(crate) fn last(&self) -> Option<i64> {
        self.0.last().map(|run| *run.end())
    }

    pub(crate) fn contains(&self, revision: i64) -> bool {
        let next = self.0.partition_point(|run| *run.end() < revision);
        self.0.get(next).is_some_and(|run| run.contains(&revision))
    }

    /// Returns the flags that undo these revisions, each after a space.
    pub(crate) fn undo_flags(&self) -> String {
        let item = |run: &RangeInclusive<i64>| match (run.start(), run.end()) {
            (first, last) if first == last => first.to_string(),
            (first, last) => format!("{first}-{last}"),
        };
        let flag =
            |runs: &[_]| [" --undo ", &Vec::from_iter(runs.iter().map(item)).join(",")].concat();
        self.0.chunks(RUNS_PER_FLAG).map(flag).collect()
    }
}
