//! Checks that the archive holds every entry applied before the times it claims to cover, that
//! whatever members report as safe can be restored, and that retention keeps its whole window.

use std::collections::BTreeMap;
use std::time::Duration;

use archive::{Mark, Plan, RestorableRange};
use member::shared::archiving::ArchiveStatus;
use proto::raftpb::{Entry, EntryType};
use proto::stamp::Stamp;
use types::NodeId;

use super::Verdict;
use crate::Violation;

/// Unless a clock jumps, it is less than this many milliseconds ahead of the true time.
const SKEW_MS: u64 = 61;
/// A restore must warn if it includes an entry stamped more than this long after the target time.
const WRONG_MS: u64 = 5_000;

#[derive(Debug, Default)]
pub(crate) struct Archived {
    /// For each entry with data: the true time at which it was first applied, and its stamped time.
    times: BTreeMap<u64, (u64, Option<u64>)>,
    /// For each index that was the newest restorable one: the last true time at which it was.
    newest: BTreeMap<u64, Duration>,
    has_lost_objects: bool,
    /// For each writer that reports a lost state as safe: the time of the last such report, and the
    /// number of check intervals with one.
    false_claims: BTreeMap<NodeId, (Duration, usize)>,
}

impl Archived {
    pub(crate) fn applied(&mut self, entry: &Entry, unix_ms: u64) {
        if !entry.data.is_empty() {
            let stamp = Stamp::of(&entry.data).filter(|_| entry.entry_type == EntryType::Normal);
            self.times.entry(entry.index).or_insert((unix_ms, stamp.map(|it| it.unix_ms)));
        }
    }

    /// Returns the index of the last entry with data.
    pub(crate) fn last(&self) -> u64 {
        self.times.last_key_value().map_or(0, |(index, _)| *index)
    }

    /// Checks the claim that nothing after an index was applied before a time.
    pub(crate) fn check_mark(&self, Mark { index, until_ms, .. }: Mark) -> Verdict {
        match self.times.range(index.0 + 1..).next() {
            Some((next, (at, _))) if at + SKEW_MS < until_ms => {
                let detail = format!(
                    "entry {next} was applied at {at}, but {index} is the last until {until_ms}"
                );
                Err(Violation::new("archived times", detail))
            }
            _ => Ok(()),
        }
    }

    /// Checks that a restore to a time has ended with the right entry.
    pub(crate) fn check_cut(&self, unix_ms: u64, index: u64) -> Verdict {
        let is_wrong = |(other, (applied_ms, stamp)): &(&u64, &(u64, Option<u64>))| match stamp {
            Some(stamp) if **other <= index => *stamp > unix_ms + SKEW_MS,
            Some(_) => applied_ms + SKEW_MS < unix_ms,
            None => false,
        };
        let Some(wrong) = self.times.iter().find(is_wrong) else { return Ok(()) };
        Err(Violation::new(
            "archived times",
            format!("a restore to {unix_ms} ends at {index}, despite {wrong:?}"),
        ))
    }

    /// Checks a restore to a time while clocks are wrong: it follows the stamps, or it warns.
    pub(crate) fn check_cut_by_stamps(&self, unix_ms: u64, plan: &Plan<'_>) -> Verdict {
        let in_span = self
            .times
            .range(plan.span.base.index.0 + 1..)
            .take_while(|it| *it.0 <= plan.span.end.index.0);
        let stamps = in_span.filter_map(|(index, (_, stamp))| Some((*index, (*stamp)?)));
        let (kept, dropped): (Vec<_>, Vec<_>) =
            stamps.partition(|(index, _)| *index <= plan.last.0);
        let is_late = |(_, stamp): &&(u64, u64)| *stamp > unix_ms + WRONG_MS;
        // Only a stamp that is a little too late may end a restore before earlier stamps.
        let wrong = kept
            .iter()
            .find(is_late)
            .or(dropped.iter().find(|it| !is_late(it)).filter(|it| it.1 <= unix_ms));
        let Some(wrong) = wrong.filter(|_| plan.wrong_times == 0) else { return Ok(()) };
        Err(Violation::new(
            "archived times",
            format!(
                "a restore to {unix_ms} ends at {} without a warning, despite {wrong:?}",
                plan.last
            ),
        ))
    }

    /// Returns the true time at which an entry, or the last one with data before it, was applied.
    pub(crate) fn true_time(&self, index: u64) -> u64 {
        self.times.range(..=index).next_back().map_or(0, |(_, (applied_ms, _))| *applied_ms)
    }

    /// Whether all entries after `index`, up to `later`, are empty.
    pub(crate) fn is_same_state(&self, index: u64, later: u64) -> bool {
        self.times.range(index + 1..).next().is_none_or(|(next, _)| *next > later)
    }

    pub(crate) fn objects_lost(&mut self) {
        self.has_lost_objects = true;
        self.false_claims.clear();
        self.newest.clear();
    }

    pub(crate) fn has_false_claims(&self) -> bool {
        !self.false_claims.is_empty()
    }

    /// Checks that no member reports an index above `reached` as safe. After objects were lost, a
    /// writer may repeat such a claim for up to `checks_max` intervals.
    pub(crate) fn check_claims(
        &mut self,
        claims: impl Iterator<Item = (NodeId, ArchiveStatus)>,
        reached: u64,
        now: Duration,
        interval: Duration,
        checks_max: Option<usize>,
    ) -> Verdict {
        let earlier = std::mem::take(&mut self.false_claims);
        for (id, status) in claims.filter(|(_, status)| status.safe.index.0 > reached) {
            let claimed_at = now.saturating_sub(status.lag.unwrap_or_default());
            let (at, checks) = match earlier.get(&id).filter(|_| checks_max.is_some()) {
                Some(&(at, checks)) if claimed_at >= at + interval => (claimed_at, checks + 1),
                other => other.copied().unwrap_or((claimed_at, 0)),
            };
            if !self.has_lost_objects || checks_max.is_some_and(|max| checks > max) {
                let detail = format!(
                    "{id} calls entry {} safe, but the archive ends at {reached}",
                    status.safe.index
                );
                return Err(Violation::new("archived entries", detail));
            }
            self.false_claims.extend(status.is_writer.then_some((id, (at, checks))));
        }
        Ok(())
    }

    /// Checks by the true time that each state within the retention can still be restored.
    pub(crate) fn check_retention(
        &mut self,
        spans: &[RestorableRange],
        now: Duration,
        retention: Option<Duration>,
    ) -> Verdict {
        self.newest.extend(spans.iter().map(|span| (span.end.index.0, now)).max());
        self.newest.retain(|_, at| retention.is_none_or(|retention| now - *at < retention));
        let is_gone = |index: &u64| {
            spans.iter().all(|it| !(it.base.index.0..=it.end.index.0).contains(index))
        };
        let Some((index, at)) = self.newest.iter().find(|(index, _)| is_gone(index)) else {
            return Ok(());
        };
        Err(Violation::new(
            "archive retention",
            format!("entry {index} was the newest at {at:?}, but is not in {spans:?}"),
        ))
    }
}
