//! A command that must be stopped by a deadline, with all processes that it has started.
//!
//! It stays in our process group, so that it can use the terminal. Its descendants are therefore
//! found through their parents, whichever group they are in. Only a daemon leaves the job: a process
//! that has a session of its own, and whose parent has exited.
//!
//! Source:     decision 0060.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io;
use std::process::Command;
use std::time::{Instant, SystemTime};

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpgid, getsid};
use platform::Disposition;
use tokio::time::sleep;

use crate::guard::{Deadline, Guard};
use crate::process::{POLL_INTERVAL, Process, Scope};

/// A child and its descendants. Every later child of this process counts as one of them.
pub struct Job {
    process: Process,
    guard: RefCell<Option<Guard>>,
    /// An environment variable by which the guard recognises orphans, which it cannot adopt.
    mark: String,
    /// The children that this process had before, for example from a shell that called `exec`.
    unrelated: Vec<Pid>,
    /// The processes at the first stop. They do not become daemons when it ends their parents.
    stopped: RefCell<Vec<Pid>>,
    /// The signal that has asked the job to stop. SIGTERM overrides others.
    stop_signal: Cell<Option<Signal>>,
}

impl Job {
    /// Starts a command. A guard kills it at `deadline` if this process is paused or dead by then.
    /// There may be no guard, so the caller must also stop it in time.
    ///
    /// # Errors
    /// The command cannot be executed.
    pub fn spawn(mut command: Command, deadline: Instant) -> io::Result<Self> {
        let unrelated = platform::children(Pid::this()).unwrap_or_default();

        // The name is unique, so that a job inside a job has both marks.
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let mark = format!("ETCH_JOB_{}_{}", Pid::this(), now.as_nanos());
        command.env(&mark, "1");

        let deadline = Deadline { time: deadline, mark: &mark };
        let (process, guard) = Guard::spawn(command, Scope::Process, Some(deadline))?;
        Ok(Self {
            process,
            guard: RefCell::new(guard),
            mark,
            unrelated,
            stopped: RefCell::default(),
            stop_signal: Cell::default(),
        })
    }

    /// The command's own process.
    #[must_use]
    pub fn process(&self) -> &Process {
        &self.process
    }

    /// Replaces the guard by one with this deadline.
    pub fn set_deadline(&self, deadline: Instant) {
        let Some(previous) = self.guard.take() else { return };
        let id = (!self.process.is_gone()).then(|| self.process.id());
        self.guard.replace(Guard::attach(id, Deadline { time: deadline, mark: &self.mark }));
        previous.dismiss();
    }

    /// Sends a signal to all processes: the command may be a script that waits for a program.
    pub fn stop(&self, signal: Signal) {
        let processes = self.processes();
        self.record(signal, &processes);
        send(&processes, signal);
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
        self.record(signal, &self.processes());
    }

    /// Whether the job was asked to stop.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.stop_signal.get().is_some()
    }

    /// Sends SIGTERM to the processes that are not stopping yet. Call it when the command has exited.
    pub fn stop_leftovers(&self) {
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
        while !self.is_gone() {
            let processes = self.processes();
            self.stopped.borrow_mut().clone_from(&processes);
            send(&processes, Signal::SIGKILL);
            sleep(POLL_INTERVAL).await;
        }
    }

    fn record(&self, signal: Signal, processes: &[Pid]) {
        // Later processes may be daemons that the command's cleanup starts again.
        if !self.is_stopping() {
            self.stopped.replace(processes.to_vec());
        }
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
        let mut stopped = self.stopped.borrow_mut();
        stopped.retain(|&id| getsid(Some(id)).is_ok());

        // Only on Linux do orphans become our children.
        if platform::IS_PORTABLE {
            return stopped.iter().rev().copied().collect();
        }
        let guard = self.guard.borrow().as_ref().map(Guard::id);
        let mut children = platform::children(Pid::this()).unwrap_or_default();
        children.retain(|id| {
            let is_daemon = getsid(Some(*id)) != getsid(None) && !stopped.contains(id);
            !is_daemon && !self.unrelated.contains(id) && Some(*id) != guard
        });
        children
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
