//! Runs tasks on one thread for as long as one thread is enough.
//!
//! Waking a thread costs more than most of what a member does for a request. So the thread that a
//! socket or a timer wakes also runs all tasks that follow from it. Further threads start when a
//! task blocks that thread, or when the thread is never idle.
//!
//! Owns:       the worker threads and their watchdog; a `tokio` runtime, for its sockets, timers
//!             and blocking threads.
//! Uses:       `async_task`, `tokio`, `platform` for timers.
//! Never:      spins; wakes a thread while nothing is to be done; knows what its tasks do.
//! Invariants: a task holds up the others for at most [`FIRST_CHECK`] and one [`CHECK_INTERVAL`],
//!             unless all threads for their [`Priority`] are held up.
//! Source:     docs/decisions/0064-run-to-completion.md.

mod pool;
mod scheduler;
mod timer;

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

pub use async_task::Task;
use pool::Pool;
pub use timer::Timer;
use timer::Timers;

/// The time from the wake-up of an idle executor to the watchdog's first check for stuck workers.
/// The check is cancelled if the executor becomes idle again before then. A shorter time would make
/// each wake-up more expensive: the kernel must reprogram the hardware for a timer that expires
/// before the kernel's next tick.
pub const FIRST_CHECK: Duration = Duration::from_millis(5);
/// Interval between the watchdog's later checks.
pub const CHECK_INTERVAL: Duration = Duration::from_millis(2);

/// Which tasks run first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// Runs before normal tasks, with one exception. If a normal task woke the urgent task, or if
    /// the urgent task yielded, queued normal tasks go first, at most until the watchdog's next
    /// check. They may bring more work for the urgent task, which then handles it in one batch.
    ///
    /// [`URGENT_THREADS`] threads are reserved for urgent tasks, so no more urgent tasks than that
    /// may block at the same time.
    Urgent,
    /// Like a normal task, but goes to the front of the queue when an urgent task or another thread
    /// wakes it. For example, a client may write a key that it also watches. The watch stream's
    /// task then runs before the task that writes to the connection, so that the event and the
    /// response can go out in one socket write.
    Early,
    /// Runs in the order in which tasks were woken.
    Normal,
}

/// Number of threads that normal tasks can never occupy.
pub const URGENT_THREADS: usize = 6;

/// A handle to the threads. They end when the last handle is dropped.
#[derive(Clone)]
pub struct Executor(Arc<Owner>);

struct Owner {
    pool: Arc<Pool>,
    timers: Arc<Timers>,
    _firing: Task<()>,
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.pool.stop();
    }
}

impl Executor {
    /// Starts an executor that may use [`platform::cores`] cores.
    ///
    /// # Errors
    /// The system cannot start a thread or open a file descriptor.
    pub fn start() -> io::Result<Self> {
        Self::with_cores(platform::cores())
    }

    /// Starts an executor that keeps at most `cores` threads busy, but at least one.
    ///
    /// # Errors
    /// As [`Executor::start`].
    pub fn with_cores(cores: usize) -> io::Result<Self> {
        let pool = Pool::start(cores.max(1))?;
        let timers = Arc::new(Timers::new(pool.runtime()).inspect_err(|_| pool.stop())?);
        let firing = pool.spawn(Priority::Urgent, Arc::clone(&timers).fire_when_due());
        Ok(Self(Arc::new(Owner { pool, timers, _firing: firing })))
    }

    /// Starts a task. Dropping the returned [`Task`] cancels it, unless [`Task::detach`] is called.
    /// A panic ends only the task, and propagates to whoever awaits it.
    pub fn spawn<F>(&self, priority: Priority, future: F) -> Task<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.0.pool.spawn(priority, future)
    }

    /// Calls `create` inside this executor's `tokio` runtime, so that the executor polls the
    /// sockets that `create` opens.
    pub fn enter<R>(&self, create: impl FnOnce() -> R) -> R {
        let _entered = self.0.pool.runtime().enter();
        create()
    }

    /// Ends the threads without waiting for them. No task runs again.
    pub fn stop(&self) {
        self.0.pool.stop();
    }

    /// Returns a timer that is not set.
    #[must_use]
    pub fn timer(&self) -> Timer {
        Timer::new(&self.0.timers)
    }
}

impl std::fmt::Debug for Executor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Executor")
    }
}

/// Starts a normal task on the executor that runs the calling thread or, if there is none, on the
/// thread's `tokio` runtime. If the thread has neither, the future is dropped.
pub fn spawn(future: impl Future<Output = ()> + Send + 'static) {
    spawn_with(Priority::Normal, future);
}

/// Like [`spawn`], with a priority that applies only on an executor.
pub fn spawn_with(priority: Priority, future: impl Future<Output = ()> + Send + 'static) {
    if let Some(pool) = Pool::current() {
        pool.spawn(priority, future).detach();
    } else if let Ok(runtime) = tokio::runtime::Handle::try_current() {
        runtime.spawn(future);
    }
}

/// Whether the calling thread runs the tasks of an executor.
#[must_use]
pub fn is_worker_thread() -> bool {
    Pool::current().is_some()
}

/// Makes the executor poll its sockets and timers before it runs the next task. A task that works
/// in long turns calls this after each, or new requests would go unnoticed for many turns.
pub fn poll_sockets_soon() {
    if let Some(pool) = Pool::current() {
        pool.peek_soon();
    }
}

/// Lets other tasks run before the caller continues.
pub async fn yield_now() {
    let mut has_yielded = false;
    let yielding = poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }

        context.waker().wake_by_ref();
        Poll::Pending
    });
    yielding.await;
}

/// Runs `work`, which blocks the calling thread, and has another thread take over the executor's
/// other tasks at once. Set `is_brief` if `work` is expected to be short: an otherwise idle
/// executor then saves the cost of waking a thread, and its watchdog wakes one only if `work` takes
/// too long.
///
/// No thread is woken if another worker is active already. On a thread that belongs to no executor,
/// this only calls `work`.
pub async fn block<R>(is_brief: bool, work: impl FnOnce() -> R) -> R {
    let Some(pool) = Pool::current() else { return work() };

    // Blocking while tasks are queued would wake another thread for them. It is cheaper to let the
    // few queued tasks finish on this thread first.
    if is_brief && pool.is_finishing_tasks() {
        yield_now().await;
    }

    let _away = pool.step_away(is_brief);
    work()
}
