//! A running member: the steps of the crate `member`, with simulated tasks in place of threads.
//!
//! Owns:       all state of a member that is lost when its process ends.
//! Never:      decides when a step runs; `world` does.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use backend::View;
use consensus::Driver;
use member::boot::Booted;
use member::message::{Message, ToBases, ToRaft};
use member::shared::state::Published;
use member::steps::{FatalError, Next, Setup, Step as _, Steps};
use parking_lot::RwLockReadGuard;
use types::RequestId;

use crate::fed_keys::FedKeys;
use crate::host::SimHost;
use crate::service::{Ending, Service};

/// A thread of a real member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    Raft,
    Log,
    Fetch,
    Apply,
    Flush,
    Snapshots,
    Compact,
    Duties,
    Publish,
    CatchUp,
    V2Search,
    Scrub,
    Archive,
    Bases,
    /// Serves the calls of clients.
    Requests,
}

impl Task {
    pub(crate) const ALL: [Self; 15] = [
        Self::Raft,
        Self::Log,
        Self::Fetch,
        Self::Apply,
        Self::Flush,
        Self::Snapshots,
        Self::Compact,
        Self::Duties,
        Self::Publish,
        Self::CatchUp,
        Self::V2Search,
        Self::Scrub,
        Self::Archive,
        Self::Bases,
        Self::Requests,
    ];
    pub(crate) const WRITERS: [Self; 3] = [Self::Log, Self::Flush, Self::Snapshots];
}

/// When a task runs next.
#[derive(Clone, Copy, Default)]
pub(crate) struct Timing {
    /// Whether an event that runs the task is scheduled.
    pub(crate) is_scheduled: bool,
    /// The time at which the task last asked to run.
    pub(crate) timer_us: u64,
    /// The task does not run before this time.
    pub(crate) stalled_until_us: u64,
}

/// Work for a client that may have to wait.
pub(crate) type Pending<T> = Pin<Box<dyn Future<Output = T>>>;

pub(crate) struct Process {
    pub(crate) service: Service,
    pub(crate) calls: BTreeMap<RequestId, Pending<Ending>>,
    /// The calls that have ended in the last run of [`Task::Requests`].
    pub(crate) ended: Vec<(RequestId, Ending)>,
    pub(crate) fed_keys: Option<FedKeys>,
    steps: Steps,
    /// Raft acts on a message as it receives it, so its messages wait here until it runs.
    to_raft: Vec<ToRaft>,
    /// The databases of snapshots that are being sent. They keep the file open.
    transfers: Vec<Option<Arc<dyn View>>>,
    timings: [Timing; Task::ALL.len()],
}

impl Process {
    pub(crate) fn start(booted: Booted, setup: Setup, host: Arc<SimHost>) -> Self {
        let (steps, service) = Steps::new(booted, setup, |shared| {
            (Arc::clone(&host) as _, Service { shared: Arc::clone(shared), host })
        });
        let (calls, ended, to_raft, transfers, timings) = Default::default();
        let fed_keys = FedKeys::open(&service.shared);
        Self { service, calls, ended, fed_keys, steps, to_raft, transfers, timings }
    }

    /// Passes a message to its step, and returns the task that must run for it.
    pub(crate) fn receive(&mut self, message: Message) -> Option<Task> {
        let steps = &mut self.steps;
        let (task, ()) = match message {
            Message::Raft(message @ ToRaft::Applied { urgent: false, .. }) => {
                self.to_raft.push(message);
                return None;
            }
            Message::Raft(message) => (Task::Raft, self.to_raft.push(message)),
            Message::Log(message) => (Task::Log, steps.log.receive(message)),
            Message::Fetch(message) => (Task::Fetch, steps.fetch.receive(message)),
            Message::Apply(message) => (Task::Apply, steps.apply.receive(message)),
            Message::Flush(message) => (Task::Flush, steps.flush.receive(message)),
            Message::Snapshots(message) => (Task::Snapshots, steps.snapshots.receive(message)),
            Message::Compact(message) => (Task::Compact, steps.compact.receive(message)),
            Message::Duties(message) => (Task::Duties, steps.duties.receive(message)),
            Message::Publish => (Task::Publish, steps.publish.receive(())),
            Message::CatchUp => (Task::CatchUp, steps.catch_up.receive(())),
            Message::V2Search(message) => (Task::V2Search, steps.v2_search.receive(message)),
            Message::Scrub(message) => (Task::Scrub, steps.scrub.receive(message)),
            Message::Archive(message) => {
                (Task::Archive, steps.archive.as_mut()?.0.receive(message))
            }
            Message::Bases(message @ ToBases::Appended { .. }) => {
                steps.archive.as_mut()?.1.receive(message);
                return None;
            }
            Message::Bases(message) => (Task::Bases, steps.archive.as_mut()?.1.receive(message)),
            Message::Peers(_) | Message::Ask(_) | Message::Removed | Message::Damaged => {
                return None;
            }
        };
        Some(task)
    }

