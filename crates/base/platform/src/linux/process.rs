//! This process: its descriptors, its executable, its parent and its CPU time.

use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::Signal;
use nix::time::{ClockId, ClockNanosleepFlags, clock_nanosleep};

/// Raises the limit of open files to the maximum that the system allows.
///
/// # Errors
/// If a sandbox forbids it.
pub fn raise_open_files_limit() -> io::Result<()> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    Ok(setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?)
}

/// Counts the open file descriptors.
#[must_use]
pub fn open_files() -> Option<u64> {
    const DIRECTORY: &str = "/proc/self/fd";

    // Since Linux 6.2, the directory's size is the count, and thousands of connections need not be
    // listed. Older kernels report 0.
    match std::fs::metadata(DIRECTORY).ok()?.len() {
        // The listing includes the descriptor that reads it.
        0 => Some(std::fs::read_dir(DIRECTORY).ok()?.skip(1).count() as u64),
        count => Some(count),
    }
}

/// Returns a path with which this process can execute itself again.
#[must_use]
pub fn own_executable() -> PathBuf {
    // An upgrade may have replaced the file; the link still leads to the running binary.
    let path = std::env::current_exe().ok().filter(|path| path.exists());
    path.unwrap_or_else(|| "/proc/self/exe".into())
}

/// Arranges for this process to receive SIGTERM when its current parent exits.
///
/// # Errors
/// If a sandbox forbids it.
pub fn terminate_with_parent() -> io::Result<()> {
    Ok(nix::sys::prctl::set_pdeathsig(Signal::SIGTERM)?)
}

/// Blocks until this process has used `time` more CPU time. Returns at once if the CPU clock is
/// unavailable.
pub fn wait_for_cpu_time(time: Duration) {
    let _ = clock_nanosleep(
        ClockId::CLOCK_PROCESS_CPUTIME_ID,
        ClockNanosleepFlags::empty(),
        &time.into(),
    );
}

/// Returns the address of a Unix socket that has a name but no file.
///
/// # Errors
/// If the name has more than 107 bytes.
pub fn abstract_address(name: &[u8]) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name)
}
