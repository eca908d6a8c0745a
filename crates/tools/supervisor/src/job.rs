//! A command that must be stopped by a deadline, with all processes that it has started.
//!
//! It stays in our process group, so that it can use the terminal. Its descendants are therefore
//! found through their parents, whichever group they are in. Only a daemon leaves the job: a process
//! that has a session of its own, and whose parent has exited. A signal that kills a parent makes its
//! child look the same, so a stop spares only the daemons that were known before it.
//!
//! Source:     decision 0060.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant, SystemTime};

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpgid, getsid};
use platform::Disposition;
use tokio::time::sleep;

use crate::guard::{Deadline, Guard};
use crate::process::{POLL_INTERVAL, Process, Scope};
use crate::witness::Witness;

/// The interval between two searches for daemons. A signal to our process group, or the command's
/// exit, is noticed in much less time.
const DAEMON_INTERVAL: Duration = Duration::from_millis(200);

/// A child and its descendants. Every later child of this process counts as one of them.
pub struct Job {
    process: Process,
    guard: RefCell<Option<Guard>>,
    deadline: Cell<Instant>,
    /// An environment variable by which the guard recognises orphans, which it cannot adopt.
    mark: String,
    /// The witness, and the children that this process had before, as from a shell that called `exec`.
    unrelated: Vec<Pid>,
    /// The children that were detached in two searches in a row.
    daemons: RefCell<Vec<Pid>>,
    /// The processes that a stop has found. They never become daemons. Later ones may, because the
    /// command's cleanup may start a daemon again.
    stopped: RefCell<Vec<Pid>>,
    /// The signal that has asked the job to stop. SIGTERM overrides others.
    stop_signal: Cell<Option<Signal>>,
    witness: Option<Witness>,
    /// The processes at the time of a SIGTERM that has not been passed on yet.
    unsignalled: RefCell<Option<Vec<Pid>>>,
}

impl Job {
    /// Starts a command. A guard kills it at `deadline` if this process is paused or dead by then.
    /// There may be no guard, so the caller must also stop it in time.
    ///
    /// # Errors
    /// The command cannot be executed.
    pub fn spawn(mut command: Command, deadline: Instant) -> io::Result<Self> {
        // Without a witness, SIGTERM is always passed on.
        let witness = Witness::spawn().ok();
        let unrelated = platform::children(Pid::this()).unwrap_or_default();

        // The name is unique, so that a job inside a job has both marks.
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let mark = format!("ETCH_JOB_{}_{}", Pid::this(), now.as_nanos());
        command.env(&mark, "1");

        let guarded = Deadline { time: deadline, mark: &mark, daemons: &[] };
        let (process, guard) = Guard::spawn(command, Scope::Process, Some(guarded))?;
        Ok(Self {
            process,
            guard: RefCell::new(guard),
            deadline: Cell::new(deadline),
            mark,
            unrelated,
            daemons: RefCell::default(),
            stopped: RefCell::default(),
            stop_signal: Cell::default(),
            witness,
            unsignalled: RefCell::default(),
        })
    }

    /// The command's own process.
    #[must_use]
    pub fn process(&self) -> &Process {
        &self.process
    }

    /// Replaces the guard by one with this deadline.
    pub fn set_deadline(&self, deadline: Instant) {
        self.deadline.set(deadline);
        self.replace_guard();
    }

    /// Keeps track of the daemons, so that a stop spares them. Poll it while the job runs.
    pub async fn track_daemons(&self) -> Infallible {
        let mut previous = Vec::new();
        loop {
            sleep(DAEMON_INTERVAL).await;
            let mut daemons = self.daemons.borrow().clone();
            daemons.retain(|&id| getsid(Some(id)).is_ok());

            let mut detached = self.children();
            detached.retain(|&id| {
                id != self.process.id() && !daemons.contains(&id) && self.is_detached(id)
            });

            // The first sighting may be the effect of a signal that we have not handled yet.
            daemons.extend(detached.iter().filter(|id| previous.contains(*id)));
            previous = detached;

            if *self.daemons.borrow() != daemons {
                self.daemons.replace(daemons);
                self.replace_guard();
            }
        }
    }

    /// Sends a signal to all processes: the command may be a script that waits for a program.
    pub fn stop(&self, signal: Signal) {
        self.record(signal);
        send(&self.claim(), signal);
    }

    /// Records that this process has got SIGTERM. Call [`Self::pass_on_sigterm`] next.
    pub fn record_sigterm(&self) {
        // The sender of a second one means it.
        if self.stop_signal.get() == Some(Signal::SIGTERM) {
            return self.stop(Signal::SIGTERM);
        }
        self.record(Signal::SIGTERM);
        self.unsignalled.replace(Some(self.claim()));
    }

    /// Sends a recorded SIGTERM to the processes that did not get it with us. Sent twice, it would
    /// cut their cleanup short. This is cancel-safe.
    pub async fn pass_on_sigterm(&self) {
        if self.unsignalled.borrow().is_none() {
            return;
        }
        let has_reached_group = match &self.witness {
            Some(witness) => witness.was_terminated().await,
            None => false,
        };

        let mut processes = self.unsignalled.take().unwrap_or_default();
        if has_reached_group {
            processes.retain(|&id| getpgid(Some(id)) != getpgid(None));
        } else {
            processes = self.claim();
        }
        send(&processes, Signal::SIGTERM);
    }

