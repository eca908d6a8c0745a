//! Tracks which watchers of a stream allow their responses to be split into fragments.
//!
//! The option arrives with the create request, but the watcher's ID may be known only from the
//! response. Each create request gets exactly one such response, in order, so a queue matches them.

use std::collections::{BTreeSet, VecDeque};

use proto::etcdserverpb::WatchResponse;

/// The `fragment` options of the watchers of one stream.
pub(super) struct Fragments {
    /// The option of each create request that has no response yet, oldest first.
    pending: VecDeque<bool>,
    /// IDs of the watchers whose responses may be split.
    watchers: BTreeSet<i64>,
    /// A response of this many bytes or more is split.
    limit_bytes: usize,
}

impl Fragments {
    pub(super) fn new(limit_bytes: usize) -> Self {
        Self { pending: VecDeque::new(), watchers: BTreeSet::new(), limit_bytes }
    }

    /// Must be called for each create request, even if it is refused.
    pub(super) fn note_request(&mut self, allows_fragments: bool) {
        self.pending.push_back(allows_fragments);
    }

    /// Must be called for each response without events, in order.
    pub(super) fn note_response(&mut self, response: &WatchResponse) {
        // A refusal is both `created` and `canceled`. It uses up its request, but adds no watcher.
        if response.created {
            let allows_fragments = self.pending.pop_front() == Some(true);
            if allows_fragments && !response.canceled {
                self.watchers.insert(response.watch_id);
            }
        }

        if response.canceled {
            self.watchers.remove(&response.watch_id);
        }
    }

    /// Returns the size from which a watcher's responses are split, or `None` if they never are.
    #[inline]
    pub(super) fn limit_bytes(&self, id: i64) -> Option<usize> {
        self.watchers.contains(&id).then_some(self.limit_bytes)
    }
}
