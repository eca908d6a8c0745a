//! The memory that the keys need, and the writes that add to it.
//!
//! Owns:       nothing.
//! Uses:       the estimates of `mvcc` and `v2store`.
//! Never:      affects the result of an entry. Members have different limits, so writes are refused
//!             before they are proposed.
//! Source:     docs/decisions/0083-keys-have-a-memory-limit.md.

use bytes::Bytes;
use proto::etcdserverpb::TxnRequest;
use proto::v2_request::V2Request;

use crate::contract::Settings;
use crate::large_delete::add_put_keys;
use crate::machine::Machine;

/// The memory of a lease without its keys: its entry in the table, and its deadline on the leader.
const LEASE_BYTES: usize = 400;
/// The newest v2 events may take 1/32 of the keys' memory. A snapshot has them too, as JSON that
/// can be six times as large.
const RECENT_V2_DIVISOR: usize = 32;

/// What a write may add to the memory of the keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Addition {
    /// Revisions of these v3 keys, which may not exist yet.
    Puts(Vec<Bytes>),
    /// A lease.
    Lease,
    /// A value for the v2 node at this path, which may not exist yet.
    V2Put(String),
    /// A v2 node with a generated name.
    V2Post,
}

impl Addition {
    /// Returns the puts of both branches of a transaction, or `None` if it has no put.
    #[must_use]
    pub fn of_txn(txn: &TxnRequest) -> Option<Self> {
        let mut keys = Vec::new();
        add_put_keys(txn, &mut keys);
        (!keys.is_empty()).then_some(Self::Puts(keys))
    }

    /// Returns `None` for reads, deletes and renewals, and for changes of users and members.
    #[must_use]
    pub fn of_v2(request: &V2Request) -> Option<Self> {
        if !request.path.starts_with(v2store::path::KEYS) {
            return None;
        }

        // With `prevExist=false`, a refresh creates its key.
        let is_renewal = request.refresh == Some(true) && request.prev_exist != Some(false);
        match request.method.as_str() {
            "PUT" if is_renewal => None,
            "PUT" => Some(Self::V2Put(request.path.clone())),
            "POST" => Some(Self::V2Post),
            _ => None,
        }
    }
}

/// Returns the limit for the v2 events in memory. No client can delete events, so they give way
/// like v3 values instead of counting as keys. Watchers find the others in the database.
pub(crate) fn recent_v2_bytes_max(settings: &Settings) -> usize {
    settings.store.total_bytes / RECENT_V2_DIVISOR
}

impl Machine {
    /// Estimates the memory that only deletes and compactions can free: the v3 keys with their
    /// revisions, the leases, and the v2 tree. v3 values do not count, because they give way.
    #[must_use]
    pub fn key_bytes(&self) -> usize {
        let leases = self.leases().ids().len();
        self.kv.index_bytes() + leases * LEASE_BYTES + self.v2.tree_bytes()
    }

    /// Makes v3 values give way to the v2 tree, as they do to v3 keys. Visits at most `keys_max`
    /// keys.
    #[inline]
    pub(crate) fn make_room_for_v2(&mut self, keys_max: usize) {
        // The allocator keeps the memory of scattered values until nearly all of them are gone. The
        // tree counts twice, so that this happens well before the tree has reached its limit.
        let limits = self.settings.store;
        let total_bytes = limits.total_bytes.saturating_sub(2 * self.v2.tree_bytes());
        self.kv.shrink_to(mvcc::Limits { total_bytes, ..limits }, keys_max);
    }

    /// Whether a write may create a key that does not exist now.
    #[must_use]
    pub fn creates_key(&self, addition: &Addition) -> bool {
        match addition {
            Addition::Puts(keys) => keys.iter().any(|key| self.kv.latest(key).is_none()),
            // A client may need a new lease to write an existing key again.
            Addition::Lease => false,
            Addition::V2Put(path) => !self.v2.exists(path),
            Addition::V2Post => true,
        }
    }
}
