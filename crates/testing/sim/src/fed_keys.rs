//! Keeps a copy of keys from a member's feed, as DNS does, and compares it with the store.
//!
//! Never:      influences the run. A read of the database could, so only members that keep all
//!             values in memory have a copy.

use std::collections::BTreeMap;
use std::sync::Arc;

use member::{Change, Feed, Shared};
use mvcc::kv::KvView;

use crate::Violation;

/// The keys of the clients, and the first key after them. Those of the lock stay outside.
const KEYS: (&[u8], &[u8]) = (b"key/", b"key0");
/// Runs of `Apply` between two updates of the copy, so that changes accumulate in the feed.
const RUNS_PER_LOOK: u64 = 3;

pub(crate) struct FedKeys {
    shared: Arc<Shared>,
    feed: Feed,
    /// The value and the lease of each key.
    copy: BTreeMap<Vec<u8>, (Vec<u8>, i64)>,
    runs: u64,
}

impl FedKeys {
    /// Returns `None` for every second member, and if values may be on disk.
    pub(crate) fn open(shared: &Arc<Shared>) -> Option<Self> {
        let is_chosen = shared.options.seed.is_multiple_of(2);
        (is_chosen && shared.options.store.memory_bytes == usize::MAX).then(|| Self {
            shared: Arc::clone(shared),
            feed: Feed::open(shared, vec![KEYS.0.to_vec()]),
            copy: BTreeMap::new(),
            runs: 0,
        })
    }

    /// Called after each run of `Apply`. Periodically updates the copy and compares it with the
    /// store.
    pub(crate) fn check(&mut self) -> Result<(), Violation> {
        self.runs += 1;
        if !self.runs.is_multiple_of(RUNS_PER_LOOK) {
            return Ok(());
        }
        let entry = |pair: KvView<'_>| (pair.key.to_vec(), (pair.value.to_vec(), pair.lease));
        let outcome = self.feed.catch_up(&mut |change| match change {
            Change::Clear => self.copy.clear(),
            Change::Put(pair) => self.copy.extend([entry(pair)]),
            Change::Delete(key) => drop(self.copy.remove(key)),
        });
        let mut stored = BTreeMap::new();
        self.shared.state.blocking_read().machine.store().scan_latest(
            KEYS.0,
            Some(KEYS.1),
            usize::MAX,
            |it| {
                let value = it.value().in_memory().unwrap_or_default();
                stored.extend([entry(KvView { value, ..it.without_value() })]);
            },
        );
        if outcome.is_ok() && self.copy == stored {
            return Ok(());
        }
        let (id, copy) = (self.shared.local, &self.copy);
        Err(Violation::new("feed", format!("{id} has {stored:?}, but fed {copy:?}: {outcome:?}")))
    }
}
