//! Turns the counters of `/metrics` into the samples that the console plots.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use api::{Api, METHODS, SAMPLE_INTERVAL};
use executor::Priority;
use proto::etch::Sample;
use runtime::Handle;

use crate::grpc::CallStats;

/// How often something has happened, and how long that took in all.
#[derive(Clone, Copy)]
struct Total(u64, Duration);

/// The counters at one moment.
struct Reading {
    at: Instant,
    reads: Total,
    writes: Total,
    v2: Total,
    log_syncs: Total,
    commits: Total,
}

/// Takes samples until the member stops.
pub(crate) async fn sample(api: Arc<Api>, stats: Arc<CallStats>) {
    let handle = api.handle().clone();
    let _sampling = handle.executor().spawn(Priority::Normal, take_samples(api, stats));
    handle.stopped().await;
}

async fn take_samples(api: Arc<Api>, stats: Arc<CallStats>) {
    let handle = api.handle();
    let mut before = Reading::take(handle, &stats);
    // A timer of `tokio` would wake its thread twice for each sample.
    let mut timer = handle.executor().timer();
    loop {
        timer.set(before.at + SAMPLE_INTERVAL);
        timer.fired().await;
        let (now, status) = (Reading::take(handle, &stats), handle.status());
        let seconds = (now.at - before.at).as_secs_f32();
        let rate = |now: Total, before: Total| now.0.saturating_sub(before.0) as f32 / seconds;
        let mean_ms = |now: Total, before: Total| {
            let count = now.0.saturating_sub(before.0).max(1) as f32;
            now.1.saturating_sub(before.1).as_secs_f32() * 1000.0 / count
        };
        let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        api.record(Sample {
            time_ms: i64::try_from(time.as_millis()).unwrap_or(i64::MAX),
            reads_per_second: rate(now.reads, before.reads),
            writes_per_second: rate(now.writes, before.writes),
            read_ms: mean_ms(now.reads, before.reads),
            write_ms: mean_ms(now.writes, before.writes),
            v2_per_second: rate(now.v2, before.v2),
            log_sync_ms: mean_ms(now.log_syncs, before.log_syncs),
            commit_ms: mean_ms(now.commits, before.commits),
            database_bytes: status.db_size,
            used_bytes: status.db_size_in_use,
        });
        before = now;
    }
}

impl Reading {
    fn take(handle: &Handle, call_stats: &CallStats) -> Self {
        let calls = |names: &'static [&str]| {
            let methods = METHODS.iter().zip(call_stats.methods());
            let named = methods.filter(|(method, _)| names.contains(&method.name));
            named.flat_map(|(_, call_stats)| &call_stats.requests)
        };
        let stats = handle.stats();
        let v2 = stats.v2.reads().into_iter().chain(stats.v2.writes());
        Self {
            at: Instant::now(),
            reads: sum(calls(&["Range"]).chain(&call_stats.read_txns).map(|times| times.total())),
            writes: sum(calls(&["Put", "DeleteRange", "Txn"]).map(|times| times.total())),
            v2: Total(v2.flat_map(|(_, counts)| counts).sum(), Duration::ZERO),
            log_syncs: sum([stats.wal_syncs.total()]),
            commits: sum([stats.commits.total()]),
        }
    }
}

fn sum(parts: impl IntoIterator<Item = (u64, Duration)>) -> Total {
    let add = |sum: Total, (count, time)| Total(sum.0 + count, sum.1 + time);
    parts.into_iter().fold(Total(0, Duration::ZERO), add)
}
