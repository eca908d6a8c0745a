//! The allocator, and the thread that keeps its memory close to what the member holds.
//!
//! Owns:       the process's setting for transparent huge pages; the thread `memory`.
//! Uses:       `mimalloc`, the process's CPU clock.
//! Never:      wakes by the wall clock unless the process has just worked.
//! Source:     docs/decisions/0021-allocator-and-instructions.md.

use std::convert::Infallible;
use std::ffi::{CString, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::time::Duration;

use nix::sys::prctl;
use nix::sys::time::TimeSpec;
use nix::time::{ClockId, ClockNanosleepFlags, clock_nanosleep};
use nix::unistd::execve;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The CPU time of the process after which it may have freed something worth returning.
const WORK: Duration = Duration::from_millis(50);
/// The time between two looks at a process that works. mimalloc returns memory no earlier than one
/// second after it was freed.
const ROUND: Duration = Duration::from_millis(1100);
/// With less CPU time in a round, the process calls the allocator too rarely for it to notice that
/// memory is due.
const QUIET: Duration = Duration::from_millis(20);
/// The variable by which the program tells itself that it was started again. Its value is the name
/// of the process, which that start has changed.
const RELOADED: &str = "ETCH_RELOADED";

/// Turns huge pages off. Call it before the process has any effect or a second thread.
///
/// Rust's runtime allocates before `main`, which may have taken two huge pages, 4 MiB. Only a new
/// program image gives them back, so this function may start the program again, in the same process.
pub(crate) fn refuse_huge_pages() {
    let is_off = prctl::set_thp_disable(true).is_ok();
    if let Some(name) = std::env::var_os(RELOADED) {
        let _ = CString::new(name.into_vec()).map(|name| prctl::set_name(&name));
    } else if is_off && has_huge_pages() {
        reload();
    }
}

fn has_huge_pages() -> bool {
    let sums = std::fs::read_to_string("/proc/self/smaps_rollup").unwrap_or_default();
    let size = sums.lines().find_map(|line| line.strip_prefix("AnonHugePages:"));
    size.is_some_and(|size| size.trim() != "0 kB")
}

/// Returns only if the program cannot be started again.
fn reload() -> Option<Infallible> {
    let words = std::env::args_os().map(|word| CString::new(word.into_vec()).ok());
    let words = words.collect::<Option<Vec<_>>>()?;
    // If a loader or an emulator runs the program, `/proc/self/exe` is not the program.
    let given = std::fs::read("/proc/self/cmdline").ok()?;
    if !words.iter().flat_map(|word| word.as_bytes_with_nul()).eq(&given) {
        return None;
    }
    let name = OsString::from_vec(prctl::get_name().ok()?.into_bytes());
    let variables = std::env::vars_os().chain([(RELOADED.into(), name)]);
    let variables = variables
        .map(|(name, value)| CString::new([name.as_bytes(), b"=", value.as_bytes()].concat()).ok());
    execve(c"/proc/self/exe", &words, &variables.collect::<Option<Vec<_>>>()?).ok()
}

/// Starts the thread `memory`, which returns freed memory whenever the process has become quiet.
pub(crate) fn supervise() {
    if let Err(error) = std::thread::Builder::new().name("memory".to_owned()).spawn(run) {
        tracing::warn!(%error, "an idle member will return freed memory late");
    }
}

fn run() {
    let work = TimeSpec::from_duration(WORK);
    loop {
        // If a sandbox refuses this clock, the rounds follow each other without a pause.
        let _ =
            clock_nanosleep(ClockId::CLOCK_PROCESS_CPUTIME_ID, ClockNanosleepFlags::empty(), &work);
        // What was freed during the first quiet round is due only after the second.
        let mut quiet_rounds = 0;
        while quiet_rounds < 2 {
            let before = cpu_time();
            std::thread::sleep(ROUND);
            let used = cpu_time().saturating_sub(before);
            quiet_rounds = if used < QUIET { quiet_rounds + 1 } else { 0 };
        }
        return_freed_memory();
    }
}

/// mimalloc returns all memory that is due when a thread that has allocated ends. The function
/// that does this directly is `unsafe`.
fn return_freed_memory() {
    let allocate = || drop(std::hint::black_box(Box::new(0_u8)));
    if let Ok(thread) = std::thread::Builder::new().spawn(allocate) {
        let _ = thread.join();
    }
}

fn cpu_time() -> Duration {
    ClockId::CLOCK_PROCESS_CPUTIME_ID.now().map_or(Duration::ZERO, Duration::from)
}
