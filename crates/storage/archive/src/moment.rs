//! Finds the last entry before a time, with the search that a running cluster uses.
//!
//! The times in object names come from the writer's clock alone, so they only select a window of
//! segments to read. The entries' stamps decide the result. The window grows until the result is
//! far enough from both of its ends.
//!
//! A *stamp* is the time that the proposing member put into an entry. A *span* is a
//! [`RestorableRange`]. A *mark* records up to which time the archive is known to be complete.
//!
//! Source:     docs/decisions/0068-authors.md.

use std::ops::{ControlFlow, Range};

use types::{CLOCK_SKEW_MS, LogIndex, TimeSearch};

use crate::catalog::{History, RestorableRange};
use crate::content::{ArchivedEntry, Seen, Segment};
use crate::error::Error;
use crate::names::{Seal, SegmentId};
use crate::reader::Reader;

/// How many segments on each side of the result must have been read.
const MARGIN: usize = 16;
/// The precision with which the writer compares clocks, in milliseconds.
const PRECISION_MS: u64 = 2_000;

/// The entry that was the newest at a time.
pub(crate) struct Moment {
    pub(crate) index: LogIndex,
    /// How many nearby times may come from a wrong clock.
    pub(crate) wrong_times: u64,
}

/// The stamps of some consecutive segments.
struct Window {
    search: TimeSearch,
    unix_ms: u64,
    /// The index before its first entry, and that of its last one.
    start: LogIndex,
    reached: LogIndex,
    /// The last entry whose time is after the target time.
    last_late: LogIndex,
    ignored_stamps: u64,
    /// The first entry that is stamped before the target time, but that the writer saw long after
    /// that time.
    first_disputed: Option<LogIndex>,
    /// The first and last entry that only half of the clocks put before the target time.
    undecided: Option<(LogIndex, LogIndex)>,
    has_skew: bool,
    /// By how much the writer's clock was behind at the last entry.
    behind_last_ms: i64,
    /// The most by which the writer's clock is known to have been behind.
    behind_max_ms: u64,
    unreadable: Vec<(SegmentId, Error)>,
}

/// Finds the entry of a span that was the newest at a time.
pub(crate) fn find(
    reader: &Reader,
    history: &History,
    span: &RestorableRange,
    unix_ms: u64,
) -> Result<Moment, Error> {
    let chain: Vec<_> = history.after(span.base.index).collect();
    let position = |index: LogIndex| chain.partition_point(|(id, _)| id.end.index <= index);
    let around = |at: usize, margin: usize| at.saturating_sub(margin)..chain.len().min(at + margin);
    let join = |a: Range<usize>, b: Range<usize>| a.start.min(b.start)..a.end.max(b.end);

    // Guess from the times in the names. If they allow two results, the window covers both. With
    // twice the margin, a guess may be off by `MARGIN` segments without causing a second read.
    let mut names = TimeSearch::new(unix_ms);
    let ends = chain.iter().map(|(id, _)| id.end).filter(|end| end.until_ms > 0);
    ends.for_each(|end| names.add(end.index.0, end.until_ms));
    let guess = |index| around(position(LogIndex(index)), 2 * MARGIN);
    let mut range = join(guess(names.best()), guess(names.rival().unwrap_or(names.best())));

    loop {
        let start = chain[..range.start].last().map_or(span.base.index, |(id, _)| id.end.index);
        let mut window = Window::read(reader, history, &chain[range.clone()], start, unix_ms)?;

        // The times in the names may all lie on one side of the target time. The span can then
        // contain that time only if the writer's clock is known to have been behind.
        let was_clock_behind = window.behind_last_ms > 0;
        if !was_clock_behind && !may_reach(history, span, unix_ms) {
            return Err(Error::NotCovered);
        }

        // If the clock jumped back after the last entry, only the last mark shows the jump. So the
        // mark joins the search, at the index after the last entry. No entry has that index, so the
        // mark's time is raised past the target time to keep it from becoming the result.
        if range.end == chain.len() && history.marks.iter().any(|it| it.index == span.end.index) {
            let until_ms = span.end.until_ms.saturating_add_signed(window.behind_last_ms.max(0));
            window.search.add(span.end.index.next().0, until_ms.max(unix_ms + 1));
        }

        // Near an end of the window, stamps that were not read could change the result. Unless the
        // window has a margin on both sides, widen it and search again.
        let at = position(window.best());
        let has_margins = join(range.clone(), around(at, MARGIN)) == range;
        if has_margins {
            return window.decide(span, names.contradictions());
        }
        range = join(around(at, range.len()), range);
    }
}

