use std::sync::Arc;

use membership::ClusterVersion;
use peers::stats::PeerStats;
use runtime::{Status, WatchStats};
use types::{ClusterId, LogIndex, NodeId, Revision, Term};

use super::readings::Peer;
use super::*;

fn readings() -> Readings {
    let stats = PeerStats::default();
    stats.sent_bytes.add(100);
    stats.received_bytes.add(200);
    stats.round_trips.buckets[1].add(2);
    stats.round_trips.buckets[3].add(1);
    stats.round_trips.count.add(4);
    stats.round_trips.sum_micros.add(2_500_000);
    let status = Status {
        member_id: NodeId(0xab),
        cluster_id: ClusterId(1),
        leader: Some(NodeId(0xab)),
        term: Term(3),
        commit: LogIndex(12),
        applied: LogIndex(11),
        revision: Revision(5),
        db_size: 40_960,
        db_size_in_use: 4096,
        is_learner: false,
        cluster_version: Some(ClusterVersion::new(3, 4)),
        alarms: Vec::new(),
    };
    let process = platform::Usage {
        cpu_seconds: 1.25,
        start_unix_seconds: 1e9,
        virtual_bytes: 7,
        virtual_max_bytes: None,
        resident_bytes: 8,
        open_files: 9,
        open_files_max: 10,
        network_bytes: Some((11, 12)),
    };
    Readings {
        prefixes: Vec::new(),
        archive: None,
        status,
        compact_revision: Revision(-1),
        auth_revision: 1,
        quota_bytes: 2 << 30,
        quota_used_bytes: 1024,
        keys: 6,
        value_memory: (300, 4000),
        key_memory: (200, 9000),
        memory_limit_bytes: 16000,
        panics: 3,
        proposals_pending: 1,
        v2_watchers: 7,
        watches: WatchStats {
            streams: 2,
            watchers: 5,
            slow_watchers: 1,
            events_sent: 30,
            events_pending: 3,
        },
        open_reads: 4,
        held_back: shares::Counts::new(),
        server_version: "3.5.33".to_owned(),
        peers: vec![Peer { id: NodeId(0xcd), is_active: Some(true), stats: Arc::new(stats) }],
        process: Some(process),
        services: None,
        hides_service_names: false,
    }
}

