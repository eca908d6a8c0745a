//! How often a serializable get on a follower misses a put that the leader has just acknowledged.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::Result;
use bytes::Bytes;

use super::{Client, Puts, Run};
use crate::numbers::{float, per, size};
use crate::sample::Metric;

/// Time from the response to a put until the get is sent.
const GET_DELAY: Duration = Duration::from_millis(1);
/// Interval between probes, long enough that they are not a sustained load themselves.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);
const LOAD_PUTS_PER_SECOND: u32 = 300;

pub(super) async fn measure(
    run: &Run,
    leader: &Client,
    followers: &[Client],
) -> Result<BTreeMap<Metric, f64>> {
    let puts = Puts::new(leader);
    let phase = async |rate| -> Result<f64> {
        let probes = async {
            tokio::time::sleep(run.options.warm_up).await;
            stale_percent(leader, followers, &format!("probe/{rate}"), run.options.steady).await
        };
        let load = puts.send(rate, run.options.warm_up + run.options.steady);
        Ok(tokio::try_join!(probes, load)?.0)
    };
    let idle = phase(0).await?;
    let loaded = phase(LOAD_PUTS_PER_SECOND).await?;
    Ok(BTreeMap::from([(Metric::StaleIdlePercent, idle), (Metric::StaleLoadedPercent, loaded)]))
}

async fn stale_percent(
    leader: &Client,
    followers: &[Client],
    prefix: &str,
    length: Duration,
) -> Result<f64> {
    let began = Instant::now();
    let mut probes = 0;
    let mut misses = 0;
    while probes == 0 || began.elapsed() < length {
        let key = format!("{prefix}/{probes}");
        leader.put(key.clone(), Bytes::new()).await?;
        let due = Instant::now() + GET_DELAY;
        // Tokio's timer would add up to a millisecond.
        let wait = move || std::thread::sleep(due.saturating_duration_since(Instant::now()));
        tokio::task::spawn_blocking(wait).await?;
        misses += u64::from(!followers[size(probes) % followers.len()].has_locally(key).await?);
        probes += 1;
        tokio::time::sleep(PROBE_INTERVAL).await;
    }
    Ok(per(100.0 * float(misses), probes))
}
