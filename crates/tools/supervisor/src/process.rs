//! One child process, alone or with its process group.

use std::io::{self, IsTerminal as _};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use platform::Disposition;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::guard::Guard;
use crate::reaper;

/// Interval for polling whether a group is empty or a handler is installed. Neither has an event.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long a process may take to install a signal handler.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(30);
/// Replaces `HANDLER_TIMEOUT` for a process whose handler may never be detectable.
const START_TIME: Duration = Duration::from_secs(1);
/// How long to wait for killed processes to exit. One that is blocked on disk I/O may never exit.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// Which processes a stop reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The child alone. It stays in our process group, and so gets Ctrl-C from the terminal.
    Process,
    /// The child and its descendants, in a new process group.
    Group,
}

/// A child process. It is reaped even after this is dropped.
pub struct Process {
    id: Pid,
    scope: Scope,
    status: watch::Receiver<Option<ExitStatus>>,
    guard: Option<Guard>,
    started: Instant,
    had_handler: AtomicBool,
}

impl Process {
    /// Starts a child that may outlive this process.
    ///
    /// # Errors
    /// The command cannot be executed.
    pub fn spawn(mut command: Command, scope: Scope) -> io::Result<Self> {
        if scope == Scope::Group {
            command.process_group(0);
        }
        let (id, status) = reaper::spawn(&mut command)?;
        Ok(Self {
            id,
            scope,
            status,
            guard: None,
            started: Instant::now(),
            had_handler: false.into(),
        })
    }

    /// Starts a child that is stopped if this is dropped or this process is killed. Its standard
    /// input is never a terminal, because a read from the background would suspend it.
    ///
    /// # Errors
    /// The command cannot be executed.
    pub fn spawn_guarded(mut command: Command, scope: Scope) -> io::Result<Self> {
        if io::stdin().is_terminal() {
            command.stdin(Stdio::null());
        }
        let (mut process, guard) = Guard::spawn(command, scope, None)?;
        process.guard = guard;
        Ok(process)
    }

    /// Returns the process ID.
    #[must_use]
    pub fn id(&self) -> Pid {
        self.id
    }

    /// Whether all processes of the scope have exited.
    #[must_use]
    pub fn is_gone(&self) -> bool {
        !self.is_running()
            && (self.scope == Scope::Process || kill(self.stop_target(), None).is_err())
    }

    /// Sends a signal to the child alone: a server passes a reload to its workers itself.
    pub fn signal(&self, signal: Signal) {
        if self.is_running() {
            let _ = kill(self.id, signal);
        }
    }

    /// Sends a signal to all processes of the scope: the child may be a script that waits for the
    /// server.
    pub fn stop(&self, signal: Signal) {
        if !self.is_gone() {
            let _ = kill(self.stop_target(), signal);
            // Resume a suspended process, so that it can handle the signal.
            let _ = kill(self.stop_target(), Signal::SIGCONT);
        }
    }

    /// Waits until the child has exited.
    ///
    /// # Panics
    /// Never, because the reaper sends each status.
    pub async fn wait(&self) -> ExitStatus {
        let status = self.status.clone().wait_for(Option::is_some).await.map(|status| *status);
        status.ok().flatten().expect("the reaper sends each status")
    }

    /// Waits until all processes of the scope have exited, and kills them after `limit`. Returns
    /// whether they have exited by themselves.
    pub async fn wait_all(&self, limit: Duration) -> bool {
        let gone = || async {
            self.wait().await;
            while !self.is_gone() {
                sleep(POLL_INTERVAL).await;
            }
        };
        let is_in_time = timeout(limit, gone()).await.is_ok();
        if !is_in_time {
            self.stop(Signal::SIGKILL);
            let _ = timeout(KILL_TIMEOUT, gone()).await;
        }
        is_in_time
    }

    /// Waits up to 30 s for the child to install a handler for `signal`. A server that is still
    /// starting would miss the signal or be killed by it, and HAProxy restarts on each reload.
    pub async fn wait_for_handler(&self, signal: Signal) {
        let had_handler = self.had_handler.load(Relaxed);
        let deadline = if had_handler { Instant::now() } else { self.started } + HANDLER_TIMEOUT;
        while self.is_running() {
            match platform::disposition(self.id, signal) {
                Some(Disposition::Caught) => return self.had_handler.store(true, Relaxed),
                None | Some(Disposition::Blocked)
                    if !had_handler && self.started.elapsed() >= START_TIME =>
                {
                    return;
                }
                _ if Instant::now() >= deadline => return self.had_handler.store(false, Relaxed),
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }

    fn stop_target(&self) -> Pid {
        match self.scope {
            Scope::Process => self.id,
            Scope::Group => Pid::from_raw(-self.id.as_raw()),
        }
    }

    fn is_running(&self) -> bool {
        self.status.borrow().is_none()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(guard) = self.guard.take().filter(|_| self.is_gone()) {
            guard.dismiss();
        }
    }
}

/// Returns a command that runs `line` in `/bin/sh`.
#[must_use]
pub fn shell(line: &str) -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", line]);
    command
}

/// Returns the exit code as a shell reports it: for a signal, 128 plus its number.
#[must_use]
pub fn exit_code(status: ExitStatus) -> i32 {
    status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0))
}

/// Parses `SIGHUP` or `hup`. The empty string and `SIGNULL` mean none.
///
/// # Errors
/// The name is unknown.
pub fn parse_signal(text: &str) -> Result<Option<Signal>, String> {
    let name = text.to_ascii_uppercase();
    match name.strip_prefix("SIG").unwrap_or(&name) {
        "" | "NULL" => Ok(None),
        name => format!("SIG{name}")
            .parse()
            .map(Some)
            .map_err(|_| format!("{text:?} is not a signal such as SIGHUP")),
    }
}
