//! Tests a member whose keys take most of its memory.

use std::time::Duration;

use e2e::v3::typed::{self, with_prefix};
use e2e::{Client, Cluster, Etcd, Operator, Program, eventually, http, v2};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchResponse,
};
use types::EtcdError;

use super::memory::{peak_kib, with_memory};
use crate::observability::doctor::expect;

pub(super) const MEMORY_KIB: u64 = 128 * 1024;
const KEYS: usize = 190_000;
const KEY_BYTES: usize = 200;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Writes each key once. The order is scattered, so neighbouring keys are not neighbours in memory.
fn fill(member: &Etcd, keys: usize) -> Client {
    let client = member.connect().with_timeout(TIMEOUT);
    let put = |number: usize| PutRequest {
        key: format!("k{:0KEY_BYTES$}", number * 7919 % keys).into(),
        value: vec![b'v'; 20].into(),
        ..PutRequest::default()
    };
    for first in (0..keys).step_by(125) {
        client.put_all((first..first + 125).map(put).collect()).expect("puts");
    }
    client
}

fn delete_all(client: &Client) -> i64 {
    let RangeRequest { key, range_end, .. } = with_prefix("k");
    let deleted = client.delete(&DeleteRangeRequest { key, range_end, prev_kv: false });
    typed::revision(&deleted.expect("a delete").header)
}

/// A hash needs all rows, so it waits for the last step of a delete.
fn hash(member: &Etcd) -> serde_json::Value {
    member.connect().with_timeout(TIMEOUT).ok("maintenance/hashkv", "{}")["hash"].clone()
}

#[track_caller]
pub(super) fn assert_within_memory(member: &Etcd) {
    // The rest is for the binary, and for the kernel's buffers.
    assert!(peak_kib(member) < MEMORY_KIB * 7 / 8, "{} KiB", peak_kib(member));
}

#[test]
fn all_keys_are_deleted_restarted_and_compacted_within_the_memory() {
    with_memory(MEMORY_KIB, || {
        let mut cluster = Cluster::start("delete-many", Program::Ours, 1);
        let client = fill(cluster.member(0), KEYS);
        let next = client.revision() + 1;
        let RangeRequest { key, range_end, .. } = with_prefix("k");
        let mut all = client.watch(key, range_end, next);
        let mut ten =
            client.watch(format!("k{:0KEY_BYTES$}", 0), format!("k{:0KEY_BYTES$}", 10), next);

        let deleted_at = delete_all(&client);
        let ended: WatchResponse = all.next_within(TIMEOUT);
        assert_eq!((ended.canceled, ended.compact_revision), (true, deleted_at + 1));
        assert_eq!(ten.next_within::<WatchResponse>(TIMEOUT).events.len(), 10);
        let before = hash(cluster.member(0));
        assert_within_memory(cluster.member(0));

        cluster.member_mut(0).kill_and_restart();
        assert_eq!(hash(cluster.member(0)), before);
        let client = cluster.connect(0).with_timeout(TIMEOUT);
        client.compact(deleted_at).expect("a compaction");
        assert_within_memory(cluster.member(0));
    });
}

#[test]
fn a_transaction_replaces_all_keys_within_the_memory() {
    with_memory(MEMORY_KIB, || {
        let cluster = Cluster::start("replace-many", Program::Ours, 1);
        let client = fill(cluster.member(0), KEYS);

        // etcd refuses a put into a deleted range, unless that range has no end.
        let delete = DeleteRangeRequest { key: "k".into(), range_end: "\0".into(), prev_kv: false };
        let key = format!("k{:0KEY_BYTES$}", KEYS / 2);
        let put = PutRequest { key: key.clone().into(), value: "new".into(), ..Default::default() };
        let operations = [Request::RequestDeleteRange(delete), Request::RequestPut(put)];
        let success = operations.map(|request| RequestOp { request: Some(request) }).into();
        client.txn(&TxnRequest { success, ..TxnRequest::default() }).expect("a transaction");

        hash(cluster.member(0));
        assert_eq!((client.count("k").expect("a count"), client.get(&key)), (1, "new".to_owned()));
        assert_within_memory(cluster.member(0));
    });
}

