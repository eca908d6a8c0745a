//! Sends every kind of request, and compares the metric families in `/metrics` with those of etcd.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use proto::etcdserverpb::{
    AlarmRequest, AlarmType, CompactionRequest, DeleteRangeRequest, HashKvRequest,
    LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest, TxnRequest,
};
use rpc::etcdserverpb::kv_client::KvClient;
use rpc::etcdserverpb::lease_client::LeaseClient;
use rpc::etcdserverpb::maintenance_client::MaintenanceClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::member::{Member, Setup};
use crate::raw;

const FAMILIES: &str = include_str!("testdata/families.txt");
const MISSING: &str = include_str!("testdata/missing.txt");
const WATCH: &str = "/etcdserverpb.Watch/Watch";

/// Returns the lines of a test data file without its comments.
fn lines(table: &'static str) -> impl Iterator<Item = &'static str> {
    table.lines().filter(|line| !line.starts_with('#'))
}

/// Sends a request over HTTP/1.1; returns the status and the body of the response.
async fn http(member: &Member, method: &str, target: &str) -> (u16, String) {
    let mut stream = member.connect();
    let head = format!("{method} {target} HTTP/1.1\r\nHost: m\r\nConnection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut reply = String::new();
    stream.read_to_string(&mut reply).await.unwrap();
    let status = reply.split(' ').nth(1).and_then(|status| status.parse().ok());
    let (_, body) = reply.split_once("\r\n\r\n").unwrap();
    (status.unwrap(), body.to_owned())
}

async fn scrape(member: &Member) -> String {
    let (status, text) = http(member, "GET", "/metrics").await;
    assert_eq!(status, 200);
    text
}

/// Returns the name and the type of each metric family in the text of `/metrics`.
fn families(text: &str) -> BTreeMap<String, String> {
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let pair = |line: &str| {
        let (name, kind) = line.split_once(' ').unwrap();
        (name.to_owned(), kind.to_owned())
    };
    types.map(pair).collect()
}

/// Returns the value of a metric in the text of `/metrics`. `row` is the name with the labels, as
/// written in that text.
fn row<'a>(text: &'a str, row: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(row)?.strip_prefix(' '))
}

fn expect(text: &str, rows: &[(&str, &str)]) {
    for (name, value) in rows {
        assert_eq!(row(text, name), Some(*value), "{name}");
    }
}

fn put(key: &'static str, value: &'static str, lease: i64) -> PutRequest {
    PutRequest { key: key.into(), value: value.into(), lease, ..PutRequest::default() }
}

/// Sends one v3 request of each kind.
async fn use_v3(member: &Member) {
    let mut kv = KvClient::new(member.channel().await);
    let mut lease = LeaseClient::new(member.channel().await);
    let mut maintenance = MaintenanceClient::new(member.channel().await);
    let granted = LeaseGrantRequest { ttl: 100, id: 7 };
    lease.lease_grant(granted).await.unwrap();
    kv.put(put("a", "1", 7)).await.unwrap();
    kv.put(put("b", "22", 7)).await.unwrap();
    kv.put(put("c", "333", 0)).await.unwrap();
    kv.put(put("c", "", 9)).await.unwrap_err();
    let key = Bytes::from_static(b"c");
    kv.range(RangeRequest { key: key.clone(), ..RangeRequest::default() }).await.unwrap();
    kv.delete_range(DeleteRangeRequest { key, ..DeleteRangeRequest::default() }).await.unwrap();
    kv.txn(TxnRequest::default()).await.unwrap();
    lease.lease_revoke(LeaseRevokeRequest { id: 7 }).await.unwrap();
    maintenance.hash_kv(HashKvRequest { revision: 0 }).await.unwrap();
    kv.compact(CompactionRequest { revision: 5, physical: true }).await.unwrap();
    let alarm = AlarmRequest { action: 1, member_id: 5, alarm: AlarmType::Corrupt.into() };
    maintenance.alarm(alarm).await.unwrap();
    raw::call(member, WATCH, &[], b"\0\0\0").await;
}

async fn use_v2(member: &Member) {
    for (method, target, status) in [
        ("PUT", "/v2/keys/d/k?value=1", 201),
        ("PUT", "/v2/keys/d/k?value=2&prevValue=1", 200),
        ("POST", "/v2/keys/d?value=3", 201),
        ("POST", "/v2/keys/d/k?value=3", 400),
        ("GET", "/v2/keys/d/k", 200),
        ("GET", "/v2/keys/d?recursive=true", 200),
        ("GET", "/v2/keys/none", 404),
        ("GET", "/v2/keys/d/k?wait=true&waitIndex=1", 200),
        ("DELETE", "/v2/keys/d?recursive=true", 200),
        ("DELETE", "/v2/keys/none", 404),
        ("PUT", "/v2/keys/x?ttl=oops", 400),
        // The status is 503 because an alarm is raised.
        ("GET", "/health", 503),
        ("GET", "/livez", 200),
    ] {
        let (found, body) = http(member, method, target).await;
        assert_eq!(found, status, "{method} {target}: {body}");
    }
}

