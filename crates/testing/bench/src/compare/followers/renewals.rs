//! The longest time without a confirmed lease renewal while the leader's disk is slow.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::{AFFINITY, Client, Cluster, Puts, Requests as _, Run, Sample};
use crate::compare::child::Running;
use crate::sample::Metric;

/// Interval between puts, and from the end of one renewal to the next.
const INTERVAL: Duration = Duration::from_millis(100);
/// A gap of this length ends the round.
const GAP_MAX: Duration = Duration::from_secs(60);
const LEASE_TTL: Duration = Duration::from_secs(120);

/// Delays every sync of the member at position `leader`, also once it no longer leads.
pub(super) async fn measure(
    run: &Run,
    cluster: &Cluster,
    leader: usize,
    follower: &Client,
    sync_delay: Duration,
) -> Result<Sample> {
    let lease = follower.grant(LEASE_TTL).await?;
    follower.renew(lease).await?;
    let mut command = Command::new("strace");
    command.args(["-f", "-p", &cluster.pids()[leader].to_string()]);
    command.args(["-e", "trace=fsync,fdatasync", "-e"]);
    command.arg(format!("inject=fsync,fdatasync:delay_enter={}ms", sync_delay.as_millis()));
    let log = cluster.path("strace.log");
    let strace = Running::start(AFFINITY, command, &log)?;
    let writer = tokio::task::spawn_local(write(Puts::new(follower)));
    let gap = longest_gap(follower, lease, run.options.steady.max(3 * sync_delay)).await?;
    writer.abort();
    let was_slow = std::fs::read_to_string(&log)?.contains("(DELAYED)");
    ensure!(was_slow, "strace delayed no sync{}", strace.tail());
    Ok(Sample::new([(Metric::GapMs, gap.as_secs_f64() * 1e3)]))
}

/// Sends puts without checking them: they may time out, or fail in a leader change.
async fn write(puts: Puts) {
    let mut ticks = tokio::time::interval(INTERVAL);
    loop {
        ticks.tick().await;
        tokio::task::spawn_local(puts.clone().make(0));
    }
}

/// Renews until the first confirmation after `length`, so that the last gap is not cut short.
async fn longest_gap(follower: &Client, lease: i64, length: Duration) -> Result<Duration> {
    let mut confirmed = Instant::now();
    let end = confirmed + length;
    let mut longest = Duration::ZERO;
    while confirmed < end && longest < GAP_MAX {
        tokio::time::sleep(INTERVAL).await;
        let renewal = follower.renew(lease).await;
        longest = longest.max(confirmed.elapsed());
        if let Ok(ttl) = renewal {
            ensure!(ttl > 0, "the lease was lost");
            confirmed = Instant::now();
        }
    }
    Ok(longest)
}
