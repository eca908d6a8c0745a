//! New clusters in which either program has the majority.

use e2e::membership::move_leader;
use e2e::v3::json::{credentials, number, parse, text};
use e2e::{Client, Cluster, Program, TIMEOUT, eventually};
use serde_json::{Value, json};

use super::load::under_load;
use super::{
    assert_equal_hashes, has_v2, name_of, put_after_election, start_with, v2, wait_cluster_version,
};

const OURS: usize = 0;
const GO: usize = 2;

for_releases!(a_mixed_cluster_works_with_an_etch_majority);
for_releases!(a_mixed_cluster_works_with_a_go_majority);

fn a_mixed_cluster_works_with_an_etch_majority(go: Program) {
    exercise(&[Program::Ours, Program::Ours, go]);
}

fn a_mixed_cluster_works_with_a_go_majority(go: Program) {
    exercise(&[Program::Ours, go, go]);
}

/// A restarted member of ours asks the others about their logs, with a message that 3.7 could take
/// for the confirmation of reads. With a majority of such confirmations, it panicked.
#[test]
fn a_go_3_7_leader_survives_restarts_of_etch_members() {
    let mut cluster =
        start_with("release-restarts", &[Program::Ours, Program::Ours, Program::GoEtcd37], &[]);
    move_leader(&cluster.connect_all(), GO);
    for member in &mut cluster.members_mut()[..GO] {
        let _ = member.terminate();
        member.restart();
    }
    cluster.connect(GO).put("k", "v");
    assert_equal_hashes(&cluster.connect_all());
}

