//! Decides which task runs next, and on how many threads.
//!
//! A worker is *active* if it will soon ask for its next task. At most one worker has the
//! *reactor*, where it sleeps until a socket or a timer wakes a task.
//! A worker is *held* while a task blocks it or runs too long. To *call* a worker is to make it
//! active and wake its thread. A *check* is one tick of the watchdog's timer.
//!
//! Never:      reads a clock or touches a thread; time passes as calls of [`Scheduler::check`].
//! Invariants: while a runnable task is queued, some worker is active. While no worker is active,
//!             one has the reactor. Both hold unless all threads are blocked.

use std::collections::VecDeque;

use crate::{Priority, URGENT_THREADS};

/// Number of threads, in addition to one per core, that blocked normal tasks may occupy.
const NORMAL_SPARE_THREADS: usize = 2;
/// Number of tasks after which a worker looks for new events, even if more tasks wait.
const TASKS_PER_PEEK: u32 = 32;
/// Number of urgent tasks in a row that may overtake a normal task.
const OVERTAKING_MAX: u32 = 8;

/// What woke a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The worker that sleeps in the reactor, for a socket or a timer.
    Event,
    /// A normal task, or the task itself.
    Batch,
    /// An urgent task, another thread, or an event that a worker found during [`Order::Peek`].
    Other,
}

/// What a worker does next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Order<T> {
    Run(T, Priority),
    /// Collect the events of the reactor without waiting.
    Peek,
    /// Sleep in the reactor until [`Call::Rouse`].
    Poll,
    /// Sleep until [`Call::Unpark`].
    Park,
}

/// How to reach a worker that has been made active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub(crate) enum Call {
    Rouse,
    Unpark(usize),
    Start(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Has no thread.
    Absent,
    Parked,
    Polling,
    /// Active: called, and about to ask for an order.
    Called,
    /// Active. `is_seen` means that it was doing the same work at the last check.
    Working {
        is_seen: bool,
    },
    /// Blocked or stuck in a task, so it does not count as active.
    Held,
}

#[derive(Clone, Copy, Debug)]
struct Worker {
    state: State,
    runs_normal_task: bool,
}

/// The tasks that wait, and the states of the workers.
pub(crate) struct Scheduler<T> {
    cores: usize,
    /// Urgent tasks that run before the normal tasks.
    ahead: VecDeque<T>,
    normal: VecDeque<T>,
    /// Urgent tasks that run after the normal tasks, or after the next check.
    behind: VecDeque<T>,
    workers: Vec<Worker>,
    active: usize,
    normal_running: usize,
    /// The worker that has the reactor.
    reactor: Option<usize>,
    tasks_until_peek: u32,
    overtaken: u32,
    /// Whether the watchdog has run a check since the executor was last idle.
    is_busy: bool,
}

impl<T> Scheduler<T> {
    /// Creates a scheduler without tasks and threads.
    pub(crate) fn new(cores: usize) -> Self {
        let absent = Worker { state: State::Absent, runs_normal_task: false };
        Self {
            cores,
            ahead: VecDeque::new(),
            normal: VecDeque::new(),
            behind: VecDeque::new(),
            workers: vec![absent; cores + NORMAL_SPARE_THREADS + URGENT_THREADS],
            active: 0,
            normal_running: 0,
            reactor: None,
            tasks_until_peek: TASKS_PER_PEEK,
            overtaken: 0,
            is_busy: false,
        }
    }

    /// Returns the largest number of workers.
    pub(crate) fn workers_max(&self) -> usize {
        self.workers.len()
    }

    /// Whether [`Scheduler::check`] must be called at regular intervals.
    pub(crate) fn needs_checks(&self) -> bool {
        self.active > 0
    }

    /// Whether tasks are queued but the executor is not busy, so they will probably finish soon.
    pub(crate) fn is_finishing_tasks(&self) -> bool {
        !self.is_busy && self.has_task()
    }

    /// Whether the worker must keep sleeping after [`Order::Park`].
    pub(crate) fn is_parked(&self, worker: usize) -> bool {
        self.workers[worker].state == State::Parked
    }

