//! Pins child processes to cores, and removes them and their directories after a signal.
//!
//! Invariants: a child is registered from its start until it is dropped. After a signal, no
//!             further child is started.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use e2e::Process;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;
use parking_lot::Mutex;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use super::pin::{self, Affinity};

/// Number of lines from the end of a child's log that an error message includes.
const TAIL_LINES: usize = 30;

static CHILDREN: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());
static DIRECTORIES: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

/// A child process that is killed on drop, and after a signal.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) process: Process,
}

impl Running {
    /// Starts a child, and appends its output to `log`. Panics if the binary is missing.
    pub(super) fn start(affinity: Affinity, command: Command, log: &Path) -> Result<Self> {
        let label = command.get_program().display().to_string();
        let mut children = CHILDREN.lock();
        let process = pin::on(affinity, || Process::spawn(&label, command, log))?;
        children.insert(process.id());
        Ok(Self { process })
    }

    pub(super) fn id(&self) -> u32 {
        self.process.id()
    }

    /// Returns the last lines of the child's log, for an error message.
    pub(super) fn tail(&self) -> String {
        let log = self.process.log();
        let lines: Vec<&str> = log.lines().collect();
        let tail = &lines[lines.len().saturating_sub(TAIL_LINES)..];
        format!("\n--- end of its log:\n{}", tail.join("\n"))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.process.kill();
        CHILDREN.lock().remove(&self.id());
    }
}

pub(super) fn remove_on_signal(directory: &Path) {
    DIRECTORIES.lock().push(directory.to_owned());
}

/// Starts a thread that cleans up and ends this process after SIGINT, SIGTERM or SIGHUP. Children
/// have their own process groups, so a terminal's signals do not reach them.
pub(super) fn clean_up_on_signals() -> Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM, SIGHUP]).context("listen for signals")?;
    std::thread::spawn(move || {
        let Some(signal) = signals.forever().next() else { return };
        // The lock is never released, so that no child is started before the exit.
        let children = CHILDREN.lock();
        for id in children.iter() {
            let pid = Pid::from_raw(id.cast_signed());
            // Until it has ended, a child could create further files.
            let _ = killpg(pid, Signal::SIGKILL)
                .and_then(|()| waitid(Id::Pid(pid), WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT));
        }
        for directory in DIRECTORIES.lock().iter() {
            // Most are gone already, and nothing could handle another error now.
            let _ = std::fs::remove_dir_all(directory);
        }
        std::process::exit(128 + signal);
    });
    Ok(())
}
