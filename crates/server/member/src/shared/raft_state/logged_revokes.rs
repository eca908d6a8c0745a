//! The lease revocations that are in a leader's log, but may not be applied yet.
//!
//! A follower with a faster disk applies and acknowledges a revocation before the leader does. The
//! leader must not renew that lease in between.
//!
//! Invariants: a revocation is recorded before it can be committed. Those of earlier terms are not
//!             needed, because a leader renews nothing until it has applied them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use prost::Message as _;
use proto::entry::delimited_fields;
use proto::etcdserverpb::LeaseRevokeRequest;
use proto::raftpb::Entry;
use types::{LeaseId, LogIndex};

/// Field number of `InternalRaftRequest::lease_revoke`.
const LEASE_REVOKE: u32 = 9;

/// The index of each lease's last revocation. Raft limits the number of unapplied entries.
#[derive(Default)]
pub(crate) struct LoggedRevokes(Mutex<BTreeMap<LeaseId, LogIndex>>);

impl LoggedRevokes {
    pub(crate) fn appended(&self, entries: &[Entry]) {
        for entry in entries {
            let field = delimited_fields(&entry.data).find(|(number, _)| *number == LEASE_REVOKE);
            if let Some(Ok(request)) = field.map(|(_, data)| LeaseRevokeRequest::decode(data)) {
                self.lock().insert(LeaseId(request.id), LogIndex(entry.index));
            }
        }
    }

    /// Forgets the revocations up to `index`.
    pub(crate) fn applied(&self, index: LogIndex) {
        self.lock().retain(|_, revoked_at| *revoked_at > index);
    }

    pub(crate) fn clear(&self) {
        self.lock().clear();
    }

    /// Whether an entry after `applied` revokes the lease.
    pub(crate) fn is_pending(&self, id: LeaseId, applied: LogIndex) -> bool {
        self.lock().get(&id).is_some_and(|revoked_at| *revoked_at > applied)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<LeaseId, LogIndex>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
