//! Checks that the archive has all that was applied before the times that it names, and that
//! retention leaves its whole window.

use std::collections::BTreeMap;

use archive::{Base, BaseId, HistoryId, Mark, Span};
use proto::raftpb::{Entry, EntryType};
use proto::stamp::Stamp;

use super::Verdict;
use crate::Violation;

/// Unless a clock jumps, it is less than this many milliseconds ahead of the true time.
const SKEW_MS: u64 = 61;

#[derive(Debug, Default)]
pub(crate) struct Archived {
    /// For each entry with data: the true time at which it was first applied, and that in its stamp.
    times: BTreeMap<u64, (u64, Option<u64>)>,
    /// The oldest complete base that each history has had, and the time at which it ended at the
    /// last look.
    histories: BTreeMap<HistoryId, (BaseId, u64)>,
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

    /// Checks the claim that nothing behind an index was applied before a time.
    pub(crate) fn check_mark(&self, Mark { index, until_ms, .. }: Mark) -> Verdict {
        match self.times.range(index + 1..).next() {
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

    /// Checks that a history has lost its oldest base only for one that reaches back to the cutoff.
    /// It may also have been deleted as a whole and then continued, if it ended before the cutoff
    /// and a later history reaches back that far.
    pub(crate) fn check_bases(
        &mut self,
        (history, bases): (HistoryId, &[Base]),
        spans: &[Span],
        cutoff_ms: u64,
    ) -> Verdict {
        let complete: Vec<BaseId> =
            bases.iter().filter(|it| it.is_complete()).map(|it| it.id).collect();
        let Some(&oldest) = complete.first() else { return Ok(()) };
        let (first, until_ms) = self.histories.entry(history).or_insert((oldest, 0));
        let covers = |span: &Span| span.history > history && span.base.unix_ms <= cutoff_ms;
        if *until_ms < cutoff_ms && spans.iter().any(covers) {
            *first = oldest;
        }
        let own = spans.iter().filter(|span| span.history == history);
        *until_ms = own.map(|span| span.end.until_ms).max().unwrap_or(0);
        if oldest <= *first || complete.iter().any(|base| base.unix_ms <= cutoff_ms) {
            return Ok(());
        }
        Err(Violation::new(
            "archive retention",
            format!("{history} begins with {oldest}, after {cutoff_ms}"),
        ))
    }
}
