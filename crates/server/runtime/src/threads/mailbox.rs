//! A value with many writers and one waiting task or thread.
//!
//! Invariants: after [`Mailbox::put`] the reader sees the change without delay; after
//!             [`Mailbox::leave`] it sees the change when it next wakes up for another reason. A
//!             reader that is awake is not woken.

use std::task::{Poll, Waker};

use parking_lot::Mutex;

/// A value with many writers and one waiting reader.
#[derive(Debug, Default)]
pub(crate) struct Mailbox<T>(Mutex<State<T>>);

#[derive(Debug, Default)]
struct State<T> {
    content: T,
    /// Set while the reader sleeps and nobody has woken it yet.
    reader: Option<Waker>,
}

impl<T> Mailbox<T> {
    /// Changes the value, and wakes the reader if it sleeps.
    pub(crate) fn put<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let mut state = self.0.lock();
        let result = change(&mut state.content);
        let reader = state.reader.take();

        // Release the lock first, because the woken reader needs it.
        drop(state);
        if let Some(reader) = reader {
            reader.wake();
        }
        result
    }

    /// Changes the value without waking the reader.
    pub(crate) fn leave<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        change(&mut self.0.lock().content)
    }

    /// Calls `take`. If it finds nothing, the next [`Mailbox::put`] wakes `reader`.
    pub(crate) fn poll<R>(
        &self,
        reader: &Waker,
        take: impl FnOnce(&mut T) -> Option<R>,
    ) -> Poll<R> {
        let mut state = self.0.lock();
        match take(&mut state.content) {
            Some(taken) => {
                state.reader = None;
                Poll::Ready(taken)
            }
            None => {
                state.reader = Some(reader.clone());
                Poll::Pending
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn only_the_first_put_wakes_a_reader_that_sleeps() {
        let (mailbox, wakes) = (Mailbox::<Vec<u8>>::default(), Arc::new(Wakes::default()));
        let reader = Waker::from(Arc::clone(&wakes));
        let count = || wakes.0.load(Ordering::Relaxed);
        assert_eq!(mailbox.poll(&reader, Vec::pop), Poll::Pending);
        mailbox.leave(|content| content.push(1));
        assert_eq!(count(), 0);
        mailbox.put(|content| content.push(2));
        mailbox.put(|content| content.push(3));
        assert_eq!(mailbox.poll(&reader, Vec::pop), Poll::Ready(3));
        mailbox.put(|content| content.push(4));
        assert_eq!(count(), 1);
    }
}
