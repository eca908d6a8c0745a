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

/// Maximum number of old rows that each new event deletes. Deleting one row per event would only
/// keep the number of rows constant. The additional deletions gradually remove the surplus after a
/// limit was lowered, and the rows of an earlier history.
const SWEEP_ROWS: usize = 8;
/// Approximate number of marks in memory. A mark records the total size of all rows before an
/// event. A new mark is set whenever `1 / PARTS` of a limit has been used since the last mark.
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

/// The index of an event, and the total size of all rows before this event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mark {
    index: u64,
    total: u64,
}

/// The range of events in the database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventLog {
    limits: HistoryLimits,
    /// The index of the oldest event; equal to `next` if there is none.
    first: u64,
    /// The index after the newest event.
    next: u64,
    /// The total size of all rows ever written.
    total: u64,
    /// The oldest row that is not deleted yet. Rows from there up to `first` have expired.
    swept: u64,
    /// Rows of an earlier history, either all before the oldest event or all after the newest one.
    leftover: Range<u64>,
    /// The marks in ascending order; the first mark is at or before the event `first`.
    marks: VecDeque<Mark>,
}

/// The contents of the row that stores the state of the history, except for the range of events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SavedHistory {
    /// The position in Go's ring buffer where the newest 1000 events begin.
    pub front: usize,
    /// The operation counters.
    pub stats: Stats,
}

impl EventLog {
    /// An empty history for a store at `index`. `rows` is the range of rows that an earlier history
    /// may have left in the database.
    #[must_use]
    pub fn new(limits: HistoryLimits, index: u64, rows: Range<u64>) -> Self {
        let next = index + 1;

        // Old rows that reach up to `next` lie directly before the new history, so they are deleted
        // like expired rows, from `swept` on. If they end earlier, for example because Go's etcd
        // ran in between and wrote no rows, that sweep would have to cross a gap without rows. So
        // they are deleted as `leftover` instead.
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

    /// The approximate size of the rows in the database. The error is at most the size of the rows
    /// between two marks.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.marks.front().map_or(0, |mark| self.total - mark.total)
    }

    /// Like [`EventLog::bytes`], plus the expired rows that still exist, which are assumed to have
    /// the average size.
    #[must_use]
    pub fn held_bytes(&self) -> u64 {
        let expired_rows = (self.first - self.swept.min(self.first))
            .saturating_add(self.leftover.end - self.leftover.start);
        let kept_rows = (self.next - self.first).max(1);
        self.bytes().saturating_add((self.bytes() / kept_rows).saturating_mul(expired_rows))
    }

    /// Adds an event: appends its row and the deletions of expired rows to `ops`.
    pub fn push(&mut self, event: &Event, ops: &mut Vec<Op>) {
        let index = event.node.modified_index;
        if index != self.next {
            // The store skips no index, but the events from a corrupt `.snap` file might. A watcher
            // must not miss events unnoticed, so the history starts again after the gap.
            self.first = index;
            self.next = index;
            self.marks.clear();
        }

        // The row and the mark both record the total size before this event, so update the total
        // after them.
        let row = event_rows::encode(event, self.total);
        self.mark(index);
        self.total = self.total.saturating_add(event_rows::cost(&row));
        self.next = index + 1;
        ops.push(Op::put(Bucket::V2Events, row_key(index).to_vec(), row));

        // The new row may have overwritten a leftover row. Take it out of `leftover` first, or the
        // sweep would delete the new row.
        self.shorten_leftover();
        self.trim();
        self.sweep(ops);
    }

    /// Sets a mark at the event `index`, if the last mark is far enough behind.
    fn mark(&mut self, index: u64) {
        let (events, bytes) = self.mark_spacing();
        let is_due = |mark: &Mark| index - mark.index >= events || self.total - mark.total >= bytes;
        if self.marks.back().is_none_or(is_due) {
            self.marks.push_back(Mark { index, total: self.total });
        }
    }

    /// The number of events and the number of bytes after which a new mark is set.
    fn mark_spacing(&self) -> (u64, u64) {
        let events = self.limits.events.max(CAPACITY as u64);
        (events.div_ceil(PARTS), self.limits.bytes.div_ceil(PARTS).max(1))
    }

    /// Removes events beyond the limits from the range. Their rows are deleted later.
    fn trim(&mut self) {
        // A `.snap` file holds the newest 1000 events, so these are kept whatever the limits are.
        let events_min = CAPACITY as u64;
        let always_kept_from = self.next.saturating_sub(events_min);

        let first_by_count = self.next.saturating_sub(self.limits.events.max(events_min));
        self.first = self.first.max(first_by_count);

        // Sizes are known only at the marks, so the size limit drops all events between two marks
        // at once. This loop also drops the marks whose events the count limit has removed.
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

    /// Deletes up to [`SWEEP_ROWS`] rows: first expired rows, then rows of an earlier history.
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

    /// Takes the rows that new events have overwritten out of `leftover`.
    fn shorten_leftover(&mut self) {
        // Leftover rows that end before `next` are older than this history, so no new row has
        // overwritten them.
        if self.leftover.end >= self.next {
            self.leftover.start = self.leftover.start.max(self.next);
        }

        // The state row stores an empty range as zeros.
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
        row.extend(u16::try_from(front).unwrap_or(0).to_be_bytes());
        for (_, counter) in store.stats().fields() {
            row.extend(counter.to_be_bytes());
        }

        Op::put(Bucket::V2Meta, STATE_KEY, row)
    }

    /// Restores the event log of a store at `index` from the row with the state of the history.
    /// Returns `None` if that row does not match the store or the event rows. `total_at` reads the
    /// total size that is stored in the row of an event.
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

        // The marks are not stored. Rebuild them from the running totals in the event rows.
        if log.first < log.next {
            let Some(total) = total_at(log.first)? else { return Ok(None) };
            let oldest = Mark { index: log.first, total };
            let end = Mark { index: log.next, total: log.total };
            if !log.restore_marks(oldest, end, &mut total_at)? {
                return Ok(None);
            }
        }

        // The limits may be lower than those under which the rows were written.
        log.trim();
        Ok(Some((log, past)))
    }

    /// Adds marks between `start` and `end`, so that neighbouring marks are not too far apart.
    /// Returns `false` if the rows are inconsistent.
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

        let mut numbers = numbers.chunks_exact(8).map(read_number);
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

        let stats = Stats::from_values(counters.chunks_exact(8).map(read_number));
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

fn read_number(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests;
