//! Exports the counters of a member as metrics.

use apply::RequestKind;
use runtime::Stats;
use runtime::stats::{Bounds, Count, Times, V2Stats};
use types::EtcdError;

use super::as_f64;
use super::families::{Families, Observed};

/// A metric with a single value: its name, its help text, and the function that reads the member's
/// counter.
type Row = (&'static str, &'static str, fn(&Stats) -> &Count);

const COUNTERS: [Row; 25] = [
    (
        "etcd_server_quota_compactions_total",
        "Compactions by this member to stay under its quota.",
        |c| &c.quota_compactions,
    ),
    ("etcd_disk_scrub_bytes_total", "Bytes checked by the scrub.", |c| &c.scrubbed_bytes),
    ("etcd_disk_scrub_passes_total", "Scrub passes completed.", |c| &c.scrub_passes),
    ("etcd_disk_repairs_total", "Corrupt files repaired from peers.", |c| &c.repairs),
    ("etcd_server_learner_promote_successes", "Learners promoted by this leader.", |c| {
        &c.promotions
    }),
    ("etcd_server_leader_changes_seen_total", "Leader changes.", |c| &c.leader_changes),
    ("etcd_server_proposals_failed_total", "Proposals that failed.", |c| &c.proposals_failed),
    ("etcd_server_read_indexes_failed_total", "Read index requests that failed.", |c| {
        &c.read_indexes_failed
    }),
    ("etcd_server_slow_read_indexes_total", "Slow read index requests.", |c| &c.slow_read_indexes),
    ("etcd_server_slow_apply_total", "Entries that were slow to apply.", |c| &c.slow_applies),
    (
        "etcd_server_heartbeat_send_failures_total",
        "Heartbeats sent too late by this leader.",
        |c| &c.late_heartbeats,
    ),
    ("etcd_mvcc_put_total", "Puts by this member.", |c| &c.puts),
    ("etcd_mvcc_delete_total", "Deletes by this member.", |c| &c.deletes),
    ("etcd_mvcc_range_total", "Range reads by this member.", |c| &c.ranges),
    ("etcd_mvcc_txn_total", "Multi-operation transactions on this member.", |c| &c.txns),
    // The next four names are those of etcd 3.4; etcd 3.5 has only the one for ranges.
    ("etcd_debugging_mvcc_put_total", "Puts by this member.", |c| &c.puts),
    ("etcd_debugging_mvcc_delete_total", "Deletes by this member.", |c| &c.deletes),
    ("etcd_debugging_mvcc_range_total", "Range reads by this member.", |c| &c.ranges),
    ("etcd_debugging_mvcc_txn_total", "Multi-operation transactions on this member.", |c| &c.txns),
    ("etcd_debugging_mvcc_db_compaction_keys_total", "Rows deleted by compactions.", |c| {
        &c.compacted_rows
    }),
    ("etcd_debugging_lease_granted_total", "Leases granted.", |c| &c.leases_granted),
    ("etcd_debugging_lease_revoked_total", "Leases revoked.", |c| &c.leases_revoked),
    ("etcd_debugging_lease_renewed_total", "Leases renewed by this member as leader.", |c| {
        &c.leases_renewed
    }),
    (
        "etcd_debugging_server_lease_expired_total",
        "Expired leases that this member revoked.",
        |c| &c.leases_expired,
    ),
    ("etcd_debugging_store_watch_requests_total", "Requests to watch the v2 tree.", |c| {
        &c.v2.watch_requests
    }),
];

/// Metrics that etcd declares as gauges, although the last two only increase.
const GAUGES: [Row; 9] = [
    ("etcd_disk_damaged", "1 if the last scrub found a corrupt file.", |c| &c.damaged),
    (
        "etcd_server_quota_backend_warning",
        "1 while the database uses over 80 % of its quota.",
        |c| &c.quota_warning,
    ),
    (
        "etcd_server_quota_compacted_revision",
        "Revision of this member's last compaction to stay under its quota.",
        |c| &c.quota_compacted_revision,
    ),
    (
        "etcd_server_quota_compacted_timestamp_seconds",
        "Unix time at which that revision was written, or 0 if unknown.",
        |c| &c.quota_compacted_seconds,
    ),
    ("etcd_disk_defrag_inflight", "1 while defragmentation is running.", |c| &c.defragmenting),
    ("etcd_server_snapshot_apply_in_progress_total", "1 while installing a snapshot.", |c| {
        &c.snapshot_installs
    }),
    ("etcd_debugging_mvcc_db_compaction_last", "Unix time the last compaction ended.", |c| {
        &c.compaction_last
    }),
    ("etcd_debugging_mvcc_total_put_size_in_bytes", "Bytes of keys and values put.", |c| {
        &c.put_bytes
    }),
    ("etcd_disk_wal_write_bytes_total", "Bytes written to the log.", |c| &c.wal_bytes),
];

pub(super) fn add_counted(families: &mut Families, stats: &Stats) {
    for (name, help, count) in COUNTERS {
        families.counter(name, help, &[], as_f64(count(stats).value()));
    }
    for (name, help, count) in GAUGES {
        families.gauge(name, help, as_f64(count(stats).value()));
    }
    for (name, help, times) in histograms(stats) {
        families.histogram(name, help, &[], &times);
    }

    add_applies(families, stats);
    add_v2(families, &stats.v2);
    add_watch_sends(families, stats);

    for (success, times) in ["false", "true"].into_iter().zip(&stats.range_times) {
        let name = "etcd_server_range_duration_seconds";
        families.histogram(name, "Range read latency.", &[("success", success)], &seconds(times));
    }

    let mut failures = stats.promotions_failed.by_reason();
    // The usual reason starts at 0, so that its first increase can be seen.
    failures.entry(EtcdError::LearnerNotReady.to_string()).or_default();
    for (reason, count) in failures {
        let name = "etcd_server_learner_promote_failures";
        families.counter(name, "Promotions that failed.", &[("Reason", &reason)], as_f64(count));
    }
}

