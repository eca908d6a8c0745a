//! Tests members of a new cluster that start while their peers belong to another one.

use e2e::{Cluster, Exit, Program, TIMEOUT, eventually};
use serde_json::json;

#[test]
fn wiping_members_in_turn_with_a_new_token_forms_a_new_cluster() {
    let mut cluster = Cluster::start("rebuilt", Program::Ours, 3);
    let old = cluster.connect(0).ok("kv/put", r#"{"key":`k`}"#);
    for number in 0..3 {
        let spec = cluster.specs()[number].clone().set("initial-cluster-token", "second");
        cluster.member_mut(number).terminate();
        std::fs::remove_dir_all(spec.data_dir()).expect("remove the data directory");
        *cluster.member_mut(number) = spec.spawn();
        match number {
            0 => cluster.member(0).wait_log("still belong to another cluster", TIMEOUT),
            _ => cluster.member_mut(number).wait_ready(TIMEOUT),
        }
    }
    cluster.member_mut(0).wait_ready(TIMEOUT);
    for member in cluster.connect_all() {
        let found = member.ok("kv/range", r#"{"key":`k`}"#);
        assert!(found["kvs"].is_null(), "{found}");
        assert_ne!(found["header"]["cluster_id"], old["header"]["cluster_id"]);
    }
}

#[test]
fn an_added_member_refuses_to_bootstrap_a_new_cluster() {
    let mut cluster = Cluster::start("added-as-new", Program::Ours, 1);
    let first = cluster.connect(0);
    let (peer, spec) = cluster.describe_joiner(Program::Ours);
    let request = json!({"peerURLs": [peer], "isLearner": true});
    eventually("the new member", TIMEOUT, || {
        first.call("cluster/member/add", &request).get("member").cloned()
    });
    let (exit, log) = spec.clone().set("initial-cluster-state", "new").run_to_end(TIMEOUT);
    assert_eq!(exit, Exit::Code(1), "{log}");
    assert!(log.contains("start with --initial-cluster-state=existing"), "{log}");
    cluster.join(&spec).wait_log("clients can connect", TIMEOUT);
}
