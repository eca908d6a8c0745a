//! Removes child processes and temporary directories when this process ends.
//!
//! Owns:       the lists of running children and temporary directories; the signal thread.
//! Invariants: a child is in the list from its start until it has been waited for. After a signal,
//!             no further child is started.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Context as _, Result};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

/// The child processes and temporary directories to remove when this process ends.
struct Registry {
    groups: BTreeSet<u32>,
    directories: BTreeSet<PathBuf>,
}

static REGISTRY: Mutex<Registry> =
    Mutex::new(Registry { groups: BTreeSet::new(), directories: BTreeSet::new() });

fn registry() -> MutexGuard<'static, Registry> {
    // A mutex poisoned by a panic can still be used here. Each change of the lists of children and
    // directories is a single call, so a panic cannot leave a change half done.
    REGISTRY.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts a thread that waits for SIGINT, SIGTERM or SIGHUP. After such a signal, the thread kills
/// all children, removes the temporary directories and ends this process.
///
/// # Errors
/// If the signal handler cannot be installed.
pub(super) fn on_signals() -> Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM, SIGHUP]).context("listen for signals")?;
    std::thread::spawn(move || {
        if let Some(signal) = signals.forever().next() {
            // The lock on the list of children is never released, so that no child is started
            // between the cleanup and the exit.
            let registry = registry();
            sweep(&registry);
            std::process::exit(128 + signal);
        }
    });
    Ok(())
}

/// Starts a child as the leader of its own process group and adds it to the list of running
/// children.
///
/// # Errors
/// If the child cannot be started.
pub(super) fn spawn(start: impl FnOnce() -> io::Result<Child>) -> io::Result<Child> {
    let mut registry = registry();
    let child = start()?;
    registry.groups.insert(child.id());
    Ok(child)
}

/// Kills the process group of a child.
pub(super) fn kill(child: &Child) {
    let _ = killpg(pid(child.id()), Signal::SIGKILL);
}

/// Removes a child from the list of running children. The caller must have waited for its end.
pub(super) fn ended(child: &Child) {
    registry().groups.remove(&child.id());
}

/// Adds a directory to the list of those that are removed when this process ends.
pub(super) fn directory(path: &Path) {
    registry().directories.insert(path.to_owned());
}

/// Converts a process ID to the type for system calls.
pub(super) fn pid(id: u32) -> Pid {
    Pid::from_raw(i32::try_from(id).unwrap_or(i32::MAX))
}

fn sweep(registry: &Registry) {
    for group in &registry.groups {
        let _ = killpg(pid(*group), Signal::SIGKILL);
    }
    for directory in &registry.directories {
        // Removing a directory may fail because killed servers are still closing files in it. The
        // error is ignored, because this process ends now and nothing could handle it.
        let _ = std::fs::remove_dir_all(directory);
    }
}
