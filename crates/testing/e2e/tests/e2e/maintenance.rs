//! Tests defragmentation, the quota, hashes, promotions, leader transfers and lease checkpoints.
//!
//! Source:     etcd's v3 API.

use std::sync::atomic::{AtomicBool, Ordering};

use e2e::membership::{add_and_promote, move_leader};
use e2e::v3::json::{number, text};
use e2e::{Client, Cluster, Etcd, Program, SetAtEnd, TIMEOUT, eventually, http};
use serde_json::{Value, json};

fn put_request(key: &str, bytes: usize) -> String {
    format!(r#"{{"key":`{key}`,"value":`{}`}}"#, "x".repeat(bytes))
}

/// Deletes the keys that begin with `old`, and their history.
fn purge(member: &Client) {
    let deleted = member.ok("kv/deleterange", r#"{"key":`old`,"range_end":`ole`}"#);
    member
        .ok("kv/compaction", json!({"revision": deleted["header"]["revision"], "physical": true}));
}

#[track_caller]
fn wait_for(member: &Etcd, path: &str, text: &str) {
    eventually(text, TIMEOUT, || {
        http::get(member.client(), path).ok()?.body.contains(text).then_some(())
    });
}

#[test]
fn defragmenting_shrinks_the_file_while_writes_go_on() {
    let mut cluster = Cluster::with_options("defragment", &[Program::Ours], &[]);
    let member = cluster.connect(0);
    for number in 0..200 {
        member.ok("kv/put", put_request(&format!("old{number}"), 100_000));
        member.ok("kv/put", put_request(&format!("kept{number}"), 5_000));
    }
    purge(&member);
    let file = cluster.specs()[0].data_dir().join("member/snap/db");
    let size = || file.metadata().expect("the database").len();
    assert!(size() > 20_000_000);
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                member.ok("kv/put", put_request("busy", 10));
            }
        });
        let _done = SetAtEnd(&is_done);
        member.ok("maintenance/defragment", "{}");
    });
    let after = member.status();
    let free = number(&after["dbSize"]) - number(&after["dbSizeInUse"]);
    assert!(size() <= 4 << 20 && free < 1 << 20, "{} bytes: {after}", size());
    let hash = member.ok("maintenance/hash", "{}");
    cluster.member_mut(0).kill9();
    cluster.member_mut(0).restart();
    let member = cluster.connect(0);
    assert_eq!(member.ok("maintenance/hash", "{}")["hash"], hash["hash"]);
    assert_eq!(
        member.ok("kv/range", r#"{"key":`k`,"range_end":`l`,"count_only":true}"#)["count"],
        "200"
    );
}

