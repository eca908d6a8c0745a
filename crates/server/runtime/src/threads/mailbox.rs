//! A value that other threads change and one thread waits for. A change costs a system call only if
//! the waiting thread sleeps.
//!
//! Owns:       the value, and whether the waiting thread sleeps.
//! Never:      makes a system call to wake a thread that is awake; that thread checks the value
//!             again before it sleeps.
//! Invariants: after [`Mailbox::put`] the waiting thread sees the change without delay; after
//!             [`Mailbox::leave`] it sees the change when it next wakes up for another reason.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// A value that many threads change and one thread waits for.
#[derive(Debug, Default)]
pub(crate) struct Mailbox<T> {
    state: Mutex<State<T>>,
    waker: Condvar,
}

#[derive(Debug, Default)]
struct State<T> {
    content: T,
    /// Whether the waiting thread sleeps and nobody has woken it yet.
    asleep: bool,
}

impl<T> Mailbox<T> {
    /// Changes the value, and wakes the waiting thread if it sleeps.
    pub(crate) fn put<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let mut state = self.lock();
        let result = change(&mut state.content);
        let ring = std::mem::take(&mut state.asleep);
        drop(state);
        if ring {
            self.waker.notify_one();
        }
        result
    }

    /// Reads the value, or changes it without waking the waiting thread.
    pub(crate) fn leave<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        change(&mut self.lock().content)
    }

    /// Waits until the function `take` returns something other than `None`. The second argument of
    /// `take` tells whether `deadline` has passed.
    pub(crate) fn wait<R>(
        &self,
        deadline: Option<Instant>,
        mut take: impl FnMut(&mut T, bool) -> Option<R>,
    ) -> R {
        let mut state = self.lock();
        loop {
            let left = deadline.map(|at| at.saturating_duration_since(Instant::now()));
            let is_late = left.is_some_and(|left| left.is_zero());
            if let Some(taken) = take(&mut state.content, is_late) {
                return taken;
            }
            state.asleep = true;
            state = match left {
                Some(left) => match self.waker.wait_timeout(state, left) {
                    Ok((state, _)) => state,
                    Err(poisoned) => poisoned.into_inner().0,
                },
                None => self.waker.wait(state).unwrap_or_else(PoisonError::into_inner),
            };
            state.asleep = false;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;

    #[test]
    fn every_change_wakes_a_sleeping_thread() {
        const EACH: u64 = 20_000;
        let mailbox = Arc::new(Mailbox::<Vec<u64>>::default());
        let senders: Vec<_> = (0..3)
            .map(|_| {
                let mailbox = Arc::clone(&mailbox);
                std::thread::spawn(move || {
                    for number in 0..EACH {
                        mailbox.put(|content| content.push(number));
                    }
                })
            })
            .collect();
        let mut sum = 0;
        let mut count = 0;
        while count < 3 * EACH {
            let taken = mailbox
                .wait(None, |content, _| (!content.is_empty()).then(|| std::mem::take(content)));
            count += taken.len() as u64;
            sum += taken.iter().sum::<u64>();
        }
        assert_eq!(sum, 3 * (EACH - 1) * EACH / 2);
        senders.into_iter().for_each(|sender| sender.join().unwrap());
    }

    #[test]
    fn changes_without_a_wake_up_are_seen_at_the_deadline() {
        let mailbox = Mailbox::<Vec<u64>>::default();
        mailbox.leave(|content| content.push(1));
        let deadline = Instant::now() + Duration::from_millis(5);
        let taken = mailbox
            .wait(Some(deadline), |content, is_late| is_late.then(|| std::mem::take(content)));
        assert_eq!(taken, [1]);
        assert!(Instant::now() >= deadline);
    }
}
