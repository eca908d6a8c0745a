//! Lease checkpoints, which carry the remaining TTL over to the next leader.

use e2e::membership::move_leader;
use e2e::v3::json::number;
use e2e::{Cluster, Program, TIMEOUT, eventually, metrics};
use serde_json::json;

#[test]
fn a_new_leader_uses_the_checkpointed_ttl_unless_the_lease_was_renewed() {
    let cluster = Cluster::with_options("checkpoints", &[Program::Ours; 2], &[]);
    let members = cluster.connect_all();
    move_leader(&members, 0);
    for id in [1, 2] {
        members[0].ok("lease/grant", json!({"ID": id, "TTL": 26}));
    }
    let left = |id| number(&members[0].ok("lease/timetolive", json!({ "ID": id }))["TTL"]);
    metrics::wait_for(cluster.member(1).client(), r#"op="LeaseCheckpoint""#);
    eventually("both checkpoints", TIMEOUT, || (left(2) < 12).then_some(()));
    assert_eq!(members[1].ok("lease/keepalive", r#"{"ID":2}"#)["TTL"], "26");
    move_leader(&members, 1);
    let (renewed, unrenewed) = (left(2), left(1));
    assert!(unrenewed <= 15 && renewed >= unrenewed + 12, "{unrenewed} and {renewed} seconds");
}
