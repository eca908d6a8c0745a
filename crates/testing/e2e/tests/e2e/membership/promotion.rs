//! Learners, and how they become voters.

use e2e::membership::{add_and_promote, move_leader};
use e2e::{Cluster, Program, TIMEOUT, eventually};

use crate::maintenance::put_request;

#[test]
fn a_promoted_learner_can_lead_and_has_the_same_hashes() {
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
