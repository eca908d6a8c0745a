//! Assigns processes to CPU cores.
//!
//! Owns:       nothing. A child process inherits the allowed cores of the thread that starts it.
//! Never:      changes the allowed cores of other processes, or of a thread that it has not
//!             started.

use std::io;

use anyhow::{Context as _, Result};
use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::Pid;

/// The CPU cores used in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cores {
    /// The core on which the load generator runs.
    pub(super) generator: usize,
    /// The core on which all servers run.
    pub(super) server: usize,
    /// The number of available cores.
    pub(super) count: usize,
}

/// The CPU cores on which a child process may run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Affinity {
    /// The child process may run only on the core with this number.
    Core(usize),
    /// The child process may run on all cores that are available to this process.
    #[default]
    Anywhere,
}

impl Cores {
    /// Selects the first core for the load generator and the last core for the servers. On a
    /// machine with more than two cores, the first and the last core are never threads of the same
    /// physical core. If there is only one core, the generator and the servers share it.
    ///
    /// # Errors
    /// If the available cores cannot be read.
    pub(super) fn choose() -> Result<Self> {
        let allowed =
            sched_getaffinity(Pid::from_raw(0)).context("read the cores of this process")?;
        let cores: Vec<usize> =
            (0..CpuSet::count()).filter(|core| allowed.is_set(*core).unwrap_or(false)).collect();
        let first = *cores.first().context("no core may be used")?;
        let last = *cores.last().context("no core may be used")?;
        Ok(Self { generator: first, server: last, count: cores.len() })
    }
}

/// Does some work on the given cores, and waits for its result.
///
/// # Errors
/// If the cores may not be used.
pub(super) fn on<T: Send>(affinity: Affinity, work: impl FnOnce() -> T + Send) -> io::Result<T> {
    let Affinity::Core(core) = affinity else { return Ok(work()) };
    let mut set = CpuSet::new();
    set.set(core)?;
    // Uses a separate thread, because the other threads of this process must keep all cores.
    std::thread::scope(|scope| {
        let pinned = scope.spawn(|| {
            sched_setaffinity(Pid::from_raw(0), &set)?;
            Ok(work())
        });
        pinned.join().unwrap_or_else(|_| Err(io::Error::other("the pinned thread panicked")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pinned_child_process_may_run_only_on_the_chosen_core() {
        let cores = Cores::choose().unwrap();
        let mut command = std::process::Command::new("cat");
        command.arg("/proc/self/status");
        let output = on(Affinity::Core(cores.server), || command.output()).unwrap().unwrap();
        let status = String::from_utf8(output.stdout).unwrap();
        let line = status.lines().find(|line| line.starts_with("Cpus_allowed_list:")).unwrap();
        assert_eq!(line.split_whitespace().last(), Some(cores.server.to_string().as_str()));
        assert_eq!(Cores::choose().unwrap(), cores, "this process is not restricted");
    }
}
