//! Measures single paths that no load saturates: rare requests, and common ones in a large setting.
//!
//! Invariants: each round starts and fills a new cluster.
//! Source:     docs/performance.md.

#![expect(clippy::unnecessary_wraps, reason = "the signature of all rows")]

pub(super) mod connections;
pub(super) mod growth;
pub(super) mod lists;
pub(super) mod v2;

use std::time::{Duration, Instant};

use anyhow::Result;

use super::cluster::Cluster;
use super::run::{self, Run};
use crate::load::channel::Channel;
use crate::load::{Kind, Load};
use crate::probe::Usage;
use crate::sample::{Metric, Sample};

/// Puts per transaction while a store is filled, below etcd's limit of 128.
const FILL_PUTS: u64 = 100;

/// Returns a sample with these results, whose names end with their units.
fn sample_of(results: impl IntoIterator<Item = (&'static str, f64)>) -> Sample {
    let metrics = results.into_iter().map(|(name, value)| (Metric::Named(name), value));
    Sample { metrics: metrics.collect(), ..Sample::default() }
}

async fn connect(cluster: &Cluster) -> Result<Channel> {
    Channel::connect(&cluster.addresses()[0].to_string(), None).await
}

/// Puts the keys that `load` reads, in a random order.
fn fill(run: &Run, cluster: &Cluster, load: Load) -> Result<()> {
    let kind = Kind::Fill(FILL_PUTS.min(load.keys));
    let puts = Load { kind, connections: 1, outstanding: 8, ..load };
    run.generate(async || run.job(cluster, puts).fill(puts).await)
}

/// Measures the CPU time of some servers for one piece of work. It includes what they do in the
/// window after it, such as a commit, but not what they would have done anyway.
struct CpuMeter {
    window: Duration,
    idle_ms_per_second: f64,
    began: Instant,
    usage: Usage,
}

impl CpuMeter {
    /// Measures the idle servers, and returns when the work may begin.
    fn start(run: &Run, pids: &[u32]) -> Result<Self> {
        // The first window lets the servers finish earlier work.
        let window = run.options.window;
        run::settle();
        std::thread::sleep(window);

        let idle = Usage::read(pids)?;
        std::thread::sleep(window);
        let idle_ms_per_second = idle.until_now(0)?[&Metric::CpuMsPerSecond];
        Ok(Self { window, idle_ms_per_second, began: Instant::now(), usage: Usage::read(pids)? })
    }

    /// Leaves out everything since the idle servers were measured, and begins again.
    fn restart(self, pids: &[u32]) -> Result<Self> {
        run::settle();
        std::thread::sleep(self.window);
        Ok(Self { began: Instant::now(), usage: Usage::read(pids)?, ..self })
    }

    /// Returns the CPU time in ms.
    fn finish(self) -> Result<f64> {
        std::thread::sleep(self.window);
        let ms_per_second = self.usage.until_now(0)?[&Metric::CpuMsPerSecond];
        let seconds = self.began.elapsed().as_secs_f64();
        Ok((ms_per_second - self.idle_ms_per_second).max(0.0) * seconds)
    }
}

/// Returns the CPU time of a cluster for `work`, in ms; see [`CpuMeter`].
async fn cpu_ms(
    run: &Run,
    cluster: &Cluster,
    work: impl Future<Output = Result<()>>,
) -> Result<f64> {
    let meter = CpuMeter::start(run, &cluster.pids())?;
    work.await?;
    meter.finish()
}
