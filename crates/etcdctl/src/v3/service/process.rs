//! The process that `service run` starts.
//!
//! Source:     decision 0060.

use std::cell::{Cell, RefCell};
use std::ffi::OsString;
use std::io::{ErrorKind, IsTerminal as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};

use cli::Stop;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use tokio::signal::unix::{SignalKind, signal};

use crate::io_text::{io_text, start_text};
use crate::v3::session::FAILED;

/// The exit codes of shells for a command that does not exist, and for one that cannot be run.
const NOT_FOUND: i32 = 127;
const NOT_STARTED: i32 = 126;

/// The script of the guard. It reads the ID of a process group, and waits for the end of its input,
/// which comes when etcdctl dies. The group then gets SIGTERM, and SIGKILL after ten seconds.
const GUARD: &str = "trap '' HUP INT QUIT TERM; read -r group || exit; read -r end; signal=TERM; \
    for second in 1 2 3 4 5 6 7 8 9 10; do kill -$signal -$group || exit; signal=0; sleep 1; done; \
    kill -KILL -$group";

/// A process that leads a process group, so that Ctrl-C on a terminal reaches only etcdctl.
pub(super) struct Process {
    child: RefCell<Child>,
    id: Pid,
    guard: Option<Child>,
    is_stopped: Cell<bool>,
}

impl Process {
    pub(super) fn start(words: &[OsString]) -> Result<Self, Stop> {
        let mut guard = start_guard();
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
        if let Some(input) = guard.as_mut().and_then(|guard| guard.stdin.as_mut()) {
            // A guard that has died cannot be helped.
            let _ = input.write_all(format!("{id}\n").as_bytes());
        }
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
        let has_ended = matches!(self.child.get_mut().try_wait(), Ok(Some(_)));
        if let Some(guard) = self.guard.as_mut().filter(|_| has_ended) {
            let _ = guard.kill().and_then(|()| guard.wait());
        }
    }
}

/// Starts the shell that ends the process group if etcdctl is killed.
fn start_guard() -> Option<Child> {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", GUARD]).process_group(0);
    let guard = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    // The first process of a container takes all others along, and its image may have no shell.
    if let Some(error) = guard.as_ref().err().filter(|_| std::process::id() != 1) {
        let why = io_text(error);
        cli::note(&format!("etcdctl: /bin/sh: {why}; if etcdctl is killed, the command runs on"));
    }
    guard.ok()
}
