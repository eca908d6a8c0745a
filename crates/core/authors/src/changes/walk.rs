//! Finds changes in the rows of the database, which are ordered by revision.

use std::ops::{ControlFlow, Range};

use bytes::Bytes;
use mvcc::kv::KvView;
use mvcc::{History, HistoryError, Store};
use types::{KeyRange, RevKey, Revision};

use super::malformed_row;
use super::page::Page;

/// Reading a row costs one unit of work, and one more for each so many bytes.
const WORK_UNIT_BYTES: usize = 256;
/// The further work for a row of a requested key, which is looked up in the index.
const MATCH_WORK: usize = 8;
/// The work that a window should take. If all rows match, that is about a full page.
const WINDOW_WORK: i64 = 10_240;
/// The work after which a step ends. Most windows fit into one step.
const STEP_WORK: usize = 16_384;
/// The number of rows in a window that lies within one revision.
const PART_ROWS: i64 = 1_024;
/// The number of revisions in the first window.
const FIRST_WIDTH: i64 = 8;
/// A window is at most this many times as wide as the previous window.
const GROWTH_MAX: i64 = 128;

/// Walks back through the changes of all keys. Rows can only be read in ascending order, so the walk
/// reads one window of revisions after the other, each older than the last.
pub(super) struct Walk {
    /// The oldest change that the request asks for.
    floor: RevKey,
    window: Range<RevKey>,
    /// The next row to read; `None` if all of the window has been read.
    position: Option<RevKey>,
    /// The number of revisions in the last window that had whole revisions.
    width: i64,
    /// The work that the current window has taken so far.
    work: i64,
    /// The changes of requested keys that were read, but not yet looked up in the index.
    unchecked: Vec<(RevKey, Bytes)>,
    pub(super) page: Page,
}

impl Walk {
    /// Begins a walk over the changes between two exclusive bounds.
    pub(super) fn new(after: Revision, before: RevKey, page: Page) -> Self {
        Self {
            floor: RevKey::new(Revision(after.0.saturating_add(1)), 0),
            window: before..before,
            position: None,
            width: FIRST_WIDTH,
            work: 0,
            unchecked: Vec::new(),
            page,
        }
    }

    /// Reads the rows of one step, up to the end of the current window.
    pub(super) fn read(&mut self, keys: &KeyRange, rows: &dyn History) -> Result<(), HistoryError> {
        let from = match self.position.take() {
            Some(position) => position,
            None => self.begin_window(),
        };

        let mut work = 0;
        let mut malformed = None;
        rows.scan(from, &mut |at, _, row| {
            if at >= self.window.end {
                return ControlFlow::Break(());
            }
            if work >= STEP_WORK {
                self.position = Some(at);
                return ControlFlow::Break(());
            }
            let Ok(pair) = KvView::parse(row) else {
                malformed = Some(at);
                return ControlFlow::Break(());
            };

            work += 1 + row.len() / WORK_UNIT_BYTES;
            if keys.contains(pair.key) {
                work += MATCH_WORK;
                self.unchecked.push((at, Bytes::copy_from_slice(pair.key)));
            }
            ControlFlow::Continue(())
        })?;
        if let Some(at) = malformed {
            return Err(malformed_row(at));
        }

        self.work = self.work.saturating_add_unsigned(work as u64);
        if self.position.is_none() {
            self.adjust_width();
        }
        Ok(())
    }

    /// Adds the changes that were read to the page. Returns whether the page is complete.
    pub(super) fn check(&mut self, store: &Store, may_read: &dyn Fn(&[u8]) -> bool) -> bool {
        // A compaction deletes its rows only by and by, so the index decides which changes remain.
        for (at, key) in self.unchecked.drain(..).rev().filter(|(_, key)| may_read(key)) {
            let bounds = (at.main - 1, RevKey::new(at.main, at.sub.saturating_add(1)));
            let mut add = |key: &[u8], found, is_delete| {
                if found == at {
                    self.page.add(at, key, is_delete);
                }
                false
            };
            store.visit_changes(&KeyRange::One(key), (None, 1), bounds, &mut add);
        }

        let needs_older = !self.page.has_overflowed() && self.window.start > self.floor;
        self.position.is_none() && !needs_older
    }

    /// Moves the window back, and returns its start.
    fn begin_window(&mut self) -> RevKey {
        // One delete can change millions of keys, so a page may begin and end within a revision.
        let end = self.window.start;
        let start = if end.sub > 0 {
            RevKey::new(end.main, (end.sub - PART_ROWS).max(0))
        } else {
            RevKey::new(Revision(end.main.0.saturating_sub(self.width)), 0)
        };

        self.window = start.max(self.floor)..end;
        self.work = 0;
        self.window.start
    }

    /// A revision can have any number of rows, or none after a compaction. So the width of the next
    /// window follows from the work that this window has taken.
    fn adjust_width(&mut self) {
        // A part of one revision says nothing about the other revisions.
        if self.window.end.sub > 0 {
            return;
        }

        let work = self.work.max(WINDOW_WORK / GROWTH_MAX);
        self.width = (self.width.saturating_mul(WINDOW_WORK) / work).max(1);
    }
}