/// Puts the keys `k00000`, `k00001` and so on, 50 at a time, until the quota refuses or there are
/// `keys_max`. Then deletes every other one, and returns the revision.
fn fill_and_halve(member: &Client, keys_max: usize) -> Value {
    let txn = |operation: &str, numbers: &mut dyn Iterator<Item = usize>, bytes| {
        let request = |number| match bytes {
            0 => format!(r#"{{"key":`k{number:05}`}}"#),
            _ => put_request(&format!("k{number:05}"), bytes),
        };
        let all: Vec<_> =
            numbers.map(|it| format!(r#"{{"{operation}":{}}}"#, request(it))).collect();
        member.call("kv/txn", format!(r#"{{"success":[{}]}}"#, all.join(",")))
    };
    let firsts = (0..keys_max).step_by(50);
    let is_put = |first: &usize| txn("request_put", &mut (*first..first + 50), 700)["code"] != 8;
    let firsts: Vec<_> = firsts.take_while(is_put).collect();
    for first in firsts {
        let deleted = txn("request_delete_range", &mut (first..first + 50).step_by(2), 0);
        assert!(deleted["code"].is_null(), "{deleted}");
    }
    member.status()["header"]["revision"].clone()
}

#[test]
fn a_full_store_takes_writes_again_after_half_of_its_keys_are_deleted() {
    let options = [("quota-backend-bytes", "2000000"), ("quota-alarm", "manual")];
    // Without `physical`, the defragmentation has to wait for the compaction.
    for physical in [true, false] {
        let cluster = Cluster::with_options("half-empty", &[Program::Ours], &options);
        let member = cluster.connect(0);
        let revision = fill_and_halve(&member, 90_000);
        let full = member.ok("kv/range", r#"{"key":`k`,"range_end":`l`,"count_only":true}"#);
        eventually("the alarm", TIMEOUT, || member.status().get("errors").cloned());
        member.ok("kv/compaction", json!({"revision": revision, "physical": physical}));
        member.ok("maintenance/defragment", "{}");
        let after = member.status();
        assert!(
            number(&after["dbSize"]) < number(&full["count"]) * 900 + 150_000,
            "{after} {full}"
        );
        let id = &after["header"]["member_id"];
        member.ok("maintenance/alarm", json!({"action": 2, "memberID": id, "alarm": 1}));
        member.ok("kv/put", put_request("new", 100_000));
    }
}

#[cfg(feature = "real")]
#[test]
fn a_defragmentation_ends_near_the_size_that_go_reaches() {
    let [ours, go] = [Program::Ours, Program::GoEtcd351].map(|program| {
        let mut cluster = Cluster::with_options("as-small-as-go", &[program], &[]);
        let member = cluster.connect(0);
        let revision = fill_and_halve(&member, 3000);
        member.ok("kv/compaction", json!({"revision": revision, "physical": true}));
        member.ok("maintenance/defragment", "{}");
        let size = number(&member.status()["dbSize"]);
        cluster.member_mut(0).kill9();
        // This command runs bbolt's own check of all pages.
        let mut check = std::process::Command::new(Program::GoEtcdutl351.path());
        let db = cluster.specs()[0].data_dir().join("member/snap/db");
        check.args(["snapshot", "status"]).arg(db);
        let checked = e2e::etcdctl::run(check, "", TIMEOUT);
        assert_eq!(checked.exit, e2e::Exit::Code(0), "{checked:?}");
        size
    });
    assert!(ours < go * 11 / 10, "{ours} bytes, with Go {go}");
}

#[test]
fn the_revision_of_a_compaction_keeps_its_hash() {
    let cluster = Cluster::with_options("kept-hash", &[Program::Ours], &[]);
    let member = cluster.connect(0);
    let hash = |revision: u64| {
        let mut reply = member.call("maintenance/hashkv", json!({ "revision": revision }));
        reply["header"].take();
        reply
    };
    let mut earlier = Vec::new();
    for (round, physical) in [true, false, true].into_iter().enumerate() {
        for key in ["a", "b", "a"] {
            member.ok("kv/put", put_request(key, round + 1));
        }
        let at = number(&member.ok("kv/deleterange", r#"{"key":`b`}"#)["header"]["revision"]);
        earlier.push((at, hash(at)));
        member.ok("kv/compaction", json!({"revision": at, "physical": physical}));
        for (revision, before) in &earlier {
            eventually("the earlier answer", TIMEOUT, || {
                (hash(*revision) == *before).then_some(())
            });
        }
        assert_eq!(hash(at - 1)["code"], 11);
        assert_eq!(number(&hash(0)["compact_revision"]), at);
    }
}

#[test]
fn the_quota_warns_and_its_alarm_ends_when_there_is_space() {
    let mut cluster =
        Cluster::with_options("quota", &[Program::Ours], &[("quota-backend-bytes", "2000000")]);
    let fill = |member: &Client| {
        let put = |number| member.call("kv/put", put_request(&format!("old{number}"), 50_000));
        assert!((0..5000).any(|number| put(number)["code"] == 8));
        eventually("the alarm", TIMEOUT, || member.status().get("errors").cloned());
    };
    let wait_for_space = |member: &Client| {
        eventually("a write", TIMEOUT, || {
            member.call("kv/put", put_request("a", 1)).get("header").cloned()
        });
    };
    let member = cluster.connect(0);
    fill(&member);
    wait_for(cluster.member(0), "/metrics", "\netcd_server_quota_backend_warning 1");
    cluster.member_mut(0).wait_log("80 % of its quota", TIMEOUT);
    purge(&member);
    wait_for_space(&member);
    wait_for(cluster.member(0), "/metrics", "\netcd_server_quota_backend_warning 0");
    fill(&member);
    cluster.member_mut(0).kill9();
    let larger = cluster.specs()[0].clone().unset("quota-backend-bytes").start();
    wait_for_space(&larger.connect());
}

#[test]
fn reading_alarms_and_users_writes_no_log_entry_and_a_downgrade_lowers_the_version() {
    let cluster = Cluster::with_options("reads", &[Program::Ours], &[("enable-v2", "false")]);
    wait_for(cluster.member(0), "/version", r#""etcdcluster":"3.5.0""#);
    let member = cluster.connect(0);
    member.ok("kv/put", put_request("a", 1));
    let before = member.status();
    for method in ["maintenance/alarm", "auth/status", "auth/user/list", "auth/role/list"] {
        member.ok(method, "{}");
    }
    assert_eq!(member.status()["raftAppliedIndex"], before["raftAppliedIndex"]);
    member.ok("maintenance/downgrade", r#"{"action":"ENABLE","version":"3.4.0"}"#);
    wait_for(cluster.member(0), "/version", r#""etcdcluster":"3.4.0""#);
    assert_eq!(
        http::get(cluster.member(0).peer(), "/downgrade/enabled").expect("a reply").body,
        "true"
    );
}

#[test]
fn a_sorted_stream_is_sorted_across_its_chunks() {
    let cluster =
        Cluster::with_options("sorted-stream", &[Program::Ours], &[("max-request-bytes", "2000")]);
    let member = cluster.connect(0);
    let keys: Vec<String> = (100..200).rev().map(|number| number.to_string()).collect();
    keys.iter().for_each(|key| drop(member.ok("kv/put", put_request(key, 200))));
    let mut stream =
        member.open("RangeStream", r#"{"key":`1`,"range_end":`2`,"sort_target":"MOD"}"#);
    let chunks: Vec<Value> =
        std::iter::from_fn(|| stream.next().get("range_response").cloned()).collect();
    let pairs = chunks.iter().flat_map(|chunk| chunk["kvs"].as_array().expect("no empty chunk"));
    assert_eq!(pairs.map(|pair| text(&pair["key"])).collect::<Vec<_>>(), keys);
    assert!(chunks.len() > 5 && chunks[chunks.len() - 1]["count"] == "100");
}

#[test]
fn items_138_141_146_leaders_move_learners_are_promoted_and_hashes_agree() {
    let mut cluster = Cluster::with_options("promote", &[Program::Ours; 2], &[]);
    let members = cluster.connect_all();
    move_leader(&members, 0);
    move_leader(&members, 1);
    let refused = members[0].call("maintenance/transfer-leadership", r#"{"targetID":1}"#);
    assert_eq!(refused["message"], "etcdserver: not leader");
    add_and_promote(&mut cluster, &members[0]);
    cluster.member_mut(2).wait_ready(TIMEOUT);
    let members = cluster.connect_all();
    move_leader(&members, 2);
    for method in ["maintenance/hash", "maintenance/hashkv"] {
        let before = members[2].ok(method, "{}");
        members[2].ok("kv/put", put_request("a", 1));
        let after = members[2].ok(method, "{}");
        assert_ne!(before["hash"], after["hash"]);
        for member in &members {
            eventually("equal hashes", TIMEOUT, || {
                (member.ok(method, "{}")["hash"] == after["hash"]).then_some(())
            });
        }
    }
}

#[test]
fn a_new_leader_continues_from_the_checkpoint_of_a_lease_unless_it_was_renewed() {
    let cluster = Cluster::with_options("checkpoints", &[Program::Ours; 2], &[]);
    let members = cluster.connect_all();
    move_leader(&members, 0);
    for id in [1, 2] {
        members[0].ok("lease/grant", json!({"ID": id, "TTL": 26}));
    }
    let left = |id| number(&members[0].ok("lease/timetolive", json!({ "ID": id }))["TTL"]);
    wait_for(cluster.member(1), "/metrics", r#"op="LeaseCheckpoint""#);
    eventually("both checkpoints", TIMEOUT, || (left(2) < 12).then_some(()));
    assert_eq!(members[1].ok("lease/keepalive", r#"{"ID":2}"#)["TTL"], "26");
    move_leader(&members, 1);
    let (renewed, unrenewed) = (left(2), left(1));
    assert!(unrenewed <= 15 && renewed >= unrenewed + 12, "{unrenewed} and {renewed} seconds");
}
