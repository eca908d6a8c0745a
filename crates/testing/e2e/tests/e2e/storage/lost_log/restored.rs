//! Tests a member whose directory is replaced by a restored snapshot while the other members
//! continue.

use e2e::etcd::START_TIMEOUT;
use e2e::{Cluster, Exit, Program};

fn save(cluster: &Cluster) -> String {
    let file = cluster.directory().join("saved.db").display().to_string();
    let client = cluster.member(0).etcdctl();
    client.ok(&["snapshot", "save", &file]);
    file
}

/// The log of the restored member seems to match those of the other members, but its key-value data
/// is different. It must not join the cluster again, whether it was the leader or a follower
/// before.
#[test]
fn a_member_restored_from_a_snapshot_cannot_rejoin_its_running_cluster() {
    for is_leader in [false, true] {
        let mut cluster = Cluster::start("restored-one", Program::Ours, 3);
        cluster.connect(0).put("a", "1");
        let file = save(&cluster);
        let leader = cluster.wait_leader(START_TIMEOUT);
        let number = if is_leader { leader } else { (leader + 1) % 3 };
        cluster.member_mut(number).terminate();
        cluster.specs()[number].restore(Program::OurEtcdutl, &["snapshot", "restore", &file]);
        let (exit, log) = cluster.specs()[number].run_to_end(START_TIMEOUT);
        assert_eq!(exit, Exit::Code(1), "{log}");
        for text in
            ["has already run in this cluster", "etcdctl member remove", "etcdctl member add"]
        {
            assert!(log.contains(text), "no {text:?} in:\n{log}");
        }
        let other = cluster.member((number + 1) % 3);
        e2e::eventually("a write", START_TIMEOUT, || other.connect().try_put("a", "2").ok());
        assert_eq!(other.connect().count("a").expect("read"), 1);
    }
}

/// If all members are restored from the same snapshot, they form a cluster. The last member may
/// start much later than the others.
#[test]
fn a_restored_member_that_starts_after_the_others_catches_up() {
    let mut cluster = Cluster::start("restored-all", Program::Ours, 3);
    cluster.connect(0).put("a", "1");
    let file = save(&cluster);
    for number in 0..3 {
        cluster.member_mut(number).kill9();
    }
    for number in 0..3 {
        cluster.specs()[number].restore(Program::OurEtcdutl, &["snapshot", "restore", &file]);
    }
    let specs = cluster.specs().to_vec();
    for number in [1, 2] {
        *cluster.member_mut(number) = specs[number].spawn();
    }
    for number in [1, 2] {
        cluster.member_mut(number).wait_ready(START_TIMEOUT);
    }
    for number in 0..20 {
        cluster.connect(1).put(format!("b{number}"), "2");
    }
    cluster.member_mut(0).restart();
    for member in cluster.members() {
        assert_eq!(member.connect().count("b").expect("read"), 20);
        assert_eq!(member.connect().count("a").expect("read"), 1);
    }
}