/// Returns the text of `/metrics` from a member that has a peer and has served every kind of
/// request.
async fn scrape_of_all() -> String {
    let mut setup = Setup::new();
    setup.grpc.extensive_metrics = true;
    let member = setup.start().await;
    use_v3(&member).await;
    use_v2(&member).await;
    let peer_urls = ["http://127.0.0.8:2380".to_owned()];
    member
        .node
        .handle()
        .add_member(&peer_urls, true, membership::strict::Rule::Quorum)
        .await
        .unwrap();
    scrape(&member).await;
    let text = scrape(&member).await;
    member.node.stop().await;
    text
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_etcd_metric_is_exported_or_listed_as_missing_with_a_reason() {
    let shown = families(&scrape_of_all().await);
    let missing: BTreeSet<&str> = lines(MISSING)
        .map(|line| {
            let (name, reason) = line.split_once(": ").unwrap();
            let (status, reason) = reason.split_once(": ").unwrap();
            assert!(["absent", "elsewhere"].contains(&status), "{line}");
            assert!(reason.len() > 10, "{name} has no reason");
            name
        })
        .collect();
    // Some sandboxes lack these counters of the kernel.
    let netstat = std::fs::read_to_string("/proc/self/net/netstat").unwrap_or_default();
    let counts_octets = netstat.contains("InOctets");
    let mut known = BTreeSet::new();
    for line in lines(FAMILIES) {
        let fields: Vec<&str> = line.splitn(3, ' ').collect();
        let (name, kind) = (fields[0], fields[1]);
        assert!(known.insert(name), "{name} is there twice");
        let needs_linux = name.starts_with("process_") || name.starts_with("os_fd_");
        let is_missing = missing.contains(name)
            || (needs_linux && platform::IS_PORTABLE)
            || (name.starts_with("process_network_") && !counts_octets);
        let found = shown.get(name).map(String::as_str);
        assert_eq!(found, (!is_missing).then_some(kind), "{name}");
    }
    let known: BTreeSet<String> = known.into_iter().map(str::to_owned).collect();
    let unknown: Vec<&String> = shown.keys().filter(|name| !known.contains(*name)).collect();
    let own = [
        "etcd_disk_damaged",
        "etcd_disk_repairs_total",
        "etcd_disk_scrub_bytes_total",
        "etcd_disk_scrub_passes_total",
        "etcd_http_requests_refused_total",
        "etcd_mvcc_value_memory_bytes",
        "etcd_mvcc_value_memory_limit_bytes",
        "etcd_server_key_memory_bytes",
        "etcd_server_key_memory_limit_bytes",
        "etcd_server_memory_limit_bytes",
        "etcd_server_panics_total",
        "etcd_server_quota_backend_warning",
        "etcd_server_quota_compacted_revision",
        "etcd_server_quota_compacted_timestamp_seconds",
        "etcd_server_quota_compactions_total",
        "etcd_server_quota_used_bytes",
        "etcd_service_down",
        "etcd_service_instances",
    ];
    assert_eq!(unknown, own, "names that etcd does not have");
    let stray: Vec<&&str> = missing.iter().filter(|name| !known.contains(**name)).collect();
    assert!(stray.is_empty(), "{stray:?} are excused, but etcd has no such metrics");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn v2_and_v3_requests_update_their_metrics() {
    let text = scrape_of_all().await;
    let requests = "etcd_server_request_duration_seconds_count";
    let applied = "etcd_server_apply_duration_seconds_count";
    expect(
        &text,
        &[
            (&format!("{applied}{{op=\"Put\",success=\"true\",version=\"v3\"}}"), "3"),
            (&format!("{applied}{{op=\"Put\",success=\"false\",version=\"v3\"}}"), "1"),
            (&format!("{applied}{{op=\"LeaseRevoke\",success=\"true\",version=\"v3\"}}"), "1"),
            (&format!("{applied}{{op=\"POST\",success=\"false\",version=\"v2\"}}"), "1"),
            (&format!("{applied}{{op=\"DELETE\",success=\"true\",version=\"v2\"}}"), "1"),
            (&format!("{requests}{{success=\"true\",type=\"Put\"}}"), "3"),
            (&format!("{requests}{{success=\"false\",type=\"Put\"}}"), "1"),
            (&format!("{requests}{{success=\"true\",type=\"ReadonlyTxn\"}}"), "1"),
            (&format!("{requests}{{success=\"true\",type=\"Compaction\"}}"), "1"),
            ("etcd_server_range_duration_seconds_count{success=\"true\"}", "1"),
            ("etcd_mvcc_put_total", "3"),
            ("etcd_mvcc_delete_total", "3"),
            ("etcd_debugging_mvcc_total_put_size_in_bytes", "9"),
            ("etcd_mvcc_hash_rev_duration_seconds_count", "1"),
            ("etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds_count", "1"),
            ("etcd_debugging_store_reads_total{action=\"get\"}", "2"),
            ("etcd_debugging_store_reads_total{action=\"getRecursive\"}", "1"),
            ("etcd_debugging_store_reads_failed_total{action=\"get\"}", "1"),
            ("etcd_debugging_store_writes_total{action=\"compareAndSwap\"}", "1"),
            ("etcd_debugging_store_writes_total{action=\"delete\"}", "2"),
            ("etcd_debugging_store_writes_failed_total{action=\"delete\"}", "1"),
            ("etcd_debugging_store_watch_requests_total", "1"),
            ("etcd_http_received_total{method=\"GET\"}", "3"),
            ("etcd_http_failed_total{code=\"404\",method=\"GET\"}", "1"),
            ("etcd_http_successful_duration_seconds_count{method=\"PUT\"}", "2"),
            ("etcd_network_server_stream_failures_total{API=\"watch\",Type=\"receive\"}", "1"),
            ("etcd_debugging_server_alarms{alarm_type=\"CORRUPT\",server_id=\"5\"}", "1"),
            ("promhttp_metric_handler_requests_total{code=\"200\"}", "1"),
            ("promhttp_metric_handler_requests_in_flight", "1"),
        ],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_without_a_leader_increment_the_failure_metrics() {
    let member = Setup::new().start_without_quorum();
    let (mut reader, mut writer) =
        (KvClient::new(member.channel().await), KvClient::new(member.channel().await));
    let range = RangeRequest { key: Bytes::from_static(b"a"), ..RangeRequest::default() };
    let (read, written) = tokio::join!(reader.range(range), writer.put(put("a", "1", 0)));
    assert!(read.is_err() && written.is_err());
    expect(
        &scrape(&member).await,
        &[
            ("etcd_server_proposals_failed_total", "1"),
            ("etcd_server_slow_read_indexes_total", "1"),
            ("etcd_server_has_leader", "0"),
            ("etcd_server_heartbeat_send_failures_total", "0"),
        ],
    );
    member.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_apply_increments_the_slow_apply_metric() {
    let mut setup = Setup::new();
    setup.options.warning_apply_duration = Duration::ZERO;
    let member = setup.start().await;
    let before = scrape(&member).await;
    let name = "etcd_server_slow_apply_total";
    let slow = |text: &str| row(text, name).unwrap().parse::<u64>().unwrap();
    let mut kv = KvClient::new(member.channel().await);
    kv.put(put("a", "1", 0)).await.unwrap();
    let after = scrape(&member).await;
    assert!(slow(&after) > slow(&before), "{} and then {}", slow(&before), slow(&after));
    member.node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metric_labels_and_buckets_match_etcds() {
    let text = scrape_of_all().await;
    let mut compared = 0;
    for line in include_str!("../../../../../tests/etcd/server-config.md").lines() {
        let cells: Vec<&str> = line.split('|').map(|cell| cell.trim_matches([' ', '`'])).collect();
        let [_, name, "counter" | "gauge" | "histogram", labels, buckets, ..] = cells[..] else {
            continue;
        };
        let series = if buckets.is_empty() { name.to_owned() } else { format!("{name}_bucket") };
        let rows = text.lines().filter_map(|line| line.strip_prefix(&series));
        let rows: Vec<&str> = rows.filter(|rest| rest.starts_with(['{', ' '])).collect();
        let Some(first) = rows.first() else { continue };
        let found = first.split(['{', ',']).filter_map(|pair| Some(pair.split_once('=')?.0));
        let found: BTreeSet<&str> = found.filter(|label| *label != "le").collect();
        assert_eq!(found, labels.split_terminator(", ").collect(), "{name}");
        if let [start, _, count] = buckets.split(", ").collect::<Vec<_>>()[..] {
            assert!(first.contains(&format!("le=\"{}\"", start.parse::<f64>().unwrap())), "{name}");
            assert_eq!(
                rows.iter().position(|row| row.contains("+Inf")),
                count.parse().ok(),
                "{name}"
            );
        }
        compared += 1;
    }
    assert!(compared > 100, "{compared}");
}
