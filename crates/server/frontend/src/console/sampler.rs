//! Turns the counters of `/metrics` into the samples that the console plots.

use std::sync::Arc;
use std::time::{Instant, SystemTime};

use api::{Api, METHODS, SAMPLE_INTERVAL};
use executor::Priority;
use proto::etch::Sample;
use runtime::Handle;

use super::durations::Durations;
use crate::grpc::CallStats;

/// The counters at one moment.
struct Reading {
    at: Instant,
    reads: Durations,
    writes: Durations,
    v2_operations: u64,
    log_syncs: Durations,
    commits: Durations,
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
    // A `tokio` timer would wake its thread twice for each sample.
    let mut timer = handle.executor().timer();
    loop {
        timer.set(before.at + SAMPLE_INTERVAL);
        timer.fired().await;

        let now = Reading::take(handle, &stats);
        let status = handle.status().await;

        // The timer may fire late, so the rates are based on the time that has really passed.
        let seconds = (now.at - before.at).as_secs_f32();
        let reads = now.reads.since(&before.reads);
        let writes = now.writes.since(&before.writes);
        let log_syncs = now.log_syncs.since(&before.log_syncs);
        let commits = now.commits.since(&before.commits);

        let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        api.record(Sample {
            time_ms: i64::try_from(time.as_millis()).unwrap_or(i64::MAX),
            reads_per_second: reads.count as f32 / seconds,
            writes_per_second: writes.count as f32 / seconds,
            v2_per_second: now.v2_operations.saturating_sub(before.v2_operations) as f32 / seconds,
            read_ms: reads.mean_ms(),
            read_p50_ms: reads.percentile_ms(0.5),
            read_p99_ms: reads.percentile_ms(0.99),
            write_ms: writes.mean_ms(),
            write_p50_ms: writes.percentile_ms(0.5),
            write_p99_ms: writes.percentile_ms(0.99),
            log_sync_ms: log_syncs.mean_ms(),
            log_sync_p50_ms: log_syncs.percentile_ms(0.5),
            log_sync_p99_ms: log_syncs.percentile_ms(0.99),
            commit_ms: commits.mean_ms(),
            commit_p50_ms: commits.percentile_ms(0.5),
            commit_p99_ms: commits.percentile_ms(0.99),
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

        // Read-only transactions are counted apart from `Txn`, so they count as reads.
        Self {
            at: Instant::now(),
            reads: Durations::of(calls(&["Range"]).chain(&call_stats.read_txns)),
            writes: Durations::of(calls(&["Put", "DeleteRange", "Txn"])),
            v2_operations: v2.flat_map(|(_, counts)| counts).sum(),
            log_syncs: Durations::of([&stats.wal_syncs]),
            commits: Durations::of([&stats.commits]),
        }
    }
}