#[test]
fn a_go_3_7_leader_verifies_our_hash_after_a_compaction() {
    let cluster = Cluster::with_options(
        "release-hashes",
        &[Program::Ours, Program::GoEtcd37],
        &[("feature-gates", "CompactHashCheck=true"), ("compact-hash-check-time", "200ms")],
    );
    let members = cluster.connect_all();
    move_leader(&members, 1);
    (0..3).for_each(|_| _ = members[0].put("k", "v"));
    members[0].ok("kv/compaction", r#"{"revision":3,"physical":true}"#);
    cluster.member(1).wait_log("successfully checked hash on whole cluster", TIMEOUT);
}

/// Some members publish their names and URLs through the v2 store, and others through the v3 store.
#[test]
fn etch_forms_a_cluster_with_go_3_4_and_3_5() {
    let cluster =
        start_with("release-three", &[Program::Ours, Program::GoEtcd34, Program::GoEtcd351], &[]);
    let members = cluster.connect_all();
    for leader in [2, 0, 1] {
        move_leader(&members, leader);
        for (through, member) in cluster.members().iter().enumerate() {
            use_keys_and_leases(&members, through, 1 + 10 * leader + through);
            let key = format!("led-by-{leader}/from-{through}");
            let written = v2(member, "PUT", &key, "value=both");
            assert_eq!(written.status, 201, "{}", written.body);
            for other in cluster.members() {
                let read = v2(other, "GET", &format!("{key}?quorum=true"), "");
                assert_eq!(parse(&read.body)["node"], parse(&written.body)["node"]);
            }
        }
    }
    assert_equal_hashes(&members);
    for (member, client) in cluster.members().iter().zip(&members) {
        wait_cluster_version(member, "3.4");
        let list = client.ok("cluster/member/list", "{}");
        for (number, url) in cluster.endpoints().iter().enumerate() {
            let is_it =
                |it: &Value| it["name"] == format!("m{number}") && it["clientURLs"][0] == *url;
            assert!(list["members"].as_array().expect("members").iter().any(is_it), "{list}");
        }
    }
}

fn exercise(programs: &[Program; 3]) {
    let mut cluster = start_with("release-new", programs, &[]);
    under_load(&mut cluster, |cluster| {
        for leader in [OURS, GO] {
            let members = cluster.connect_all();
            move_leader(&members, leader);
            for through in 0..members.len() {
                use_keys_and_leases(&members, through, 1 + 10 * leader + through);
                add_and_remove_a_learner(cluster, &members[through]);
            }
            try_v2(cluster, programs);
            cluster.member_mut(leader).kill9();
            put_after_election(&members[1], "k", "v");
            cluster.member_mut(leader).restart();
        }
    });
    let members = cluster.connect_all();
    members.iter().zip(["ann", "bob", "eve"]).for_each(|(member, name)| member.add_user(name));
    members[GO].enable_auth();
    for member in &members {
        let ann = eventually("auth to be enabled on this member", TIMEOUT, || {
            let login = member.call("auth/authenticate", credentials("ann"));
            login["token"].as_str().map(|token| member.with_token(Some(token)))
        });
        ann.put("ann/k", "v");
        assert_eq!(ann.call("kv/put", r#"{"key":`bob/k`}"#)["code"], 7);
    }
    assert_equal_hashes(&members.iter().map(|member| member.login("root")).collect::<Vec<_>>());
}

fn use_keys_and_leases(members: &[Client], through: usize, lease: usize) {
    let (member, key) = (&members[through], format!("key{lease}"));
    member.ok("lease/grant", json!({"ID": lease, "TTL": 600}));
    let written = member.ok("kv/put", format!(r#"{{"key":`{key}`,"value":`v`,"lease":{lease}}}"#));
    assert!(members.iter().all(|other| other.get(&key) == "v"));
    let revision = number(&written["header"]["revision"]);
    let watch = format!(r#"{{"create_request":{{"key":`{key}`,"start_revision":{revision}}}}}"#);
    let mut events = member.open("watch", watch);
    assert_eq!(events.next()["created"], true);
    assert_eq!(text(&events.next()["events"][0]["kv"]["value"]), "v");
    assert_eq!(member.ok("lease/keepalive", json!({ "ID": lease }))["TTL"], "600");
    member.ok("lease/revoke", json!({ "ID": lease }));
    assert_eq!(events.next()["events"][0]["type"], "DELETE");
    let is_gone = format!(r#"{{"key":`{key}`,"target":"VERSION","version":0}}"#);
    let again = format!(r#"{{"request_put":{{"key":`{key}`,"value":`w`}}}}"#);
    member.ok("kv/txn", format!(r#"{{"compare":[{is_gone}],"success":[{again}]}}"#));
    assert!(members.iter().all(|other| other.get(&key) == "w"));
    assert_eq!(member.ok("kv/deleterange", format!(r#"{{"key":`{key}`}}"#))["deleted"], "1");
}

fn add_and_remove_a_learner(cluster: &Cluster, member: &Client) {
    let peer = e2e::etcd::peer_url(cluster.addresses().claim());
    let added = member.ok("cluster/member/add", json!({"peerURLs": [peer], "isLearner": true}));
    assert_eq!(added["member"]["isLearner"], true);

    // A follower can respond before a Go leader has marked the addition as applied. Until then, that
    // leader drops further membership changes. It replicates the next write only afterwards.
    member.put("after-member-add", "v");

    let left = member.ok("cluster/member/remove", json!({"ID": added["member"]["ID"]}));
    assert_eq!(left["members"].as_array().map(Vec::len), Some(3));
}

fn try_v2(cluster: &Cluster, programs: &[Program; 3]) {
    let go = programs[GO];
    for (method, key, form) in [("PUT", "a", "value=1"), ("PUT", "b", "ttl=1"), ("DELETE", "c", "")]
    {
        let reply = v2(cluster.member(OURS), method, key, form);
        if has_v2(go) {
            assert_ne!(reply.status, 500, "{}", reply.body);
        } else {
            let names = |number: usize| reply.body.contains(&format!(r#"member \"m{number}\" ("#));
            assert!((1..3).any(|number| programs[number] == go && names(number)), "{}", reply.body);
            assert!(reply.body.contains(&format!("runs etcd {}.", name_of(go))), "{}", reply.body);
        }
    }
}
