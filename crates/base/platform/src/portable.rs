//! The implementation for any Unix system. The module `linux` documents what each item is for.
//!
//! Source:     docs/decisions/0070-builds-and-platforms.md lists the differences.

mod alarm;
mod conduit;

use std::fs::File;
use std::io::{self, ErrorKind::Unsupported};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

pub use alarm::Alarm;
pub use conduit::Conduit;
use disk::WriteProfile;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpgrp, getpid, getppid, tcgetpgrp};

use crate::{Advice, Disposition, Transport, Usage, cpu_time};

/// macOS reports no hard limit of open files, but guarantees only this many.
const OPEN_FILES_MAX: u64 = 10_240;
/// How often to poll for conditions that only Linux reports as events.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Returns `None`: all writes are buffered.
#[must_use]
pub fn direct_flag() -> Option<i32> {
    None
}

/// Returns the profile for buffered writes.
#[must_use]
pub fn write_profile(_file: &File) -> WriteProfile {
    WriteProfile::default()
}

/// Takes no lock.
///
/// # Errors
/// Always `Unsupported`.
pub fn try_ofd_lock(_file: &File) -> io::Result<bool> {
    Err(Unsupported.into())
}

/// Reserves nothing.
///
/// # Errors
/// Always `Unsupported`.
pub fn reserve(_file: &File, _len: u64) -> io::Result<()> {
    Err(Unsupported.into())
}

pub use reserve as allocate;

/// Leaves the page cache to the system.
pub fn advise(_file: &File, _offset: u64, _len: u64, _advice: Advice) {}

/// Returns the file's device.
#[must_use]
pub fn mount_id(file: &File) -> Option<u64> {
    Some(file.metadata().ok()?.dev())
}

/// Returns 0: POSIX has no call that reads only from the page cache.
#[must_use]
pub fn read_cached(_file: &File, _offset: u64, _buffer: &mut [u8]) -> usize {
    0
}

/// Leaves the page size to the system.
pub fn refuse_huge_pages() {}

/// Runs `load`.
pub fn with_huge_pages<T>(_database: &Path, load: impl FnOnce() -> T) -> T {
    load()
}

/// Returns the machine's memory in bytes.
#[must_use]
pub fn memory_limit() -> Option<u64> {
    crate::posix::physical_memory()
}

/// Returns `None`: POSIX has no call for the current memory of a process.
#[must_use]
pub fn resident_bytes() -> Option<usize> {
    None
}

/// Returns `None`: POSIX has no call for the send queue of a socket.
#[must_use]
pub fn unsent_bytes(_socket: std::os::fd::RawFd) -> Option<u64> {
    None
}

/// Says how to find the process that listens on `address`.
#[must_use]
pub fn port_user(address: std::net::SocketAddr, transport: Transport) -> String {
    let protocol = match transport {
        Transport::Tcp => "TCP",
        Transport::Udp => "UDP",
    };
    format!(
        "another process listens there, which `sudo lsof -nP -i{protocol}:{}` shows",
        address.port()
    )
}

/// Returns `None`: POSIX has no call for the current memory of a process.
#[must_use]
pub fn usage() -> Option<Usage> {
    None
}

/// Raises the open file limit to at most 10,240. Never lowers it.
///
/// # Errors
/// If the system allows fewer.
pub fn raise_open_files_limit() -> io::Result<()> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    Ok(setrlimit(Resource::RLIMIT_NOFILE, soft.max(OPEN_FILES_MAX).min(hard), hard)?)
}

/// Counts the open file descriptors.
#[must_use]
pub fn open_files() -> Option<u64> {
    // The listing includes the descriptor that reads it.
    Some(std::fs::read_dir("/dev/fd").ok()?.skip(1).count() as u64)
}

/// Returns the path from which this process was started. An upgrade may have replaced that file.
#[must_use]
pub fn own_executable() -> PathBuf {
    let path = std::env::current_exe().ok().filter(|path| path.exists());
    path.unwrap_or_else(|| std::env::args_os().next().unwrap_or_default().into())
}

/// Starts a thread that sends SIGTERM to this process when its current parent has exited.
///
/// # Errors
/// If the thread cannot start.
pub fn terminate_with_parent() -> io::Result<()> {
    let parent = getppid();
    let watch = move || {
        poll_until(|| getppid() != parent);
        kill(getpid(), Signal::SIGTERM)
    };
    std::thread::Builder::new().name("parent".to_owned()).spawn(watch).map(drop)
}

/// Leaves orphans to PID 1.
pub fn adopt_orphans() {}

/// Asks `pgrep`, because POSIX has no call for the children of a process.
#[must_use]
pub fn children(process: Pid) -> Option<Vec<Pid>> {
    let mut command = Command::new("/usr/bin/pgrep");
    command.args(["-P", &process.to_string()]).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut pgrep = command.spawn().ok()?;
    let ids = pgrep.stdout.take().map(io::read_to_string);
    // This fails if another thread reaps all children.
    let _ = pgrep.wait();

    Some(ids?.ok()?.lines().filter_map(|id| id.parse().ok().map(Pid::from_raw)).collect())
}

/// Assumes so while this process is in the foreground: POSIX does not mark a terminal's signals.
#[must_use]
pub fn is_from_terminal(_signal: &nix::libc::siginfo_t) -> bool {
    File::open("/dev/tty").is_ok_and(|terminal| tcgetpgrp(terminal) == Ok(getpgrp()))
}

/// Returns `None`: POSIX has no call for the signal handlers of another process.
#[must_use]
pub fn disposition(_process: Pid, _signal: Signal) -> Option<Disposition> {
    None
}

/// Blocks until this process has used `time` more CPU time.
pub fn wait_for_cpu_time(time: Duration) {
    let end = cpu_time() + time;
    poll_until(|| cpu_time() >= end);
}

/// Returns no address: Unix sockets need a file.
///
/// # Errors
/// Always `Unsupported`.
pub fn abstract_address(_name: &[u8]) -> io::Result<std::os::unix::net::SocketAddr> {
    Err(Unsupported.into())
}

fn poll_until(is_done: impl Fn() -> bool) {
    while !is_done() {
        std::thread::sleep(POLL_INTERVAL);
    }
}
