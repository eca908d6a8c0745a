//! Tests more values than a member may keep in memory, and deletes of many keys.

use std::time::{Duration, Instant};

use bytes::Bytes;
use e2e::v3::json::text;
use e2e::v3::typed::{self, TXN_OPS, with_prefix};
use e2e::{Client, Etcd, Sandbox, metrics};
use prost::Message as _;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, HashKvRequest, HashKvResponse, LeaseRevokeRequest,
    PutRequest, RangeRequest, RequestOp, SnapshotResponse, TxnRequest, TxnResponse,
};
use serde_json::json;

const LIMIT_BYTES: u64 = 100_000;
const VALUES: usize = 100;
/// Number of keys in a large delete, unless `ETCH_DELETE_KEYS` says otherwise.
const DELETE_KEYS: usize = 3500;

fn value(number: usize) -> Bytes {
    format!("{number:x<5000}").into()
}

fn held_bytes(etcd: &Etcd) -> u64 {
    metrics::value(etcd.client(), "etcd_mvcc_value_memory_bytes")
}

#[test]
fn values_beyond_the_memory_limit_are_read_from_disk() {
    let sandbox = Sandbox::new("value-memory");
    let mut etcd = sandbox.single("m").set("value-memory-bytes", LIMIT_BYTES.to_string()).start();
    for number in 0..VALUES {
        etcd.connect().put(format!("k/{number:03}"), value(number));
    }

    // The values before key 50 exceed the limit, so this one is on disk.
    let client = etcd.connect();
    let page = client.ok("etch/find", json!({"pattern": "50xx", "searches_values": true}));
    assert_eq!(page["entries"][0]["bytes"], "5000", "{page}");
    let mut watch = client.open("watch", r#"{"create_request":{"key":`k/050`,"prev_kv":true}}"#);
    assert_eq!(watch.next()["created"], true);
    let before = client.ok("kv/range", r#"{"key":`k/050`}"#)["kvs"][0].clone();
    let put = client.ok("kv/put", r#"{"key":`k/050`,"ignore_value":true,"prev_kv":true}"#);
    let event = &watch.next()["events"][0];
    assert_eq!((&put["prev_kv"], &event["prev_kv"]), (&before, &before));
    assert_eq!(event["kv"]["value"], before["value"]);

    let lease = etcd.connect().grant(600).expect("a lease");
    let key = format!("lock/{lease:x}").into();
    let contender = PutRequest { key, value: value(7), lease, ..PutRequest::default() };
    etcd.connect().put_all(vec![contender]).expect("a put");
    let locks = client.ok("etch/locks", "{}");
    let excerpt = &locks["locks"][0]["contenders"][0]["excerpt"];
    assert!(excerpt.is_string() && text(excerpt).starts_with("7xxx"), "{locks}");

    for is_restarted in [false, true] {
        let found = etcd.connect().range(&with_prefix("k/")).expect("a list").kvs;
        assert!(found.iter().map(|pair| typed::pair(pair).value).eq((0..VALUES).map(value)));
        assert!((LIMIT_BYTES / 2..LIMIT_BYTES).contains(&held_bytes(&etcd)), "{is_restarted}");
        if !is_restarted {
            etcd.kill_and_restart();
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Plain,
    PrevKv,
    Txn,
    Lease,
}

const WAYS: [Way; 4] = [Way::Plain, Way::PrevKv, Way::Txn, Way::Lease];

fn key(number: usize) -> Bytes {
    format!("d/{number:07}").into()
}

/// Writes keys under `d/`, and returns their lease.
fn fill(client: &Client, keys: usize) -> i64 {
    let lease = client.grant(3600).expect("a lease");
    let put = |at| PutRequest { key: key(at), value: "v".into(), lease, ..PutRequest::default() };
    for first in (0..keys).step_by(TXN_OPS) {
        let puts = (first..keys.min(first + TXN_OPS)).map(put);
        client.put_all(puts.collect()).expect("a transaction");
    }
    lease
}

/// Deletes all keys under `d/`, and returns the encoded response. A transaction also writes `c`
/// before that, and `e` after it.
fn delete(client: &Client, way: Way, lease: i64) -> Bytes {
    let RangeRequest { key, range_end, .. } = with_prefix("d/");
    let delete = DeleteRangeRequest { key, range_end, prev_kv: way == Way::PrevKv };
    let put = |key: &'static str| PutRequest { key: key.into(), ..PutRequest::default() };
    let (method, request) = match way {
        Way::Plain | Way::PrevKv => ("KV/DeleteRange", delete.encode_to_vec()),
        Way::Txn => {
            let (first, last) = (Request::RequestPut(put("c")), Request::RequestPut(put("e")));
            let ops = [first, Request::RequestDeleteRange(delete), last];
            let success = ops.map(|op| RequestOp { request: Some(op) }).into();
            ("KV/Txn", TxnRequest { success, ..TxnRequest::default() }.encode_to_vec())
        }
        Way::Lease => ("Lease/LeaseRevoke", LeaseRevokeRequest { id: lease }.encode_to_vec()),
    };
    let path = format!("/etcdserverpb.{method}");
    client.unary_bytes(&path, &[], request.into()).expect("a delete")
}

/// Checks the response of [`delete`], and returns its revision.
fn check_response(way: Way, response: Bytes, keys: usize) -> i64 {
    let reply = if way == Way::Txn {
        let mut txn = TxnResponse::decode(response).expect("a response");
        let Some(Response::ResponseDeleteRange(reply)) = txn.responses.remove(1).response else {
            panic!("no delete in {txn:?}");
        };
        reply
    } else {
        // The response to a revocation has the same header, and nothing else.
        DeleteRangeResponse::decode(response).expect("a response")
    };
    assert_eq!(usize::try_from(reply.deleted), Ok(if way == Way::Lease { 0 } else { keys }));
    let previous = reply.prev_kvs.iter().map(|pair| typed::pair(pair).key);
    assert!(previous.eq((0..keys).filter(|_| way == Way::PrevKv).map(key)), "{way:?}");
    typed::revision(&reply.header)
}

fn hash(client: &Client, revision: i64) -> u32 {
    let reply = client.unary("/etcdserverpb.Maintenance/HashKV", &HashKvRequest { revision });
    reply.map(|reply: HashKvResponse| reply.hash).expect("a hash")
}

#[test]
fn a_large_delete_is_atomic_and_ordered_before_later_writes() {
    let sandbox = Sandbox::new("large-delete");
    let mut etcd = sandbox.single("m").start();
    for way in WAYS {
        let client = etcd.connect();
        let lease = fill(&client, DELETE_KEYS);
        let mut live = client.watch("c", "g", 0);
        let at = check_response(way, delete(&client, way, lease), DELETE_KEYS);
        assert_eq!(client.put("f", "v"), at + 1);
        assert_eq!(client.range(&with_prefix("d/")).expect("a list").count, 0);
        let hash_before = hash(&client, at + 1);
        let mut found = Vec::new();
        while found.last().is_none_or(|(revision, _)| *revision == at) {
            let events = typed::events(&mut live).into_iter();
            found.extend(events.map(|pair| (pair.mod_revision, pair.key)));
        }
        let put = |key| (way == Way::Txn).then(|| Bytes::from(key));
        let keys = put("c").into_iter().chain((0..DELETE_KEYS).map(key)).chain(put("e"));
        let expected = keys.map(|key| (at, key)).chain([(at + 1, "f".into())]);
        assert!(found.into_iter().eq(expected), "{way:?}");

        // Now the member dies as soon as it has responded.
        let lease = fill(&client, DELETE_KEYS);
        let again = check_response(way, delete(&client, way, lease), DELETE_KEYS);
        etcd.kill_and_restart();
        let client = etcd.connect();
        assert_eq!(client.range(&with_prefix("d/")).expect("a list").count, 0);
        assert_eq!(client.put("h", "v"), again + 1);
        assert_eq!(hash(&client, at + 1), hash_before);
        let mut past = client.watch("d/", "d0", again);
        assert_eq!(typed::events(&mut past).len(), DELETE_KEYS);
    }
}

/// With `--nocapture`, this prints the longest put beside a delete of `ETCH_DELETE_KEYS` keys.
#[test]
fn puts_continue_during_a_large_delete() {
    let keys = std::env::var("ETCH_DELETE_KEYS").map_or(Ok(DELETE_KEYS), |keys| keys.parse());
    let keys = keys.expect("ETCH_DELETE_KEYS is a number");
    for way in WAYS {
        let sandbox = Sandbox::new("beside-delete");
        let etcd = sandbox.single("m").start();
        let (client, other) = (etcd.connect(), etcd.connect());
        let lease = fill(&client, keys);
        // The member keeps the events only if somebody watches something.
        let _watch = client.watch("unchanged", "", 0);
        // A snapshot begins after a commit of all rows.
        let await_commit = || {
            let mut snapshot = client.stream("/etcdserverpb.Maintenance/Snapshot", &[]);
            snapshot.send(&());
            snapshot.half_close();
            snapshot.next_within::<()>(Duration::from_secs(60));
        };
        await_commit();
        let mut last = other.put("other", "v");
        let (first, began, mut times) = (last, Instant::now(), Vec::new());
        let response = std::thread::scope(|scope| {
            let deleting = scope.spawn(|| {
                let response = delete(&client, way, lease);
                await_commit();
                response
            });
            while !deleting.is_finished() || times.is_empty() {
                let sent = Instant::now();
                last = other.put("other", "v");
                times.push(sent.elapsed());
            }
            deleting.join().expect("the delete")
        });
        let (took, puts, longest) =
            (began.elapsed(), times.len(), times.iter().max().expect("a put"));
        println!("{way:?}: {keys} keys in {took:.1?}, longest of {puts} puts {longest:.1?}");
        let at = check_response(way, response, keys);
        assert_eq!(usize::try_from(last.max(at) - first), Ok(puts + 1), "one revision each");
        assert_eq!(client.range(&with_prefix("d/")).expect("a list").count, 0);
    }
}

#[test]
fn paused_snapshot_downloads_all_finish() {
    let sandbox = Sandbox::new("paused-snapshots");
    let etcd = sandbox.single("m").start();
    for number in 0..6 {
        etcd.connect().try_put(format!("{number}"), vec![1; 1 << 20]).expect("put");
    }
    let downloads = [(); 12].map(|()| {
        let client = etcd.connect();
        let mut download = client.stream("/etcdserverpb.Maintenance/Snapshot", &[]);
        download.send(&());
        download.half_close();
        download.next::<SnapshotResponse>();
        download
    });
    for mut download in downloads.into_iter().rev() {
        while download.next::<SnapshotResponse>().remaining_bytes > 0 {}
        assert_eq!(download.next::<SnapshotResponse>().blob.len(), 32, "the checksum");
    }
}

#[test]
fn after_a_clean_stop_during_a_large_delete_the_database_has_all_acknowledged_writes() {
    let sandbox = Sandbox::new("stop-during-delete");
    let mut etcd = sandbox.single("m").start();
    let client = etcd.connect();
    let lease = fill(&client, 10 * DELETE_KEYS);
    delete(&client, Way::Plain, lease);
    let revision = client.put("last", "v");
    etcd.terminate();

    let database = etcd.spec().data_dir().join("member/snap/db");
    let arguments = ["snapshot", "status", "--write-out=json", &database.to_string_lossy()];
    let status = sandbox.run(e2e::Program::OurEtcdutl, &arguments).success();
    assert_eq!(e2e::v3::json::parse(&status)["revision"], revision);
}
