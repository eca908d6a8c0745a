//! The log lines that start scripts and test containers wait for (docs/guides/observability.md).

use e2e::v3::json::parse;
use e2e::{Cluster, Etcd, Program, Spec, TIMEOUT, http};

const CONNECTED: &str = "established TCP streaming connection with remote peer";

#[track_caller]
fn expect(member: &Etcd, line: &str) {
    assert!(
        include_str!("../../../../../../docs/guides/observability.md").contains(line),
        "{line}"
    );
    member.wait_log(line, TIMEOUT);
}

#[test]
fn startup_peer_connections_and_member_removal_are_logged() {
    let mut cluster = Cluster::with_options(
        "log-lines",
        &[Program::Ours; 3],
        &[("strict-reconfig-check", "false")],
    );
    for line in [
        CONNECTED,
        "ready to serve client requests",
        r#""status":"SERVING""#,
        "serving client traffic",
        "published local member to cluster through raft",
    ] {
        expect(cluster.member(0), line);
    }
    let stats = http::get(cluster.member(2).client(), "/v2/stats/self").expect("statistics");
    let id = parse(&stats.body)["id"].as_str().expect("an ID").to_owned();
    let members = http::get(cluster.member(0).client(), "/v2/members").expect("members");
    let headers = [
        ("X-Etcd-Cluster-ID", members.header("X-Etcd-Cluster-Id").expect("an ID")),
        ("X-Server-Version", "3.5.0"),
        ("X-Min-Cluster-Version", "3.0.0"),
        ("X-Raft-To", "1234"),
    ];
    http::request(
        cluster.member(0).peer(),
        "GET",
        &format!("/raft/stream/message/{id}"),
        &headers,
        "",
    )
    .expect("a response");
    expect(cluster.member(0), "ignored streaming request; ID mismatch");

    let _ = cluster.member_mut(2).terminate();
    let client = cluster.etcdctl();
    drop(client.ok(&["member", "remove", &id]));
    for member in &cluster.members()[..2] {
        http::get(member.client(), "/v2/keys?quorum=true").expect("the removal is applied");
    }
    let removed = cluster.specs()[2].clone().log_file(cluster.directory().join("again")).spawn();
    expect(&removed, "the member has been permanently removed from the cluster");
    assert!(!removed.log().contains(CONNECTED));
}

#[test]
fn a_member_of_another_cluster_logs_the_mismatch() {
    let cluster = Cluster::describe("log-mismatch", &[Program::Ours; 2], |number, spec| {
        spec.set("initial-cluster-token", number.to_string())
    });
    let members: Vec<Etcd> = cluster.specs().iter().map(Spec::spawn).collect();
    expect(&members[0], r#""error":"cluster ID mismatch""#);
    assert!(!members[0].log().contains(CONNECTED));
}
