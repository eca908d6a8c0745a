//! The processes that this process has started.

use nix::libc::{SI_KERNEL, siginfo_t};
use nix::sys::signal::Signal;
use nix::unistd::Pid;

use crate::Disposition;

/// Makes this process the parent of its orphaned descendants. It must then reap them.
pub fn adopt_orphans() {
    // If a sandbox forbids this call, orphans go to PID 1 as usual.
    let _ = nix::sys::prctl::set_child_subreaper(true);
}

/// Returns the children of a process, or `None` if they are unknown.
#[must_use]
pub fn children(process: Pid) -> Option<Vec<Pid>> {
    let threads = std::fs::read_dir(directory(process)? + "/task").ok()?.flatten();
    let lists = threads.filter_map(|it| std::fs::read_to_string(it.path().join("children")).ok());
    let ids = lists.reduce(|all, list| all + &list)?;
    Some(ids.split_whitespace().filter_map(|id| id.parse().ok().map(Pid::from_raw)).collect())
}

/// Returns what a process would do with a signal now, or `None` if that is unknown.
#[must_use]
pub fn disposition(process: Pid, signal: Signal) -> Option<Disposition> {
    let directory = directory(process)?;
    let read = |name: &str| std::fs::read_to_string(format!("{directory}/{name}")).ok();
    let status = read("status")?;
    let is_in = |field: &str| {
        let mask = status.lines().find_map(|line| line.strip_prefix(field))?;
        Some(u128::from_str_radix(mask.trim(), 16).ok()? >> (signal as i32 - 1) & 1 == 1)
    };
    // The kernel unblocks signals while a process waits for them, as tini does.
    let is_waiting = || read("wchan").is_some_and(|call| call.contains("sigtimedwait"));
    Some(if is_in("SigCgt:")? {
        Disposition::Caught
    } else if is_in("SigBlk:")? || is_waiting() {
        Disposition::Blocked
    } else if is_in("SigIgn:")? {
        Disposition::Ignored
    } else {
        Disposition::Unhandled
    })
}

/// Returns whether a SIGINT or SIGQUIT was typed at the terminal. It has then reached all children in
/// our process group too.
#[must_use]
pub fn is_from_terminal(signal: &siginfo_t) -> bool {
    signal.si_code == SI_KERNEL
}

/// Returns `None` if the mounted `/proc` belongs to another PID namespace.
fn directory(process: Pid) -> Option<String> {
    let is_ours = std::fs::read_link("/proc/self").ok()?.to_str()? == Pid::this().to_string();
    is_ours.then(|| format!("/proc/{process}"))
}