    /// Sends SIGTERM to all processes, unless they have got it. Some programs take a second one as
    /// an order to skip their cleanup.
    pub fn terminate(&self) {
        if self.stop_signal.get() != Some(Signal::SIGTERM) {
            self.stop(Signal::SIGTERM);
        }
    }

    /// Records a signal that the terminal has sent to our process group. The command may handle it
    /// and continue, so its other processes are left alone.
    pub fn record_typed(&self, signal: Signal) {
        self.record(signal);
        self.claim();
    }

    /// Whether the job was asked to stop.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.stop_signal.get().is_some()
    }

    /// Sends SIGTERM to the processes that are not stopping yet. Call it when the command has exited.
    pub fn stop_leftovers(&self, status: ExitStatus) {
        // Another signal than ours has cut the command's cleanup short.
        let ours = self.stop_signal.get().map(|signal| signal as i32);
        if status.signal().is_some_and(|signal| Some(signal) != ours) {
            self.claim();
        }

        match self.stop_signal.get() {
            None => self.stop(Signal::SIGTERM),
            Some(Signal::SIGTERM) => {}
            // Ctrl-C misses other groups, and a script's background processes ignore it.
            Some(signal) => {
                let mut missed = self.processes();
                missed.retain(|&id| {
                    let disposition = platform::disposition(id, signal);
                    getpgid(Some(id)) != getpgid(None)
                        || matches!(disposition, None | Some(Disposition::Ignored))
                });
                send(&missed, Signal::SIGTERM);
            }
        }
    }

    /// Waits until all processes have exited.
    pub async fn wait_all(&self) {
        self.process.wait().await;
        while !self.is_gone() {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Kills all processes, and waits until they have exited. That may never happen for one that is
    /// blocked on disk I/O, or belongs to another user.
    pub async fn kill(&self) {
        // A process may start another one before the signal reaches it.
        while !(self.claim().is_empty() && self.is_gone()) {
            send(&self.claim(), Signal::SIGKILL);
            sleep(POLL_INTERVAL).await;
        }
    }

    fn replace_guard(&self) {
        let Some(previous) = self.guard.take() else { return };
        let id = (!self.process.is_gone()).then(|| self.process.id());
        let daemons = self.daemons.borrow();
        let deadline = Deadline { time: self.deadline.get(), mark: &self.mark, daemons: &daemons };
        self.guard.replace(Guard::attach(id, deadline));
        previous.dismiss();
    }

    /// Returns all processes but the known daemons, and keeps them from becoming daemons.
    fn claim(&self) -> Vec<Pid> {
        // A parent may die during the walk. Its children are then found in the second one, as ours.
        for _ in 0..2 {
            let mut children = self.children();
            children.retain(|id| !self.daemons.borrow().contains(id));
            self.stopped.borrow_mut().extend(children);

            let processes = self.processes();
            self.stopped.borrow_mut().extend(processes);
        }
        self.processes()
    }

    fn record(&self, signal: Signal) {
        if self.stop_signal.get() != Some(Signal::SIGTERM) {
            self.stop_signal.set(Some(signal));
        }
    }

    /// Looks twice, because the kernel's list of children can skip one while another is reaped.
    fn is_gone(&self) -> bool {
        self.processes().is_empty() && self.processes().is_empty()
    }

    /// Returns parents before their children. If a child got a signal first, its script could start
    /// the next step.
    fn processes(&self) -> Vec<Pid> {
        let mut unvisited = self.orphans();
        unvisited.extend((!self.process.is_gone()).then(|| self.process.id()));

        let mut seen = BTreeSet::new();
        let mut found = Vec::new();
        while let Some(id) = unvisited.pop() {
            if seen.insert(id) {
                found.push(id);
                unvisited.extend(platform::children(id).unwrap_or_default());
            }
        }
        found
    }

    fn orphans(&self) -> Vec<Pid> {
        // The IDs of processes that have exited may be reused.
        let mut seen = BTreeSet::new();
        self.stopped.borrow_mut().retain(|&id| seen.insert(id) && getsid(Some(id)).is_ok());

        if platform::IS_PORTABLE {
            return self.stopped.borrow().iter().rev().copied().collect();
        }
        let mut children = self.children();
        children.retain(|&id| !self.is_detached(id));
        children
    }

    /// Returns those of our children that are the command or descend from it.
    fn children(&self) -> Vec<Pid> {
        // Only on Linux do orphans become our children.
        if platform::IS_PORTABLE {
            return Vec::new();
        }
        let guard = self.guard.borrow().as_ref().map(Guard::id);
        let mut children = platform::children(Pid::this()).unwrap_or_default();
        children.retain(|id| !self.unrelated.contains(id) && Some(*id) != guard);
        children
    }

    fn is_detached(&self, child: Pid) -> bool {
        getsid(Some(child)) != getsid(None) && !self.stopped.borrow().contains(&child)
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if let Some(guard) = self.guard.take().filter(|_| self.process.is_gone()) {
            guard.dismiss();
        }
    }
}

fn send(processes: &[Pid], signal: Signal) {
    // SIGCONT resumes a suspended process, so that it can handle the signal.
    for signal in [signal, Signal::SIGCONT] {
        for id in processes {
            let _ = kill(*id, signal);
        }
    }
}
