//! A map whose values exist only while they are in use.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

/// Values that several users share, by key. A value is dropped when its last user is done.
pub(super) struct InUse<K, V>(Mutex<BTreeMap<K, Entry<V>>>);

struct Entry<V> {
    value: Arc<V>,
    users: usize,
}

/// A user's access to a shared value. Dropping this ends the access.
pub(super) struct Use<'a, K: Ord, V> {
    table: &'a InUse<K, V>,
    key: K,
    value: Arc<V>,
}

impl<K, V> Default for InUse<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Ord + Copy, V> InUse<K, V> {
    /// Returns access to the value for a key, which is created for its first user. Returns `None`
    /// if the value already has `max` users.
    pub(super) fn enter(
        &self,
        key: K,
        max: usize,
        make: impl FnOnce() -> V,
    ) -> Option<Use<'_, K, V>> {
        let mut entries = self.lock();
        let entry =
            entries.entry(key).or_insert_with(|| Entry { value: Arc::new(make()), users: 0 });
        if entry.users >= max {
            return None;
        }

        entry.users += 1;
        Some(Use { table: self, key, value: Arc::clone(&entry.value) })
    }
}

impl<K, V> InUse<K, V> {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<K, Entry<V>>> {
        self.0.lock()
    }
}

impl<K: Ord, V> Deref for Use<'_, K, V> {
    type Target = V;

    fn deref(&self) -> &V {
        &self.value
    }
}

impl<K: Ord, V> Drop for Use<'_, K, V> {
    fn drop(&mut self) {
        let mut entries = self.table.lock();
        let Some(entry) = entries.get_mut(&self.key) else { return };
        entry.users -= 1;
        if entry.users == 0 {
            entries.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_removed_when_its_last_guard_is_dropped() {
        let table = InUse::<u8, u8>::default();
        let first = table.enter(1, 2, || 7);
        let second = table.enter(1, 2, || 8);
        assert_eq!(second.as_deref(), Some(&7));
        assert!(table.enter(1, 2, || 9).is_none());
        assert!(table.enter(2, 2, || 9).is_some());
        drop(first);
        assert_eq!(table.lock().len(), 1);
        drop(second);
        assert!(table.lock().is_empty());
        assert_eq!(table.enter(1, 2, || 9).as_deref(), Some(&9));
    }
}
