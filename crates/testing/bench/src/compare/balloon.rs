//! Waits while a virtual machine returns free memory to its host.
//!
//! With free page reporting, the kernel passes freed memory to the host in batches, for up to half a
//! minute. Some hosts serve no disk request during a batch. The memory of one server that has ended
//! would then show in the latency or the start of the next.

use std::time::{Duration, Instant};

/// Reporting counts as finished after this long without a batch. Linux pauses 2 s between batches.
const QUIET: Duration = Duration::from_millis(2500);
/// Maximum time to wait.
const TIMEOUT: Duration = Duration::from_secs(40);

/// Returns when no memory has been reported for a while, or at once if this machine reports none.
/// After [`TIMEOUT`], it prints a warning and returns.
pub(super) fn wait_until_quiet() {
    let read = || reports(&std::fs::read_to_string("/proc/interrupts").ok()?);
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        let Some(before) = read() else { return };
        std::thread::sleep(QUIET);
        if read() == Some(before) {
            return;
        }
    }
    eprintln!("the machine still returns memory to its host: the next round may be slow");
}

/// The number of batches so far, from the text of /proc/interrupts.
fn reports(interrupts: &str) -> Option<u64> {
    let line = interrupts.lines().find(|line| line.trim_end().ends_with("-reporting_vq"))?;
    Some(line.split_whitespace().skip(1).map_while(|count| count.parse::<u64>().ok()).sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn balloon_reporting_interrupts_are_summed_over_all_cores() {
        let disk = " 36:  0  154  PCI-MSIX-0000:00:02.0  1-edge  virtio1-req.0\n";
        let balloon = " 32:  4178  2  PCI-MSIX-0000:00:01.0  4-edge  virtio0-reporting_vq\n";
        assert_eq!(reports(&format!("{disk}{balloon}")), Some(4180));
        assert_eq!(reports(disk), None);
    }
}
