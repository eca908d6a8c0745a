//! Metadata of the entries that are only on disk.
//!
//! Invariants: `terms` and `marks` ascend by index, and each is empty or begins at or before the
//!             first evicted entry.

use std::collections::VecDeque;

use types::{LogIndex, Term};

/// The terms and the approximate sizes of evicted entries.
#[derive(Default)]
pub(super) struct Evicted {
    /// The first index of each term, and the term.
    terms: VecDeque<(LogIndex, Term)>,
    /// The index and the starting byte offset of a sample of the entries. The difference of two
    /// offsets estimates the size of the entries between them.
    marks: VecDeque<(LogIndex, u64)>,
}

impl Evicted {
    /// Records the next evicted entry. To save memory, its byte offset is stored only if it is at
    /// least `spacing_bytes` past the last stored offset.
    pub(super) fn push(&mut self, index: LogIndex, term: Term, offset: u64, spacing_bytes: u64) {
        if self.terms.back().is_none_or(|&(_, last)| last != term) {
            self.terms.push_back((index, term));
        }
        if self.marks.back().is_none_or(|&(_, last)| offset - last >= spacing_bytes) {
            self.marks.push_back((index, offset));
        }
    }

    /// Forgets the entries before `first`.
    pub(super) fn begin_at(&mut self, first: LogIndex) {
        self.terms.drain(..position(&self.terms, first));
        self.marks.drain(..position(&self.marks, first));
    }

    pub(super) fn term(&self, index: LogIndex) -> Term {
        // The list is never empty here, because the log asks only about evicted entries.
        self.terms.get(position(&self.terms, index)).map_or(Term(0), |&(_, term)| term)
    }

    /// Returns the byte offset at which the entry at `index` begins. If that offset was not stored,
    /// returns the nearest stored offset before it.
    pub(super) fn offset(&self, index: LogIndex) -> u64 {
        self.marks.get(position(&self.marks, index)).map_or(0, |&(_, offset)| offset)
    }

    /// Returns the first entry that is known to begin at or after `offset`.
    pub(super) fn index_from(&self, offset: u64) -> Option<LogIndex> {
        self.marks.get(self.marks.partition_point(|&(_, at)| at < offset)).map(|&(index, _)| index)
    }
}

/// Returns the position of the last item at or before `index`.
fn position<T>(list: &VecDeque<(LogIndex, T)>, index: LogIndex) -> usize {
    list.partition_point(|&(first, _)| first <= index).saturating_sub(1)
}
