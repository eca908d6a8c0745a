//! The range of events that are kept as database rows, and the deletion of older rows.
//!
//! An event *expires* when the history's limits push it out of the range; this has nothing to do
//! with TTLs. Its row is deleted later. The database may also hold rows of an *earlier history*,
//! which a member abandons when it has to rebuild its tree from a `.snap` file.
//!
//! Owns:       [`EventLog`], the range of events in the database.
//! Uses:       `event_rows` for the rows, `history` for the events in a `.snap` file.
//! Never:      keeps rows or the size of each row in memory. Instead it keeps marks: the total size
//!             of all rows before certain events.
//! Invariants: each index between the oldest and the newest event has a row. The newest 1000 events
//!             are always kept. Each new event deletes at most a few rows.
//! Source:     docs/format/v2-events.md; docs/decisions/0032-v2-history-in-rows.md.

use std::collections::VecDeque;
use std::ops::Range;

use types::{Bucket, Op};

use crate::event_rows::{self, row_key};
use crate::history::CAPACITY;
use crate::{Event, Stats, Store};

/// The key of the row in the bucket `etchV2Meta` that holds the state of the history.
pub const STATE_KEY: &[u8] = b"history";
const FORMAT: u8 = 1;
const STATE_BYTES: usize = 179;
/// Size of the six 64-bit numbers that follow the format byte in the state row.
const STATE_NUMBERS_BYTES: usize = 48;

/// Maximum number of old rows that are deleted with each new event. Deleting one row per event
/// would only keep the number of rows constant. The additional deletions gradually remove the
/// surplus after a limit was lowered. They also remove the rows that a member leaves behind when it
/// rebuilds its tree from a `.snap` file and starts a new history.
const SWEEP_ROWS: usize = 8;
/// Sets the distance between two [`Mark`]s: a new mark is added once the events since the last mark
/// have used `1 / PARTS` of the count limit or of the size limit. So a full history has roughly
/// this many marks in memory.
const PARTS: u64 = 256;

/// The limits of the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryLimits {
    /// `--v2-history-events`: how many events to keep. Values below 1000 count as 1000.
    pub events: u64,
    /// `--v2-history-bytes`: the limit for the size of the rows in the database.
    pub bytes: u64,
}

impl HistoryLimits {
    /// No limits, for tools that open a data directory and must not shorten its history.
    pub const UNLIMITED: Self = Self { events: u64::MAX, bytes: u64::MAX };
}

/// A sample of the history's size: the index of an event, and the total size of all rows written
/// before that event. Keeping the size of every row in memory would be too costly for a long
/// history, so the size limit is enforced with a few hundred of these samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mark {
    index: u64,
    total: u64,
}

/// Tracks which v2 events are kept as rows of the database, and deletes the oldest rows when the
/// history exceeds its [`HistoryLimits`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventLog {
    limits: HistoryLimits,
    /// The index of the oldest event; equal to `next` if there is none.
    first: u64,
    /// The index after the newest event.
    next: u64,
    /// The total size of all rows ever written.
    total: u64,
    /// The index of the oldest row that is not deleted yet. The rows in `swept..first` are
    /// *expired*: the limits have pushed their events out of the history, and they await deletion.
    swept: u64,
    /// The indexes of the rows that remain from an *earlier history*, and await deletion. A member
    /// abandons its history and starts a new one when it rebuilds its tree from a `.snap` file. The
    /// remaining rows lie either all before the oldest event or all after the newest event.
    leftover: Range<u64>,
    /// The marks in ascending order; the first mark is at or before the event `first`.
    marks: VecDeque<Mark>,
}

/// The parts of the v2 store's state that are saved in the row [`STATE_KEY`], besides the
/// [`EventLog`] itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SavedHistory {
    /// Go's etcd keeps the newest 1000 events in a ring buffer, and `.snap` files record the
    /// buffer's layout. This is the position of the oldest event in that buffer.
    pub front: usize,
    /// The operation counters.
    pub stats: Stats,
}

