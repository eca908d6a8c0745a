//! Remembers the last watched write of each expiring key.
//!
//! Reads show only the current state. An instance can register again and stop between two of them,
//! and only its new lease tells that stop from an expiry.
//!
//! Invariants: a write is remembered only while a file has its key.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::store::Expiry;

/// What stays the same when an instance registers again.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Identity {
    Key(Bytes),
    /// go-zero names a key after its lease, so it returns under a new key with the same value.
    Value {
        parent: Bytes,
        value: Bytes,
    },
}

impl Identity {
    pub(super) fn of(key: &[u8], value: &[u8], expiry: Option<Expiry>) -> Self {
        // A slice would keep a whole response in memory.
        let copy = Bytes::copy_from_slice;
        match expiry {
            Some(Expiry::Lease(id)) if key.ends_with(id.to_string().as_bytes()) => {
                let parent = &key[..key.iter().rposition(|it| *it == b'/').unwrap_or(0)];
                Self::Value { parent: copy(parent), value: copy(value) }
            }
            _ => Self::Key(copy(key)),
        }
    }
}

/// A v3 put.
pub(super) struct Write {
    pub(super) revision: i64,
    pub(super) lease: Option<Arc<Expiry>>,
}

#[derive(Default)]
pub(super) struct Writes {
    last: BTreeMap<Arc<Identity>, Option<Write>>,
}

impl Writes {
    /// Tracks a key for as long as the result lives.
    pub(super) fn track(&mut self, identity: Identity) -> Arc<Identity> {
        if let Some((tracked, _)) = self.last.get_key_value(&identity) {
            return Arc::clone(tracked);
        }
        let tracked = Arc::new(identity);
        self.last.insert(Arc::clone(&tracked), None);
        tracked
    }

    /// Calls `write` only if the key is tracked.
    pub(super) fn record(&mut self, identity: &Identity, write: impl FnOnce() -> Write) {
        if let Some(last) = self.last.get_mut(identity) {
            *last = Some(write());
        }
    }

    pub(super) fn last(&self, identity: &Identity) -> Option<&Write> {
        self.last.get(identity)?.as_ref()
    }

    /// Forgets all writes, and keeps tracking their keys.
    pub(super) fn clear(&mut self) {
        self.last.values_mut().for_each(|last| *last = None);
    }

    /// Forgets the keys that no file has any more.
    pub(super) fn prune(&mut self) {
        self.last.retain(|identity, _| Arc::strong_count(identity) > 1);
    }
}
