//! The system calls that differ between Linux and other Unix systems.
//!
//! `linux` and `portable` export the same items. macOS uses `portable`; so does Linux with the
//! feature of that name. The tests of this crate run both.
//!
//! Owns:       every use of `/proc`, `/sys` and Linux-only calls in the three binaries, and all of
//!             their `unsafe` system calls; the number of cores in use.
//! Uses:       `nix`; `disk` for its types.
//! Never:      retries a failed write or sync.
//! Invariants: where `portable` cannot do something, it returns `None` or
//!             [`std::io::ErrorKind::Unsupported`], and the caller has a fallback.
//! Source:     docs/decisions/0070-builds-and-platforms.md.

mod cores;
#[cfg(target_os = "linux")]
pub mod linux;
pub mod portable;
mod posix;
#[cfg(test)]
mod tests;
mod write_back;

pub use cores::{Cores, choose_cores, cores};
#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub use linux::*;
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
pub use portable::*;
pub use posix::{
    cpu_time, is_any_pending, is_ignored, is_in_group, map_file, reap_child, report_id_before_exec,
};
pub use write_back::WriteBack;

/// Whether this build uses [`portable`]. Tests of Linux-only features check it.
pub const IS_PORTABLE: bool = cfg!(any(not(target_os = "linux"), feature = "portable"));

/// How a range of a file will be used.
#[derive(Clone, Copy, Debug)]
pub enum Advice {
    /// It will be read soon.
    WillNeed,
    /// It will not be read again.
    DontNeed,
    /// It is read in random order, so reading ahead is wasted.
    Random,
}

/// What a process does with a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disposition {
    /// It runs a handler.
    Caught,
    /// It blocks the signal or waits for signals, so it may accept it without a handler.
    Blocked,
    /// It ignores the signal.
    Ignored,
    /// The default action applies.
    Unhandled,
}

/// The protocol of a listening socket.
#[derive(Clone, Copy, Debug)]
pub enum Transport {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
}

/// Resource usage and limits of this process.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Usage {
    /// User and system time.
    pub cpu_seconds: f64,
    /// When the process started.
    pub start_unix_seconds: f64,
    /// Size of the address space.
    pub virtual_bytes: u64,
    /// Limit of the address space, or `None` if it is unlimited.
    pub virtual_max_bytes: Option<u64>,
    /// Resident set size.
    pub resident_bytes: u64,
    /// Number of open file descriptors.
    pub open_files: u64,
    /// Soft limit of open file descriptors.
    pub open_files_max: u64,
    /// Bytes received and sent over IPv4 in the process's network namespace, as in Go's metrics.
    pub network_bytes: Option<(u64, u64)>,
}
