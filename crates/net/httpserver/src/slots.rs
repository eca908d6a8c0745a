//! Limits the number of idle connections, so that they cannot use up the server's resources.
//!
//! Owns:       the list of connections and the order in which they became idle.
//! Invariants: only idle connections are closed, and those that have been idle longest first.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

/// When too many connections are idle, 1/16 of the limit is closed at once, so that the list need
/// not be searched for each new connection.
const CLOSED_SHARE: usize = 16;

/// All connections of a server, with a limit on how many of them may be idle.
#[derive(Debug)]
pub struct ConnectionSlots {
    idle_max: usize,
    idle_count: AtomicUsize,
    taken: Mutex<BTreeMap<u64, Arc<SlotState>>>,
    /// The key of the next slot in `taken`.
    next_number: AtomicU64,
    /// Counts how often any connection has become idle. This count numbers the idle periods.
    idle_periods: AtomicU64,
}

/// The slot of one connection. It becomes free when all clones of this value are dropped.
#[derive(Clone, Debug)]
pub struct ConnectionSlot(Arc<Taken>);

#[derive(Debug)]
struct Taken {
    slots: Arc<ConnectionSlots>,
    number: u64,
    state: Arc<SlotState>,
}

/// While this value exists, its connection counts as busy.
#[derive(Debug)]
pub struct Busy(ConnectionSlot);

#[derive(Debug, Default)]
struct SlotState {
    /// Number of requests in progress on this connection.
    busy: AtomicUsize,
    /// The number of the connection's current idle period, or 0 while the connection is busy. A
    /// connection that became idle earlier has a lower number.
    idle_period: AtomicU64,
    is_closing: AtomicBool,
    waker: Mutex<Option<Waker>>,
}

impl ConnectionSlots {
    /// Creates slots for any number of connections, of which at most `idle_max` may be idle.
    #[must_use]
    pub fn new(idle_max: usize) -> Arc<Self> {
        Arc::new(Self {
            idle_max: idle_max.max(1),
            idle_count: AtomicUsize::new(0),
            taken: Mutex::default(),
            next_number: AtomicU64::new(0),
            idle_periods: AtomicU64::new(0),
        })
    }

    /// Takes a slot for a new connection.
    #[must_use]
    pub fn take(self: &Arc<Self>) -> ConnectionSlot {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let state = Arc::<SlotState>::default();
        self.taken.lock().insert(number, Arc::clone(&state));
        ConnectionSlot(Arc::new(Taken { slots: Arc::clone(self), number, state }))
    }

    /// Tells the connections that have been idle longest to close, until the number of idle ones is
    /// a [`CLOSED_SHARE`] below the limit.
    fn close_longest_idle(&self) {
        let taken = self.taken.lock();
        let mut idle: Vec<(u64, &Arc<SlotState>)> = taken
            .values()
            .map(|state| (state.idle_period.load(Ordering::Relaxed), state))
            .filter(|(period, _)| *period > 0)
            .collect();

        let kept = self.idle_max - self.idle_max / CLOSED_SHARE;
        let surplus = idle.len().saturating_sub(kept);
        if surplus == 0 {
            return;
        }

        // Move the oldest idle periods to the front. Their order does not matter.
        idle.select_nth_unstable_by_key(surplus - 1, |(period, _)| *period);
        for (period, state) in &idle[..surplus] {
            // A connection that has become busy since the list was made stays open.
            let closed = state.idle_period.compare_exchange(
                *period,
                0,
                Ordering::Relaxed,
                Ordering::Relaxed,
            );
            if closed.is_ok() {
                self.idle_count.fetch_sub(1, Ordering::Relaxed);
                state.is_closing.store(true, Ordering::Release);
                if let Some(waker) = state.waker.lock().take() {
                    waker.wake();
                }
            }
        }
    }
}

impl ConnectionSlot {
    /// Returns a slot without a limit: its connection may be idle for ever.
    #[must_use]
    pub fn unlimited() -> Self {
        ConnectionSlots::new(1).take()
    }

