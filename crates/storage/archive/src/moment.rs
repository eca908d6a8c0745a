//! Finds the archived log entry that was the newest at a given time (the *target time*). It uses
//! [`TimeSearch`], as a running cluster does.
//!
//! The times in object names come from a single clock, that of the member that uploaded them (the
//! *writer*). So those times serve only to select a window of segments to read, and the times in
//! the entries decide the result. The window grows until the result is far enough from both of its
//! ends.
//!
//! A *stamp* is the time that the proposing member put into an entry. A *span* is a
//! [`RestorableRange`]. A *mark* records up to which time the archive is known to be complete.
//!
//! Source:     docs/format/authors.md.

use std::ops::{ControlFlow, Range};

use types::{CLOCK_SKEW_MS, LogIndex, TimeSearch};

use crate::catalog::{History, RestorableRange};
use crate::content::{ArchivedEntry, Seen, Segment};
use crate::error::Error;
use crate::names::{Seal, SegmentId};
use crate::reader::Reader;

/// The search accepts its result only after it has read this many segments on each side of the
/// result, as far as they exist. Times in nearby segments could still change the result.
const MARGIN: usize = 16;
/// The precision with which the archiving member compares the members' clocks, in milliseconds.
const PRECISION_MS: u64 = 2_000;

/// The result of [`find`]: the log entry that was the newest at the requested time.
pub(crate) struct Moment {
    pub(crate) index: LogIndex,
    /// How many timestamps near the requested time may come from a wrong clock. If there are any,
    /// the user is warned.
    pub(crate) wrong_times: u64,
}

/// The state of a search for the entry that was the newest at `unix_ms` (the *target time*), over
/// some consecutive segments. The *writer* is the member that applied and archived the entries.
struct Window {
    search: TimeSearch,
    unix_ms: u64,
    /// The window covers the entries after index `start`, up to and including index `reached`.
    start: LogIndex,
    reached: LogIndex,
    /// The last entry whose time is after the target time.
    last_late: LogIndex,
    ignored_stamps: u64,
    /// The first entry whose own timestamp is before the target time, although the writer recorded
    /// it as applied only long after the target time.
    first_disputed: Option<LogIndex>,
    /// The first and the last entry that are before the target time according to half of the
    /// members' clocks, and after it according to the other half.
    undecided: Option<(LogIndex, LogIndex)>,
    has_skew: bool,
    /// By how much the writer's clock was behind the median of all members' clocks, at the last
    /// entry that was read. Negative if it was ahead.
    behind_last_ms: i64,
    /// The most by which the writer's clock is known to have been behind.
    behind_max_ms: u64,
    unreadable: Vec<(SegmentId, Error)>,
}

/// Finds the log entry within `span` that was the newest at `unix_ms` (the *target time*).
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

    // Guess the result from the times in the segments' names, which needs no download. If a wrong
    // clock leaves two candidates, the window covers both. The window extends twice `MARGIN` to
    // each side, so a guess may be off by `MARGIN` segments without causing a second read. Names
    // with the time 0 are left out: a new history uses 0 until its writer has confirmed a time.
    let mut names = TimeSearch::new(unix_ms);
    let ends = chain.iter().map(|(id, _)| id.end).filter(|end| end.until_ms > 0);
    ends.for_each(|end| names.add(end.index.0, end.until_ms));
    let guess = |index| around(position(LogIndex(index)), 2 * MARGIN);
    let mut range = join(guess(names.best()), guess(names.rival().unwrap_or(names.best())));

    loop {
        let start = chain[..range.start].last().map_or(span.base.index, |(id, _)| id.end.index);
        let mut window = Window::read(reader, history, &chain[range.clone()], start, unix_ms)?;

        // The times in the object names may all lie on one side of the target time. In that case
        // the target time is outside the span, unless the segments show that the clock which made
        // the names was behind.
        let was_clock_behind = window.behind_last_ms > 0;
        if !was_clock_behind && !may_reach(history, span, unix_ms) {
            return Err(Error::NotCovered);
        }

        // The archiving member's clock may have jumped back after the last entry. Only the time in
        // the last `Mark`, which was uploaded later, would show the jump. So that time is added to
        // the search, at the index after the last entry. No entry has this index, so the time is
        // raised past the target time to keep the index from becoming the result.
        if range.end == chain.len() && history.marks.iter().any(|it| it.index == span.end.index) {
            let until_ms = span.end.until_ms.saturating_add_signed(window.behind_last_ms.max(0));
            window.search.add(span.end.index.next().0, until_ms.max(unix_ms + 1));
        }

        // If the result is near an end of the window, timestamps just outside the window could
        // change it. So widen the window and search again, unless `MARGIN` segments on both sides
        // of the result were read.
        let at = position(window.best());
        let has_margins = join(range.clone(), around(at, MARGIN)) == range;
        if has_margins {
            return window.decide(span, names.contradictions());
        }
        range = join(around(at, range.len()), range);
    }
}

