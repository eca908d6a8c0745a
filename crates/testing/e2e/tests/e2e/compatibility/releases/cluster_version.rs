//! Lowering the cluster version beside members of Go's etcd.

use e2e::{Exit, Program, TIMEOUT, eventually, http};

use super::{join, name_of, start_with, swap, v2, versions, wait_cluster_version};

#[test]
fn cancelling_a_downgrade_through_a_go_member_restores_the_version() {
    let mut cluster = start_with("release-cancel", &[Program::Ours], &[]);
    let etch = cluster.connect(0);
    etch.ok("etch/raise-version", r#"{"version":"3.7"}"#);
    join(&mut cluster, 0, Program::GoEtcd37);
    etch.ok("maintenance/downgrade", r#"{"action":"ENABLE","version":"3.6"}"#);
    wait_cluster_version(cluster.member(1), "3.6");
    cluster.connect(1).ok("maintenance/downgrade", r#"{"action":"CANCEL"}"#);
    wait_cluster_version(cluster.member(1), "3.7");
}

#[test]
fn a_go_3_5_member_joins_after_a_downgrade_and_prevents_further_downgrades() {
    let mut cluster = start_with("release-lowered", &[Program::Ours], &[]);
    let etch = cluster.connect(0);
    etch.ok("etch/raise-version", r#"{"version":"3.6"}"#);
    etch.ok("maintenance/downgrade", r#"{"action":"ENABLE","version":"3.5"}"#);
    let validate = || etch.call("maintenance/downgrade", r#"{"version":"3.4"}"#);
    eventually("the downgrade to end", TIMEOUT, || validate().get("version").map(drop));
    join(&mut cluster, 0, Program::GoEtcd351);
    assert!(validate()["message"].to_string().contains("would exit"));
}

for_releases!(go_opens_a_directory_right_after_an_upgrade: go_36 = GoEtcd36, go_37 = GoEtcd37);

fn go_opens_a_directory_right_after_an_upgrade(go: Program) {
    let mut cluster = start_with("release-raised", &[Program::Ours], &[]);
    let member = cluster.member_mut(0);
    member.connect().put("k", "v");
    v2(member, "PUT", "gone", "value=1");
    v2(member, "DELETE", "gone", "");

    member.connect().ok("etch/raise-version", format!(r#"{{"version":"{}"}}"#, name_of(go)));
    swap(member, go);
    assert_eq!(member.etcdctl().ok(&["get", "k"]), "k\nv\n");
}

#[test]
fn go_opens_a_directory_right_after_a_downgrade() {
    let mut cluster = start_with("release-lowered-stop", &[Program::Ours], &[]);
    let member = cluster.member_mut(0);
    let client = member.connect();
    client.ok("etch/raise-version", r#"{"version":"3.7"}"#);
    client.ok("maintenance/downgrade", r#"{"action":"ENABLE","version":"3.6"}"#);
    swap(member, Program::GoEtcd36);
    member.connect().put("k", "v");
}

#[test]
fn downgrade_enable_returns_when_a_go_leader_has_lowered_the_version() {
    let mut cluster = start_with("release-lowered-wait", &[Program::GoEtcd37; 2], &[]);
    cluster.members().iter().for_each(|member| wait_cluster_version(member, "3.7"));
    cluster.member(0).etcdctl().ok(&["downgrade", "enable", "3.6"]);
    for member in cluster.members() {
        let found = versions(member);
        assert!(found["etcdcluster"] == "3.6.0" && found["storage"] == "3.6.0", "{found}");
    }

    // It can be repeated, but does not take a cancelled downgrade for one in progress.
    let etcdctl = cluster.member(0).etcdctl();
    etcdctl.ok(&["downgrade", "enable", "3.6"]);
    etcdctl.ok(&["downgrade", "cancel"]);
    eventually("a new downgrade", TIMEOUT, || {
        (etcdctl.run(&["downgrade", "enable", "3.6"]).exit == Exit::Code(0)).then_some(())
    });
    assert_eq!(cluster.connect(0).status()["downgradeInfo"]["enabled"], true);
    swap(cluster.member_mut(1), Program::GoEtcd36);
}

#[test]
fn downgrade_enable_fails_while_a_member_keeps_the_higher_version() {
    let mut cluster =
        start_with("release-lowered-down", &[Program::Ours; 3], &[("enable-v2", "false")]);
    cluster.members().iter().for_each(|member| wait_cluster_version(member, "3.5"));
    cluster.member_mut(2).terminate();
    let done = cluster.member(0).etcdctl().run(&["downgrade", "enable", "3.4"]);
    assert!(
        done.exit != Exit::Code(0) && done.stderr.contains("did not confirm"),
        "{}",
        done.stderr
    );
}

#[test]
fn a_cluster_that_was_lowered_to_3_4_can_be_upgraded_by_go_again() {
    let mut cluster = start_with("release-lowest", &[Program::Ours], &[]);
    let member = cluster.member_mut(0);
    let client = member.connect();
    client.ok("etch/raise-version", r#"{"version":"3.5"}"#);
    client.ok("maintenance/downgrade", r#"{"action":"ENABLE","version":"3.4"}"#);

    for go in [Program::GoEtcd34, Program::GoEtcd351] {
        swap(member, go);
        member.connect().put("k", "v");
    }
}

#[test]
fn a_downgrade_to_3_4_beside_go_3_6_ends_when_all_members_run_etch() {
    let mut cluster = start_with("release-lowest-mixed", &[Program::Ours], &[]);
    let etch = cluster.connect(0);
    etch.ok("etch/raise-version", r#"{"version":"3.5"}"#);
    join(&mut cluster, 0, Program::Ours);
    swap(cluster.member_mut(1), Program::GoEtcd36);
    etch.ok("maintenance/downgrade", r#"{"action":"ENABLE","version":"3.4"}"#);
    wait_cluster_version(cluster.member(1), "3.4");

    swap(cluster.member_mut(1), Program::Ours);
    eventually("the downgrade to end", TIMEOUT, || {
        let response = http::get(cluster.member(0).peer(), "/downgrade/enabled").ok()?;
        (response.body == "false").then_some(())
    });
}