/// Whether the names of a span have times on both sides of `unix_ms`. All names count, because the
/// times of the first and the last may come from a wrong clock.
pub(crate) fn may_reach(history: &History, span: &RestorableRange, unix_ms: u64) -> bool {
    let times =
        || history.after(span.base.index).map(|(id, _)| id.end.until_ms).filter(|it| *it > 0);
    times().chain([span.base.unix_ms]).any(|it| it <= unix_ms)
        && times().chain([span.end.until_ms]).any(|it| it >= unix_ms)
}

/// Returns an entry's stamp without the measured error of the clock that made it.
fn corrected_stamp(entry: &ArchivedEntry, seen: &Seen, seen_ms: u64) -> Option<u64> {
    let stamp = entry.unix_ms()?;
    let skew = seen.skews.iter().find(|it| Some(it.member) == entry.proposer());
    let corrected = stamp.saturating_add_signed(skew.map_or(0, |it| it.behind_ms));

    // The clock may have been set right since it was measured, and the correction would then make
    // the stamp wrong. So check that the error still shows. A clock that is still ahead stamps an
    // entry later than the writer saw it. If a clock is still behind, even the corrected stamp is
    // at most `PRECISION_MS` later than the writer saw the entry.
    let is_still_wrong = if corrected < stamp {
        stamp > seen_ms
    } else {
        corrected.saturating_sub(PRECISION_MS) <= seen_ms
    };
    Some(if is_still_wrong { corrected } else { stamp })
}

impl Window {
    fn read(
        reader: &Reader,
        history: &History,
        segments: &[&(SegmentId, Seal)],
        start: LogIndex,
        unix_ms: u64,
    ) -> Result<Self, Error> {
        let mut window = Self {
            search: TimeSearch::new(unix_ms),
            unix_ms,
            start,
            reached: start,
            last_late: LogIndex(0),
            ignored_stamps: 0,
            first_disputed: None,
            undecided: None,
            has_skew: false,
            behind_last_ms: 0,
            behind_max_ms: 0,
            unreadable: Vec::new(),
        };

        let names = segments.iter().map(|&sealed| {
            let (id, _) = sealed;
            (history.name_of(sealed), *id)
        });
        reader.fetch_all(names, |object, id| {
            // An unreadable segment matters only if it could change the result; see `decide`.
            match reader.segment(&object?, &id) {
                Ok(segment) => window.add(id.first, &segment),
                Err(error) => window.unreadable.push((id, error)),
            }
            window.reached = id.end.index;
            Ok::<_, Error>(ControlFlow::Continue(()))
        })?;
        Ok(window)
    }