    pub(crate) fn run(&mut self, task: Task) -> Result<Next, FatalError> {
        let (steps, host) = (&mut self.steps, self.service.host.as_ref());
        match task {
            Task::Raft => {
                self.to_raft.drain(..).for_each(|message| steps.raft.receive(message));
                steps.raft.run(host).inspect(|_| steps.raft.driver().check_invariants())
            }
            Task::Log => steps.log.run(host).inspect(|_| steps.log.check_invariants()),
            Task::Fetch => steps.fetch.run(host),
            Task::Apply => steps.apply.run(host),
            Task::Flush => steps.flush.run(host),
            Task::Snapshots => steps.snapshots.run(host),
            Task::Compact => steps.compact.run(host),
            Task::Duties => steps.duties.run(host),
            Task::Publish => steps.publish.run(host),
            Task::CatchUp => steps.catch_up.run(host),
            Task::V2Search => steps.v2_search.run(host),
            Task::Scrub => steps.scrub.run(host),
            Task::Archive => steps.archive.as_mut().map_or(Ok(Next::Idle), |it| it.0.run(host)),
            Task::Bases => steps.archive.as_mut().map_or(Ok(Next::Idle), |it| it.1.run(host)),
            Task::Requests => {
                let waker = Arc::clone(&self.service.host).into();
                self.calls.retain(|id, call| {
                    let polled = call.as_mut().poll(&mut Context::from_waker(&waker));
                    polled.map(|ending| self.ended.push((*id, ending))).is_pending()
                });
                Ok(Next::Idle)
            }
        }
    }

    /// Does what a member does when it is asked to stop.
    pub(crate) fn finish(&mut self) -> Result<(), FatalError> {
        let (steps, host) = (&mut self.steps, self.service.host.as_ref());
        steps.raft.finish(host)?;
        self.service.host.take_log_jobs().into_iter().for_each(|job| steps.log.receive(job));
        while steps.log.run(host)? == Next::Again {}
        steps.archive.as_mut().map_or(Ok(()), |it| it.0.finish(host))?;
        steps.apply.finish(host)?;
        steps.flush.finish(host)
    }

    /// Keeps a database until it is taken with the returned number.
    pub(crate) fn keep_for_transfer(&mut self, view: Arc<dyn View>) -> usize {
        self.transfers.push(Some(view));
        self.transfers.len() - 1
    }

    pub(crate) fn take_transfer(&mut self, number: usize) -> Option<Arc<dyn View>> {
        self.transfers.get_mut(number)?.take()
    }

    pub(crate) fn timing(&mut self, task: Task) -> &mut Timing {
        &mut self.timings[task as usize]
    }

    pub(crate) fn state(&self) -> RwLockReadGuard<'_, Published> {
        self.service.shared.state.blocking_read()
    }

    pub(crate) fn driver(&self) -> &Driver {
        self.steps.raft.driver()
    }

    pub(crate) fn leads(&self) -> bool {
        self.service.shared.raft.view().is_leader
    }

    /// Whether all writes, compactions and installations are finished.
    pub(crate) fn is_settled(&self) -> bool {
        let mut tasks = Task::WRITERS.into_iter().chain([Task::Apply, Task::Compact]);
        let Published { machine, overlay, .. } = &*self.state();
        tasks.all(|task| !self.timings[task as usize].is_scheduled)
            && machine.store().pending_compaction().is_none()
            && overlay.active().ops() == 0
            && !machine.is_replaying()
    }
}

/// Returns the result of a future if it need not wait.
pub(crate) fn poll_once<T>(future: impl Future<Output = T>) -> Option<T> {
    match std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    }
}
