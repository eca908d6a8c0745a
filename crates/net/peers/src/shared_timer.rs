//! A timer that one task waits for, while others set it.

use std::future::poll_fn;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use executor::{Executor, Timer};
use parking_lot::Mutex;

pub(crate) struct SharedTimer(Mutex<State>);

struct State {
    timer: Timer,
    waiting: Waker,
    /// Whether `set` found the timer already due. The poll in `set` has then disarmed the timer, so
    /// only this flag tells the waiting task that the timer has fired.
    has_fired: bool,
}

impl SharedTimer {
    pub(crate) fn new(executor: &Executor) -> Self {
        let waiting = Waker::noop().clone();
        Self(Mutex::new(State { timer: executor.timer(), waiting, has_fired: false }))
    }

    /// Makes the timer fire at `due` instead of any other time. The waiting task is not woken before
    /// then.
    pub(crate) fn set(&self, due: Instant) {
        let State { timer, waiting, has_fired } = &mut *self.0.lock();
        timer.set(due);

        // An unset timer keeps no waker, so register the waiting task again.
        *has_fired = timer.poll_fired(&mut Context::from_waker(waiting)).is_ready();
        if *has_fired {
            waiting.wake_by_ref();
        }
    }

    pub(crate) fn clear(&self) {
        self.0.lock().timer.clear();
    }

    pub(crate) async fn fired(&self) {
        poll_fn(|cx| {
            let mut state = self.0.lock();
            state.waiting.clone_from(cx.waker());

            if state.has_fired {
                state.has_fired = false;
                return Poll::Ready(());
            }
            state.timer.poll_fired(cx)
        })
        .await;
    }
}
