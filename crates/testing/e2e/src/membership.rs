//! Changes of the leader and of the members that take several calls.

use serde_json::json;

use crate::v3::json::Responses;
use crate::{Client, Cluster, Program, TIMEOUT, eventually, http};

/// Makes a member the leader.
#[track_caller]
pub fn move_leader(members: &[Client], to: usize) {
    let target = members[to].status()["header"]["member_id"].clone();
    eventually("the new leader", TIMEOUT, || {
        for member in members {
            match member.open("maintenance/transfer-leadership", json!({ "targetID": target })) {
                // Go's server never responds if the target loses its election.
                Responses::Grpc(mut stream, _) => drop(stream.receive(TIMEOUT / 10)),
                mut response => drop(response.next()),
            }
        }
        members.iter().all(|member| member.status()["leader"] == target).then_some(())
    });
}

/// Adds a learner and promotes it through `follower`.
#[track_caller]
pub fn add_and_promote(cluster: &mut Cluster, follower: &Client) {
    let (peer, spec) = cluster.describe_joiner(Program::Ours);
    let add = json!({"peerURLs": [peer], "isLearner": true});
    let added = eventually("the learner", TIMEOUT, || {
        follower.call("cluster/member/add", &add).get("member").cloned()
    });
    // A joining member asks any other member for the list of members. And a leader of 3.4 that has
    // not applied the addition yet would promote the learner without looking at its progress.
    for member in cluster.members() {
        eventually("all to know the learner", TIMEOUT, || {
            http::get(member.peer(), "/members").ok()?.body.contains(&peer).then_some(())
        });
    }
    let promote = || follower.call("cluster/member/promote", json!({"ID": added["ID"]}));
    let lagging = "etcdserver: can only promote a learner member which is in sync with leader";
    eventually("the refusal", TIMEOUT, || (promote()["message"] == lagging).then_some(()));
    cluster.join(&spec);
    let members = eventually("the promotion", TIMEOUT, || promote().get("members").cloned());
    assert!(!members.to_string().contains("isLearner"), "{members}");
}