impl EventLog {
    /// Starts an empty history for a store at `index`. The database may still have event rows of a
    /// history that the member has abandoned. `rows` is the range of their indexes; the rows are
    /// deleted gradually as new events arrive.
    #[must_use]
    pub fn new(limits: HistoryLimits, index: u64, rows: Range<u64>) -> Self {
        let next = index + 1;

        // The old rows can be deleted in two ways. Suppose that the new history starts at index
        // 300. If the old rows are 1..500, those below 300 directly precede the new history. They
        // are deleted like its own oldest rows, by advancing `swept`, and 300..500 is `leftover`.
        // But the old rows may be only 1..200, for example because Go's etcd ran in between and
        // wrote no rows. `swept` would then have to step through 200..300, where there is nothing
        // to delete. So all the old rows become `leftover` instead.
        let swept = if rows.is_empty() || rows.end < next { next } else { rows.start.min(next) };

        let mut log = Self {
            limits,
            first: next,
            next,
            total: 0,
            swept,
            leftover: rows,
            marks: VecDeque::new(),
        };
        log.shorten_leftover();
        log
    }

    /// The index of the oldest event.
    #[must_use]
    pub fn first(&self) -> u64 {
        self.first
    }

    /// The indexes of all events.
    #[must_use]
    pub fn bounds(&self) -> Range<u64> {
        self.first..self.next
    }

