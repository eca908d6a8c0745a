//! The allocator, and the thread that keeps its memory close to what the member holds.
//!
//! Owns:       whether the process gets transparent huge pages; the thread `memory`.
//! Uses:       `mimalloc`, the process's CPU clock.
//! Never:      wakes by the wall clock unless the process has just worked.
//! Source:     docs/decisions/0021-allocator-and-instructions.md.

use std::convert::Infallible;
use std::ffi::{CString, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::Path;
use std::sync::OnceLock;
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
/// With more CPU time in a round, page faults and misses of the TLB limit the throughput.
const BUSY: Duration = Duration::from_millis(500);
/// From this size on, the unused parts of huge pages are a small share of the memory.
const LARGE_BYTES: u64 = 128 << 20;

/// The variable by which the program tells itself that it was the one that turned huge pages off.
/// Its value is the name of the process.
const RELOADED: &str = "ETCH_RELOADED";

/// Whether the operator allows huge pages.
static MAY_USE_HUGE_PAGES: OnceLock<bool> = OnceLock::new();

/// Turns huge pages off. Call it before the process has any effect or a second thread.
///
/// Rust's runtime allocates before `main`, which may have taken two huge pages, 4 MiB. Only a new
/// program image gives them back, so this function may start the program again, in the same process.
pub(crate) fn prepare() {
    let name = std::env::var_os(RELOADED);
    MAY_USE_HUGE_PAGES.get_or_init(|| name.is_some() || prctl::get_thp_disable() == Ok(false));
    let is_off = prctl::set_thp_disable(true).is_ok();
    if let Some(name) = name {
        let _ = CString::new(name.into_vec()).map(|name| prctl::set_name(&name));
    } else if is_off && proc_bytes("/proc/self/smaps_rollup", "AnonHugePages:") > 0 {
        reload();
    }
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

/// Starts the thread `memory`. If the database in `data_dir` is large, it is loaded into huge pages.
pub(crate) fn supervise(data_dir: &Path) {
    let database = std::fs::metadata(data_dir.join("member/snap/db"));
    want_huge_pages(database.is_ok_and(|file| file.len() >= LARGE_BYTES));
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
            let is_large = || proc_bytes("/proc/self/status", "RssAnon:") >= LARGE_BYTES;
            want_huge_pages(used >= BUSY && is_large());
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

/// Decides about later page faults; huge pages that exist stay. A kernel without them refuses.
fn want_huge_pages(are_wanted: bool) {
    if MAY_USE_HUGE_PAGES.get() == Some(&true) {
        let _ = prctl::set_thp_disable(!are_wanted);
    }
}

fn cpu_time() -> Duration {
    ClockId::CLOCK_PROCESS_CPUTIME_ID.now().map_or(Duration::ZERO, Duration::from)
}

/// Reads a size in KiB from a file in `/proc`, and returns it in bytes; 0 if it is missing.
fn proc_bytes(path: &str, name: &str) -> u64 {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let field = text.lines().find_map(|line| line.strip_prefix(name));
    let kib = field.and_then(|field| field.split_whitespace().next()?.parse::<u64>().ok());
    kib.unwrap_or(0) << 10
}
