//! The threads that carry out the orders of the scheduler, and the watchdog.
//!
//! The *reactor* is the part of `tokio` that waits for sockets and timers. The *watchdog* is a
//! thread that wakes at intervals, so that the scheduler can replace workers that are stuck.
//!
//! Invariants: until a stop, the watchdog's timer runs exactly while the scheduler needs checks, so
//!             an idle executor has no timer. Tasks run outside of the `tokio` scheduler, so that
//!             another thread can take the reactor while one of them blocks.

use std::cell::{Cell, OnceCell};
use std::future::poll_fn;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Poll, Waker};
use std::time::Duration;

use async_task::{Builder, Runnable, ScheduleInfo, Task, WithInfo};
use parking_lot::{Condvar, Mutex, MutexGuard};
use platform::Alarm;
use tokio::runtime::{Handle, Runtime};

use crate::scheduler::{Call, Cause, Order, Scheduler};
use crate::{CHECK_INTERVAL, FIRST_CHECK, Priority};

/// A worker that has slept without work (*parked*) for this long exits, which frees its stack and
/// its heap.
const PARKED_MAX: Duration = Duration::from_secs(10);
/// Limit per core for `tokio`'s blocking threads, which start on demand. Work beyond the limit is
/// queued. Callers limit their reads and computations to fewer threads per core than this.
const BLOCKING_THREADS_PER_CORE: usize = 8;
/// Further blocking threads, for work that mostly waits, such as name resolution.
const BLOCKING_SPARE_THREADS: usize = 64;

thread_local! {
    /// On a worker thread: the pool that the thread belongs to, and the worker's number in that
    /// pool.
    static WORKER: OnceCell<(Arc<Pool>, usize)> = const { OnceCell::new() };
    /// What the scheduler is told as the cause when this thread wakes a task. A worker sets it
    /// according to what it is doing. The cause affects where the task is queued.
    static CAUSE: Cell<Cause> = const { Cell::new(Cause::Other) };
}

pub(crate) struct Pool {
    state: Mutex<State>,
    /// One condition variable per worker, on which the worker sleeps while it is not needed.
    unparked: Vec<Condvar>,
    /// This reference is weak to avoid a cycle: the runtime's wakers own tasks, and the tasks own
    /// the pool. The worker threads and the watchdog keep the runtime alive.
    runtime: Weak<Runtime>,
    handle: Handle,
    /// Wakes the worker that sleeps in `tokio`, waiting for sockets and timers. Set `is_roused`
    /// first, or the worker goes back to sleep.
    reactor: OnceLock<Waker>,
    is_roused: AtomicBool,
    watchdog: Alarm,
}

struct State {
    scheduler: Scheduler<Runnable>,
    is_watched: bool,
    is_stopped: bool,
}

/// A guard that a worker holds while it runs blocking work. Dropping the guard tells the scheduler
/// that the worker is available for tasks again.
pub(crate) struct Away<'a> {
    pool: &'a Pool,
    worker: usize,
}

impl Drop for Away<'_> {
    fn drop(&mut self) {
        let mut state = self.pool.lock();
        state.scheduler.resume(self.worker);
        self.pool.unlock(state);
    }
}

impl Pool {
    pub(crate) fn start(cores: usize) -> io::Result<Arc<Self>> {
        let watchdog = Alarm::new()?;

        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.max_blocking_threads(BLOCKING_SPARE_THREADS + cores * BLOCKING_THREADS_PER_CORE);
        let runtime = Arc::new(builder.enable_all().thread_name("blocking").build()?);

        let scheduler = Scheduler::new(cores);
        let pool = Arc::new(Self {
            unparked: (0..scheduler.workers_max()).map(|_| Condvar::new()).collect(),
            state: Mutex::new(State { scheduler, is_watched: false, is_stopped: false }),
            runtime: Arc::downgrade(&runtime),
            handle: runtime.handle().clone(),
            reactor: OnceLock::new(),
            is_roused: AtomicBool::new(false),
            watchdog,
        });

        // Workers start on demand, so the watchdog is the only thread at first.
        let watched = Arc::clone(&pool);
        std::thread::Builder::new()
            .name("watchdog".into())
            .spawn(move || watched.watch(runtime))?;
        Ok(pool)
    }