    /// Marks the connection as idle, unless it is busy. Ready when there are too many idle
    /// connections and this one must close.
    pub fn poll_idle(&self, context: &mut Context<'_>) -> Poll<()> {
        let state = &self.0.state;

        // Store the waker before `is_closing` is read, or an order to close could be missed.
        {
            let mut waker = state.waker.lock();
            if !waker.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
                *waker = Some(context.waker().clone());
            }
        }

        if state.busy.load(Ordering::Relaxed) == 0 {
            self.set_idle();
            if state.is_closing.load(Ordering::Acquire) {
                return Poll::Ready(());
            }
        }
        Poll::Pending
    }

    /// Waits until this connection must close, like [`ConnectionSlot::poll_idle`].
    pub async fn must_close(&self) {
        std::future::poll_fn(|context| self.poll_idle(context)).await;
    }

    /// Marks the connection as busy because data has arrived.
    pub fn set_busy(&self) {
        self.0.set_busy();
    }

    /// Marks the connection as busy until the returned value is dropped. Needed by code that reads
    /// ahead while a request is handled.
    #[must_use]
    pub fn busy(&self) -> Busy {
        self.0.state.busy.fetch_add(1, Ordering::Relaxed);
        self.set_busy();
        Busy(self.clone())
    }

    fn set_idle(&self) {
        let Taken { slots, state, .. } = &*self.0;
        let is_idle = state.idle_period.load(Ordering::Relaxed) > 0;
        if is_idle || state.is_closing.load(Ordering::Acquire) {
            return;
        }

        let period = slots.idle_periods.fetch_add(1, Ordering::Relaxed) + 1;
        state.idle_period.store(period, Ordering::Relaxed);

        let idle_count = slots.idle_count.fetch_add(1, Ordering::Relaxed) + 1;
        if idle_count > slots.idle_max {
            slots.close_longest_idle();
        }
    }
}

impl Taken {
    fn set_busy(&self) {
        if self.state.idle_period.load(Ordering::Relaxed) == 0 {
            return;
        }

        // `close_longest_idle` may end the idle period at the same time. Only the side that clears
        // `idle_period` lowers `idle_count`.
        let period = self.state.idle_period.swap(0, Ordering::Relaxed);
        if period > 0 {
            self.slots.idle_count.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        self.set_busy();
        self.slots.taken.lock().remove(&self.number);
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let Self(slot) = self;
        let was_last = slot.0.state.busy.fetch_sub(1, Ordering::Relaxed) == 1;
        if was_last {
            slot.set_idle();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waits(slot: &ConnectionSlot) -> bool {
        slot.poll_idle(&mut Context::from_waker(Waker::noop())).is_pending()
    }

    #[test]
    fn beyond_the_limit_the_longest_idle_connections_are_closed() {
        let slots = ConnectionSlots::new(32);
        let all: Vec<ConnectionSlot> = (0..32).map(|_| slots.take()).collect();
        let busy = slots.take();
        assert!(waits(&busy));
        let response = busy.busy();
        assert!(all.iter().all(waits));
        all[0].set_busy();
        assert!(waits(&all[0]), "it has been idle for the shortest time now");
        let late = slots.take();
        assert!(waits(&late));
        let left: Vec<usize> = (0..32).filter(|at| !waits(&all[*at])).collect();
        assert_eq!(left, [1, 2, 3]);
        assert!(waits(&late) && waits(&busy));
        assert_eq!(slots.idle_count.load(Ordering::Relaxed), 30);
        drop(response);
        assert_eq!(slots.idle_count.load(Ordering::Relaxed), 31);
        drop((all, busy, late));
        assert_eq!(slots.idle_count.load(Ordering::Relaxed), 0);
        assert!(slots.taken.lock().is_empty());
    }

    #[test]
    fn idle_connections_stay_open_when_there_is_no_connection_limit() {
        let slot = ConnectionSlot::unlimited();
        assert!(waits(&slot) && waits(&slot));
    }
}
