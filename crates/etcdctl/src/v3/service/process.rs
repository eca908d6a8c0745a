//! The process that `service run` starts.
//!
//! Source:     decision 0060.

use std::cell::{Cell, RefCell};
use std::ffi::OsString;
use std::io::{ErrorKind, IsTerminal as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};

use cli::{Guard, Stop, start_text};
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use tokio::signal::unix::{SignalKind, signal};

use crate::v3::session::FAILED;

/// The exit codes of shells for a command that does not exist, and for one that cannot be run.
const NOT_FOUND: i32 = 127;
const NOT_STARTED: i32 = 126;

/// A process that leads a process group, so that Ctrl-C on a terminal reaches only etcdctl.
pub(super) struct Process {
    child: RefCell<Child>,
    id: Pid,
    guard: Guard,
    is_stopped: Cell<bool>,
}

impl Process {
    pub(super) fn start(words: &[OsString]) -> Result<Self, Stop> {
        let mut guard = Guard::start();
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).process_group(0);
        // Outside the terminal's foreground group, a read would suspend the process.
        if std::io::stdin().is_terminal() {
            command.stdin(Stdio::null());
        }
        let child = command.spawn().map_err(|error| {
            let code = if error.kind() == ErrorKind::NotFound { NOT_FOUND } else { NOT_STARTED };
            Stop::error(code, start_text(&words[0], &error))
        })?;
        let id = Pid::from_raw(child.id().cast_signed());
        guard.watch_group(id);
        Ok(Self { child: RefCell::new(child), id, guard, is_stopped: Cell::new(false) })
    }

    /// Sends a signal to the process alone: a server tells its workers itself that it reloads.
    pub(super) fn signal(&self, signal: Signal) {
        let _ = kill(self.id, signal);
    }

    /// Sends a signal to the whole group, as a terminal does: the process may be a script that
    /// waits for the server.
    pub(super) fn stop(&self, signal: Signal) {
        self.is_stopped.set(true);
        let _ = killpg(self.id, signal);
        // A suspended process would not act on it.
        let _ = killpg(self.id, Signal::SIGCONT);
    }

    /// Waits until the process has ended. Workers that it leaves behind would hold on to the port,
    /// so they get SIGTERM, unless they have been told to stop already.
    pub(super) async fn ended(&self) -> Result<ExitStatus, Stop> {
        let failed = |error| Stop::error(FAILED, format!("wait for the command: {error}"));
        let mut changes = signal(SignalKind::child()).map_err(failed)?;
        loop {
            if let Some(status) = self.child.borrow_mut().try_wait().map_err(failed)? {
                if !self.is_stopped.get() {
                    self.stop(Signal::SIGTERM);
                }
                return Ok(status);
            }
            changes.recv().await;
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Ok(Some(_)) = self.child.get_mut().try_wait() {
            self.guard.dismiss();
        }
    }
}