const EXPECTED: &str = "\
etcd_cluster_version{cluster_version=\"3.4\"} 1
etcd_debugging_auth_revision 1
etcd_debugging_lease_granted_total 0
etcd_debugging_lease_renewed_total 0
etcd_debugging_lease_revoked_total 0
etcd_debugging_mvcc_compact_revision -1
etcd_debugging_mvcc_current_revision 5
etcd_debugging_mvcc_db_compaction_keys_total 0
etcd_debugging_mvcc_db_compaction_last 0
etcd_debugging_mvcc_db_total_size_in_bytes 40960
etcd_debugging_mvcc_delete_total 0
etcd_debugging_mvcc_events_total 30
etcd_debugging_mvcc_keys_total 6
etcd_debugging_mvcc_pending_events_total 3
etcd_debugging_mvcc_put_total 0
etcd_debugging_mvcc_range_total 0
etcd_debugging_mvcc_slow_watcher_total 1
etcd_debugging_mvcc_total_put_size_in_bytes 0
etcd_debugging_mvcc_txn_total 0
etcd_debugging_mvcc_watch_stream_total 2
etcd_debugging_mvcc_watcher_total 5
etcd_debugging_server_lease_expired_total 0
etcd_debugging_store_expires_total 0
etcd_debugging_store_watch_requests_total 0
etcd_debugging_store_watchers 7
etcd_disk_damaged 0
etcd_disk_defrag_inflight 0
etcd_disk_repairs_total 0
etcd_disk_scrub_bytes_total 0
etcd_disk_scrub_passes_total 0
etcd_disk_wal_write_bytes_total 0
etcd_http_requests_refused_total 0
etcd_mvcc_db_open_read_transactions 4
etcd_mvcc_db_total_size_in_bytes 40960
etcd_mvcc_db_total_size_in_use_in_bytes 4096
etcd_mvcc_delete_total 0
etcd_mvcc_put_total 0
etcd_mvcc_range_total 0
etcd_mvcc_txn_total 0
etcd_mvcc_value_memory_bytes 300
etcd_mvcc_value_memory_limit_bytes 4000
etcd_network_active_peers{Local=\"ab\",Remote=\"cd\"} 1
etcd_network_disconnected_peers_total{Local=\"ab\",Remote=\"cd\"} 0
etcd_network_known_peers{Local=\"ab\",Remote=\"cd\"} 1
etcd_network_peer_received_bytes_total{From=\"cd\"} 200
etcd_network_peer_received_failures_total{From=\"cd\"} 0
etcd_network_peer_round_trip_time_seconds_bucket{To=\"cd\",le=\"0.0001\"} 0
etcd_network_peer_round_trip_time_seconds_bucket{To=\"cd\",le=\"0.0002\"} 2
etcd_network_peer_round_trip_time_seconds_bucket{To=\"cd\",le=\"0.0004\"} 2
etcd_network_peer_round_trip_time_seconds_bucket{To=\"cd\",le=\"0.0008\"} 3
etcd_network_peer_round_trip_time_seconds_bucket{To=\"cd\",le=\"3.2768\"} 3
etcd_network_peer_round_trip_time_seconds_bucket{To=\"cd\",le=\"+Inf\"} 4
etcd_network_peer_round_trip_time_seconds_sum{To=\"cd\"} 2.5
etcd_network_peer_round_trip_time_seconds_count{To=\"cd\"} 4
etcd_network_peer_sent_bytes_total{To=\"cd\"} 100
etcd_network_peer_sent_failures_total{To=\"cd\"} 0
etcd_network_snapshot_receive_failures{From=\"cd\"} 0
etcd_network_snapshot_receive_inflights_total{From=\"cd\"} 0
etcd_network_snapshot_receive_success{From=\"cd\"} 0
etcd_network_snapshot_send_failures{To=\"cd\"} 0
etcd_network_snapshot_send_inflights_total{To=\"cd\"} 0
etcd_network_snapshot_send_success{To=\"cd\"} 0
etcd_server_has_leader 1
etcd_server_health_failures 0
etcd_server_health_success 0
etcd_server_heartbeat_send_failures_total 0
etcd_server_id{server_id=\"ab\"} 1
etcd_server_is_leader 1
etcd_server_is_learner 0
etcd_server_key_memory_bytes 200
etcd_server_key_memory_limit_bytes 9000
etcd_server_leader_changes_seen_total 0
etcd_server_learner_promote_failures{Reason=\"etcdserver: can only promote a learner member \
which is in sync with leader\"} 0
etcd_server_learner_promote_successes 0
etcd_server_memory_limit_bytes 16000
etcd_server_panics_total 3
etcd_server_proposals_applied_total 11
etcd_server_proposals_committed_total 12
etcd_server_proposals_failed_total 0
etcd_server_proposals_pending 1
etcd_server_quota_backend_bytes 2147483648
etcd_server_quota_backend_warning 0
etcd_server_quota_compacted_revision 0
etcd_server_quota_compacted_timestamp_seconds 0
etcd_server_quota_compactions_total 0
etcd_server_quota_used_bytes 1024
etcd_server_read_indexes_failed_total 0
etcd_server_slow_apply_total 0
etcd_server_slow_read_indexes_total 0
etcd_server_snapshot_apply_in_progress_total 0
etcd_server_version{server_version=\"3.5.33\"} 1
os_fd_limit 10
os_fd_used 9
process_cpu_seconds_total 1.25
process_max_fds 10
process_network_receive_bytes_total 11
process_network_transmit_bytes_total 12
process_open_fds 9
process_resident_memory_bytes 8
process_start_time_seconds 1000000000
process_virtual_memory_bytes 7
process_virtual_memory_max_bytes 18446744073709552000
promhttp_metric_handler_requests_in_flight 0
promhttp_metric_handler_requests_total{code=\"200\"} 0
promhttp_metric_handler_requests_total{code=\"500\"} 0
promhttp_metric_handler_requests_total{code=\"503\"} 0
";

#[test]
fn a_scrape_has_every_metric_once_sorted_by_name() {
    let text = Metrics::new().text(&readings(), &Stats::default(), None).unwrap();
    let text = String::from_utf8(text).unwrap();
    let is_shown = |line: &&str| {
        let is_middle_bucket = (4..15).any(|power| {
            let bound = 0.0001 * f64::from(1 << power);
            line.contains(&format!("le=\"{bound}\""))
        });
        let (row, _) = line.rsplit_once(' ').unwrap();
        let name = row.split('{').next().unwrap();
        let is_histogram = ["_bucket", "_sum", "_count"].iter().any(|end| name.ends_with(end));
        let is_empty_histogram = is_histogram && !name.contains("round_trip");
        !line.starts_with('#') && !is_middle_bucket && !is_empty_histogram
    };
    let shown: Vec<&str> = text.lines().filter(is_shown).collect();
    assert_eq!(shown, EXPECTED.lines().collect::<Vec<_>>());
}

#[test]
fn metric_types_match_etcds() {
    let text =
        String::from_utf8(Metrics::new().text(&readings(), &Stats::default(), None).unwrap())
            .unwrap();
    for line in [
        "# TYPE etcd_server_proposals_committed_total gauge",
        "# TYPE etcd_network_peer_sent_bytes_total counter",
        "# TYPE etcd_network_active_peers gauge",
        "# TYPE etcd_network_peer_round_trip_time_seconds histogram",
        "# TYPE etcd_server_health_success counter",
        "# TYPE process_cpu_seconds_total counter",
    ] {
        assert!(text.lines().any(|found| found == line), "{line}");
    }
}

#[test]
fn a_scrape_omits_peer_and_process_metrics_when_unavailable() {
    let mut readings = readings();
    readings.peers.clear();
    readings.process = None;
    readings.status.leader = None;
    readings.status.cluster_version = None;
    let text = String::from_utf8(Metrics::new().text(&readings, &Stats::default(), None).unwrap())
        .unwrap();
    assert!(text.contains("\netcd_server_has_leader 0\n"));
    assert!(text.contains("\netcd_server_is_leader 0\n"));
    assert!(
        !text.contains("etcd_network_")
            && !text.contains("process_")
            && !text.contains("cluster_v")
    );
}