    /// The approximate size in bytes of the rows of the kept events. Sizes are sampled only at some
    /// events, so the result may include the rows between the oldest sample and the oldest event.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.marks.front().map_or(0, |mark| self.total - mark.total)
    }

    /// Adds an event. Appends to `ops` the write of its row, and the deletions of a few rows that
    /// are no longer part of the history.
    pub fn push(&mut self, event: &Event, ops: &mut Vec<Op>) {
        let index = event.node.modified_index;
        if index != self.next {
            // The store skips no index, but the events from a corrupt `.snap` file might. A watcher
            // must not miss events unnoticed, so the history starts again after the gap.
            self.first = index;
            self.next = index;
            self.marks.clear();
        }

        // The row and a new `Mark` both record the total size of the rows before this event. So
        // `total` is increased only after both are made.
        let row = event_rows::encode(event, self.total);
        self.mark(index);
        self.total = self.total.saturating_add(event_rows::cost(&row));
        self.next = index + 1;
        ops.push(Op::put(Bucket::V2Events, row_key(index).to_vec(), row));

        // The new row may have overwritten a row of an abandoned history at the same index. That
        // index must leave `leftover` before `sweep` runs, or `sweep` would delete the new row.
        self.shorten_leftover();
        self.trim();
        self.sweep(ops);
    }

    /// Records the current total size as a [`Mark`] for the event `index`, if enough events or
    /// bytes have been written since the last mark.
    fn mark(&mut self, index: u64) {
        let (events, bytes) = self.mark_spacing();
        let is_due = |mark: &Mark| index - mark.index >= events || self.total - mark.total >= bytes;
        if self.marks.back().is_none_or(is_due) {
            self.marks.push_back(Mark { index, total: self.total });
        }
    }

    /// The number of events, and the number of bytes, after either of which the next [`Mark`] is
    /// recorded.
    fn mark_spacing(&self) -> (u64, u64) {
        let events = self.limits.events.max(CAPACITY as u64);
        (events.div_ceil(PARTS), self.limits.bytes.div_ceil(PARTS).max(1))
    }

    /// Advances `first` past the oldest events while the history exceeds its limits.
    /// [`EventLog::sweep`] deletes their rows later.
    fn trim(&mut self) {
        // A `.snap` file holds the newest 1000 events, so these are kept whatever the limits are.
        let events_min = CAPACITY as u64;
        let always_kept_from = self.next.saturating_sub(events_min);

        let first_by_count = self.next.saturating_sub(self.limits.events.max(events_min));
        self.first = self.first.max(first_by_count);

        // The total size is known only at the sampled events in `marks`. So the size limit drops
        // all events from the oldest mark up to the second mark at once. The loop also drops the
        // oldest mark if the count limit has already removed all of these events.
        while let [Some(oldest), Some(second)] = [self.marks.front(), self.marks.get(1)] {
            let is_too_large =
                self.total - oldest.total > self.limits.bytes && second.index <= always_kept_from;
            let is_expired = second.index <= self.first;
            if !is_too_large && !is_expired {
                break;
            }

            self.first = self.first.max(second.index);
            self.marks.pop_front();
        }
    }

    /// Deletes up to [`SWEEP_ROWS`] rows that are no longer needed: first the rows that the limits
    /// have pushed out of the history, then the `leftover` rows of an abandoned history.
    fn sweep(&mut self, ops: &mut Vec<Op>) {
        for _ in 0..SWEEP_ROWS {
            let cursor = if self.swept < self.first {
                &mut self.swept
            } else if !self.leftover.is_empty() {
                &mut self.leftover.start
            } else {
                break;
            };
            ops.push(Op::delete(Bucket::V2Events, row_key(*cursor).to_vec()));
            *cursor += 1;
        }

        self.shorten_leftover();
    }

    /// Removes from `leftover` the rows that new events have overwritten.
    fn shorten_leftover(&mut self) {
        // If the `leftover` rows end before `next`, they all precede the current history, and no
        // new row has overwritten them. Otherwise only those from `next` on stay in `leftover`.
        if self.leftover.end >= self.next {
            self.leftover.start = self.leftover.start.max(self.next);
        }

        // The format of the row that `state_op` writes requires zeros for an empty range.
        if self.leftover.is_empty() {
            self.leftover = 0..0;
        }
    }

    /// Returns the database operation that writes the state of the history. `store` must be the
    /// store of these events.
    #[must_use]
    pub fn state_op(&self, store: &Store) -> Op {
        let mut row = Vec::with_capacity(STATE_BYTES);
        row.push(FORMAT);

        let Range { start, end } = self.leftover;
        for number in [store.index(), self.first, self.total, self.swept, start, end] {
            row.extend(number.to_be_bytes());
        }

        let (front, _) = store.history().ring();
        // `front` is a slot of a ring buffer with 1000 slots, so the conversion cannot fail.
        row.extend(u16::try_from(front).unwrap_or(0).to_be_bytes());
        for (_, counter) in store.stats().fields() {
            row.extend(counter.to_be_bytes());
        }

        Op::put(Bucket::V2Meta, STATE_KEY, row)
    }

    /// Restores the event log of a store at `index` from `state`, the row that
    /// [`EventLog::state_op`] wrote. Returns `None` if `state` is malformed, has an unknown format,
    /// or does not match the store or the event rows. `total_at` reads the row of the event with a
    /// given index, and returns its [running total](event_rows::total_of), or `None` if there is no
    /// valid row.
    ///
    /// # Errors
    /// Errors of `total_at`.
    pub fn restore<E>(
        state: &[u8],
        index: u64,
        limits: HistoryLimits,
        mut total_at: impl FnMut(u64) -> Result<Option<u64>, E>,
    ) -> Result<Option<(Self, SavedHistory)>, E> {
        let Some((mut log, past)) = Self::parse(state, limits) else { return Ok(None) };

        // A state row that was written at another index of the store describes other events.
        let matches_store = log.next - 1 == index;
        let is_ordered = log.first <= log.next
            && log.swept <= log.first
            && log.leftover.start <= log.leftover.end;
        if !matches_store || !is_ordered {
            return Ok(None);
        }

        // The size samples in `marks` are not saved. Each event row records the total size of the
        // rows before it, so the samples can be rebuilt from the rows.
        if log.first < log.next {
            let Some(total) = total_at(log.first)? else { return Ok(None) };
            let oldest = Mark { index: log.first, total };
            let end = Mark { index: log.next, total: log.total };
            // This call fills `log.marks`, and checks the rows that it reads on the way.
            if !log.restore_marks(oldest, end, &mut total_at)? {
                return Ok(None);
            }
        }

        // The limits may be lower than those under which the rows were written.
        log.trim();
        Ok(Some((log, past)))
    }

    /// Rebuilds the [`Mark`]s from `start` up to `end`, so that neighbouring marks are at most
    /// [`EventLog::mark_spacing`] apart, or belong to consecutive events. Returns `false` if a row
    /// is missing, or if the totals in the rows contradict each other.
    fn restore_marks<E>(
        &mut self,
        start: Mark,
        end: Mark,
        total_at: &mut impl FnMut(u64) -> Result<Option<u64>, E>,
    ) -> Result<bool, E> {
        let (events, bytes) = self.mark_spacing();

        // Reading every row would be slow for a long history. So halve the interval until each part
        // is small enough, which reads only the rows that get a mark. `ends` is a stack with the
        // ends of the unfinished parts, the nearest on top.
        let mut ends = vec![end];
        let mut start = start;
        while let Some(end) = ends.last().copied() {
            // A running total never decreases within one history.
            if end.total < start.total {
                return Ok(false);
            }

            // A single event cannot be divided, however large it is.
            let distance = end.index - start.index;
            let is_within_part = distance <= events && end.total - start.total <= bytes;
            if distance <= 1 || is_within_part {
                self.marks.push_back(start);
                start = end;
                ends.pop();
                continue;
            }

            let middle = start.index + distance / 2;
            let Some(total) = total_at(middle)? else { return Ok(false) };
            ends.push(Mark { index: middle, total });
        }

        Ok(true)
    }

    fn parse(state: &[u8], limits: HistoryLimits) -> Option<(Self, SavedHistory)> {
        let (&format, rest) = state.split_first()?;
        if format != FORMAT || state.len() != STATE_BYTES {
            return None;
        }

        let (numbers, rest) = rest.split_at_checked(STATE_NUMBERS_BYTES)?;
        let (front, counters) = rest.split_first_chunk::<2>()?;

        let mut numbers = read_numbers(numbers);
        let index = numbers.next()?;
        let first = numbers.next()?;
        let total = numbers.next()?;
        let swept = numbers.next()?;
        let leftover_start = numbers.next()?;
        let leftover_end = numbers.next()?;
        let log = Self {
            limits,
            first,
            next: index.checked_add(1)?,
            total,
            swept,
            leftover: leftover_start..leftover_end,
            marks: VecDeque::new(),
        };

        let stats = Stats::from_values(read_numbers(counters));
        Some((log, SavedHistory { front: u16::from_be_bytes(*front).into(), stats }))
    }

    /// Asserts the invariants between requests.
    ///
    /// # Panics
    /// If an invariant does not hold; meant for tests and simulation.
    pub fn check_invariants(&self, store: &Store) {
        assert_eq!(self.next, store.index() + 1, "the log is not at the index of the store");
        assert!(self.swept <= self.first && self.first <= self.next, "{self:?}");

        let oldest = store.history().events().next().map_or(self.next, |e| e.node.modified_index);
        assert!(self.first <= oldest, "events in memory are older than {}", self.first);

        assert!(self.marks.front().is_none_or(|mark| mark.index <= self.first), "{self:?}");
        // Each of the two limits accounts for up to `PARTS` marks. `restore_marks` halves
        // intervals, so after a restart there can be twice as many. In addition, each of the newest
        // 1000 events may have a mark, because they are kept even beyond the size limit.
        assert!(self.marks.len() as u64 <= 4 * PARTS + CAPACITY as u64, "{}", self.marks.len());
    }
}

fn read_numbers(bytes: &[u8]) -> impl Iterator<Item = u64> {
    bytes.as_chunks().0.iter().copied().map(u64::from_be_bytes)
}

#[cfg(test)]
mod tests;
