//! The table of leases.
//!
//! A delete of many keys takes effect at once, but detaches the keys from their leases later, in
//! steps. In between, the keys are *hidden*: they are still attached, but [`Table::keys`] omits
//! them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use types::{EtcdError, KeyRange, LeaseId, RangeSet};

/// The longest TTL that a client may request, in seconds.
pub const TTL_MAX_SECONDS: i64 = 9_000_000_000;

/// One lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lease {
    /// The granted TTL in seconds.
    pub ttl_seconds: i64,
    /// The remaining TTL in seconds at the last checkpoint, or 0 if the lease has no checkpoint.
    pub remaining_ttl_seconds: i64,
    /// For how long the checkpoint can be relied on.
    validity: Validity,
    keys: BTreeSet<Bytes>,
}

/// For how long a checkpoint can be relied on. A leader that does not see a checkpoint renews the
/// lease without clearing it. So a hidden checkpoint is valid only for the very next leader, which
/// writes it again if it has seen it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Validity {
    /// Every release obeys the checkpoint until an entry clears it.
    #[default]
    UntilCleared,
    /// A hidden checkpoint of the current term.
    ThroughNextTerm,
    /// A hidden checkpoint of the previous term.
    ThroughThisTerm,
}

impl Lease {
    pub(crate) fn has_checkpoint(&self) -> bool {
        self.remaining_ttl_seconds > 0
    }

    /// Whether the lease has a checkpoint that every release sees.
    #[must_use]
    pub fn has_visible_checkpoint(&self) -> bool {
        self.has_checkpoint() && self.validity == Validity::UntilCleared
    }
}

/// All leases by ID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    leases: BTreeMap<LeaseId, Lease>,
    /// The keys in these ranges are deleted, but not detached yet.
    hidden: RangeSet,
    /// The keys in the `hidden` ranges that were put and attached again after the delete. They are
    /// not hidden.
    recreated: BTreeSet<Bytes>,
}

impl Table {
    /// A table without leases.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Restores a stored lease without its keys; [`Table::attach`] adds them.
    pub fn restore(&mut self, id: LeaseId, ttl_seconds: i64, remaining_ttl_seconds: i64) {
        let lease = Lease { ttl_seconds, remaining_ttl_seconds, ..Lease::default() };
        self.leases.insert(id, lease);
    }

    /// Grants a lease and returns its TTL, which is at least `ttl_min_seconds`. Each member derives
    /// that minimum from its election timeout.
    ///
    /// # Errors
    ///
    /// In this order: `LeaseNotFound` for ID 0, `LeaseTTLTooLarge`, `LeaseExist`.
    pub fn grant(
        &mut self,
        id: LeaseId,
        ttl_seconds: i64,
        ttl_min_seconds: i64,
    ) -> Result<i64, EtcdError> {
        if id == LeaseId(0) {
            return Err(EtcdError::LeaseNotFound);
        }
        if ttl_seconds > TTL_MAX_SECONDS {
            return Err(EtcdError::LeaseTTLTooLarge);
        }
        if self.exists(id) {
            return Err(EtcdError::LeaseExist);
        }

        let ttl_seconds = ttl_seconds.max(ttl_min_seconds);
        let no_checkpoint = 0;
        self.restore(id, ttl_seconds, no_checkpoint);
        Ok(ttl_seconds)
    }

    /// Removes a lease and returns its keys, hidden ones included; the caller must delete them.
    ///
    /// # Errors
    ///
    /// If there is no such lease.
    pub fn revoke(&mut self, id: LeaseId) -> Result<BTreeSet<Bytes>, EtcdError> {
        Ok(self.leases.remove(&id).ok_or(EtcdError::LeaseNotFound)?.keys)
    }

    /// Whether the lease exists.
    #[must_use]
    pub fn exists(&self, id: LeaseId) -> bool {
        self.leases.contains_key(&id)
    }

    /// Attaches a key to a lease; returns `false` if there is no such lease.
    pub fn attach(&mut self, id: LeaseId, key: Bytes) -> bool {
        // The key was put again after a large delete, so its hidden range must not hide it.
        if self.hidden.contains(&key) && self.exists(id) {
            self.recreated.insert(key.clone());
        }

        let Some(lease) = self.leases.get_mut(&id) else { return false };
        lease.keys.insert(key);
        true
    }