    /// Returns the pool for which this thread works.
    pub(crate) fn current() -> Option<Arc<Self>> {
        // `try_with` fails while an exiting thread destroys its thread-local variables.
        WORKER.try_with(|worker| worker.get().map(|(pool, _)| Arc::clone(pool))).ok()?
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.handle
    }

    pub(crate) fn spawn<F>(self: &Arc<Self>, priority: Priority, future: F) -> Task<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let pool = Arc::clone(self);
        let schedule = WithInfo(move |task, info: ScheduleInfo| {
            let cause = if info.woken_while_running { Cause::Batch } else { CAUSE.get() };
            pool.push(task, priority, cause);
        });

        let (task, result) = Builder::new().propagate_panic(true).spawn(|()| future, schedule);
        task.schedule();
        result
    }

    pub(crate) fn is_finishing_tasks(&self) -> bool {
        self.lock().scheduler.is_finishing_tasks()
    }

    pub(crate) fn peek_soon(&self) {
        self.lock().scheduler.peek_soon();
    }

    /// Tells the scheduler that the calling worker is about to block, so that another worker can
    /// take over. The worker must drop the returned guard when it has finished blocking.
    /// Returns `None` and does nothing if the calling thread is not a worker.
    pub(crate) fn step_away(self: &Arc<Self>, is_brief: bool) -> Option<Away<'_>> {
        let worker = WORKER.with(|worker| worker.get().map(|(_, number)| *number))?;
        self.change(|scheduler| scheduler.step_away(worker, is_brief));
        Some(Away { pool: self, worker })
    }

    /// Ends the threads, without waiting for them.
    pub(crate) fn stop(&self) {
        let mut state = self.lock();
        state.is_stopped = true;
        // The watchdog sleeps on its timer, and would not notice the stop while that timer is off.
        self.set_watchdog(true);
        drop(state);

        self.unparked.iter().for_each(|condvar| _ = condvar.notify_one());
        self.rouse();
    }

    fn push(self: &Arc<Self>, task: Runnable, priority: Priority, mut cause: Cause) {
        // `Cause::Event` tells the scheduler that this thread is one of the scheduler's own
        // workers, which was waiting for sockets and can run the task itself. But `CAUSE` is also
        // `Event` while a worker of another pool waits for sockets, and that worker cannot run this
        // task.
        let is_ours = |(pool, _): &(Arc<Self>, usize)| Arc::ptr_eq(pool, self);
        if cause == Cause::Event && !WORKER.with(|worker| worker.get().is_some_and(is_ours)) {
            cause = Cause::Other;
        }

        self.change(|scheduler| scheduler.push(task, priority, cause));
    }

    /// Applies `change` to the scheduler under the lock. If `change` asks for a worker to be woken
    /// or started, does so after unlocking.
    fn change(self: &Arc<Self>, change: impl FnOnce(&mut Scheduler<Runnable>) -> Option<Call>) {
        let mut state = self.lock();
        let call = change(&mut state.scheduler);
        // Tasks can still be woken after a stop, but must not wake or start a worker. The watchdog
        // drops such tasks from the queues.
        let call = if state.is_stopped { None } else { call };
        self.unlock(state);
        self.call(call);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Starts or stops the watchdog's timer, then unlocks. Holding the lock keeps two threads from
    /// updating the timer out of order.
    fn unlock(&self, mut state: MutexGuard<'_, State>) {
        if cfg!(debug_assertions) {
            state.scheduler.check_workers();
        }

        // After a stop, the timer must stay on: the watchdog uses it to notice the stop, and to
        // wait for the workers to exit.
        if state.is_watched != state.scheduler.needs_checks() && !state.is_stopped {
            state.is_watched = !state.is_watched;
            self.set_watchdog(state.is_watched);
        }
    }

    fn set_watchdog(&self, is_on: bool) {
        if is_on {
            self.watchdog.set(FIRST_CHECK, Some(CHECK_INTERVAL));
        } else {
            self.watchdog.clear();
        }
    }

    fn call(self: &Arc<Self>, call: Option<Call>) {
        match call {
            None => {}
            Some(Call::Rouse) => self.rouse(),
            Some(Call::Unpark(worker)) => _ = self.unparked[worker].notify_one(),
            Some(Call::Start(worker)) => self.start_worker(worker),
        }
    }

    fn rouse(&self) {
        self.is_roused.store(true, Ordering::Release);
        // The waker is missing until the first worker has started. `stop` can get here before that.
        if let Some(reactor) = self.reactor.get() {
            reactor.wake_by_ref();
        }
    }

    #[cold]
    fn start_worker(self: &Arc<Self>, worker: usize) {
        let pool = Arc::clone(self);
        // After the scheduler asked for this worker, the pool may have stopped and the watchdog may
        // have cleaned up. The runtime is then gone.
        let Some(runtime) = self.runtime.upgrade() else { return };

        let thread = std::thread::Builder::new().name(format!("worker-{worker}"));
        if let Err(error) = thread.spawn(move || pool.work(worker, &runtime)) {
            // Give up for the moment. The scheduler asks for a thread again when the next task is
            // woken.
            tracing::warn!(%error, "failed to start a thread; requests may be delayed");
            let mut state = self.lock();
            state.scheduler.remove(worker);
            self.unlock(state);
        }
    }

    /// Runs a worker thread, until the pool stops or the worker has been parked for too long.
    fn work(self: Arc<Self>, worker: usize, runtime: &Runtime) {
        WORKER.with(|own| drop(own.set((Arc::clone(&self), worker))));
        // The first worker obtains the waker of `tokio`'s `block_on`. With this waker, `rouse` can
        // wake whichever worker is waiting for sockets and timers.
        self.reactor.get_or_init(|| {
            runtime.block_on(poll_fn(|context| Poll::Ready(context.waker().clone())))
        });
        let _sockets_and_timers = runtime.enter();

        loop {
            let mut state = self.lock();
            if state.is_stopped {
                return;
            }

            let (order, call) = state.scheduler.next(worker);
            self.unlock(state);
            self.call(call);

            // Carrying out an order may wake tasks. Set `CAUSE` first, so that the scheduler learns
            // what woke them.
            match order {
                Order::Run(task, priority) => {
                    CAUSE.set(if priority == Priority::Normal {
                        Cause::Batch
                    } else {
                        Cause::Other
                    });
                    task.run();
                }
                Order::Peek => {
                    CAUSE.set(Cause::Other);
                    // A yield makes `tokio` poll its sockets and timers once, without sleeping.
                    runtime.block_on(tokio::task::yield_now());
                }
                Order::Poll => {
                    CAUSE.set(Cause::Event);
                    runtime.block_on(poll_fn(|_| self.poll_roused()));
                }
                // The thread sleeps inside `park`. If the sleep times out, `park` removes the
                // worker from the scheduler and returns false, and the next arm ends the thread.
                Order::Park if self.park(worker) => {}
                Order::Park => return,
            }
        }
    }

    fn poll_roused(&self) -> Poll<()> {
        if self.is_roused.swap(false, Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Sleeps until the scheduler needs this worker or the pool stops, and then returns true.
    /// Returns false if `PARKED_MAX` passes first, in which case the thread must exit.
    fn park(&self, worker: usize) -> bool {
        let is_parked = |state: &mut State| state.scheduler.is_parked(worker) && !state.is_stopped;
        let mut state = self.lock();
        self.unparked[worker].wait_while_for(&mut state, is_parked, PARKED_MAX);

        // A worker that is still parked has reached the timeout, and exits.
        let is_needed = !is_parked(&mut state);
        if !is_needed {
            state.scheduler.remove(worker);
        }
        is_needed
    }

    /// Runs the watchdog thread, which also cleans up after the pool has stopped.
    fn watch(self: Arc<Self>, runtime: Arc<Runtime>) {
        // An operating system error of the timer ends this loop just as a stop does.
        while self.watchdog.wait().is_ok() && !self.lock().is_stopped {
            self.change(Scheduler::check);
        }

        // Wait for all workers to exit. Each worker holds a reference to the runtime until then.
        while Arc::strong_count(&runtime) > 1 && self.watchdog.wait().is_ok() {}

        // Dropping the runtime wakes the tasks that wait for sockets or timers, which puts them
        // into the scheduler's queues. Dropping a queued task may wake further tasks, so empty the
        // queues until they stay empty.
        drop(runtime);
        loop {
            let tasks = self.lock().scheduler.take_tasks();
            if tasks.is_empty() {
                return;
            }
        }
    }
}
