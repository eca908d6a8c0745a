//! Members that are started with a directory which does not belong to their cluster any more.

use e2e::{Cluster, Etcd, Exit, Program, Spec, TIMEOUT};

use super::commands::{assert_works, etcdctl, listed, restart_as};

#[test]
fn a_member_with_another_clusters_data_directory_does_not_disturb_its_peers() {
    let mut cluster = Cluster::start("own", Program::Ours, 3);
    let mut other = Cluster::start("other", Program::Ours, 2);
    etcdctl(other.member(0), "put foreign yes");
    other.members_mut().iter_mut().for_each(Etcd::kill9);
    let foreign = other.specs()[1].data_dir();
    let mixed_up = cluster.specs()[2].clone().set("data-dir", foreign.to_string_lossy());
    restart_as(&mut cluster, 2, &mixed_up);
    cluster.member(2).wait_log("cluster ID mismatch", TIMEOUT);
    assert_works(&cluster.members()[..2]);
    assert_eq!(etcdctl(cluster.member(0), "get foreign"), "");
    // Both directories are still of use in their own clusters.
    let own = cluster.specs()[2].clone();
    restart_as(&mut cluster, 2, &own);
    assert_works(cluster.members());
    other.spawn_all();
    assert_eq!(etcdctl(other.member(1), "get foreign"), "foreign\nyes\n");
}

#[test]
fn a_member_removed_while_down_exits_at_each_start() {
    let lenient = |_, spec: Spec| spec.set("strict-reconfig-check", "false");
    let mut cluster = Cluster::start_with("removed", &[Program::Ours; 3], lenient);
    let id = listed(cluster.member(2), "m2").remove(0);
    cluster.member_mut(2).terminate();
    etcdctl(cluster.member(0), &format!("member remove {id}"));
    assert_works(&cluster.members()[..2]);
    for _ in 0..2 {
        let (exit, log) = cluster.specs()[2].run_to_end(TIMEOUT);
        assert!(log.contains("has been permanently removed from the cluster"), "{log}");
        assert_eq!(exit, Exit::Code(0), "{log}");
    }
    assert_works(&cluster.members()[..2]);
}
