//! A child process in its own process group. Its output is written to a file.

use std::fs::File;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;

use crate::wait;

/// Number of lines that a failed test prints from the end of a process's log.
const LOG_TAIL_LINES: usize = 120;
/// Maximum wait for SIGSTOP to take effect. A thread blocked on the disk stops only after its I/O.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The process exited with this code.
    Code(i32),
    /// This signal ended the process.
    Signal(i32),
}

impl From<ExitStatus> for Exit {
    fn from(status: ExitStatus) -> Self {
        status.code().map_or_else(|| Self::Signal(status.signal().unwrap_or(0)), Self::Code)
    }
}

/// A child process. Dropping it kills its process group.
#[derive(Debug)]
pub struct Process {
    label: String,
    child: Child,
    log: PathBuf,
    exit: Option<Exit>,
}

impl Process {
    /// Starts `command` with stdout and stderr appended to the file `log`.
    ///
    /// # Panics
    /// If the process cannot be started.
    #[must_use]
    pub fn spawn(label: &str, mut command: Command, log: &Path) -> Self {
        let open = || {
            File::options().create(true).append(true).open(log).expect("open the file for the log")
        };
        let child = command
            .stdin(Stdio::null())
            .stdout(open())
            .stderr(open())
            .process_group(0)
            .spawn()
            .unwrap_or_else(|error| panic!("start {label}: {error}"));
        Self { label: label.to_owned(), child, log: log.to_owned(), exit: None }
    }

    /// Process ID.
    #[must_use]
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The resident memory of the process in bytes. The process must run.
    #[must_use]
    pub fn resident_bytes(&self) -> u64 {
        self.status("VmRSS:") * 1024
    }

    /// The number after `label` in `/proc/PID/status`. Sizes are in KiB.
    ///
    /// # Panics
    /// If the process does not run.
    #[must_use]
    pub fn status(&self, label: &str) -> u64 {
        // A new child shares the test's memory until it has loaded its own program, and `spawn` can
        // return just before that. Wait, or the sizes below would be those of the test.
        let binary = |id: u32| std::fs::read_link(format!("/proc/{id}/exe")).ok();
        wait::eventually("the child's own program", wait::TIMEOUT, || {
            (binary(self.id()) != binary(std::process::id())).then_some(())
        });

        let status = std::fs::read_to_string(format!("/proc/{}/status", self.id()));
        let status = status.expect("the process runs");
        let line = status.lines().find_map(|line| line.strip_prefix(label));
        line.and_then(|line| line.split_whitespace().next()?.parse().ok()).expect(label)
    }

    /// What the process has written so far.
    #[must_use]
    pub fn log(&self) -> String {
        let bytes = std::fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Waits until the log contains `text`, for at most [`wait::TIMEOUT`].
    #[track_caller]
    pub fn wait_log(&self, text: &str) {
        wait::eventually(text, wait::TIMEOUT, || self.log().contains(text).then_some(()));
    }

    /// How the process ended, or `None` if it still runs.
    ///
    /// # Panics
    /// If the status cannot be read.
    pub fn exit(&mut self) -> Option<Exit> {
        if self.exit.is_none() {
            self.exit = self.child.try_wait().expect("wait for child").map(Exit::from);
        }
        self.exit
    }

    /// Sends a signal to the process, but not to its group. Nothing happens if the process has
    /// ended. For SIGSTOP, waits until it has taken effect: on a busy machine, the other threads
    /// would still answer requests after `kill` has returned.
    pub fn signal(&mut self, signal: Signal) {
        if self.exit().is_none() {
            // Sending fails if the process has ended in the meantime. The caller notices the end
            // later.
            let _ = kill(self.pid(), signal);
            if signal == Signal::SIGSTOP {
                wait::until(STOP_TIMEOUT, || (!self.has_running_threads()).then_some(()));
            }
        }
    }

    fn has_running_threads(&self) -> bool {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.pid()));
        threads.into_iter().flatten().flatten().any(|thread| {
            let stat = std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            stat.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with(['R', 'S', 'D']))
        })
    }

    /// Sends a signal to the whole process group, as a terminal does for ctrl-c.
    pub fn signal_group(&mut self, signal: Signal) {
        if self.exit().is_none() {
            let _ = killpg(self.pid(), signal);
        }
    }

    /// Waits until the process ends.
    ///
    /// # Panics
    /// If the process still runs after `timeout`.
    #[track_caller]
    pub fn wait(&mut self, timeout: Duration) -> Exit {
        let what = format!("end of {}", self.label);
        wait::eventually(&what, timeout, || self.exit())
    }

    /// Kills the process group and waits until the child process has ended.
    pub fn kill(&mut self) {
        if self.exit().is_none() {
            let _ = killpg(self.pid(), Signal::SIGKILL);
            self.exit = self.child.wait().ok().map(Exit::from);
        }
    }

    fn pid(&self) -> Pid {
        Pid::from_raw(i32::try_from(self.child.id()).unwrap_or(i32::MAX))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<&str> = log.lines().collect();
            let tail = &lines[lines.len().saturating_sub(LOG_TAIL_LINES)..];
            eprintln!("--- log of {} ({:?}):\n{}", self.label, self.exit, tail.join("\n"));
        }
    }
}
