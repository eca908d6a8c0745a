//! Triggers of bugs that were found in etcd's server.
//!
//! Source:     internals/raft-library.md 5, which names the upstream fix for each test.

use e2e::v3::json::{Responses, number};
use e2e::{Client, Cluster, Program, TIMEOUT, eventually};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

pub(crate) const KEY: &str = r#"{"key":`k`}"#;
pub(crate) const FREQUENT_SNAPSHOTS: &[(&str, &str)] =
    &[("snapshot-count", "5"), ("snapshot-catchup-entries", "1")];

#[test]
fn a_delete_stays_watchable_after_compaction_at_its_revision() {
    let (mut cluster, client) = single("upstream-delete", &[]);
    client.ok("kv/put", KEY);
    let deleted = revision(&client.ok("kv/deleterange", KEY));
    client.ok("kv/compaction", json!({"revision": deleted, "physical": true}));
    let check = |client: &Client| {
        assert_eq!(revision(&client.ok("kv/range", KEY)), deleted);
        assert_eq!(watch(client, deleted).next()["events"][0]["type"], "DELETE");
    };
    check(&client);
    check(&crash(&mut cluster, 0));
}

#[test]
fn a_transaction_that_reads_a_compacted_or_future_revision_writes_nothing() {
    let mut cluster = Cluster::with_options("upstream-txn", &[Program::Ours; 2], &[]);
    let clients = cluster.connect_all();
    let compacted = revision(&clients[0].ok("kv/put", KEY));
    let current = revision(&clients[0].ok("kv/put", KEY));
    clients[0].ok("kv/compaction", json!({ "revision": current }));
    for (unreadable, error) in [(compacted, "compacted"), (current + 9, "future revision")] {
        let range = format!(r#"{{"request_range":{{"key":`k`,"revision":{unreadable}}}}}"#);
        for range in [nested(&range), range] {
            let request = txn(&format!(r#"{{"request_put":{KEY}}},{range}"#));
            assert_refused(&clients[0].call("kv/txn", request), error);
        }
    }
    assert_eq!(revision(&clients[1].ok("kv/range", KEY)), current);
    assert_eq!(revision(&crash(&mut cluster, 0).ok("kv/range", KEY)), current);
}

#[test]
fn a_snapshot_installed_during_defragmentation_keeps_watchers_and_data() {
    let mut cluster =
        Cluster::with_options("upstream-watch", &[Program::Ours; 3], FREQUENT_SNAPSHOTS);
    let old_leader = cluster.wait_leader(TIMEOUT);
    let lagging = (old_leader + 1) % 3;
    let leader = (old_leader + 2) % 3;
    let clients = cluster.connect_all();
    let put = || revision(&clients[leader].ok("kv/put", KEY));
    let start = put();
    clients[lagging].ok("kv/range", KEY);
    // The snapshot will contain the start of the second watcher, but not that of the third.
    let watchers = [start + 1, start + 3].map(|first| (first, watch(&clients[lagging], first)));
    let mut future = watch(&clients[lagging], 1 << 40);

    cluster.member_mut(lagging).signal(Signal::SIGSTOP);
    // The old leader's appends would wait in the socket. A new leader only sends one probe.
    move_leader(&clients[old_leader], &clients[leader]);
    await_snapshot(&cluster, leader, || _ = put());
    cluster.member_mut(lagging).signal(Signal::SIGCONT);
    let missed = put();
    eventually("the member to catch up", TIMEOUT, || {
        clients[lagging].ok("maintenance/defragment", "{}");
        (revision(&clients[lagging].status()) == missed).then_some(())
    });
    cluster.member(lagging).wait_log("installing snapshot", TIMEOUT);

    let last = put();
    for (mut expected, mut watcher) in watchers {
        while expected <= last {
            for event in watcher.next()["events"].as_array().expect("events") {
                assert_eq!(number(&event["kv"]["mod_revision"]), expected);
                expected += 1;
            }
        }
    }
    cluster.member_mut(lagging).terminate();
    assert_eq!(future.next()["events"], Value::Null);
    let hash = |client: &Client| client.ok("HashKV", json!({ "revision": last }))["hash"].clone();
    assert_eq!(hash(&crash(&mut cluster, lagging)), hash(&clients[leader]));
}

#[test]
fn a_member_restarts_from_a_snapshot_taken_after_rejected_writes() {
    let (mut cluster, guest) = single("upstream-no-change", FREQUENT_SNAPSHOTS);
    let root = guest.enable_auth();
    root.add_user("ann");
    let ann = guest.login("ann");
    await_snapshot(&cluster, 0, || {
        root.ok("maintenance/alarm", "{}");
        assert_refused(&ann.call("kv/put", KEY), "permission denied");
        assert_refused(&root.call("kv/put", r#"{"key":`k`,"lease":9}"#), "lease not found");
    });
    let ann = crash(&mut cluster, 0).login("ann");
    assert_eq!(revision(&ann.ok("kv/put", r#"{"key":`ann/k`}"#)), 2);
    assert_refused(&ann.call("kv/put", KEY), "permission denied");
}

#[test]
fn a_learner_becomes_a_voter_only_by_promotion_and_stays_one() {
    let options = [FREQUENT_SNAPSHOTS, &[("strict-reconfig-check", "false")]].concat();
    let mut cluster = Cluster::with_options("upstream-learner", &[Program::Ours; 2], &options);
    let follower = 1 - cluster.wait_leader(TIMEOUT);
    let root = cluster.connect(follower).enable_auth();
    let (peer, spec) = cluster.describe_joiner(Program::Ours);
    let id = add_learner(&root, &peer);
    let promote = || root.call("cluster/member/promote", json!({ "ID": id }));
    assert_refused(&promote(), "in sync with leader");
    root.ok("cluster/member/update", json!({"ID": id, "peerURLs": [peer]}));
    assert_eq!(voters_and_learners(&root), (2, 1));

    cluster.join(&spec);
    eventually("the promotion", TIMEOUT, || promote().get("members").map(drop));
    // The first restart replays the promotion; the second one finds it in a snapshot.
    let root = crash(&mut cluster, follower).login("root");
    assert_eq!(voters_and_learners(&root), (3, 0));
    await_snapshot(&cluster, follower, || _ = root.ok("kv/put", KEY));
    assert_eq!(voters_and_learners(&crash(&mut cluster, follower).login("root")), (3, 0));
}

#[test]
fn force_new_cluster_removes_learners_with_or_without_a_snapshot() {
    for options in [&[], FREQUENT_SNAPSHOTS] {
        let (mut cluster, client) = single("upstream-force", options);
        add_learner(&client, &cluster.describe_joiner(Program::Ours).0);
        if !options.is_empty() {
            await_snapshot(&cluster, 0, || _ = client.ok("kv/put", KEY));
        }
        cluster.member_mut(0).kill9();
        let forced = cluster.specs()[0].clone().set("force-new-cluster", "true").start();
        assert_eq!(voters_and_learners(&forced.connect()), (1, 0));
    }
}

#[test]
fn transactions_leases_and_open_ranges_need_the_permissions_of_their_keys() {
    let (_cluster, guest) = single("upstream-permissions", &[]);
    let root = guest.enable_auth();
    root.add_user("ann");
    root.ok("auth/role/grant", r#"{"name":"ann","perm":{"permType":"WRITE","key":`drop`}}"#);
    root.ok("auth/role/grant", r#"{"name":"ann","perm":{"permType":"READ","key":`j`}}"#);
    root.ok("lease/grant", r#"{"ID":1,"TTL":600}"#);
    root.ok("kv/put", r#"{"key":`k`,"lease":1}"#);
    let ann = guest.login("ann");
    ann.ok("kv/txn", txn(&nested(r#"{"request_put":{"key":`drop`}}"#)));
    for operation in [
        r#"{"request_range":{"key":`k`}}"#,
        r#"{"request_put":{"key":`k`}}"#,
        r#"{"request_delete_range":{"key":`k`}}"#,
        r#"{"request_txn":{"compare":[{"key":`k`}]}}"#,
        r#"{"request_put":{"key":`drop`,"prev_kv":true}}"#,
        r#"{"request_put":{"key":`ann/k`,"lease":1}}"#,
    ] {
        for request in [txn(operation), txn(&nested(operation))] {
            assert_refused(&ann.call("kv/txn", request), "permission denied");
        }
    }
    assert_refused(&ann.call("lease/timetolive", r#"{"ID":1,"keys":true}"#), "permission denied");

    let requests =
        r#"{"create_request":{"key":`j`}}{"create_request":{"key":`j`,"range_end":`\0`}}"#;
    let mut stream = ann.open("watch", requests);
    assert_eq!(stream.next()["canceled"], Value::Null);
    let refused = stream.next();
    assert_refused(&refused, "permission denied");
    assert_eq!(refused["watch_id"], "-1", "clients would cancel the first watcher for ID 0");
}

#[test]
fn a_space_alarm_refuses_nested_puts_but_no_reads() {
    let (_cluster, client) = single("upstream-space", &[]);
    client.ok("maintenance/alarm", r#"{"action":"ACTIVATE","memberID":1,"alarm":"NOSPACE"}"#);
    let put = txn(&nested(r#"{"request_put":{"key":`k`}}"#));
    assert_refused(&client.call("kv/txn", put), "space exceeded");
    assert_eq!(revision(&client.ok("kv/txn", txn(r#"{"request_range":{"key":`k`}}"#))), 1);
}

fn single(label: &str, options: &[(&str, &str)]) -> (Cluster, Client) {
    let cluster = Cluster::with_options(label, &[Program::Ours], options);
    let client = cluster.connect(0);
    (cluster, client)
}

/// Kills and restarts a member, and returns a new client for it.
pub(crate) fn crash(cluster: &mut Cluster, member: usize) -> Client {
    let member = cluster.member_mut(member);
    member.kill_and_restart();
    member.connect()
}

/// Repeats `write` until the member has saved a snapshot and dropped the log written before this
/// call. That takes three snapshots, because the first may have begun earlier.
pub(crate) fn await_snapshot(cluster: &Cluster, member: usize, write: impl Fn()) {
    let saved = || cluster.member(member).log().matches("saved snapshot to disk").count();
    let before = saved();
    eventually("a snapshot", TIMEOUT, || {
        write();
        (saved() >= before + 3).then_some(())
    });
}

pub(crate) fn move_leader(from: &Client, to: &Client) {
    let id = &to.status()["header"]["member_id"];
    from.ok("MoveLeader", json!({ "targetID": id }));
}

fn watch(client: &Client, start: u64) -> Responses {
    let request = format!(r#"{{"create_request":{{"key":`k`,"start_revision":{start}}}}}"#);
    let mut responses = client.open("watch", request);
    assert_eq!(responses.next()["created"], true);
    responses
}

fn add_learner(client: &Client, peer_url: &str) -> Value {
    let request = json!({"peerURLs": [peer_url], "isLearner": true});
    client.ok("cluster/member/add", request)["member"]["ID"].clone()
}

fn voters_and_learners(client: &Client) -> (usize, usize) {
    let list = client.ok("cluster/member/list", r#"{"linearizable":true}"#);
    let members = list["members"].as_array().expect("members");
    let learners = members.iter().filter(|member| member["isLearner"] == true).count();
    (members.len() - learners, learners)
}

fn txn(operations: &str) -> String {
    format!(r#"{{"success":[{operations}]}}"#)
}

fn nested(operations: &str) -> String {
    format!(r#"{{"request_txn":{}}}"#, txn(operations))
}

fn revision(response: &Value) -> u64 {
    number(&response["header"]["revision"])
}

#[track_caller]
fn assert_refused(response: &Value, reason: &str) {
    let message = response["message"].as_str().or(response["cancel_reason"].as_str());
    assert!(message.is_some_and(|message| message.contains(reason)), "{response}");
}