fn add_watch_sends(families: &mut Families, c: &Stats) {
    for (part, help, times) in [
        ("watch_stream_duration", "Time to send a batch of events.", &c.watch_sends),
        ("watch_stream_duration_per_event", "Send time per event.", &c.watch_sends_per_event),
        ("control_stream_duration", "Time to send a control message.", &c.watch_control_sends),
        ("progress_duration", "Time to send progress notifications.", &c.watch_progress_rounds),
    ] {
        let name = format!("etcd_debugging_server_watch_send_loop_{part}_seconds");
        families.histogram(&name, help, &[], &seconds(times));
    }
}

fn histograms(stats: &Stats) -> [(&'static str, &'static str, Observed); 16] {
    [
        ("etcd_disk_wal_fsync_duration_seconds", "WAL fsync latency.", seconds(&stats.wal_syncs)),
        ("etcd_disk_wal_write_duration_seconds", "WAL write latency.", seconds(&stats.wal_writes)),
        (
            "etcd_disk_backend_commit_duration_seconds",
            "Database commit latency.",
            seconds(&stats.commits),
        ),
        (
            "etcd_disk_backend_snapshot_duration_seconds",
            "Time to read the whole database for a snapshot.",
            seconds(&stats.database_reads),
        ),
        ("etcd_snap_fsync_duration_seconds", "Snapshot write latency.", seconds(&stats.snap_syncs)),
        (
            "etcd_snap_db_fsync_duration_seconds",
            "Time to fsync a received database.",
            seconds(&stats.snap_db_syncs),
        ),
        (
            "etcd_snap_db_save_total_duration_seconds",
            "Time to receive a database, from first byte to last fsync.",
            seconds(&stats.snap_db_saves),
        ),
        (
            "etcd_debugging_snap_save_marshalling_duration_seconds",
            "Time to encode a snapshot file.",
            seconds(&stats.snap_encodings),
        ),
        (
            "etcd_debugging_snap_save_total_duration_seconds",
            "Time to encode and write a snapshot file.",
            seconds(&stats.snap_saves),
        ),
        (
            "etcd_mvcc_hash_rev_duration_seconds",
            "Time to hash the history up to a revision.",
            seconds(&stats.revision_hashes),
        ),
        ("etcd_mvcc_hash_duration_seconds", "Time to hash the database.", seconds(&stats.hashes)),
        (
            "etcd_disk_backend_defrag_duration_seconds",
            "Defrag duration.",
            seconds(&stats.defragments),
        ),
        ("etcd_debugging_lease_ttl_total", "TTLs of granted leases.", seconds(&stats.lease_ttls)),
        (
            "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
            "Compaction duration, from first to last batch.",
            milliseconds(&stats.compactions),
        ),
        (
            "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
            "How long each compaction batch blocked the store.",
            milliseconds(&stats.compaction_pauses),
        ),
        (
            "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
            "Pause per compaction batch; the index and database are compacted together.",
            milliseconds(&stats.index_pauses),
        ),
    ]
}

/// Adds a metric row for each kind of request that this member has applied. Like etcd, omits the
/// other kinds.
fn add_applies(families: &mut Families, stats: &Stats) {
    let name = "etcd_server_apply_duration_seconds";
    for (kind, outcomes) in RequestKind::ALL.iter().zip(&stats.applies.0) {
        for (success, times) in ["false", "true"].into_iter().zip(outcomes) {
            let (count, _) = times.total();
            if count == 0 {
                continue;
            }

            let (version, op) = kind.labels();
            let labels = [("op", op), ("success", success), ("version", version)];
            families.histogram(name, "Time to apply an entry.", &labels, &seconds(times));
        }
    }
}

/// Adds a metric row for each action of the v2 store that has occurred. Like etcd, omits the other
/// actions. The totals include failures. The failures alone are exported too; etcd counts them, but
/// does not export that counter.
fn add_v2(families: &mut Families, stats: &V2Stats) {
    let tables = [
        ("reads", "Reads of this member's v2 tree", stats.reads().to_vec()),
        ("writes", "Writes to the v2 tree by this member", stats.writes().to_vec()),
    ];
    for (kind, help, rows) in tables {
        for (action, [worked, failed]) in rows {
            let labels = [("action", action)];
            if worked + failed > 0 {
                let name = format!("etcd_debugging_store_{kind}_total");
                families.counter(&name, &format!("{help}."), &labels, as_f64(worked + failed));
            }
            if failed > 0 {
                let name = format!("etcd_debugging_store_{kind}_failed_total");
                families.counter(&name, &format!("{help} that failed."), &labels, as_f64(failed));
            }
        }
    }

    let name = "etcd_debugging_store_expires_total";
    families.counter(name, "Expired nodes of the v2 tree.", &[], as_f64(stats.expires.value()));
}

pub(super) fn seconds<B: Bounds>(times: &Times<B>) -> Observed {
    scaled(times, 1.0)
}

fn milliseconds<B: Bounds>(times: &Times<B>) -> Observed {
    scaled(times, 1e3)
}

/// Converts a histogram of durations to another unit of time. `per_second` is how many of that unit
/// make a second.
fn scaled<B: Bounds>(times: &Times<B>, per_second: f64) -> Observed {
    let bound =
        |(bound, count): (std::time::Duration, u64)| (bound.as_secs_f64() * per_second, count);
    let (count, sum) = times.total();
    Observed {
        buckets: times.cumulative().into_iter().map(bound).collect(),
        count,
        sum: sum.as_secs_f64() * per_second,
    }
}
