//! Tests that a member's work follows what its clients get, also if the values are on disk.

use e2e::v3::typed::{self, TXN_OPS, WATCH, with_prefix};
use e2e::{Client, Etcd, Sandbox, TIMEOUT};
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, WatchCreateRequest, WatchProgressRequest,
    WatchRequest, WatchResponse,
};

/// Starts a member that keeps no value in memory, and does not scrub its files.
fn start(sandbox: &Sandbox) -> Etcd {
    sandbox.single("m").set_all(&[("value-memory-bytes", "1"), ("scrub-interval", "0")]).start()
}

/// Writes keys under `k/`, in an order that differs from that of the keys.
fn fill(client: &Client, keys: usize, value_bytes: usize) {
    let put = |number: usize| PutRequest {
        key: format!("k/{:06}", number * 7919 % keys).into(),
        value: vec![1; value_bytes].into(),
        ..PutRequest::default()
    };
    for first in (0..keys).step_by(TXN_OPS) {
        client.put_all((first..keys.min(first + TXN_OPS)).map(put).collect()).expect("puts");
    }
}

/// Returns a counter of the process's `/proc/PID/io`.
fn io_counter(etcd: &Etcd, name: &str) -> usize {
    let text = std::fs::read_to_string(format!("/proc/{}/io", etcd.id())).expect("the counters");
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|count| count.trim_start_matches([':', ' ']).parse().ok()).expect(name)
}

fn watch_with_previous(key: &str, range_end: &'static str, start_revision: i64) -> WatchRequest {
    let (key, range_end) = (key.to_owned().into(), range_end.into());
    let create =
        WatchCreateRequest { key, range_end, start_revision, prev_kv: true, ..Default::default() };
    WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
}

#[test]
fn a_list_reads_each_page_once_and_no_value_for_old_keys() {
    const KEYS: usize = 3000;
    let sandbox = Sandbox::new("list-reads");
    let mut etcd = start(&sandbox);
    fill(&etcd.connect(), KEYS, 900);
    let revision = etcd.connect().revision();
    fill(&etcd.connect(), KEYS, 900);
    etcd.terminate();
    etcd.restart();

    let client = etcd.connect();
    let reads_of = |request: &RangeRequest| {
        let before = io_counter(&etcd, "syscr");
        assert_eq!(client.range(request).expect("a list").kvs.len(), KEYS);
        io_counter(&etcd, "syscr") - before
    };
    let reads = reads_of(&with_prefix("k/"));
    assert!(reads < KEYS, "{reads} reads");
    let reads = reads_of(&RangeRequest { revision, keys_only: true, ..with_prefix("k/") });
    assert!(reads < KEYS / 10, "{reads} reads");
}

#[test]
fn a_page_of_scattered_values_reads_little_more_than_these_values() {
    const KEYS: usize = 3000;
    const VALUE_BYTES: usize = 2048;
    const PAGE_KEYS: usize = 100;
    let sandbox = Sandbox::new("scattered-reads");
    let mut etcd = start(&sandbox);
    fill(&etcd.connect(), KEYS, VALUE_BYTES);
    etcd.terminate();
    etcd.restart();

    // The first list finds out where the rows are.
    let client = etcd.connect();
    let page = RangeRequest { limit: PAGE_KEYS.try_into().expect("a limit"), ..with_prefix("k/") };
    let first = client.range(&page).expect("a page");

    let before = io_counter(&etcd, "rchar");
    assert_eq!(client.range(&page).expect("a page").kvs, first.kvs);
    let read_bytes = io_counter(&etcd, "rchar") - before;
    assert!(read_bytes < 2 * PAGE_KEYS * VALUE_BYTES, "{read_bytes} bytes");
}

#[test]
fn watchers_of_quiet_keys_resume_across_a_large_delete_without_reading_its_values() {
    const KEYS: usize = 20_000;
    const WATCHERS: usize = 500;
    let sandbox = Sandbox::new("quiet-watchers");
    let mut etcd = start(&sandbox);
    fill(&etcd.connect(), KEYS, 1000);
    let RangeRequest { key, range_end, .. } = with_prefix("k/");
    let deleted = etcd.connect().delete(&DeleteRangeRequest { key, range_end, prev_kv: false });
    let deleted_at = typed::revision(&deleted.expect("a delete").header);
    etcd.connect().put(format!("quiet/{}", WATCHERS - 1), "after the delete");
    etcd.terminate();
    etcd.restart();

    let before = io_counter(&etcd, "rchar");
    let mut stream = etcd.connect().stream(WATCH, &[]);
    for number in 0..WATCHERS {
        stream.send(&watch_with_previous(&format!("quiet/{number}"), "", deleted_at));
    }
    (0..WATCHERS).for_each(|_| assert!(stream.next::<WatchResponse>().created));
    assert_eq!(stream.next::<WatchResponse>().events.len(), 1);

    // The tombstones take about 1 MB, and may be read a few times while the watchers arrive.
    let read_bytes = io_counter(&etcd, "rchar") - before;
    assert!(read_bytes < KEYS * 1000, "{read_bytes} bytes");
}

#[test]
fn a_watcher_of_previous_values_on_disk_gets_a_response_to_each_progress_request() {
    let sandbox = Sandbox::new("progress-on-disk");
    let etcd = start(&sandbox);
    let client = etcd.connect();
    fill(&client, TXN_OPS, 100);
    let mut stream = client.stream(WATCH, &[]);
    stream.send(&watch_with_previous("k/", "k0", 0));
    assert!(stream.next::<WatchResponse>().created);

    let request_union = Some(RequestUnion::ProgressRequest(WatchProgressRequest {}));
    for round in 0..40 {
        fill(&client, TXN_OPS, 100);
        stream.send(&WatchRequest { request_union: request_union.clone() });

        let events = stream.next::<WatchResponse>().events;
        assert_eq!(events.iter().filter(|event| event.prev_kv.is_some()).count(), TXN_OPS);
        let progress = typed::response_within(&mut stream, TIMEOUT);
        assert_eq!(progress.map(|it| typed::revision(&it.header)), Some(round + 3));
    }
}
