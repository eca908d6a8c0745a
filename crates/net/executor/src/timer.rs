//! Precise timers that can be rescheduled repeatedly without waking a thread.
//!
//! `tokio`'s timers count in milliseconds, and wake their thread needlessly: at each level of their
//! timing wheel, and at the old due time of a timer that was rescheduled. The timers in this module
//! share one kernel timer instead.
//!
//! Invariants: the kernel's timer fires no later than the earliest timer is due.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use platform::Alarm;
use tokio::net::unix::pipe::Receiver;

/// Longest time to which the kernel's timer is set; its range is smaller than that of an `Instant`.
const WAIT_MAX: Duration = Duration::from_secs(86_400);
/// The kernel's timer may fire early by at most the remaining wait divided by this number: for a
/// timer that is due in 200 ms, by 50 ms.
const SLACK_DIVISOR: u32 = 4;

/// A timer of an executor. The cost of setting a timer grows with the number of timers. So keep
/// timers few: use one for a long-lived task of a member or for a peer, not one for each request.
pub struct Timer {
    timers: Arc<Timers>,
    id: u64,
    due: Option<Instant>,
}

impl Timer {
    pub(crate) fn new(timers: &Arc<Timers>) -> Self {
        let mut table = timers.lock();
        table.last_id += 1;
        Self { timers: Arc::clone(timers), id: table.last_id, due: None }
    }

    /// Makes the timer fire at `due`, in place of any time that was set before.
    pub fn set(&mut self, due: Instant) {
        // `replace` stores the new time. The table is updated only if that time has changed.
        if self.due.replace(due) != Some(due) {
            let mut table = self.timers.lock();
            // A task may already wait for this timer, so its waker is carried over.
            let waker = table.set.remove(&self.id).and_then(|(_, waker)| waker);
            table.set.insert(self.id, (due, waker));
            self.timers.arm(&mut table);
        }
    }

    /// Disarms the timer.
    pub fn clear(&mut self) {
        if self.due.take().is_some() {
            let mut table = self.timers.lock();
            let _removed = table.set.remove(&self.id);
            self.timers.arm(&mut table);
            drop(table);
        }
    }

    /// Returns `Ready` once the timer is due, and disarms it. A timer that is not set does not
    /// remember the waker, so poll it again after [`Timer::set`].
    pub fn poll_fired(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.due.is_none() {
            return Poll::Pending;
        }

        match self.timers.lock().set.get_mut(&self.id) {
            Some((_, Some(waker))) => waker.clone_from(context.waker()),
            Some((_, waker)) => *waker = Some(context.waker().clone()),
            // `fire_when_due` removes a timer from the table when the timer fires.
            None => self.due = None,
        }
        if self.due.is_none() { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Waits as [`Timer::poll_fired`] does.
    pub async fn fired(&mut self) {
        poll_fn(|context| self.poll_fired(context)).await;
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        self.clear();
    }
}

/// All timers of an executor.
pub(crate) struct Timers {
    kernel: Alarm,
    /// The kernel's timer, registered with the reactor as a pipe. It is readable once it has fired.
    fired: Receiver,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    /// The due time and the waiting task of each timer that is set, by timer ID.
    set: BTreeMap<u64, (Instant, Option<Waker>)>,
    last_id: u64,
    /// When the kernel's timer fires.
    armed: Option<Instant>,
}

impl Timers {
    pub(crate) fn new(runtime: &tokio::runtime::Handle) -> io::Result<Self> {
        let kernel = Alarm::new()?;
        let _in_runtime = runtime.enter();
        let fired = Receiver::from_owned_fd_unchecked(kernel.as_fd().try_clone_to_owned()?)?;
        Ok(Self { kernel, fired, table: Mutex::default() })
    }

    /// Wakes the tasks whose timers are due, until the runtime ends.
    pub(crate) async fn fire_when_due(self: Arc<Self>) {
        let mut wakers = Vec::new();
        while self.fired.readable().await.is_ok() {
            // Reporting `WouldBlock` makes `tokio` clear its readiness flag. Nothing has to be
            // read, because setting the kernel's timer also resets its expiration count.
            drop(self.fired.try_io(|| Err::<(), _>(io::ErrorKind::WouldBlock.into())));

            let mut table = self.lock();
            let now = Instant::now();
            table.set.retain(|_, (due, waker)| {
                let is_due = *due <= now;
                if is_due {
                    wakers.extend(waker.take());
                }
                !is_due
            });

            // The kernel's timer has fired, so it must be set again for the remaining timers.
            table.armed = None;
            self.arm(&mut table);
            drop(table);

            wakers.drain(..).for_each(Waker::wake);
        }
    }

    fn arm(&self, table: &mut Table) {
        let earliest = table.set.values().map(|(due, _)| *due).min();
        self.move_kernel_timer(table, earliest);

        let is_in_time = earliest.is_none_or(|due| table.armed.is_some_and(|armed| armed <= due));
        debug_assert!(is_in_time, "armed for {:?}, but due at {earliest:?}", table.armed);
    }

    fn move_kernel_timer(&self, table: &mut Table, wanted: Option<Instant>) {
        if wanted == table.armed {
            return;
        }

        let now = Instant::now();
        match (table.armed, wanted) {
            (Some(armed), Some(wanted)) if may_stay(armed, wanted, now) => return,
            // The kernel's timer is unset, too late, or much too early. If `wanted` has passed
            // already, the subtraction yields zero and the timer fires at once.
            (_, Some(wanted)) => self.kernel.set((wanted - now).min(WAIT_MAX), None),
            (_, None) => self.kernel.clear(),
        }
        table.armed = wanted;
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock()
    }
}

/// Whether the kernel's timer may stay set to a slightly earlier time than `wanted`. This saves
/// system calls when every message postpones a timer. If the kernel's timer does fire early,
/// `fire_when_due` finds that nothing is due, and sets it again.
fn may_stay(armed: Instant, wanted: Instant, now: Instant) -> bool {
    armed <= wanted && wanted - armed <= (wanted - now) / SLACK_DIVISOR
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernel_timer_is_rearmed_if_late_or_much_too_early() {
        let now = Instant::now();
        let at = |ms| now + Duration::from_millis(ms);
        for (armed, wanted, stays) in [(197, 200, true), (100, 200, false), (201, 200, false)] {
            assert_eq!(may_stay(at(armed), at(wanted), now), stays, "{armed} for {wanted}");
        }
    }
}