#[test]
fn a_watcher_gets_a_large_delete_that_fits_into_the_free_memory() {
    const FEWER_KEYS: usize = 40_000;
    with_memory(MEMORY_KIB, || {
        let cluster = Cluster::start("delete-watched", Program::Ours, 1);
        let client = fill(cluster.member(0), FEWER_KEYS);
        let RangeRequest { key, range_end, .. } = with_prefix("k");
        let mut stream = client.watch(key, range_end, client.revision() + 1);

        delete_all(&client);
        assert_eq!(stream.next_within::<WatchResponse>(TIMEOUT).events.len(), FEWER_KEYS);
        assert_within_memory(cluster.member(0));
    });
}

#[test]
fn keys_with_many_revisions_are_loaded_within_the_memory() {
    with_memory(MEMORY_KIB, || {
        let mut cluster = Cluster::start("many-revisions", Program::Ours, 1);
        (0..6).for_each(|_| drop(fill(cluster.member(0), 70_000)));
        let before = hash(cluster.member(0));

        cluster.member_mut(0).terminate();
        cluster.member_mut(0).restart();
        assert_eq!(hash(cluster.member(0)), before);
        assert_within_memory(cluster.member(0));
    });
}

#[test]
fn few_keys_with_very_many_revisions_are_loaded_within_the_memory() {
    with_memory(MEMORY_KIB, || {
        let flags = [("unsafe-no-fsync", "true")];
        let mut cluster = Cluster::with_options("hot-keys", &[Program::Ours], &flags);
        let client = cluster.connect(0).with_timeout(TIMEOUT);
        let put = |number| PutRequest { key: format!("k{number}").into(), ..Default::default() };
        for _ in 0..16_000 {
            client.put_all((0..128).map(put).collect()).expect("puts");
        }

        cluster.member_mut(0).terminate();
        cluster.member_mut(0).restart();
        assert_within_memory(cluster.member(0));
    });
}

#[test]
fn deleting_long_keys_and_compacting_at_that_revision_makes_room() {
    with_memory(MEMORY_KIB, || {
        let mut cluster = Cluster::start("long-keys", Program::Ours, 1);
        let client = cluster.connect(0).with_timeout(TIMEOUT);
        let key = |number: usize| format!("k{:04000}", number * 7919 % 1_000_003);
        let put = |number| PutRequest { key: key(number).into(), ..PutRequest::default() };
        let refusal = (0..KEYS)
            .step_by(125)
            .find_map(|first| client.put_all((first..first + 125).map(put).collect()).err());
        assert_eq!(refusal.expect("a refusal").message, EtcdError::KeyMemoryFull.text());

        // No key is left to write, so no later revision can be compacted.
        let deleted_at = delete_all(&client);
        client.compact(deleted_at).expect("a compaction");
        eventually("room for a key", TIMEOUT, || client.try_put("new", "v").ok());
        assert_within_memory(cluster.member(0));

        cluster.member_mut(0).kill_and_restart();
        let client = cluster.connect(0).with_timeout(TIMEOUT);
        eventually("room after a restart", TIMEOUT, || client.try_put("newer", "v").ok());
        let mut stream = client.watch(key(1), "", deleted_at);
        assert_eq!(stream.next_within::<WatchResponse>(TIMEOUT).events.len(), 1);
        assert_within_memory(cluster.member(0));
    });
}

#[test]
fn a_follower_installs_a_snapshot_within_the_memory() {
    with_memory(MEMORY_KIB, || {
        let flags = [("snapshot-count", "100"), ("snapshot-catchup-entries", "10")];
        let mut cluster = Cluster::with_options("install-many", &[Program::Ours; 3], &flags);
        let leader = cluster.wait_leader(TIMEOUT);
        let away = (leader + 1) % 3;
        let client = fill(cluster.member(leader), KEYS);
        cluster.wait_applied();

        cluster.member_mut(away).terminate();
        let snapshots = || cluster.member(leader).log().matches("saved snapshot").count();
        let before = snapshots();
        eventually("the leader drops its log", TIMEOUT, || {
            (0..100).for_each(|_| _ = client.put("other", "v"));
            (snapshots() >= before + 3).then_some(())
        });

        cluster.member_mut(away).restart();
        cluster.member(away).wait_log("installing snapshot", TIMEOUT);
        cluster.wait_applied();
        assert_eq!(hash(cluster.member(away)), hash(cluster.member(leader)));
        assert_within_memory(cluster.member(away));
    });
}

