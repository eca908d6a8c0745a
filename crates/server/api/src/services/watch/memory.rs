//! Counts the watchers of one stream towards their client's share.

use std::collections::{BTreeMap, VecDeque};

use runtime::WatchItem;
use shares::{Client, Grant, Resource};
use types::{EtcdError, limits};

/// The charge for a watcher whose range has at most [`RANGE_INCLUDED_BYTES`].
const WATCHER_BYTES: usize = 256;
const RANGE_INCLUDED_BYTES: usize = 192;

/// A watcher counts until it is cancelled. As in etcd, one that a compaction has ended keeps its ID
/// until then.
#[derive(Default)]
pub(super) struct WatchMemory {
    grant: Option<Grant>,
    /// The cost of each request whose response is still queued; 0 if it was rejected.
    outstanding: VecDeque<usize>,
    /// The cost of the watchers with long keys, by ID.
    large: BTreeMap<i64, usize>,
}

impl WatchMemory {
    /// Must be called for each create request.
    pub(super) fn reserve(&mut self, client: &Client, range_bytes: usize) -> Result<(), EtcdError> {
        let cost = WATCHER_BYTES + range_bytes.saturating_sub(RANGE_INCLUDED_BYTES);
        let stream = if self.grant.is_none() { limits::WATCH_STREAM_COST_BYTES } else { 0 };
        let more = client.acquire_now(Resource::WatchMemory, stream + cost);
        self.outstanding.push_back(if more.is_ok() { cost } else { 0 });
        match &mut self.grant {
            Some(grant) => grant.merge(more?),
            None => self.grant = Some(more?),
        }
        Ok(())
    }

    /// Must be called for each item of the stream, in order.
    #[inline]
    pub(super) fn follow(&mut self, item: &WatchItem) {
        let freed = match item {
            WatchItem::Created { id, .. } => {
                let cost = self.outstanding.pop_front().filter(|cost| *cost > WATCHER_BYTES);
                return self.large.extend(cost.map(|cost| (*id, cost)));
            }
            WatchItem::Refused { .. } => self.outstanding.pop_front().unwrap_or(0),
            WatchItem::Canceled { id, .. } => self.large.remove(id).unwrap_or(WATCHER_BYTES),
            WatchItem::Compacted { .. }
            | WatchItem::TooLarge { .. }
            | WatchItem::Events { .. }
            | WatchItem::Progress { .. } => {
                return;
            }
        };
        self.grant.iter_mut().for_each(|grant| grant.release(freed));
    }
}
