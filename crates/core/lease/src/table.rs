//! The table of leases.
//!
//! A delete of many keys takes effect at once, but detaches the keys from their leases later, in
//! steps. In between, the deleted keys are *hidden keys*: they are still attached, but
//! [`Table::keys`] omits them.
//!
//! A checkpoint that is *hidden from Go* has nothing to do with hidden keys. It is a lease's
//! remaining TTL that was logged in a form that Go's etcd ignores; see [`Table::checkpoint`].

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
    /// The lease's *checkpoint*: the remaining TTL in seconds that a leader has last written to the
    /// log, so that the next leader does not restart the full TTL. 0 if there is no checkpoint.
    pub remaining_ttl_seconds: i64,
    /// Whether the checkpoint was written in the previous term; see [`Table::term_began`].
    is_checkpoint_inherited: bool,
    /// See [`Lease::has_visible_checkpoint`].
    is_checkpoint_visible: bool,
    keys: BTreeSet<Bytes>,
}

impl Lease {
    pub(crate) fn has_checkpoint(&self) -> bool {
        self.remaining_ttl_seconds > 0
    }

    /// Whether the last checkpoint has the form that Go's etcd and etch 0.5 obey. Those releases
    /// keep a checkpoint until an entry clears it, so the result stays `true` after this member has
    /// dropped the checkpoint's time.
    #[must_use]
    pub fn has_visible_checkpoint(&self) -> bool {
        self.is_checkpoint_visible
    }
}

/// All leases by ID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    leases: BTreeMap<LeaseId, Lease>,
    /// The key ranges of large deletes that are not finished. The keys in these ranges are deleted,
    /// but might still be attached to their leases, so [`Table::keys`] omits them.
    hidden: RangeSet,
    /// The keys in the `hidden` ranges that were put and attached again after the delete. These
    /// keys exist, so [`Table::keys`] returns them.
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
        let is_checkpoint_visible = remaining_ttl_seconds > 0;
        let lease =
            Lease { ttl_seconds, remaining_ttl_seconds, is_checkpoint_visible, ..Lease::default() };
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

    /// Removes a lease and returns all keys that are attached to it, which the caller must delete.
    /// The result includes the keys that an unfinished large delete has not detached yet (see
    /// [`Table::hide`]).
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
        // The key lies in the range of a large delete that is not finished, but was put again after
        // that delete. Remember the key, or `keys` would omit it as deleted.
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

    /// Detaches all keys, to free their memory before the table is replaced.
    pub fn detach_all(&mut self) {
        self.leases.values_mut().for_each(|lease| lease.keys.clear());
    }

    /// Applies the lease changes of a write, given as key, old lease and new lease, where 0 means
    /// none. Leases that no longer exist (they are being revoked) are skipped.
    pub fn reattach(&mut self, changes: &[(Bytes, LeaseId, LeaseId)]) {
        for (key, old, new) in changes {
            self.detach(*old, key);
            self.attach(*new, key.clone());
        }
    }

    /// Records a *checkpoint*: the remaining TTL of a lease, from which the next leader continues.
    /// Returns `false` if there is no such lease, which is not an error.
    ///
    /// A value of 0 clears the checkpoint. A negative value is a checkpoint that is *hidden from
    /// Go*: -9 means that 9 seconds remain, but Go's etcd ignores negative values.
    pub fn checkpoint(&mut self, id: LeaseId, remaining_ttl_seconds: i64) -> bool {
        let Some(lease) = self.leases.get_mut(&id) else { return false };
        lease.remaining_ttl_seconds = remaining_ttl_seconds.saturating_abs();
        lease.is_checkpoint_inherited = false;
        lease.is_checkpoint_visible = remaining_ttl_seconds > 0;
        true
    }

    /// Records that a term has begun, and drops the checkpoints from before the previous term.
    ///
    /// The previous leader might not have known such a checkpoint, because it runs another release
    /// or was restarted. That leader may then have renewed the lease without clearing the
    /// checkpoint, and continuing from the recorded time would expire a live lease. An etch leader
    /// that does know a checkpoint writes it again at the start of its term.
    pub fn term_began(&mut self) {
        for lease in self.leases.values_mut() {
            if lease.is_checkpoint_inherited {
                lease.remaining_ttl_seconds = 0;
            }
            lease.is_checkpoint_inherited = lease.has_checkpoint();
        }
    }

    /// Drops the times of all checkpoints, so that the next leader gives each lease its whole TTL.
    pub fn drop_checkpoints(&mut self) {
        for lease in self.leases.values_mut() {
            lease.remaining_ttl_seconds = 0;
            lease.is_checkpoint_inherited = false;
        }
    }

    /// Returns a lease.
    #[must_use]
    pub fn get(&self, id: LeaseId) -> Option<&Lease> {
        self.leases.get(&id)
    }

    /// The keys of a lease in order; none if there is no such lease. Omits the keys that a large
    /// delete has deleted but not detached yet (see [`Table::hide`]).
    pub fn keys(&self, id: LeaseId) -> impl Iterator<Item = &Bytes> {
        self.keys_from(id, &[])
    }

    /// Like [`Table::keys`], from the key `first` on.
    pub fn keys_from(&self, id: LeaseId, first: &[u8]) -> impl Iterator<Item = &Bytes> + use<'_> {
        let range = (Bound::Included(first), Bound::Unbounded);
        let attached = self.get(id).map(|lease| lease.keys.range::<[u8], _>(range));
        let attached = attached.into_iter().flatten();
        attached.filter(|key| !self.hidden.contains(key) || self.recreated.contains(*key))
    }

    /// The number of keys that [`Table::revoke`] would return.
    #[must_use]
    pub fn attached(&self, id: LeaseId) -> usize {
        self.get(id).map_or(0, |lease| lease.keys.len())
    }

    /// Makes [`Table::keys`] omit the keys that are in these ranges at the time of the call. A
    /// large delete calls this, because its keys must disappear at once, but are detached from
    /// their leases only later, in steps. A key that is attached after the call is not omitted.
    pub fn hide(&mut self, ranges: impl Iterator<Item = KeyRange>) {
        let ranges: RangeSet = ranges.collect();
        // The new delete also covers the keys that were recreated after an earlier delete.
        self.recreated.retain(|key| !ranges.contains(key));
        self.hidden.add(ranges);
    }

    /// Undoes [`Table::hide`]. Call this after the large deletes have detached all their keys.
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
