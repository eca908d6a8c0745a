//! The wait queue of a lock or an election: the keys under `NAME/`, in creation order.
//!
//! Source:     etcd's v3 API.

use bytes::Bytes;
use proto::etcdserverpb::RangeRequest;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use types::{KeyRange, Revision};

use crate::kv::{KvView, Pair};
use crate::watch::WatchSpec;

/// The position of a *contender* (a client that wants a lock or is a candidate in an election) in
/// the wait queue. Each contender has one key in the queue, and the oldest key wins.
#[derive(Debug)]
pub enum Place {
    /// The contender's key is the oldest, so the contender holds the lock or leads the election.
    First,
    /// The contender must wait. It should start these watches, and check its position again when
    /// one of them reports an event.
    Behind(Vec<WatchSpec>),
    /// The contender's key was deleted, usually because the key's lease expired or was revoked. A
    /// key that was put again afterwards is lost too, because it has a later create revision.
    Lost,
}

/// Returns the request for the oldest key in the queue of `name`.
#[must_use]
pub fn first_of(name: &[u8]) -> RangeRequest {
    RangeRequest {
        key: [name, b"/"].concat().into(),
        // `0` follows `/` in ASCII, so the range covers exactly the keys with the prefix `NAME/`.
        range_end: [name, b"0"].concat().into(),
        sort_target: SortTarget::Create.into(),
        sort_order: SortOrder::Ascend.into(),
        limit: 1,
        ..RangeRequest::default()
    }
}

/// Returns the request for the two newest keys of a queue that were created at or before
/// `max_create_revision`. `queue` must be a result of [`first_of`].
///
/// A waiting client passes the create revision of its own key, and gets that key and the key
/// directly ahead of it in the queue.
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

/// Returns the position in the queue of the client whose key is `own`. `found` must be the pairs
/// that the request from [`last_two`] has returned.
#[must_use]
pub fn place(own: &[u8], found: &[Pair]) -> Place {
    let keys = || found.iter().map(|pair| KvView::parse(pair).unwrap_or_default().key);
    if !keys().any(|key| key == own) {
        return Place::Lost;
    }
    if keys().all(|key| key == own) {
        return Place::First;
    }

    // `found` has the client's own key and the key directly ahead of it, and both are watched. If
    // the key ahead is deleted, the client may have become first. If its own key is deleted, the
    // client has dropped out of the queue and must stop waiting.
    let deletion = |key| WatchSpec {
        range: KeyRange::One(Bytes::copy_from_slice(key)),
        no_put: true,
        no_delete: false,
        prev_kv: false,
        progress_notify: false,
    };
    Place::Behind(keys().map(deletion).collect())
}
