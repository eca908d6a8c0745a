//! Members that find each other, move, or are replaced.

use e2e::logs::assert_refused;
use e2e::{Cluster, Program, Sandbox, TIMEOUT, eventually};

use super::commands::{assert_works, etcdctl, listed, restart_as};

#[test]
fn members_bootstrap_through_v3_discovery() {
    let sandbox = Sandbox::new("discovery-v3");
    let service = sandbox.single("service").start();
    let member = |name| {
        let spec = sandbox.single(name).unset("initial-cluster");
        spec.set("discovery-endpoints", service.client_url()).set("discovery-token", "t")
    };
    let (exit, log) = member("early").run_to_end(TIMEOUT);
    assert_refused(exit, &log, "put the number of members into /_etcd/registry/t/_config/size");
    etcdctl(&service, "put /_etcd/registry/t/_config/size 2");
    let first = member("a");
    // A member that is killed while it waits keeps its place.
    first.spawn().wait_log("\"found\":1", TIMEOUT);
    assert_works(&[first.spawn(), member("b").spawn()]);
    let (exit, log) = member("late").run_to_end(TIMEOUT);
    assert_refused(exit, &log, "cluster is full");
}

#[test]
fn a_member_restarted_at_a_new_address_updates_its_peer_url() {
    let mut cluster = Cluster::start("moved", Program::Ours, 3);
    let record = cluster.specs()[2].data_dir().join("member/peer-urls");
    eventually("the record", TIMEOUT, || std::fs::read(&record).ok().filter(|it| !it.is_empty()));
    let (before, host) = (listed(cluster.member(0), "m2"), cluster.addresses().claim());
    let moved = cluster.specs()[2].clone().member("m2", host, cluster.directory().path());
    restart_as(&mut cluster, 2, &moved);
    cluster.member(2).wait_log("announced new peer URLs", TIMEOUT);
    let after = listed(cluster.member(0), "m2");
    assert_eq!((&after[0], &after[3]), (&before[0], &e2e::etcd::peer_url(host)));
    cluster.member_mut(0).terminate();
    assert_works(&cluster.members()[1..]);
}

#[test]
fn one_command_replaces_a_member_with_an_empty_disk() {
    let mut cluster = Cluster::start("replaced", Program::Ours, 3);
    let before = listed(cluster.member(0), "m2");
    cluster.member_mut(2).terminate();
    std::fs::remove_dir_all(cluster.specs()[2].data_dir()).expect("remove the data");
    let (exit, log) = cluster.specs()[2].run_to_end(TIMEOUT);
    assert_refused(exit, &log, &format!("`etcdctl member replace {}`", before[0]));
    etcdctl(cluster.member(0), "member replace m2");
    assert_works(&cluster.members()[..2]);
    cluster.member_mut(2).restart();
    assert_works(cluster.members());
    assert_ne!(listed(cluster.member(0), "m2")[0], before[0]);
}
