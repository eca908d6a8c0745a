//! Calls that work alike on all systems. The `unsafe` ones have no safe wrapper for macOS.

#![expect(unsafe_code, reason = "see the module's header")]

use std::fs::File;
use std::io::{self, BufReader, PipeWriter, Seek as _, Write as _};
use std::mem::MaybeUninit;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::ptr;
use std::time::Duration;

use nix::libc;
use nix::sys::signal::{SigSet, Signal};
use nix::time::ClockId;

/// Returns the CPU time that this process has used; zero if the CPU clock is unavailable.
#[must_use]
pub fn cpu_time() -> Duration {
    ClockId::CLOCK_PROCESS_CPUTIME_ID.now().map_or(Duration::ZERO, Duration::from)
}

/// Maps a whole file for reading. The file must not be changed while the result exists.
///
/// # Errors
/// If the file cannot be read or mapped.
pub fn map_file(mut file: &File) -> io::Result<impl AsRef<[u8]> + Send + use<>> {
    // A failed read of a mapped page kills the process. An ordinary read reports the error instead.
    file.rewind()?;
    io::copy(&mut BufReader::with_capacity(256 << 10, file), &mut io::sink())?;

    // SAFETY: the files of a data directory that are mapped are written once, and afterwards only
    // renamed or deleted.
    unsafe { memmap2::Mmap::map(file) }
}

/// Returns whether this process ignores `signal`.
#[must_use]
pub fn is_ignored(signal: Signal) -> bool {
    let mut action = MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: without a new action, the call only writes to `action`, for which zeros are valid.
    let action = unsafe {
        libc::sigaction(signal as i32, ptr::null(), action.as_mut_ptr());
        action.assume_init()
    };
    action.sa_sigaction == libc::SIG_IGN
}

/// Returns whether one of `signals` has arrived while this thread blocks it.
#[must_use]
pub fn is_any_pending(signals: &[Signal]) -> bool {
    let mut set = *SigSet::empty().as_ref();
    // SAFETY: `set` is initialised, and the call writes to nothing else.
    let pending = unsafe {
        libc::sigpending(&raw mut set);
        SigSet::from_sigset_t_unchecked(set)
    };
    signals.iter().any(|signal| pending.contains(*signal))
}

/// Returns whether `id` is the effective group of this process, or a supplementary one.
#[must_use]
pub fn is_in_group(id: u32) -> bool {
    // SAFETY: with a size of zero, the call only counts.
    let count = unsafe { libc::getgroups(0, ptr::null_mut()) }.max(0);
    let mut groups = vec![nix::unistd::getegid().as_raw(); count.unsigned_abs() as usize + 1];
    // SAFETY: `groups` has room for `count` IDs. Its last element keeps the effective group.
    unsafe { libc::getgroups(count, groups.as_mut_ptr()) };
    groups.contains(&id)
}

/// Returns the machine's memory in bytes.
pub(crate) fn physical_memory() -> Option<u64> {
    // SAFETY: the call takes no pointer and changes nothing.
    let read = |name| u64::try_from(unsafe { libc::sysconf(name) }).ok();
    read(libc::_SC_PHYS_PAGES)?.checked_mul(read(libc::_SC_PAGESIZE)?)
}

/// Makes the child write its process ID and a newline to `pipe` before it executes the command.
pub fn report_id_before_exec(command: &mut Command, mut pipe: PipeWriter) {
    let report = move || {
        let mut line = [0; 16];
        let mut rest = &mut line[..];
        writeln!(rest, "{}", std::process::id())?;
        let unused = rest.len();
        pipe.write_all(&line[..line.len() - unused])
    };
    // SAFETY: the closure neither allocates nor locks, and `getpid` and `write` are async-signal-safe.
    unsafe { command.pre_exec(report) };
}

/// Reaps one exited child, if there is one, and returns its ID and raw wait status. The `nix`
/// wrapper is not used, because it loses the status of a child killed by a real-time signal.
#[must_use]
pub fn reap_child() -> Option<(nix::unistd::Pid, i32)> {
    let mut status = 0;
    // SAFETY: the pointer is valid, and the call writes one integer through it.
    let id = unsafe { libc::waitpid(-1, &raw mut status, libc::WNOHANG) };
    (id > 0).then(|| (nix::unistd::Pid::from_raw(id), status))
}