/// Whether `span` may contain the time `unix_ms`, because its object names have times both before
/// and after `unix_ms`. All names are examined, because the times in the first and the last name
/// may come from a wrong clock. A segment whose name has the time 0 was written before its history
/// had a confirmed time, and is ignored.
pub(crate) fn may_reach(history: &History, span: &RestorableRange, unix_ms: u64) -> bool {
    let times =
        || history.after(span.base.index).map(|(id, _)| id.end.until_ms).filter(|it| *it > 0);
    times().chain([span.base.unix_ms]).any(|it| it <= unix_ms)
        && times().chain([span.end.until_ms]).any(|it| it >= unix_ms)
}

/// Returns the time that the proposing member put into an entry (its *stamp*), corrected by the
/// error that `seen` records for that member's clock. `seen_ms` is a time by which the archiving
/// member had applied the entry. Returns `None` if the entry has no stamp.
fn corrected_stamp(entry: &ArchivedEntry, seen: &Seen, seen_ms: u64) -> Option<u64> {
    let stamp = entry.unix_ms()?;
    let skew = seen.skews.iter().find(|it| Some(it.member) == entry.proposer());
    let corrected = stamp.saturating_add_signed(skew.map_or(0, |it| it.behind_ms));

    // The proposer's clock may have been repaired after its error was measured, and the correction
    // would then spoil a good stamp. So check that the error still shows. If the clock is still
    // ahead, the stamp is later than `seen_ms`. If the clock is still behind, even the corrected
    // stamp is at most `PRECISION_MS` later than `seen_ms`.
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
            // A segment that is corrupt or cannot be decrypted matters only if it could change the
            // result; see `decide`. A failed download (`object?`) ends the search at once.
            match reader.segment(&object?, &id) {
                Ok(segment) => window.add(id.first, &segment),
                Err(error) => window.unreadable.push((id, error)),
            }
            window.reached = id.end.index;
            Ok::<_, Error>(ControlFlow::Continue(()))
        })?;
        Ok(window)
    }

    /// Adds the times of a segment's entries to the search.
    ///
    /// An entry's time is normally the time that its proposer put into it (its *stamp*). Without a
    /// credible stamp, the time by which the archiving member (the *writer*) had applied the entry
    /// is used instead, unless that time is after the target time.
    fn add(&mut self, first: LogIndex, segment: &Segment) {
        // `Sealer::segment` refuses a segment in which an entry has no recorded time, but the
        // reader does not check that. Such an entry gets `never`, which is later than any target
        // time.
        let never = Seen { unix_ms: u64::MAX, ..Seen::default() };
        let mut seen = segment.seen.iter().peekable();

        // A segment may overlap the base or the previous segment. The entries up to `reached` are
        // skipped, so that no entry is counted twice.
        for (index, entry) in (first.0..)
            .map(LogIndex)
            .zip(&segment.entries)
            .filter(|(index, _)| *index > self.reached)
        {
            // Find the earliest recorded time by which the writer had applied this entry, and
            // correct that time for the error of the writer's own clock.
            while seen.next_if(|seen| seen.index < index.0).is_some() {}
            let seen = seen.peek().copied().unwrap_or(&never);
            self.behind_last_ms = seen.behind_ms.unwrap_or(0);
            self.behind_max_ms =
                self.behind_max_ms.max(self.behind_last_ms.try_into().unwrap_or(0));
            self.has_skew |= self.behind_last_ms != 0 || !seen.skews.is_empty();
            let seen_ms = seen.unix_ms.saturating_add_signed(self.behind_last_ms);

            let mut stamp = corrected_stamp(entry, seen, seen_ms);
            self.ignored_stamps += u64::from(stamp != entry.unix_ms());

            // An entry is proposed before it is applied. So a stamp that is much later than
            // `seen_ms` comes from a wrong clock.
            let is_from_future =
                stamp.is_some_and(|stamp| stamp.saturating_sub(CLOCK_SKEW_MS) > seen_ms);
            if is_from_future {
                stamp = None;
                self.ignored_stamps += 1;
            }
            let unix_ms = stamp.unwrap_or(seen_ms);

            // If half of the members' clocks disagreed with the other half, it is unknown which
            // half was right. The disagreement matters only if the entry is before the target time
            // according to one half, and after it according to the other half.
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

            // The writer may apply an entry long after it was proposed. So for an entry without a
            // stamp, a late `seen_ms` does not prove that the entry is after the target time, and
            // the entry is left out of the search.
            if stamp.is_some() || unix_ms <= self.unix_ms {
                self.search.add(index.0, unix_ms);
            }
        }
    }

    /// Returns the best candidate so far. If the target time precedes all entries of the window,
    /// the search returns 0, and the candidate is the entry just before the window.
    fn best(&self) -> LogIndex {
        LogIndex(self.search.best()).max(self.start)
    }

    fn decide(self, span: &RestorableRange, wrong_names: u64) -> Result<Moment, Error> {
        let index = self.best();

        // An unreadable segment may hide entries that come after the result but are still before
        // the target time. That is possible if the segment directly follows the result, or if the
        // end time in its name is not after the target time. The search fails in both cases.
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

        // If the target time lies outside the span, the search simply returns the span's first or
        // last state, which need not be the state at the target time. So check that the span
        // reaches to both sides of the target time.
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