#[test]
fn new_keys_are_refused_until_kubernetes_has_cleaned_up() {
    with_memory(MEMORY_KIB, || {
        let mut cluster = Cluster::start("keys-full", Program::Ours, 1);
        let client = cluster.connect(0).with_timeout(TIMEOUT);
        client.put("compact_rev_key", "0");
        let key = |number: usize| format!("k{:0KEY_BYTES$}", number * 7919 % 1_000_003);
        let put = |number| PutRequest { key: key(number).into(), ..PutRequest::default() };
        let refusal = (0..2 * KEYS)
            .step_by(125)
            .find_map(|first| client.put_all((first..first + 125).map(put).collect()).err());
        assert_eq!(refusal.expect("a refusal").message, EtcdError::KeyMemoryFull.text());
        assert!(client.count("k").expect("a count") > 200_000);
        expect(&cluster.endpoints(), &[], 1, &["key-memory"]);
        assert_within_memory(cluster.member(0));

        cluster.member_mut(0).kill_and_restart();
        let client = cluster.connect(0).with_timeout(TIMEOUT);
        assert!(client.try_put("new", "v").is_err());
        assert!(v2::try_put(cluster.member(0).client(), "new", "value=v").is_none());

        // Kubernetes marks an object before it deletes it, and records each compaction in a key.
        client.put_all((0..125).map(put).collect()).expect("overwrites");
        delete_all(&client);
        let revision = client.put("compact_rev_key", "1");
        client.compact(revision).expect("a compaction");
        eventually("room for a key", TIMEOUT, || client.try_put("new", "v").ok());
        assert_within_memory(cluster.member(0));
    });
}

#[test]
fn a_large_v2_value_is_rewritten_within_the_memory_and_watchers_find_each_version() {
    const SETS: usize = 600;
    with_memory(MEMORY_KIB, || {
        let mut cluster =
            Cluster::with_options("v2-events", &[Program::Ours], &[("snapshot-count", "100")]);
        let server = cluster.member(0).client();
        let value = |number: usize| format!("{number}-{}", "v".repeat(100_000));
        let set = |number| {
            let form = format!("value={}", value(number));
            let response = http::form(server, "PUT", "/v2/keys/k", &form).expect("a response");
            e2e::v3::json::parse(&response.body)["node"]["modifiedIndex"]
                .as_u64()
                .expect("an index")
        };
        let indexes: Vec<u64> = (0..SETS).map(set).collect();
        assert_within_memory(cluster.member(0));

        cluster.member_mut(0).kill_and_restart();
        for number in [0, SETS / 2, SETS - 1] {
            let path = format!("/v2/keys/k?wait=true&waitIndex={}", indexes[number]);
            let event = http::get(server, &path).expect("a response").body;
            assert!(event.contains(&format!(r#""node":{{"key":"/k","value":"{}""#, value(number))));
        }
        assert_within_memory(cluster.member(0));
    });
}

#[test]
fn the_changes_of_a_large_v2_value_are_listed_within_the_memory() {
    with_memory(MEMORY_KIB, || {
        let mut site = Operator::start("v2-changes", 1, &[]);
        for number in 0..70 {
            let form = format!("value={number}-{}", "v".repeat(1_000_000));
            http::form(site.cluster.member(0).client(), "PUT", "/v2/keys/k", &form).expect("a set");
        }

        assert_eq!(site.changes("unset ETCDCTL_API; etcdctl history --v2 /k", &["key"]).len(), 70);
        assert_within_memory(site.cluster.member(0));
    });
}
