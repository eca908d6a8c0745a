//! The allocator, and the thread that keeps its memory close to what the member holds.
//!
//! Owns:       the thread `memory`.
//! Uses:       `mimalloc`, the process's CPU clock.
//! Never:      wakes by the wall clock unless the process has just worked.
//! Source:     docs/decisions/0021-allocator-and-instructions.md.

use std::time::Duration;

use platform::{cpu_time, wait_for_cpu_time};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// After using this much CPU time, the process may have freed memory worth returning.
const WORK: Duration = Duration::from_millis(50);
/// Interval between checks while the process is busy. mimalloc returns memory no earlier than one
/// second after it was freed.
const ROUND: Duration = Duration::from_millis(1100);
/// With less CPU time per round, the allocator is called too rarely to return freed memory by
/// itself.
const QUIET: Duration = Duration::from_millis(20);

/// Starts the thread `memory`, which returns freed memory whenever the process has become quiet.
/// The memory budget does that too, when memory is short.
pub(crate) fn supervise() {
    shares::set_trim(return_freed_memory);
    if let Err(error) = std::thread::Builder::new().name("memory".to_owned()).spawn(run) {
        tracing::warn!(%error, "freed memory will be released late while idle");
    }
}

fn run() {
    loop {
        wait_for_cpu_time(WORK);
        // What was freed during the first quiet round can be returned only after the second.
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

fn return_freed_memory() {
    // It does nothing in a thread that has never allocated.
    drop(std::hint::black_box(Box::new(0_u8)));
    mimalloc::collect(true);
}