    /// Adds a task that was woken.
    pub(crate) fn push(&mut self, task: T, priority: Priority, cause: Cause) -> Option<Call> {
        match (priority, cause) {
            (Priority::Early, Cause::Other) => self.normal.push_front(task),
            (Priority::Early | Priority::Normal, _) => self.normal.push_back(task),
            // Other normal tasks may bring more work for the urgent task. If they run first, it
            // handles all that work in one batch.
            (Priority::Urgent, Cause::Batch) => self.behind.push_back(task),
            (Priority::Urgent, Cause::Event | Cause::Other) => self.ahead.push_back(task),
        }

        // An event comes from the worker in the reactor, which only has to leave the reactor to run
        // the task itself. Otherwise a thread is woken only if no worker is active.
        if cause == Cause::Event { self.rouse() } else { self.replace_held() }
    }

    /// Gives an order to a worker that was called or has carried out its last order. If tasks pile
    /// up, it also calls another worker.
    pub(crate) fn next(&mut self, worker: usize) -> (Order<T>, Option<Call>) {
        // The previous order is complete, so the worker gives up what it held for that order.
        self.resume(worker);
        self.normal_running -= usize::from(self.workers[worker].runs_normal_task);
        self.workers[worker].runs_normal_task = false;
        if self.reactor == Some(worker) {
            self.reactor = None;
        }

        // A held worker may return after another worker has replaced it. More active workers than
        // cores would only compete for the CPU.
        if self.active > self.cores {
            return (self.rest(worker, State::Parked, Order::Park), None);
        }

        // While tasks keep coming, the workers may never return to the reactor. Without a peek now
        // and then, sockets and timers would wait until the queues are empty.
        let is_peek_due = self.tasks_until_peek == 0 && self.reactor.is_none();
        if is_peek_due && self.has_task() {
            self.reactor = Some(worker);
            self.tasks_until_peek = TASKS_PER_PEEK;
            return (Order::Peek, None);
        }

        if let Some((task, priority)) = self.pop() {
            self.tasks_until_peek = self.tasks_until_peek.saturating_sub(1);
            self.workers[worker].runs_normal_task = priority == Priority::Normal;
            self.normal_running += usize::from(priority == Priority::Normal);
            return (Order::Run(task, priority), self.share_load());
        }

        // No task can run. One worker must wait for events in the reactor, and the others park.
        if self.reactor.is_some() {
            return (self.rest(worker, State::Parked, Order::Park), None);
        }

        self.reactor = Some(worker);
        self.tasks_until_peek = TASKS_PER_PEEK;
        (self.rest(worker, State::Polling, Order::Poll), None)
    }

    /// Replaces the workers that have been stuck on the same work since the last check, and lets
    /// urgent tasks and new events have their turn.
    pub(crate) fn check(&mut self) -> Option<Call> {
        // `resume` clears `is_seen` with each order. A worker that still has the mark has spent a
        // whole interval on one order, so the other tasks must not wait for that worker.
        for worker in &mut self.workers {
            match worker.state {
                State::Working { is_seen: false } => {
                    worker.state = State::Working { is_seen: true }
                }
                State::Working { is_seen: true } => {
                    worker.state = State::Held;
                    self.active -= 1;
                }
                State::Absent | State::Parked | State::Polling | State::Called | State::Held => {}
            }
        }

        // A steady flow of normal tasks must not delay urgent tasks or new events beyond a check.
        self.ahead.append(&mut self.behind);
        self.is_busy = self.active > 0;
        self.tasks_until_peek = 0;

        self.replace_held().or_else(|| self.share_load())
    }

    /// Replaces a worker that is about to block, unless `is_brief` is set and the executor is
    /// otherwise idle.
    pub(crate) fn step_away(&mut self, worker: usize, is_brief: bool) -> Option<Call> {
        // Waking another thread is not worth it for brief work that nothing waits for. The worker
        // then stays active, and the watchdog replaces it if the work takes longer.
        let is_missed = !is_brief || self.is_busy || self.has_task();
        if is_missed && matches!(self.workers[worker].state, State::Working { .. }) {
            self.workers[worker].state = State::Held;
            self.active -= 1;
        }

        self.replace_held()
    }

    /// Counts a worker as active from now on.
    pub(crate) fn resume(&mut self, worker: usize) {
        let state = &mut self.workers[worker].state;
        self.active += usize::from(!matches!(state, State::Called | State::Working { .. }));
        *state = State::Working { is_seen: false };
    }

    /// Records that a parked worker has ended, or that a called worker could not be started.
    pub(crate) fn remove(&mut self, worker: usize) {
        self.active -= usize::from(self.workers[worker].state == State::Called);
        self.workers[worker].state = State::Absent;
    }

