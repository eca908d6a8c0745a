//! Runs the steps on the request path as executor tasks, so that one thread can run a request to
//! completion.
//!
//! Source:     docs/decisions/0064-run-to-completion.md.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use executor::{Priority, Task, Timer};
use member::Host;
use member::message::Message;
use member::steps::{Apply, FatalError, Log, Next, Raft, Step};
use parking_lot::Mutex;

use crate::threads::AbortOnPanic;
use crate::threads::queues::{Queue, Queues};
use crate::threads::router::Router;

/// A step that has more to do lets other tasks run after this time.
const TURN_MAX: Duration = Duration::from_millis(1);
/// Log writes may block other tasks as long as writes usually take less than this.
const BRIEF_WRITE: Duration = Duration::from_millis(2);

/// Starts the task of a step. It ends when the member stops.
pub(crate) fn spawn<S: Step<Message: Send> + Send + 'static>(
    step: S,
    queue: fn(&Queues) -> &Queue<S::Message>,
    router: &Arc<Router>,
) -> Task<()> {
    spawn_with(router, move |router, pace| async move { run(step, queue, &router, pace).await })
}

/// Starts the task of apply. `Flush` ends after it, so that its last commit has all applied entries.
pub(crate) fn spawn_apply(apply: Apply, router: &Arc<Router>) -> Task<()> {
    spawn_with(router, move |router, pace| async move {
        let _close = CloseFlush(&router.queues);
        run(apply, |queues| &queues.apply, &router, pace).await
    })
}

/// Closes the queue of `Flush` when it is dropped, also if the task of apply is cancelled.
struct CloseFlush<'a>(&'a Queues);

impl Drop for CloseFlush<'_> {
    fn drop(&mut self) {
        self.0.flush.close();
    }
}

/// Runs a step until its queue is closed.
async fn run<S: Step>(
    mut step: S,
    queue: fn(&Queues) -> &Queue<S::Message>,
    router: &Router,
    mut pace: Pace,
) -> Result<(), FatalError> {
    let queue = queue(&router.queues);
    let mut messages = VecDeque::new();
    while pace.wait(|waker, is_due| queue.poll_take(waker, is_due, &mut messages)).await {
        messages.drain(..).for_each(|message| step.receive(message));
        pace.next = step.run(router)?;
    }
    step.finish(router)
}

/// Starts the task of raft, whose queue has priorities.
pub(crate) fn spawn_raft(mut raft: Raft, router: &Arc<Router>) -> Task<()> {
    spawn_with(router, move |router, mut pace| async move {
        let inbox = &router.queues.raft;
        while let Some(batch) = pace.wait(|waker, is_due| inbox.poll_take(waker, is_due)).await {
            let messages = batch.register(&router.shared.raft, &router.shared.waiters);
            messages.for_each(|message| raft.receive(message));
            pace.next = raft.run(router.as_ref()).inspect_err(|_| router.queues.log.close())?;
        }

        // The log ends only after raft, so that it stores everything that raft has sent to it.
        let finished = raft.finish(router.as_ref());
        router.queues.log.close();
        finished
    })
}

/// Starts the task of the log, which blocks its thread. It ends after raft, and first writes all
/// that was queued.
pub(crate) fn spawn_log(mut log: Log, router: &Arc<Router>) -> Task<()> {
    spawn_with(router, move |router, mut pace| async move {
        let queue = &router.queues.log;
        let mut jobs = VecDeque::new();
        let outbox = Outbox::default();
        let mut average_write = Duration::ZERO;
        let mut is_open = true;
        while is_open || pace.next == Next::Again {
            is_open = pace.wait(|waker, is_due| queue.poll_take(waker, is_due, &mut jobs)).await;
            jobs.drain(..).for_each(|job| log.receive(job));

            // A log write blocks this thread. While writes are brief on average, the executor does
            // not wake another thread for its other tasks, which saves time. Each duration is
            // capped in the average, so that one slow write does not turn this optimization off.
            let is_brief = average_write < BRIEF_WRITE;
            let (next, took) = executor::block(is_brief, || write_log(&mut log, &outbox)).await;
            average_write = (7 * average_write + took.min(4 * BRIEF_WRITE)) / 8;

            outbox.lock().drain(..).for_each(|message| router.send(message));
            pace.next = next?;
        }
        log.finish(router.as_ref())
    })
}

/// Runs the log until it has a message to send or nothing more to do. Also returns the time taken.
fn write_log(log: &mut Log, outbox: &Outbox) -> (Result<Next, FatalError>, Duration) {
    let began = Instant::now();
    loop {
        let next = log.run(outbox);
        if !matches!(next, Ok(Next::Again)) || !outbox.lock().is_empty() {
            return (next, began.elapsed());
        }
    }
}

/// Starts `run` as an urgent task. An error stops the member, and a panic aborts the process.
fn spawn_with<F: Future<Output = Result<(), FatalError>> + Send + 'static>(
    router: &Arc<Router>,
    run: impl FnOnce(Arc<Router>, Pace) -> F,
) -> Task<()> {
    let pace = Pace { next: Next::Again, timer: router.executor.timer(), turn_began: None };
    let running = run(Arc::clone(router), pace);
    let stop = router.stop.clone();
    router.executor.spawn(Priority::Urgent, async move {
        let _end = AbortOnPanic;
        if let Err(error) = running.await {
            stop.fail(error);
        }
    })
}

/// When a step runs next.
struct Pace {
    next: Next,
    timer: Timer,
    /// Since when the step has been running without sleeping or yielding.
    turn_began: Option<Instant>,
}

impl Pace {
    /// Waits until `take` is ready. Its second argument says whether the step wants to run even
    /// without messages.
    async fn wait<R>(&mut self, mut take: impl FnMut(&Waker, bool) -> Poll<R>) -> R {
        let is_at_once = matches!(self.next, Next::Again | Next::Yield);

        // A step that always has work never sleeps, and would keep the thread from other tasks.
        if self.next == Next::Yield || self.is_turn_over() {
            self.turn_began = None;
            executor::yield_now().await;
        }

        match self.next {
            Next::At(time) => self.timer.set(time),
            Next::Idle => self.timer.clear(),
            Next::Again | Next::Yield => {}
        }

        let mut has_slept = false;
        let taken = poll_fn(|context| {
            let is_due = is_at_once || self.timer.poll_fired(context).is_ready();
            let taken = take(context.waker(), is_due);
            has_slept |= taken.is_pending();
            taken
        });
        let taken = taken.await;

        // A sleep lets the other tasks run, so it ends the turn.
        if has_slept {
            self.turn_began = None;
        } else if self.turn_began.is_none() {
            self.turn_began = Some(Instant::now());
        }
        taken
    }

    fn is_turn_over(&self) -> bool {
        self.turn_began.is_some_and(|began| began.elapsed() >= TURN_MAX)
    }
}

/// Buffers a step's messages until its thread returns from blocking. Sending them earlier would
/// wake the thread that took over meanwhile.
#[derive(Default)]
struct Outbox(Mutex<Vec<Message>>);

impl Outbox {
    fn lock(&self) -> parking_lot::MutexGuard<'_, Vec<Message>> {
        self.0.lock()
    }
}

impl Host for Outbox {
    fn send(&self, message: Message) {
        self.lock().push(message);
    }
}
