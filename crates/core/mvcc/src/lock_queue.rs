//! The wait queue of a lock or an election: the keys under `NAME/`, in creation order.
//!
//! Source:     etcd's v3 API.

use bytes::Bytes;
use proto::etcdserverpb::RangeRequest;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use types::{KeyRange, Revision};

use crate::kv::{KvView, Pair};
use crate::watch::WatchSpec;

/// Where a contender is in its queue.
#[derive(Debug)]
pub enum Place {
    /// It holds the lock.
    First,
    /// It is waiting, and must check again when one of these watchers gets an event.
    Behind(Vec<WatchSpec>),
    /// Its key was deleted, usually because its lease expired or was revoked.
    Lost,
}

/// Returns the request for the oldest key in the queue of `name`.
#[must_use]
pub fn first_of(name: &[u8]) -> RangeRequest {
    RangeRequest {
        key: [name, b"/"].concat().into(),
        // This is the byte after the slash.
        range_end: [name, b"0"].concat().into(),
        sort_target: SortTarget::Create.into(),
        sort_order: SortOrder::Ascend.into(),
        limit: 1,
        ..RangeRequest::default()
    }
}

/// Returns the request for the two newest keys of a queue that were created at or before
/// `max_create_revision`. Given the create revision of a contender's key, these are that key and
/// its predecessor. `queue` is from [`first_of`].
#[must_use]
pub fn last_two(queue: &RangeRequest, max_create_revision: Revision) -> RangeRequest {
    let sort_order = SortOrder::Descend.into();
    RangeRequest {
        max_create_revision: max_create_revision.0,
        sort_order,
        limit: 2,
        ..queue.clone()
    }
}

/// Returns the position of the contender with the key `own`, given the response to [`last_two`].
#[must_use]
pub fn place(own: &[u8], found: &[Pair]) -> Place {
    let keys = || found.iter().map(|pair| KvView::parse(pair).unwrap_or_default().key);
    if !keys().any(|key| key == own) {
        return Place::Lost;
    }
    if keys().all(|key| key == own) {
        return Place::First;
    }

    // The contender moves up when its predecessor is deleted. It also watches its own key, so that
    // it notices when it loses its position.
    let deletion = |key| WatchSpec {
        range: KeyRange::One(Bytes::copy_from_slice(key)),
        no_put: true,
        no_delete: false,
        prev_kv: false,
        progress_notify: false,
    };
    Place::Behind(keys().map(deletion).collect())
}
