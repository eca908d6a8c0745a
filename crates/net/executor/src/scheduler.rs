//! Decides which task runs next, and on how many threads.
//!
//! A worker is *active* if it will soon ask for its next task. At most one worker has the
//! *reactor*, where it sleeps until a socket or a timer wakes a task.
//! A worker is *held* while a task blocks it or runs too long. To *call* a worker is to make it
//! active and wake its thread. A *check* is one tick of the watchdog's timer.
//!
//! Never:      reads a clock or touches a thread; only calls of [`Scheduler::check`] advance time.
//! Invariants: while a runnable task is queued, some worker is active. While no worker is active,
//!             one has the reactor. Both hold unless all threads are blocked.

use std::collections::VecDeque;

use crate::{Priority, URGENT_THREADS};

/// Number of threads, in addition to one per core, that blocked normal tasks may occupy.
const NORMAL_SPARE_THREADS: usize = 2;
/// After this many tasks, a worker polls the sockets and timers without sleeping ([`Order::Peek`]),
/// even if more tasks are queued.
const TASKS_PER_PEEK: u32 = 32;
/// Number of urgent tasks in a row that may overtake a normal task.
const OVERTAKING_MAX: u32 = 8;

/// What woke a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// A socket or a timer, noticed by the worker that was sleeping in [`Order::Poll`].
    Event,
    /// A normal task, or the task itself by yielding. An urgent task that is woken like this lets
    /// the queued normal tasks run first, so that it can handle the work that they bring in one
    /// batch.
    Batch,
    /// An urgent task, another thread, or an event that a worker found during [`Order::Peek`].
    Other,
}

/// What a worker does next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Order<T> {
    Run(T, Priority),
    /// Poll the sockets and timers once, without sleeping.
    Peek,
    /// Sleep in the *reactor*, the part of `tokio` that waits for sockets and timers, until
    /// [`Call::Rouse`].
    Poll,
    /// Sleep until [`Call::Unpark`].
    Park,
}

