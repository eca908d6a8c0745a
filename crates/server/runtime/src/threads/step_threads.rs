//! Runs the steps whose work is long or waits for the disk, each on a thread of its own.

use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::task::{Poll, Wake, Waker};
use std::thread::{Builder, JoinHandle, Thread};
use std::time::{Duration, Instant};

use member::steps::{FatalError, Next, Step};

use crate::threads;
use crate::threads::queues::{Queue, Queues};
use crate::threads::router::Router;

/// A thread that has had no work for this long returns its freed memory.
const TRIM_DELAY: Duration = Duration::from_secs(1);

/// Starts the threads of one member's steps.
pub(crate) struct Spawner<'a> {
    pub(crate) router: &'a Arc<Router>,
}

impl Spawner<'_> {
    /// Starts the thread of a step. It ends when the member stops.
    pub(crate) fn spawn<S: Step + Send + 'static>(
        &self,
        name: &str,
        step: S,
        queue: fn(&Queues) -> &Queue<S::Message>,
    ) -> io::Result<JoinHandle<()>> {
        let router = Arc::clone(self.router);
        threads::spawn(name, move || {
            if let Err(error) = run(step, queue(&router.queues), &router) {
                router.stop.fail(error);
            }
        })
    }

    /// Like [`Self::spawn`], for a step of the archive. An error or a panic stops only the archive.
    pub(crate) fn spawn_archiver<S: Step + Send + 'static>(
        &self,
        name: &str,
        step: S,
        queue: fn(&Queues) -> &Queue<S::Message>,
    ) -> io::Result<JoinHandle<()>> {
        let router = Arc::clone(self.router);
        Builder::new().name(name.to_owned()).spawn(move || {
            let work = AssertUnwindSafe(|| run(step, queue(&router.queues), &router));
            match catch_unwind(work) {
                Ok(Ok(())) => return,
                Ok(Err(error)) => tracing::error!(?error, "a step of the archive has failed"),
                // The panic hook has logged the cause.
                Err(_) => {}
            }

            // `Archive` and `Bases` are useless without each other, so stop both steps.
            router.queues.archive.close();
            router.queues.bases.close();
            router.shared.archiving.note_crash();
        })
    }
}

/// Wakes a parked thread.
struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Runs a step on the current thread until its queue is closed.
fn run<S: Step>(mut step: S, queue: &Queue<S::Message>, router: &Router) -> Result<(), FatalError> {
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    let mut messages = VecDeque::new();
    let mut next = Next::Again;
    let mut trim_at = None;
    loop {
        let is_due = match next {
            Next::Again | Next::Yield => true,
            Next::At(time) => time <= Instant::now(),
            Next::Idle => false,
        };
        let Poll::Ready(is_open) = queue.poll_take(&waker, is_due, &mut messages) else {
            sleep(next, &mut trim_at);
            continue;
        };
        if !is_open {
            return step.finish(router);
        }

        messages.drain(..).for_each(|message| step.receive(message));
        next = step.run(router)?;
        trim_at = Some(Instant::now() + TRIM_DELAY);
        if next == Next::Yield {
            std::thread::yield_now();
        }
    }
}

/// Parks the thread until a message may have arrived, or until the step or a trim is due.
///
/// The allocator keeps freed memory separately for each thread, and only that thread can release
/// it. Without the trim, a thread that works rarely would keep the memory of its largest job.
fn sleep(next: Next, trim_at: &mut Option<Instant>) {
    if trim_at.is_some_and(|time| time <= Instant::now()) {
        shares::trim();
        *trim_at = None;
    }

    let step_at = if let Next::At(time) = next { Some(time) } else { None };
    match step_at.into_iter().chain(*trim_at).min() {
        Some(time) => std::thread::park_timeout(time - Instant::now()),
        None => std::thread::park(),
    }
}
