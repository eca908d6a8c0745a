//! The newest changes that fit into one response.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use bytes::Bytes;
use types::RevKey;

/// Limit for the keys in one response, in bytes.
const KEYS_MAX_BYTES: usize = 2 << 20;

/// Collects changes in any order, and keeps the newest.
pub(super) struct Page {
    limit: usize,
    /// The revision, the key, and whether the change is a delete. The oldest change is on top of the
    /// heap, so that it is dropped first.
    newest: BinaryHeap<Reverse<(RevKey, Bytes, bool)>>,
    key_bytes: usize,
    /// The newest change that was dropped because the response would be too large.
    dropped: Option<RevKey>,
}

impl Page {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, newest: BinaryHeap::new(), key_bytes: 0, dropped: None }
    }

    /// Adds a change, and drops the oldest changes that exceed the limits. Returns whether there
    /// was room for the added change.
    pub(super) fn add(&mut self, at: RevKey, key: &[u8], is_delete: bool) -> bool {
        // Once a change was dropped, an older change would leave a gap in the response.
        if Some(at) <= self.dropped {
            return false;
        }

        self.key_bytes += key.len();
        self.newest.push(Reverse((at, Bytes::copy_from_slice(key), is_delete)));

        while self.newest.len() > self.changes_max()
            && let Some(Reverse((oldest, key, _))) = self.newest.pop()
        {
            self.key_bytes -= key.len();
            self.dropped = Some(oldest);
        }

        Some(at) > self.dropped
    }

    /// Whether a change was dropped, so that the client needs another page.
    pub(super) fn has_overflowed(&self) -> bool {
        self.dropped.is_some()
    }

    /// Returns the changes, newest first.
    pub(super) fn into_changes(self) -> Vec<(RevKey, Bytes, bool)> {
        self.newest.into_sorted_vec().into_iter().map(|Reverse(change)| change).collect()
    }

    /// Returns how many changes may be kept. One change is kept even if its key alone is too large,
    /// so that a client that reads page by page makes progress.
    fn changes_max(&self) -> usize {
        if self.key_bytes > KEYS_MAX_BYTES { 1 } else { self.limit }
    }
}
