//! Shares an expensive object between tests that run at the same time.
//!
//! Owns:       a weak reference to the object. The tests that use the object own it.
//! Never:      keeps the object after its last test. A plain `static` would never be dropped, so
//!             its processes would continue to run.
//! Invariants: there is never more than one object at a time.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// Access to an object that several tests share. Put this value into a `static`.
#[derive(Debug)]
pub struct Shared<T> {
    slot: Mutex<Weak<T>>,
}

impl<T> Shared<T> {
    /// Creates a `Shared` that contains no object yet.
    #[must_use]
    pub const fn new() -> Self {
        Self { slot: Mutex::new(Weak::new()) }
    }

    /// Returns the shared object if other tests are using it. Otherwise, creates a new one with
    /// `make`.
    pub fn get(&self, make: impl FnOnce() -> T) -> Arc<T> {
        // Another test may have made the object, in the network of the set-up.
        crate::Setup::current();

        let mut slot = self.slot.lock();
        if let Some(found) = slot.upgrade() {
            return found;
        }
        let made = Arc::new(make());
        *slot = Arc::downgrade(&made);
        made
    }
}

impl<T> Default for Shared<T> {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shared_object_is_reused_until_its_last_user_drops_it() {
        static NUMBER: Shared<u32> = Shared::new();
        let first = NUMBER.get(|| 1);
        assert_eq!(*NUMBER.get(|| 2), 1);
        drop(first);
        assert_eq!(*NUMBER.get(|| 3), 3);
    }
}
