//! A command that must be stopped by a deadline, with all processes that it has started.
//!
//! It stays in our process group, so that it can use the terminal. Its descendants are therefore
//! found through their parents, which works only on Linux.

use std::collections::BTreeSet;
use std::io;
use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getsid};
use tokio::time::{sleep, timeout};

use crate::guard::{Deadline, Guard};
use crate::process::{KILL_TIMEOUT, POLL_INTERVAL, Process, Scope};

/// A child and its descendants. Every later child of this process counts as one of them.
pub struct Job {
    process: Process,
    guard: Option<Guard>,
    /// The children that this process had before, for example from a shell that called `exec`.
    unrelated: Vec<Pid>,
}

impl Job {
    /// Starts a command. A guard stops it at `deadline` if this process is paused or dead by then.
    /// There may be no guard, so the caller must also stop it in time.
    ///
    /// # Errors
    /// The command cannot be executed.
    pub fn spawn(command: Command, deadline: Deadline) -> io::Result<Self> {
        let unrelated = platform::children(Pid::this()).unwrap_or_default();
        let (process, guard) = Guard::spawn(command, Scope::Process, Some(deadline))?;
        Ok(Self { process, guard, unrelated })
    }

    /// The command's own process.
    #[must_use]
    pub fn process(&self) -> &Process {
        &self.process
    }

    /// Replaces the guard by one with this deadline.
    pub fn set_deadline(&mut self, deadline: Option<Deadline>) {
        let Some(previous) = self.guard.take() else { return };
        if !self.process.is_gone() {
            self.guard = Guard::attach(self.process.id(), deadline);
        }
        previous.dismiss();
    }

    /// Sends SIGTERM to the command, unless the guard has done so.
    pub fn terminate(&mut self) {
        if !self.guard.as_mut().is_some_and(Guard::take_terminated) {
            self.process.signal(Signal::SIGTERM);
        }
    }

    /// Sends a signal to all processes.
    pub fn signal_all(&self, signal: Signal) {
        for id in self.processes() {
            let _ = kill(id, signal);
        }
    }

    /// Waits until all processes have exited.
    pub async fn wait_all(&self) {
        self.process.wait().await;
        while !self.processes().is_empty() {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Kills all processes, and waits up to 2 s for them to exit.
    pub async fn kill(&self) {
        // A process may start another one before the signal reaches it.
        let rounds = async {
            while !self.processes().is_empty() {
                self.signal_all(Signal::SIGKILL);
                sleep(POLL_INTERVAL).await;
            }
        };
        let _ = timeout(KILL_TIMEOUT, rounds).await;
    }

    fn processes(&self) -> BTreeSet<Pid> {
        // Orphans become our children. One in another session is a daemon, and is meant to stay.
        let mut unvisited = platform::children(Pid::this()).unwrap_or_default();
        let guard = self.guard.as_ref().map(Guard::id);
        unvisited.retain(|&id| {
            !self.unrelated.contains(&id) && Some(id) != guard && getsid(Some(id)) == getsid(None)
        });
        unvisited.extend((!self.process.is_gone()).then(|| self.process.id()));
        let mut found = BTreeSet::new();
        while let Some(id) = unvisited.pop() {
            if found.insert(id) {
                unvisited.extend(platform::children(id).unwrap_or_default());
            }
        }
        found
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if let Some(guard) = self.guard.take().filter(|_| self.process.is_gone()) {
            guard.dismiss();
        }
    }
}
