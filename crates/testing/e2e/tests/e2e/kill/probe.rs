//! Measures how long writes fail after a member was killed.

use std::fmt;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::client::Client;

/// Interval between two writes to the same surviving member.
const PAUSE: Duration = Duration::from_millis(10);
/// Maximum number of concurrent writes. While this many are unanswered, no further write is sent.
const UNDER_WAY_MAX: usize = 3000;
/// Maximum time after the kill until writes succeed again.
const PATIENCE: Duration = Duration::from_secs(30);

/// How long writes failed after a member was killed. Only writes sent after the kill count.
pub(super) struct Gap {
    /// Time from the kill until any surviving member had acknowledged a write.
    pub(super) first: Duration,
    /// Time from the kill until every surviving member had acknowledged a write.
    pub(super) all: Duration,
    /// Number of writes that were sent for this measurement.
    begun: usize,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { first, all, begun } = self;
        write!(f, "gap {first:.3?}, through each survivor {all:.3?}, {begun} probes")
    }
}

/// Sends a new write to each surviving member every 10 ms, without waiting for previous writes.
/// Ends when each of these members has acknowledged a write.
///
/// # Panics
/// If a surviving member acknowledges no write within [`PATIENCE`].
pub(super) async fn measure(survivors: &[Client], killed: Instant) -> Gap {
    let mut under_way: JoinSet<Option<usize>> = JoinSet::new();
    let mut acknowledged: Vec<Option<Duration>> = vec![None; survivors.len()];
    let mut ticks = tokio::time::interval(PAUSE);
    let mut begun = 0;
    while acknowledged.contains(&None) {
        assert!(killed.elapsed() < PATIENCE, "no write acknowledged: {acknowledged:?}");
        tokio::select! {
            _ = ticks.tick() => {
                for (number, client) in survivors.iter().enumerate() {
                    if acknowledged[number].is_none() && under_way.len() < UNDER_WAY_MAX {
                        begun += 1;
                        let (client, key) = (client.clone(), format!("probe/{number}"));
                        under_way.spawn(async move { client.put(&key).await.ok().map(|_| number) });
                    }
                }
            }
            Some(ended) = under_way.join_next() => {
                if let Some(number) = ended.expect("a probe does not panic") {
                    acknowledged[number].get_or_insert_with(|| killed.elapsed());
                }
            }
        }
    }
    let times = || acknowledged.iter().flatten().copied();
    Gap { first: times().min().unwrap_or_default(), all: times().max().unwrap_or_default(), begun }
}
