//! Directories of a Go cluster after membership changes.
//!
//! Releases 3.5.0 to 3.5.19 never update an existing row in the bucket `members` of the database.
//! After a learner is promoted, its row still says that it is a learner. After peer URLs are
//! changed, the row still contains the old ones. The correct data is in the log and in `.snap`
//! files.

use std::time::Duration;

use e2e::etcd::{START_PATIENCE, peer_url};
use e2e::{Api, Cluster, Etcdctl, Program, wait};
use serde_json::Value;

use super::client_view::ClientView;
use super::load;
use super::site::FORCED;

const PATIENCE: Duration = Duration::from_secs(30);

/// A cluster of Go 3.5.1 with two initial members, a promoted learner, and a member with changed
/// peer URLs.
fn changed_cluster() -> Cluster {
    let mut cluster = Cluster::start_with("stale", &[Program::GoEtcd351; 2], |_, spec| {
        spec.set("enable-v2", "true")
            .set("snapshot-count", "100")
            // Without this setting, Go's server refuses membership changes until all members have
            // been connected for five seconds.
            .set("strict-reconfig-check", "false")
    });
    load::both(cluster.member(0), "founders");
    let (peer, spec) = cluster.describe_joiner(Program::GoEtcd351);
    let peers = format!("--peer-urls={peer}");
    load::v3(cluster.member(0), &["member", "add", "m2", "--learner", &peers]);
    cluster.join(&spec).wait_log("published local member to cluster", START_PATIENCE);
    let client = load::client(cluster.member(0));
    let learner = format!("{:x}", member(&cluster, "m2")["ID"].as_u64().expect("an ID"));
    wait::eventually("promotion of the learner", PATIENCE, || {
        let promoted = client.run(&["member", "promote", &learner]);
        promoted.stdout.contains("promoted").then_some(())
    });
    cluster.member_mut(2).wait_ready(START_PATIENCE);
    let updated = format!("{:x}", member(&cluster, "m1")["ID"].as_u64().expect("an ID"));
    let urls = format!("--peer-urls={},{}", peer_url(cluster.hosts()[1]), second_url(&cluster));
    load::v3(cluster.member(0), &["member", "update", &updated, &urls]);
    cluster
}

/// A second peer URL for member m1. No server listens on it.
fn second_url(cluster: &Cluster) -> String {
    format!("http://{}:2390", cluster.hosts()[1])
}

fn member(cluster: &Cluster, name: &str) -> Value {
    let list = load::v3(cluster.member(0), &["member", "list", "-w", "json"]);
    let list: Value = serde_json::from_str(&list).expect("JSON of member list");
    let members = list["members"].as_array().expect("members");
    members.iter().find(|member| member["name"] == name).expect("a member of that name").clone()
}

#[test]
fn promoted_and_updated_members_of_351_are_seen_as_they_are() {
    let mut cluster = changed_cluster();
    let go = ClientView::of(cluster.member(0), "founders");
    go.assert_full();
    let text = go.members.to_string();
    assert!(!text.contains("isLearner") && text.contains(&second_url(&cluster)), "{text}");
    replace_one(&mut cluster);
    let before = ClientView::of(cluster.member(0), "mixed");
    for number in 0..3 {
        cluster.member_mut(number).terminate();
    }
    force_on_copy(&cluster, &before);
    replace_all(&mut cluster, &before);
}

/// Starts our server with the data directory of the promoted learner. The other members still run
/// Go's server.
fn replace_one(cluster: &mut Cluster) {
    cluster.member_mut(2).terminate();
    let spec = cluster.member(2).spec().clone().program(Program::Ours);
    *cluster.member_mut(2) = spec.start();
    load::both(cluster.member(2), "mixed");
    let (ours, go) =
        (ClientView::of(cluster.member(2), "mixed"), ClientView::of(cluster.member(0), "mixed"));
    assert_eq!(ours, go);
}

fn force_on_copy(cluster: &Cluster, before: &ClientView) {
    let spec = cluster.member(1).spec().clone().program(Program::Ours);
    let copy = cluster.directory().join("copy");
    e2e::tempdir::copy_tree(&spec.data_dir(), &copy);
    let spec = spec.set("data-dir", copy.to_string_lossy()).set(FORCED[0].0, FORCED[0].1);
    let mut ours = spec.start();
    let alone = ClientView::of(&ours, "mixed");
    assert_eq!((&alone.kvs, &alone.hashes, &alone.v2), (&before.kvs, &before.hashes, &before.v2));
    let all = before.members.as_array().expect("members");
    let own: Vec<&Value> = all.iter().filter(|member| member["name"] == "m1").collect();
    assert_eq!(alone.members, serde_json::json!(own));
    ours.terminate();
}

/// Starts our server with the data directories of all three members, then stops one member. The
/// promoted learner must now vote, because there is no quorum without it.
fn replace_all(cluster: &mut Cluster, before: &ClientView) {
    for number in 0..3 {
        let spec = cluster.member(number).spec().clone().program(Program::Ours);
        *cluster.member_mut(number) = spec.spawn();
    }
    for number in 0..3 {
        cluster.member_mut(number).wait_ready(START_PATIENCE);
        assert_eq!(&ClientView::of(cluster.member(number), "mixed"), before, "m{number}");
    }
    cluster.member_mut(0).kill9();
    let endpoints = cluster.endpoints().split_off(1);
    let rest = Etcdctl::new(Program::GoEtcdctl351, Api::V3, endpoints);
    wait::eventually("a write by the two others", PATIENCE, || {
        rest.run(&["put", "two", "vote"]).stdout.contains("OK").then_some(())
    });
}
