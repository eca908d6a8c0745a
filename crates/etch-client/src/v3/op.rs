//! Requests for the common cases. Set further fields with `..`:
//!
//! ```
//! use etch_client::{etcdserverpb::RangeRequest, op};
//! let request = RangeRequest { keys_only: true, ..op::get_prefix("jobs/") };
//! assert_eq!(request.range_end, "jobs0");
//! ```

use bytes::Bytes;

use super::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, WatchCreateRequest};
use super::prefix_end;

/// Reads one key.
pub fn get(key: impl AsRef<[u8]>) -> RangeRequest {
    RangeRequest { key: owned(key), ..RangeRequest::default() }
}

/// Reads all keys with a prefix; an empty prefix means all keys.
pub fn get_prefix(prefix: impl AsRef<[u8]>) -> RangeRequest {
    let prefix = prefix.as_ref();

    // A request needs a key, so the range of all keys begins at the smallest one.
    let first = if prefix.is_empty() { &[0] } else { prefix };
    RangeRequest { range_end: prefix_end(prefix).into(), ..get(first) }
}

/// Writes one key.
pub fn put(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> PutRequest {
    PutRequest { key: owned(key), value: owned(value), ..PutRequest::default() }
}

/// Writes a key that is deleted when its lease expires.
pub fn put_leased(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>, lease: i64) -> PutRequest {
    PutRequest { lease, ..put(key, value) }
}

/// Deletes one key.
pub fn delete(key: impl AsRef<[u8]>) -> DeleteRangeRequest {
    DeleteRangeRequest { key: owned(key), ..DeleteRangeRequest::default() }
}

/// Deletes all keys with a prefix; an empty prefix means all keys.
pub fn delete_prefix(prefix: impl AsRef<[u8]>) -> DeleteRangeRequest {
    let RangeRequest { key, range_end, .. } = get_prefix(prefix);
    DeleteRangeRequest { range_end, ..delete(key) }
}

/// Watches one key from `start_revision` on; 0 means from when the watch is first polled.
pub fn watch(key: impl AsRef<[u8]>, start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest { key: owned(key), start_revision, ..WatchCreateRequest::default() }
}

/// Like [`watch`], for all keys with a prefix.
pub fn watch_prefix(prefix: impl AsRef<[u8]>, start_revision: i64) -> WatchCreateRequest {
    let RangeRequest { key, range_end, .. } = get_prefix(prefix);
    WatchCreateRequest { range_end, ..watch(key, start_revision) }
}

pub(super) fn owned(bytes: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(bytes.as_ref())
}
