//! Members that join a cluster of the other program.

use e2e::membership::move_leader;
use e2e::v3::json::{number, parse};
use e2e::{Program, TIMEOUT, eventually};
use serde_json::json;

use super::load::under_load;
use super::{
    add_learner, assert_equal_hashes, join, name_of, start_settled, start_with, v2,
    wait_cluster_version,
};

for_releases!(go_joins_after_v2_was_used: go_36 = GoEtcd36, go_37 = GoEtcd37);
for_releases!(etch_joins_leads_and_leaves_a_go_cluster: go_36 = GoEtcd36, go_37 = GoEtcd37);

fn go_joins_after_v2_was_used(go: Program) {
    let mut cluster = start_with("release-late", &[Program::Ours], &[]);
    let ours = cluster.connect(0);
    ours.put("k", "v");
    let (id, spec) = add_learner(&mut cluster, 0, go);
    // A member that has not started has no known release yet, so it does not block v2 writes.
    assert_eq!(v2(cluster.member(0), "PUT", "old", "value=1&ttl=600").status, 201);

    cluster.join(&spec);
    cluster.member(0).wait_log("not replicating to a member", TIMEOUT);
    let refusal = v2(cluster.member(0), "DELETE", "old", "").body;
    let member = format!("({:x}) runs etcd {}.", number(&id), name_of(go));
    assert!(refusal.contains(&member), "{refusal}");
    assert_eq!(cluster.member_mut(1).exit(), None);
    cluster.member_mut(1).kill9();
    ours.ok("cluster/member/remove", json!({ "ID": id }));
    assert_eq!(v2(cluster.member(0), "DELETE", "old", "").status, 200);

    // The log still has the v2 requests, so the member must get a snapshot.
    let (_, spec) = add_learner(&mut cluster, 0, go);
    cluster.join(&spec);
    let learner = cluster.connect(2);
    let has_key = |key: &str| {
        let read = learner.call("kv/range", format!(r#"{{"key":`{key}`,"serializable":true}}"#));
        read.get("kvs").cloned()
    };
    cluster.member(2).wait_log("ready to serve client requests", TIMEOUT);
    eventually("the key on the learner", TIMEOUT, || has_key("k"));

    // A stopped member's release still counts, even after our member restarts.
    let _ = cluster.member_mut(2).terminate();
    let _ = cluster.member_mut(0).terminate();
    cluster.member_mut(0).restart();
    let refusal = v2(cluster.member(0), "PUT", "new", "value=1").body;
    assert!(refusal.contains(r#"member \"m2\""#), "{refusal}");
    cluster.connect(0).put("later", "v");
    *cluster.member_mut(2) = spec.spawn();
    eventually("the later key on the learner", TIMEOUT, || has_key("later"));
}

fn etch_joins_leads_and_leaves_a_go_cluster(go: Program) {
    let mut cluster = start_settled("release-join", go, 1);
    under_load(&mut cluster, |cluster| {
        let ours = join(cluster, 0, Program::Ours);
        let to_peers =
            e2e::http::get(cluster.member(1).peer(), "/version").expect("a response").body;
        let announced = parse(&to_peers)["etcdserver"].to_string();
        assert!(announced.starts_with(&format!("\"{}.", name_of(go))), "{announced}");
        move_leader(&cluster.connect_all(), 1);
        join(cluster, 1, go);
        let members = cluster.connect_all();
        assert_equal_hashes(&members);
        move_leader(&members, 2);
        members[2].ok("cluster/member/remove", json!({ "ID": ours }));
    });
    wait_cluster_version(cluster.member(2), name_of(go));
}
