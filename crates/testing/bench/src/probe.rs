//! Reads the resource usage of processes from /proc.
//!
//! Never:      estimates values that the system does not report.
//! Invariants: CPU time is accurate to the ns, and includes threads that have ended. The context
//!             switches of a thread are lost when it ends.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use nix::time::ClockId;
use nix::unistd::Pid;

use crate::numbers::{float, per};
use crate::sample::Metric;

/// What some servers have used together up to one point in time.
#[derive(Debug)]
pub(crate) struct Usage {
    pids: Vec<u32>,
    time: Instant,
    /// User and system time of the servers, and of this process.
    cpu: Duration,
    client_cpu: Duration,
    /// The voluntary context switches of each thread.
    switches: BTreeMap<PathBuf, u64>,
    written_bytes: u64,
}

impl Usage {
    /// Fails if a process has ended.
    pub(crate) fn read(pids: &[u32]) -> Result<Self> {
        let time = Instant::now();
        let cpu = pids.iter().map(|pid| cpu_time(*pid)).sum::<Result<_>>()?;
        let client_cpu = cpu_time(std::process::id())?;
        let mut switches = BTreeMap::new();
        for pid in pids {
            for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
                let path = thread?.path().join("status");
                // A thread may have ended since it was listed.
                if let Ok(count) = field(&path, "voluntary_ctxt_switches:") {
                    switches.insert(path, count);
                }
            }
        }
        let written_bytes = total(pids, "io", "write_bytes:")?;
        Ok(Self { pids: pids.to_vec(), time, cpu, client_cpu, switches, written_bytes })
    }

    /// Returns what the servers have used since this reading, and their memory now.
    pub(crate) fn until_now(&self, requests: u64) -> Result<BTreeMap<Metric, f64>> {
        let now = Self::read(&self.pids)?;
        let seconds = (now.time - self.time).as_secs_f64();
        let cpu_seconds = (now.cpu - self.cpu).as_secs_f64();
        let wake_ups = float(now.switches_since(self));
        let mut metrics = memory(&self.pids)?;
        metrics.insert(Metric::CpuMsPerSecond, cpu_seconds * 1e3 / seconds);
        if requests == 0 {
            metrics.insert(Metric::WakeUpsPerSecond, wake_ups / seconds);
            return Ok(metrics);
        }
        let totals = [
            (Metric::ServerCpuUs, cpu_seconds * 1e6),
            (Metric::ClientCpuUs, (now.client_cpu - self.client_cpu).as_secs_f64() * 1e6),
            (Metric::WakeUps, wake_ups),
            (Metric::WrittenBytes, float(now.written_bytes.saturating_sub(self.written_bytes))),
        ];
        metrics.extend(totals.map(|(metric, total)| (metric, per(total, requests))));
        metrics.insert(Metric::RequestsPerSecond, float(requests) / seconds);
        Ok(metrics)
    }

    fn switches_since(&self, earlier: &Self) -> u64 {
        let before = |thread| earlier.switches.get(thread).copied().unwrap_or(0);
        self.switches.iter().map(|(thread, count)| count.saturating_sub(before(thread))).sum()
    }
}

/// Returns the resident memory of these processes together. Fails if one has ended.
pub(crate) fn memory(pids: &[u32]) -> Result<BTreeMap<Metric, f64>> {
    let mib = |name| total(pids, "status", name).map(|kib| float(kib) / 1024.0);
    let anon = mib("RssAnon:")?;
    let file = mib("RssFile:")? + mib("RssShmem:")?;
    let all = anon + file;
    Ok([(Metric::RssAnonMib, anon), (Metric::RssFileMib, file), (Metric::RssMib, all)].into())
}

/// Sums a field of `/proc/PID/FILE` over these processes. Memory is in KiB.
pub(crate) fn total(pids: &[u32], file: &str, name: &str) -> Result<u64> {
    pids.iter().map(|pid| field(format!("/proc/{pid}/{file}").as_ref(), name)).sum()
}

fn field(path: &Path, name: &str) -> Result<u64> {
    let content = fs::read_to_string(path).with_context(|| format!("read {}", path.display()))?;
    let number = |line: &str| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok();
    content.lines().find_map(number).context("the server has ended")
}

/// Returns the CPU time of a process since its start.
pub(crate) fn cpu_time(pid: u32) -> Result<Duration> {
    Ok(ClockId::pid_cpu_clock_id(Pid::from_raw(pid.try_into()?))?.now()?.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn context_switches_are_counted_correctly_when_a_thread_exits() {
        let usage = |threads: [(&str, u64); 2]| Usage {
            switches: threads.map(|(thread, count)| (thread.into(), count)).into(),
            ..Usage::read(&[]).unwrap()
        };
        assert_eq!(usage([("a", 15), ("c", 2)]).switches_since(&usage([("a", 10), ("b", 900)])), 7);
    }

    #[test]
    fn cpu_and_memory_usage_are_read_for_a_running_process() {
        let metrics = Usage::read(&[std::process::id()]).unwrap().until_now(1).unwrap();
        assert!(metrics[&Metric::ServerCpuUs] > 0.0 && metrics[&Metric::RssAnonMib] > 0.0);
        assert!(Usage::read(&[u32::MAX]).is_err());
    }
}
