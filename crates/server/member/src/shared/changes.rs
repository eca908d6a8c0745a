//! Tells the `Duties` step that the replicated state or the size of the database has changed.
//!
//! Invariants: no change is lost: it is either returned by [`Changes::take`], or it wakes the step.
//!             Each call of [`Changes::wait`] leads to at most one wake-up.

use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;

use parking_lot::Mutex;

/// Tracks whether the replicated state or the size of the database has changed since the `Duties`
/// step last checked.
#[derive(Default)]
pub(crate) struct Changes {
    has_changed: AtomicBool,
    waiting: Mutex<Option<Waker>>,
}

impl Changes {
    /// Records a change. Call it only after other threads can see the change.
    #[inline]
    pub(crate) fn note(&self) {
        // Only the first change since `take` wakes the step, so later changes take no lock.
        if !self.has_changed.swap(true, Ordering::AcqRel) {
            self.wake();
        }
    }

    /// Returns whether there was a change since the last call. Also drops the waker that
    /// [`Changes::wait`] has registered.
    pub(crate) fn take(&self) -> bool {
        *self.waiting.lock() = None;
        self.has_changed.swap(false, Ordering::AcqRel)
    }

    /// Wakes `waker` at the first change since the last call of [`Changes::take`].
    pub(crate) fn wait(&self, waker: &Waker) {
        *self.waiting.lock() = Some(waker.clone());

        // If a change came before the waker was stored, `note` had no waker to call, so the waker
        // is called here.
        if self.has_changed.load(Ordering::Acquire) {
            self.wake();
        }
    }

    fn wake(&self) {
        let waiting = self.waiting.lock().take();
        waiting.into_iter().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;
    use std::task::Wake;

    use super::*;

    #[derive(Default)]
    struct Count(AtomicUsize);

    impl Wake for Count {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The letters stand for `note`, `take` and `wait`.
    #[test]
    fn a_waiter_is_woken_once_by_a_pending_or_later_change() {
        for (calls, wake_ups) in
            [("nnn", 0), ("w", 0), ("wnnn", 1), ("nw", 1), ("ntw", 0), ("wtn", 0), ("wntwn", 2)]
        {
            let (changes, count) = (Changes::default(), Arc::new(Count::default()));
            for call in calls.chars() {
                match call {
                    'n' => changes.note(),
                    't' => _ = changes.take(),
                    _ => changes.wait(&Arc::clone(&count).into()),
                }
            }
            assert_eq!(count.0.load(Ordering::Relaxed), wake_ups, "{calls}");
        }
    }
}