    /// Detaches a key from a lease; returns `false` if there is no such lease.
    pub fn detach(&mut self, id: LeaseId, key: &[u8]) -> bool {
        let Some(lease) = self.leases.get_mut(&id) else { return false };
        lease.keys.remove(key);
        true
    }

    /// Applies the lease changes of a write, given as key, old lease and new lease, where 0 means
    /// none. Leases that no longer exist (they are being revoked) are skipped.
    pub fn reattach(&mut self, changes: &[(Bytes, LeaseId, LeaseId)]) {
        for (key, old, new) in changes {
            self.detach(*old, key);
            self.attach(*new, key.clone());
        }
    }

    /// Records the remaining TTL of a lease. Returns `false` if there is no such lease, which is
    /// not an error. A negative time stands for a hidden checkpoint of the opposite time.
    pub fn checkpoint(&mut self, id: LeaseId, remaining_ttl_seconds: i64) -> bool {
        let Some(lease) = self.leases.get_mut(&id) else { return false };
        let is_hidden = remaining_ttl_seconds < 0;
        lease.validity = if is_hidden { Validity::ThroughNextTerm } else { Validity::UntilCleared };
        lease.remaining_ttl_seconds = remaining_ttl_seconds.saturating_abs();
        true
    }

    /// Records that a term has begun, which drops the hidden checkpoints that the previous leader
    /// has not written again.
    pub fn term_began(&mut self) {
        for lease in self.leases.values_mut() {
            match lease.validity {
                Validity::UntilCleared => {}
                Validity::ThroughNextTerm => lease.validity = Validity::ThroughThisTerm,
                Validity::ThroughThisTerm => {
                    lease.validity = Validity::UntilCleared;
                    lease.remaining_ttl_seconds = 0;
                }
            }
        }
    }

    /// Returns a lease.
    #[must_use]
    pub fn get(&self, id: LeaseId) -> Option<&Lease> {
        self.leases.get(&id)
    }

    /// The keys of a lease in order; none if there is no such lease.
    pub fn keys(&self, id: LeaseId) -> impl Iterator<Item = &Bytes> {
        let attached = self.get(id).into_iter().flat_map(|lease| &lease.keys);
        attached.filter(|key| !self.hidden.contains(key) || self.recreated.contains(*key))
    }

    /// The number of keys that [`Table::revoke`] would return.
    #[must_use]
    pub fn attached(&self, id: LeaseId) -> usize {
        self.get(id).map_or(0, |lease| lease.keys.len())
    }

    /// Hides the keys that are in these ranges at the time of the call: [`Table::keys`] omits them.
    /// A key that is attached later is not hidden.
    pub fn hide(&mut self, ranges: impl Iterator<Item = KeyRange>) {
        let ranges: RangeSet = ranges.collect();
        // The new delete also covers the keys that were recreated after an earlier delete.
        self.recreated.retain(|key| !ranges.contains(key));
        self.hidden.add(ranges);
    }

    /// Undoes [`Table::hide`]. Call it once all hidden keys are detached.
    pub fn stop_hiding(&mut self) {
        self.hidden = RangeSet::default();
        self.recreated.clear();
    }

    /// All IDs in order.
    pub fn ids(&self) -> impl ExactSizeIterator<Item = LeaseId> {
        self.leases.keys().copied()
    }

    /// All leases in order of their IDs.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (LeaseId, &Lease)> {
        self.leases.iter().map(|(id, lease)| (*id, lease))
    }

    /// Returns the leases with a higher ID than `id` in ascending order, or all for `None`.
    pub fn after(&self, id: Option<LeaseId>) -> impl Iterator<Item = (LeaseId, &Lease)> {
        let from = id.map_or(Bound::Unbounded, Bound::Excluded);
        self.leases.range((from, Bound::Unbounded)).map(|(id, lease)| (*id, lease))
    }

    /// Asserts the invariants.
    ///
    /// # Panics
    ///
    /// If an invariant does not hold.
    pub fn check_invariants(&self) {
        let mut attached = BTreeSet::new();
        for (id, lease) in &self.leases {
            assert_ne!(*id, LeaseId(0), "lease without an ID");
            for key in &lease.keys {
                assert!(
                    attached.insert(key),
                    "key {key:?} of lease {id} is attached to another lease too"
                );
            }
        }
    }
}
