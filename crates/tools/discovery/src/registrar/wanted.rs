//! The entries that the caller wants, by owner.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::entry::{Entry, Store};

/// Maximum size of the key and value of an entry together.
const ENTRY_MAX_BYTES: usize = 16 << 10;
/// Maximum number of entries of one registrar.
const ENTRIES_MAX: usize = 100_000;

/// Why a registrar rejects entries.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LimitError {
    /// One entry has this many bytes.
    #[error("an entry is {0} bytes; the limit for key and value together is {ENTRY_MAX_BYTES}")]
    Entry(usize),
    /// The registrar would have too many entries.
    #[error("one process cannot register more than {ENTRIES_MAX} entries")]
    Count,
}

/// What one key of one store should hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Want {
    pub(super) value: String,
    /// When the entry expires, if it has been abandoned.
    pub(super) ends_at: Option<Instant>,
    /// Whether the store may reject the entry without causing an error.
    pub(super) is_optional: bool,
    /// Whether the key gets no lease.
    pub(super) is_permanent: bool,
}

#[derive(Default)]
pub(super) struct Wanted {
    owners: BTreeMap<String, Owner>,
    entry_count: usize,
    /// Grows with each change.
    version: u64,
    /// The version at which a resync was last asked for.
    resync_version: u64,
}

struct Owner {
    entries: Vec<Entry>,
    version: u64,
    ends_at: Option<Instant>,
}

impl Wanted {
    pub(super) fn version(&self) -> u64 {
        self.version
    }

    pub(super) fn resync_version(&self) -> u64 {
        self.resync_version
    }

    /// Returns whether anything has changed, as do `remove` and `abandon`.
    pub(super) fn set(&mut self, owner: &str, entries: Vec<Entry>) -> Result<bool, LimitError> {
        let mut sizes = entries.iter().map(|entry| entry.key.len() + entry.value.len());
        if let Some(bytes) = sizes.find(|bytes| *bytes > ENTRY_MAX_BYTES) {
            return Err(LimitError::Entry(bytes));
        }
        if entries.is_empty() {
            return Ok(self.remove(owner));
        }
        let old = self.owners.get(owner);
        if old.is_some_and(|old| old.ends_at.is_none() && old.entries == entries) {
            return Ok(false);
        }
        let count = self.entry_count - old.map_or(0, |old| old.entries.len()) + entries.len();
        if count > ENTRIES_MAX {
            return Err(LimitError::Count);
        }
        self.entry_count = count;
        self.version += 1;
        let new = Owner { entries, version: self.version, ends_at: None };
        self.owners.insert(owner.to_owned(), new);
        Ok(true)
    }

    pub(super) fn remove(&mut self, owner: &str) -> bool {
        let Some(old) = self.owners.remove(owner) else { return false };
        self.entry_count -= old.entries.len();
        self.version += 1;
        true
    }

    pub(super) fn abandon(&mut self, owner: &str, now: Instant, ttl: Duration) -> bool {
        let Some(owner) = self.owners.get_mut(owner).filter(|it| it.ends_at.is_none()) else {
            return false;
        };
        owner.ends_at = Some(now + ttl);
        // Callers never remove abandoned owners, so prune the expired ones here.
        self.owners.retain(|_, owner| owner.is_alive(now));
        self.entry_count = self.owners.values().map(|owner| owner.entries.len()).sum();
        self.version += 1;
        true
    }

    pub(super) fn resync(&mut self) {
        self.version += 1;
        self.resync_version = self.version;
    }

    pub(super) fn clear(&mut self) {
        *self = Self { version: self.version + 1, ..Self::default() };
    }

    /// The keys of the store `V2` or `V3`.
    pub(super) fn keys(&self, store: Store, now: Instant) -> BTreeMap<String, Want> {
        let mut owners: Vec<&Owner> = self.owners.values().filter(|it| it.is_alive(now)).collect();
        owners.sort_by_key(|owner| (owner.ends_at.is_none(), owner.version));
        let mut keys = BTreeMap::new();
        for Owner { entries, ends_at, .. } in owners {
            for entry in entries {
                let is_optional = match (entry.store, store) {
                    (Store::V2, Store::V2) | (Store::V3 | Store::Both, Store::V3) => false,
                    (Store::Both, Store::V2) | (Store::Optional | Store::Permanent, Store::V3) => {
                        true
                    }
                    _ => continue,
                };
                let is_permanent = entry.store == Store::Permanent;
                let want = Want {
                    value: entry.value.clone(),
                    ends_at: *ends_at,
                    is_optional,
                    is_permanent,
                };
                keys.insert(entry.key.clone(), want);
            }
        }
        keys
    }
}

impl Owner {
    fn is_alive(&self, now: Instant) -> bool {
        self.ends_at.is_none_or(|end| now < end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(key: &str, value: &str, store: Store) -> Entry {
        Entry { key: key.into(), value: value.into(), store }
    }

    fn shown(wanted: &Wanted, store: Store, now: Instant) -> String {
        let keys = wanted.keys(store, now);
        keys.iter().map(|(key, want)| format!("{key}={} ", want.value)).collect()
    }

    #[test]
    fn a_shared_key_gets_the_value_of_its_newest_active_owner() {
        let (mut wanted, now, ttl) = (Wanted::default(), Instant::now(), Duration::from_secs(9));
        let first = vec![entry("k", "1", Store::Both), entry("old", "1", Store::V2)];
        assert_eq!(wanted.set("z", first.clone()), Ok(true));
        assert_eq!(wanted.set("a", vec![entry("k", "2", Store::V3)]), Ok(true));
        assert_eq!(wanted.set("z", first), Ok(false));
        assert_eq!(shown(&wanted, Store::V3, now), "k=2 ");
        assert_eq!(shown(&wanted, Store::V2, now), "k=1 old=1 ");
        assert!(wanted.abandon("a", now, ttl));
        assert_eq!(shown(&wanted, Store::V3, now), "k=1 ");
        assert!(wanted.remove("z"));
        assert_eq!(shown(&wanted, Store::V3, now + ttl / 2), "k=2 ");
        assert_eq!(shown(&wanted, Store::V3, now + ttl), "");
    }

    #[test]
    fn entries_beyond_the_size_or_count_limit_are_refused_without_changes() {
        let mut wanted = Wanted::default();
        let large = entry("k", &"v".repeat(ENTRY_MAX_BYTES), Store::V3);
        assert_eq!(wanted.set("a", vec![large]), Err(LimitError::Entry(ENTRY_MAX_BYTES + 1)));
        let small = entry("k", "v", Store::V3);
        assert_eq!(wanted.set("a", vec![small.clone(); ENTRIES_MAX]), Ok(true));
        assert_eq!(wanted.set("b", vec![small.clone()]), Err(LimitError::Count));
        assert_eq!(wanted.version(), 1);
        assert_eq!(wanted.set("a", Vec::new()), Ok(true));
        assert_eq!(wanted.set("b", vec![small]), Ok(true));
    }
}