    /// Adds the times of a segment's entries to the search. For an entry without a credible stamp,
    /// the time at which the writer saw it is used, unless that time is after the target time.
    fn add(&mut self, first: LogIndex, segment: &Segment) {
        let never = Seen { unix_ms: u64::MAX, ..Seen::default() };
        let mut seen = segment.seen.iter().peekable();
        for (index, entry) in (first.0..)
            .map(LogIndex)
            .zip(&segment.entries)
            .filter(|(index, _)| *index > self.reached)
        {
            // Find when the writer first saw this entry, and correct that time for the writer's own
            // clock.
            while seen.next_if(|seen| seen.index < index.0).is_some() {}
            let seen = seen.peek().copied().unwrap_or(&never);
            self.behind_last_ms = seen.behind_ms.unwrap_or(0);
            self.behind_max_ms =
                self.behind_max_ms.max(self.behind_last_ms.try_into().unwrap_or(0));
            self.has_skew |= self.behind_last_ms != 0 || !seen.skews.is_empty();
            let seen_ms = seen.unix_ms.saturating_add_signed(self.behind_last_ms);

            let mut stamp = corrected_stamp(entry, seen, seen_ms);
            self.ignored_stamps += u64::from(stamp != entry.unix_ms());

            // An entry cannot have been made long after the writer saw it, so such a stamp is
            // wrong.
            let is_from_future =
                stamp.is_some_and(|stamp| stamp.saturating_sub(CLOCK_SKEW_MS) > seen_ms);
            if is_from_future {
                stamp = None;
                self.ignored_stamps += 1;
            }
            let unix_ms = stamp.unwrap_or(seen_ms);

            // If half of the members' clocks disagreed with the other half, nobody knows which half
            // was right. That matters only if they put the entry on different sides of the target
            // time.
            let other_ms = unix_ms.saturating_add_signed(seen.doubt_ms);
            let halves_differ = other_ms.abs_diff(unix_ms) > CLOCK_SKEW_MS;
            if halves_differ && (other_ms > self.unix_ms) != (unix_ms > self.unix_ms) {
                let (_, last) = self.undecided.get_or_insert((index, index));
                *last = index;
            }

            if unix_ms > self.unix_ms {
                self.last_late = index;
            } else if seen_ms > self.unix_ms + CLOCK_SKEW_MS {
                self.first_disputed.get_or_insert(index);
            }

            // The writer may see an entry long after it was made, so a late sighting does not prove
            // that the entry is after the target time.
            if stamp.is_some() || unix_ms <= self.unix_ms {
                self.search.add(index.0, unix_ms);
            }
        }
    }

    fn best(&self) -> LogIndex {
        LogIndex(self.search.best()).max(self.start)
    }

    fn decide(self, span: &RestorableRange, wrong_names: u64) -> Result<Moment, Error> {
        let index = self.best();

        // An unreadable segment may hide later entries that are still before the target time: if it
        // directly follows the result, or if its name ends by that time.
        let may_have_more = |id: &SegmentId| {
            id.end.index > index && (id.first <= index.next() || id.end.until_ms <= self.unix_ms)
        };
        if let Some((_, error)) = self.unreadable.iter().find(|(id, _)| may_have_more(id)) {
            return Err(error.clone());
        }

        // If wrong clocks leave two candidates, report both instead of guessing.
        if let Some(rival) = self.search.rival().map(LogIndex) {
            return Err(Error::UnclearTime(index.min(rival), index.max(rival)));
        }
        if let Some((first, last)) = self.undecided {
            return Err(Error::UnclearTime(LogIndex(first.0 - 1), last));
        }

        // The span must reach to both sides of the target time. Otherwise the search has only found
        // one of its ends, which need not be the state at that time.
        let until_ms = span.end.until_ms.saturating_add_signed(self.behind_last_ms);
        let base_ms = span.base.unix_ms.saturating_add(self.behind_max_ms);
        let has_earlier = index > span.base.index || base_ms <= self.unix_ms;
        let has_later = self.last_late > index || until_ms >= self.unix_ms;
        if !has_earlier || !has_later {
            return Err(Error::NotCovered);
        }

        let is_disputed = self.first_disputed.is_some_and(|first| first <= index);
        let wrong_times = wrong_names
            .max(self.search.contradictions() + self.ignored_stamps)
            .max((is_disputed || self.has_skew).into());
        Ok(Moment { index, wrong_times })
    }
}