    /// Calls a worker if none is active although there is something to do.
    pub(crate) fn replace_held(&mut self) -> Option<Call> {
        let is_unattended = self.active == 0 && (self.reactor.is_none() || self.has_task());
        if is_unattended { self.call() } else { None }
    }

    /// Removes and returns all tasks.
    pub(crate) fn take_tasks(&mut self) -> Vec<T> {
        self.ahead.drain(..).chain(self.normal.drain(..)).chain(self.behind.drain(..)).collect()
    }

    /// Panics if a counter is wrong, or if tasks or the reactor are unattended although a worker is
    /// available. The latter is expected before the first call, and after a thread failed to start.
    #[cfg(test)]
    fn check_invariants(&self) {
        self.check_workers();
        if self.active == 0 && self.workers.iter().any(|worker| worker.state != State::Held) {
            assert!(!self.has_task(), "a task is runnable, but no worker is active");
            assert!(self.reactor.is_some(), "no worker is active, and none has the reactor");
        }
    }

    /// Panics if the counters or the reactor's owner disagree with the workers' states.
    pub(crate) fn check_workers(&self) {
        let is_active =
            |worker: &&Worker| matches!(worker.state, State::Called | State::Working { .. });
        assert_eq!(self.active, self.workers.iter().filter(is_active).count(), "active workers");

        let normal = self.workers.iter().filter(|worker| worker.runs_normal_task).count();
        assert_eq!(self.normal_running, normal, "running normal tasks");
        assert!(normal + URGENT_THREADS <= self.workers.len(), "{normal} normal tasks are running");

        for (number, worker) in self.workers.iter().enumerate() {
            let has_reactor = self.reactor == Some(number);
            match worker.state {
                State::Polling => assert!(has_reactor, "worker {number} polls without the reactor"),
                State::Absent | State::Parked => {
                    assert!(!has_reactor, "idle worker {number} has the reactor");
                }
                State::Called | State::Working { .. } | State::Held => {}
            }
        }
    }

    /// Calls another worker if tasks wait and a core is free. A burst that ends before the
    /// watchdog's first check stays on one thread, which saves the wake-up.
    fn share_load(&mut self) -> Option<Call> {
        if self.is_busy && self.active < self.cores && self.has_task() { self.call() } else { None }
    }

    fn has_task(&self) -> bool {
        !self.ahead.is_empty() || !self.behind.is_empty() || self.has_normal_task()
    }

    /// Whether a normal task is queued and may start. Normal tasks must leave [`URGENT_THREADS`]
    /// threads to the urgent tasks, even if all of them block.
    fn has_normal_task(&self) -> bool {
        !self.normal.is_empty() && self.normal_running < self.cores + NORMAL_SPARE_THREADS
    }

    fn pop(&mut self) -> Option<(T, Priority)> {
        // Urgent tasks go first, but a steady flow of them must not starve the normal tasks.
        let has_normal = self.has_normal_task();
        if has_normal && (self.ahead.is_empty() || self.overtaken >= OVERTAKING_MAX) {
            self.overtaken = 0;
            return Some((self.normal.pop_front()?, Priority::Normal));
        }

        self.overtaken += u32::from(has_normal);
        Some((self.ahead.pop_front().or_else(|| self.behind.pop_front())?, Priority::Urgent))
    }

    /// Makes an active worker inactive, and returns the `order` that puts it to sleep.
    fn rest(&mut self, worker: usize, state: State, order: Order<T>) -> Order<T> {
        self.workers[worker].state = state;
        self.active -= 1;
        self.is_busy &= self.active > 0;
        order
    }

    /// Activates the worker that sleeps in the reactor, if there is such a worker.
    fn rouse(&mut self) -> Option<Call> {
        let worker = self.reactor.filter(|owner| self.workers[*owner].state == State::Polling)?;
        self.workers[worker].state = State::Called;
        self.active += 1;
        Some(Call::Rouse)
    }

    /// Activates a worker: preferably the worker in the reactor, then a parked worker, and last a
    /// new thread. Returns `None` if all workers are active or held.
    fn call(&mut self) -> Option<Call> {
        if let Some(call) = self.rouse() {
            return Some(call);
        }

        let find = |state| self.workers.iter().position(|worker| worker.state == state);
        let call = find(State::Parked).map(Call::Unpark).or(find(State::Absent).map(Call::Start))?;
        if let Call::Unpark(worker) | Call::Start(worker) = call {
            self.workers[worker].state = State::Called;
            self.active += 1;
        }
        Some(call)
    }
}

#[cfg(test)]
mod tests;
