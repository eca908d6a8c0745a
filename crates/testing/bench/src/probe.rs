//! Reads the resource usage of a process from /proc.
//!
//! Never:      estimates values that the system does not report.
//! Invariants: CPU time is accurate to the ns, and includes threads that have ended. The context
//!             switches of a thread are lost when it ends.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result};
use nix::time::ClockId;
use nix::unistd::Pid;

use crate::report::ServerUsage;

/// The resource usage of a process at one time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshot {
    /// For each thread of the process, its voluntary and involuntary context switches.
    switches: BTreeMap<u32, [u64; 2]>,
    /// User and system time of the process.
    cpu: Duration,
    write_bytes: u64,
    anon_kib: u64,
    file_kib: u64,
}

impl Snapshot {
    /// Reads the resource usage of a running process.
    ///
    /// # Errors
    /// If there is no such process, or if access is denied.
    pub(crate) fn of(pid: u32) -> Result<Self> {
        let read = |name: &str| {
            let path = format!("/proc/{pid}/{name}");
            fs::read_to_string(&path).with_context(|| format!("read {path}"))
        };
        let (status, io) = (read("status")?, read("io")?);
        let cpu = ClockId::pid_cpu_clock_id(Pid::from_raw(pid.try_into()?)).and_then(ClockId::now);
        let mut snapshot = Self {
            cpu: cpu.with_context(|| format!("read the CPU clock of process {pid}"))?.into(),
            write_bytes: named(&io, "write_bytes:"),
            anon_kib: named(&status, "RssAnon:"),
            file_kib: named(&status, "RssFile:") + named(&status, "RssShmem:"),
            ..Self::default()
        };
        for entry in fs::read_dir(format!("/proc/{pid}/task"))? {
            let path = entry?.path();
            let id = path.file_name().and_then(|name| name.to_str()).map(str::parse);
            let Some(Ok(id)) = id else { continue };
            // A thread may have ended since the threads of the process were listed.
            let Ok(status) = fs::read_to_string(path.join("status")) else { continue };
            let names = ["voluntary_ctxt_switches:", "nonvoluntary_ctxt_switches:"];
            snapshot.switches.insert(id, names.map(|name| named(&status, name)));
        }
        Ok(snapshot)
    }

    /// Returns the CPU time in seconds that the process has used since an earlier snapshot.
    pub(crate) fn cpu_since(&self, earlier: &Self) -> f64 {
        self.cpu.saturating_sub(earlier.cpu).as_secs_f64()
    }

    /// Returns all resources that the process has used since an earlier snapshot.
    pub(crate) fn usage_since(&self, earlier: &Self, pid: u32, units: u64) -> ServerUsage {
        let cpu_seconds = self.cpu_since(earlier);
        let switches = |kind: usize| {
            let before = |id| earlier.switches.get(id).map_or(0, |counts| counts[kind]);
            self.switches.iter().map(|(id, counts)| counts[kind].saturating_sub(before(id))).sum()
        };
        ServerUsage {
            pid,
            cpu_seconds,
            cpu_us: crate::numbers::per(cpu_seconds * 1e6, units),
            rss_anon_kib: self.anon_kib,
            rss_file_kib: self.file_kib,
            write_bytes: self.write_bytes.saturating_sub(earlier.write_bytes),
            voluntary_switches: switches(0),
            involuntary_switches: switches(1),
        }
    }
}

/// Returns the number that follows `name` at the start of a line, or 0 if there is no such line.
pub(crate) fn named(text: &str, name: &str) -> u64 {
    let values = text.lines().filter_map(|line| line.strip_prefix(name));
    let mut numbers = values.filter_map(|value| value.split_whitespace().next()?.parse().ok());
    numbers.next().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_of_proc_files() {
        let status = "Name:\tx\nRssAnon:\t    5120 kB\nnonvoluntary_ctxt_switches:\t9\nvoluntary_ctxt_switches:\t7\n";
        assert_eq!(named(status, "RssAnon:"), 5120);
        assert_eq!(named(status, "voluntary_ctxt_switches:"), 7);
        assert_eq!(named(status, "RssFile:"), 0);
    }

    #[test]
    fn a_thread_that_ends_hides_no_switches_of_others() {
        let at = |threads: &[(u32, u64)]| Snapshot {
            switches: threads.iter().map(|(id, count)| (*id, [*count, 0])).collect(),
            ..Snapshot::default()
        };
        let usage = at(&[(1, 15), (3, 2)]).usage_since(&at(&[(1, 10), (2, 900)]), 1, 1);
        assert_eq!(usage.voluntary_switches, 7);
    }

    #[test]
    fn this_process_can_be_read() {
        let before = Snapshot::of(std::process::id()).unwrap();
        let mut sum = 0_u64;
        while Snapshot::of(std::process::id()).unwrap().cpu_since(&before) < 0.01 {
            sum = (0..100_000)
                .fold(sum, |sum: u64, number| sum.wrapping_mul(31).wrapping_add(number));
        }
        assert!(before.anon_kib > 0, "{sum}");
        assert!(Snapshot::of(u32::MAX).is_err());
    }
}
