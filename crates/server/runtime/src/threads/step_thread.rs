//! Runs each step of a member on a thread of its own.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Instant;

use member::steps::{Fault, Next, Raft, Step, Steps};

use crate::threads;
use crate::threads::log_thread::LogThread;
use crate::threads::queues::Queue;
use crate::threads::router::Router;

/// Starts the threads. They end when the member stops.
pub(crate) fn spawn_all(steps: Steps, router: &Arc<Router>) -> io::Result<Vec<JoinHandle<()>>> {
    let Steps { raft, apply, flush, snapshots, compact, duties, .. } = steps;
    let Steps { publish, catch_up, v2_search, scrub, .. } = steps;
    let log = Arc::new(LogThread::new(steps.log, Arc::clone(router)));
    let raft_log = Arc::clone(&log);
    Ok(vec![
        spawn("wal", router, move |_| log.run())?,
        spawn("apply", router, |router| run(apply, &router.queues.apply, router))?,
        spawn("flusher", router, |router| run(flush, &router.queues.flush, router))?,
        spawn("snapshots", router, |router| run(snapshots, &router.queues.snapshots, router))?,
        spawn("compactor", router, |router| run(compact, &router.queues.compact, router))?,
        spawn("duties", router, |router| run(duties, &router.queues.duties, router))?,
        spawn("watch", router, |router| run(publish, &router.queues.publish, router))?,
        spawn("watch-catch-up", router, |router| run(catch_up, &router.queues.catch_up, router))?,
        spawn("v2-history", router, |router| run(v2_search, &router.queues.v2_search, router))?,
        spawn("scrub", router, |router| run(scrub, &router.queues.scrub, router))?,
        spawn("raft", router, move |router| run_raft(raft, router, &raft_log))?,
    ])
}

fn spawn(
    name: &str,
    router: &Arc<Router>,
    work: impl FnOnce(&Router) -> Result<(), Fault> + Send + 'static,
) -> io::Result<JoinHandle<()>> {
    let router = Arc::clone(router);
    threads::spawn(name, move || work(&router).unwrap_or_else(|fault| router.stop.fail(fault)))
}

fn run<S: Step>(mut step: S, queue: &Queue<S::Message>, router: &Router) -> Result<(), Fault> {
    let (mut next, mut messages) = (Next::Again, VecDeque::new());
    while queue.take(next, &mut messages) {
        while let Some(message) = messages.pop_front() {
            step.receive(message);
        }
        next = step.run(router)?;
        if next == Next::Yield {
            std::thread::yield_now();
        }
    }
    step.finish(router)
}

/// Raft differs from the other steps: its queue has priorities, and it may write the log itself.
fn run_raft(mut raft: Raft, router: &Router, log: &LogThread) -> Result<(), Fault> {
    let mut next_tick = Instant::now();
    while let Some(messages) = router.queues.raft.drain(next_tick) {
        messages.into_iter().for_each(|message| raft.receive(message));
        if let Next::At(tick) = raft.run(log)? {
            next_tick = tick;
        }
    }
    raft.finish(router)
}
