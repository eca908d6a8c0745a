//! The lease grants and revocations that are in a leader's log, but might not be applied yet.
//!
//! A faster follower may apply such an entry, and respond to its client, before the leader has
//! applied it. If the client then renews its new lease, the leader must not respond "not found".
//! Likewise, the leader must not renew a lease whose revocation a client has seen succeed.
//!
//! Invariants: an entry is recorded here before it can be committed. Entries of earlier terms need
//!             not be recorded, because a leader renews no lease until it has applied them.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use prost::Message as _;
use proto::entry::delimited_fields;
use proto::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use proto::raftpb::Entry;
use types::{LeaseId, LogIndex};

/// Field number of `InternalRaftRequest::lease_grant`.
const LEASE_GRANT: u32 = 8;
/// Field number of `InternalRaftRequest::lease_revoke`.
const LEASE_REVOKE: u32 = 9;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LeaseChange {
    Grant(LeaseId),
    Revoke(LeaseId),
}

impl LeaseChange {
    /// Returns the grant or revocation in an entry. `None` for any other request, for an empty
    /// entry, and for a request that cannot be decoded. None of these changes which leases exist.
    fn of(entry: &Entry) -> Option<Self> {
        delimited_fields(&entry.data).find_map(|(number, data)| match number {
            LEASE_GRANT => Some(Self::Grant(LeaseId(LeaseGrantRequest::decode(data).ok()?.id))),
            LEASE_REVOKE => Some(Self::Revoke(LeaseId(LeaseRevokeRequest::decode(data).ok()?.id))),
            _ => None,
        })
    }
}

/// The lease grants and revocations that this leader has appended to its log, but might not have
/// applied yet. Each is mapped to the index of the last entry that contains it. The map needs no
/// size limit, because raft limits the number of unapplied entries.
#[derive(Default)]
pub(crate) struct LoggedLeases(Mutex<BTreeMap<LeaseChange, LogIndex>>);

impl LoggedLeases {
    pub(crate) fn appended(&self, entries: &[Entry]) {
        for entry in entries {
            if let Some(change) = LeaseChange::of(entry) {
                self.0.lock().insert(change, LogIndex(entry.index));
            }
        }
    }

    /// Forgets the entries up to `index`.
    pub(crate) fn applied(&self, index: LogIndex) {
        self.0.lock().retain(|_, logged_at| *logged_at > index);
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    /// Whether the log has this grant or revocation at an index above `applied`.
    pub(crate) fn is_pending(&self, change: LeaseChange, applied: LogIndex) -> bool {
        self.0.lock().get(&change).is_some_and(|logged_at| *logged_at > applied)
    }
}