/// Tells the pool what to do with a worker that the scheduler has just made active: wake it from
/// [`Order::Poll`], wake it from [`Order::Park`], or start its thread.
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
    /// The worker's thread is being woken or started, and will then ask for an order. It counts as
    /// active.
    Called,
    /// The worker is carrying out an order, and counts as active. `is_seen` is set once a watchdog
    /// check has found it busy with this order.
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
    /// Urgent tasks that let the normal tasks go first. The watchdog's next check moves them to
    /// `ahead`.
    behind: VecDeque<T>,
    workers: Vec<Worker>,
    active: usize,
    normal_running: usize,
    /// The one worker, if any, that is waiting for sockets and timers or polling them.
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

    /// Whether tasks are queued that will probably finish soon. This is assumed if the executor has
    /// been working only briefly: the watchdog has run no check since the executor was last idle.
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

        // With `Cause::Event`, the caller is the worker that was waiting for sockets and timers.
        // Telling it to stop waiting lets it run the task itself, without waking a thread. In all
        // other cases, a thread is woken only if no active worker will pick up the task.
        if cause == Cause::Event { self.rouse() } else { self.replace_held() }
    }

    /// Returns the next order for a worker that has just been woken or has carried out its previous
    /// order. If tasks pile up, also returns a [`Call`] to wake another worker.
    pub(crate) fn next(&mut self, worker: usize) -> (Order<T>, Option<Call>) {
        // The previous order is complete, so the worker no longer runs a normal task, and no longer
        // polls the sockets and timers.
        self.resume(worker);
        self.normal_running -= usize::from(self.workers[worker].runs_normal_task);
        self.workers[worker].runs_normal_task = false;
        if self.reactor == Some(worker) {
            self.reactor = None;
        }

        // A worker that was blocked may come back after another worker has replaced it. More active
        // workers than cores would only compete for the CPU, so this worker goes to sleep.
        if self.active > self.cores {
            return (self.rest(worker, State::Parked, Order::Park), None);
        }

        // Workers sleep on the sockets and timers only when no task can run. While tasks keep
        // coming, new events would go unnoticed, so a worker polls for them now and then.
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

        // No task can run. One worker must wait for sockets and timers. If another worker already
        // does, this worker sleeps until it is needed.
        if self.reactor.is_some() {
            return (self.rest(worker, State::Parked, Order::Park), None);
        }

        self.reactor = Some(worker);
        self.tasks_until_peek = TASKS_PER_PEEK;
        (self.rest(worker, State::Polling, Order::Poll), None)
    }

    /// Runs on each tick of the watchdog's timer. Replaces the workers that have been stuck on the
    /// same order since the last tick. Also moves deferred urgent tasks ahead of the normal tasks,
    /// and makes a poll of the sockets and timers due.
    pub(crate) fn check(&mut self) -> Option<Call> {
        // Each check sets `is_seen`, and `resume` clears it with each new order. If `is_seen` is
        // still set, the worker has spent a whole interval on one order. The worker then stops
        // counting as active, so that another worker takes over the queued tasks.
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

        // A steady flow of normal tasks must not delay the urgent tasks in `behind`, or the polling
        // of sockets and timers, for longer than until this check.
        self.ahead.append(&mut self.behind);
        self.is_busy = self.active > 0;
        self.peek_soon();

        self.replace_held().or_else(|| self.share_load())
    }

    /// Makes a poll of the sockets and timers due.
    pub(crate) fn peek_soon(&mut self) {
        self.tasks_until_peek = 0;
    }

    /// Replaces a worker that is about to block, unless `is_brief` is set and the executor is
    /// otherwise idle.
    pub(crate) fn step_away(&mut self, worker: usize, is_brief: bool) -> Option<Call> {
        // Waking another thread is not worth it for brief work that nothing waits for. The worker
        // then stays active, and the watchdog replaces it if the work takes longer.
        let is_missed = !is_brief || self.is_busy || self.has_task();
        // The worker may already be `Held`, if the watchdog has found it stuck in the same task. It
        // must then not be subtracted from `active` a second time.
        if is_missed && matches!(self.workers[worker].state, State::Working { .. }) {
            self.workers[worker].state = State::Held;
            self.active -= 1;
        }

        self.replace_held()
    }

    /// Counts a worker as active from now on, and restarts the detection of whether it is stuck.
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

    /// Activates a worker if none is active, and either a task can run or no worker is waiting for
    /// sockets and timers. This happens, for example, when the only active worker blocks.
    pub(crate) fn replace_held(&mut self) -> Option<Call> {
        let is_unattended = self.active == 0 && (self.reactor.is_none() || self.has_task());
        if is_unattended { self.call() } else { None }
    }

    /// Removes and returns all tasks.
    pub(crate) fn take_tasks(&mut self) -> Vec<T> {
        self.ahead.drain(..).chain(self.normal.drain(..)).chain(self.behind.drain(..)).collect()
    }

    /// Panics if a counter is wrong. Also panics if a worker is available, but no worker attends to
    /// the runnable tasks or to the sockets and timers. That state is legitimate before the first
    /// worker has been started, and after a thread has failed to start.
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

    /// Activates another worker if tasks wait and a core is free, but only after the executor has
    /// been busy long enough for a watchdog check. A shorter burst of tasks stays on one thread,
    /// which saves the cost of waking a second thread.
    fn share_load(&mut self) -> Option<Call> {
        if self.is_busy && self.active < self.cores && self.has_task() { self.call() } else { None }
    }

    fn has_task(&self) -> bool {
        !self.ahead.is_empty() || !self.behind.is_empty() || self.has_normal_task()
    }

    /// Whether a normal task is queued and may start. Normal tasks must leave [`URGENT_THREADS`]
    /// threads to the urgent tasks, even if all running normal tasks block.
    fn has_normal_task(&self) -> bool {
        !self.normal.is_empty() && self.normal_running < self.cores + NORMAL_SPARE_THREADS
    }

    fn pop(&mut self) -> Option<(T, Priority)> {
        // Urgent tasks go first, but a steady flow of them must not starve the normal tasks.
        let has_normal = self.has_normal_task();
        if has_normal && (self.ahead.is_empty() || self.overtaken >= OVERTAKING_MAX) {
            self.overtaken = 0;
            // The `?` cannot return, because `has_normal` implies that the queue is not empty.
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

    /// Activates the worker that sleeps waiting for sockets and timers. Returns `None` if no worker
    /// sleeps there.
    fn rouse(&mut self) -> Option<Call> {
        // The owner of the reactor is not `Polling` if it only peeks, or if it has been roused
        // already, for example for an earlier event of the same poll.
        let worker = self.reactor.filter(|owner| self.workers[*owner].state == State::Polling)?;
        self.workers[worker].state = State::Called;
        self.active += 1;
        Some(Call::Rouse)
    }

    /// Activates a worker: preferably the worker that waits for sockets and timers, then a parked
    /// worker, and otherwise a new thread. Returns `None` if all workers are already active or
    /// blocked.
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
