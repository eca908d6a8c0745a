//! `--leader-priority` and `--learner-serves-clients`.

use e2e::v3::typed;
use e2e::{Cluster, Etcd, Program, TIMEOUT, eventually};

use super::automatic::automatic;
use super::commands::{assert_works, etcdctl, listed, metric};

#[test]
fn the_running_member_with_the_highest_priority_leads() {
    let mut cluster = Cluster::start_with("priority", &[Program::Ours; 3], |number, spec| {
        spec.set("leader-priority", number.to_string()).set("election-timeout", "500")
    });
    let wait_until_leads = |member: &Etcd| {
        eventually("the leadership", 4 * TIMEOUT, || {
            metric(member, "etcd_server_is_leader").filter(|it| *it > 0.0)
        });
    };
    wait_until_leads(cluster.member(2));
    cluster.member_mut(2).terminate();
    wait_until_leads(cluster.member(1));
    cluster.member_mut(2).restart();
    wait_until_leads(cluster.member(2));
}

#[test]
fn a_standby_serves_clients_stays_a_learner_and_can_be_recovered() {
    let mut cluster = Cluster::start_with("standby", &[Program::Ours; 2], |number, spec| {
        let spec = automatic(spec).set("auto-promote", "true").set("max-learners", "2");
        spec.set("learner-serves-clients", (number == 1).to_string())
    });
    let client = cluster.connect(1);
    let mut watch = client.watch("works", "", 1);
    assert_works(cluster.members());
    assert_eq!(typed::events(&mut watch)[0].value, "yes");
    let lease = client.grant(60).expect("a lease");
    etcdctl(cluster.member(1), &format!("lease keep-alive --once {lease:x}"));
    // The promotion of a later learner shows that the leader has passed over this one.
    let joiner = automatic(cluster.describe_joiner(Program::Ours).1);
    let list = format!(
        "m0=http://{},m2={}",
        cluster.member(0).peer(),
        joiner.setting("listen-peer-urls").expect("a URL")
    );
    let mut joiner = joiner
        .set("initial-cluster", list)
        .set("initial-cluster-token", "standby")
        .set("max-learners", "2")
        .start();
    eventually("the promotion", TIMEOUT, || {
        (listed(cluster.member(0), "m2")[5] == "false").then_some(())
    });
    assert_eq!(listed(cluster.member(0), "m1")[5], "true");

    joiner.kill9();
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    let (standby, recovered) = (cluster.member(1), cluster.directory().path().join("recovered"));
    let mut recover = std::process::Command::new(Program::OurEtcdutl.path());
    recover.arg("recover").arg(standby.spec().data_dir()).arg("--data-dir").arg(&recovered);
    recover
        .args(["--name=m1", &format!("--initial-advertise-peer-urls=http://{}", standby.peer())]);
    assert!(recover.output().expect("run").status.success());
    let promoted = standby.spec().clone().set("data-dir", recovered.to_string_lossy()).start();
    assert_eq!(etcdctl(&promoted, "get works"), "works\nyes\n");
}
