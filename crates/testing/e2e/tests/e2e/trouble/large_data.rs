//! Tests more values than a member may keep in memory, and a delete of many keys.

use bytes::Bytes;
use e2e::v3::Client;
use e2e::{Etcd, http};
use proto::etcdserverpb::{DeleteRangeRequest, DeleteRangeResponse, PutRequest, RangeRequest};
use serde_json::json;

use super::Place;
use super::api::{self, TXN_OPS};
use crate::calls::{Caller, text};

const LIMIT_BYTES: u64 = 100_000;
const VALUES: usize = 100;
/// Number of transactions that write the keys of the large delete.
const BLOCKS: usize = 80;

fn value(number: usize) -> Bytes {
    format!("{number:x<5000}").into()
}

fn all(prefix: &'static str) -> RangeRequest {
    let range_end = api::prefix_end(prefix.as_bytes()).into();
    RangeRequest { key: prefix.into(), range_end, ..RangeRequest::default() }
}

fn held_bytes(etcd: &Etcd) -> u64 {
    let metrics = http::get(etcd.client(), "/metrics").expect("metrics").body;
    let held = metrics.lines().find_map(|line| line.strip_prefix("etcd_mvcc_value_memory_bytes "));
    held.and_then(|bytes| bytes.parse().ok()).expect("the metric")
}

#[test]
fn values_beyond_the_limit_come_from_the_database() {
    let place = Place::new("value-memory");
    let mut etcd = place.single("m").set("value-memory-bytes", LIMIT_BYTES.to_string()).start();
    for number in 0..VALUES {
        api::put(&Client::new(etcd.client()), format!("k/{number:03}"), value(number))
            .expect("put");
    }

    // The values before key 50 exceed the limit, so this one is on disk.
    let caller = Caller::new(etcd.client());
    let page = caller.ok("etch/find", json!({"pattern": "50xx", "searches_values": true}));
    assert_eq!(page["entries"][0]["bytes"], "5000", "{page}");
    let mut watch = caller.open("watch", r#"{"create_request":{"key":`k/050`,"prev_kv":true}}"#);
    assert_eq!(watch.next()["created"], true);
    let before = caller.ok("kv/range", r#"{"key":`k/050`}"#)["kvs"][0].clone();
    let put = caller.ok("kv/put", r#"{"key":`k/050`,"ignore_value":true,"prev_kv":true}"#);
    let event = &watch.next()["events"][0];
    assert_eq!((&put["prev_kv"], &event["prev_kv"]), (&before, &before));
    assert_eq!(event["kv"]["value"], before["value"]);

    let lease = api::grant(&Client::new(etcd.client()), 600).expect("a lease");
    let key = format!("lock/{lease:x}").into();
    let contender = PutRequest { key, value: value(7), lease, ..PutRequest::default() };
    api::put_all(&Client::new(etcd.client()), vec![contender]).expect("a put");
    let locks = caller.ok("etch/locks", "{}");
    let excerpt = &locks["locks"][0]["contenders"][0]["excerpt"];
    assert!(excerpt.is_string() && text(excerpt).starts_with("7xxx"), "{locks}");

    for is_restarted in [false, true] {
        let found = api::range(&Client::new(etcd.client()), &all("k/")).expect("a list").kvs;
        assert!(found.iter().map(|pair| api::pair(pair).value).eq((0..VALUES).map(value)));
        assert!((LIMIT_BYTES / 2..LIMIT_BYTES).contains(&held_bytes(&etcd)), "{is_restarted}");
        if !is_restarted {
            etcd.kill9();
            etcd.restart();
        }
    }
}

#[test]
fn a_large_delete_is_one_revision_in_front_of_later_writes() {
    let place = Place::new("large-delete");
    let mut etcd = place.single("m").start();
    for is_killed in [false, true] {
        let client = Client::new(etcd.client());
        for block in 0..BLOCKS {
            let key = |number| format!("d/{block:03}/{number:03}").into();
            let put = |number| PutRequest { key: key(number), ..PutRequest::default() };
            api::put_all(&client, (0..TXN_OPS).map(put).collect()).expect("a transaction");
        }
        let mut watch = api::watch(&client, "d/", "f", 0);
        let RangeRequest { key, range_end, .. } = all("d/");
        let request = DeleteRangeRequest { key, range_end, prev_kv: false };
        let reply: DeleteRangeResponse =
            client.unary("/etcdserverpb.KV/DeleteRange", &request).expect("a delete");
        let at = api::revision(&reply.header);
        assert_eq!(usize::try_from(reply.deleted), Ok(BLOCKS * TXN_OPS));
        assert_eq!(api::put(&client, "elsewhere", "v").expect("a put"), at + 1);
        if is_killed {
            etcd.kill9();
            etcd.restart();
            watch = api::watch(&Client::new(etcd.client()), "d/", "f", at);
        }
        let client = Client::new(etcd.client());
        assert_eq!(api::range(&client, &all("d/")).expect("a list").count, 0);
        assert_eq!(api::put(&client, "d/079/127", "again").expect("a put"), at + 2);
        let mut revisions = Vec::new();
        while revisions.last() != Some(&(at + 2)) {
            revisions.extend(api::events(&mut watch).iter().map(|pair| pair.mod_revision));
        }
        assert!(revisions == [vec![at; BLOCKS * TXN_OPS], vec![at + 1, at + 2]].concat());
    }
}
