//! Counts the watchers of one stream towards their client's share.

use std::collections::{BTreeMap, VecDeque};

use runtime::WatchItem;
use shares::{Client, Grant, Resource};
use types::{EtcdError, limits};

/// The charge for a watcher whose range has at most [`RANGE_INCLUDED_BYTES`].
const WATCHER_BYTES: usize = 256;
/// Each further byte of a watcher's key and range end is charged in addition.
const RANGE_INCLUDED_BYTES: usize = 192;

/// The memory of the watchers of one stream. A watcher counts until it is cancelled. As in etcd, a
/// watcher that a compaction has ended keeps its ID until then.
#[derive(Default)]
pub(super) struct WatcherMemory {
    grant: Option<Grant>,
    /// The cost of each request whose response is still queued; 0 if it was rejected.
    outstanding: VecDeque<usize>,
    /// The cost of the watchers with long keys, by ID. All others cost [`WATCHER_BYTES`].
    large: BTreeMap<i64, usize>,
}

impl WatcherMemory {
    /// Charges the client for a new watcher. Must be called for each create request.
    pub(super) fn reserve(&mut self, client: &Client, range_bytes: usize) -> Result<(), EtcdError> {
        // The first watcher also pays for the stream itself.
        let cost = WATCHER_BYTES + range_bytes.saturating_sub(RANGE_INCLUDED_BYTES);
        let stream_cost = if self.grant.is_none() { limits::WATCH_STREAM_COST_BYTES } else { 0 };
        let more = client.acquire_now(Resource::WatchMemory, stream_cost + cost);

        // A rejected request gets a response too, which `follow` must find an entry for.
        self.outstanding.push_back(if more.is_ok() { cost } else { 0 });

        let more = more?;
        match &mut self.grant {
            Some(grant) => grant.merge(more),
            None => self.grant = Some(more),
        }
        Ok(())
    }

    /// Releases the memory of refused and cancelled watchers. Must be called for each item of the
    /// stream, in order.
    #[inline]
    pub(super) fn follow(&mut self, item: &WatchItem) {
        let freed = match item {
            // The watcher's ID is known only now.
            WatchItem::Created { id, .. } => {
                let cost = self.outstanding.pop_front().unwrap_or(0);
                if cost > WATCHER_BYTES {
                    self.large.insert(*id, cost);
                }
                return;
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

        if let Some(grant) = &mut self.grant {
            grant.release(freed);
        }
    }
}
