//! Standbys and other learners in a cluster that has lost voters.

use e2e::{Cluster, Exit, Program, TIMEOUT, http};
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};

use super::automatic::automatic;
use super::commands::{assert_works, etcdctl, listed, metric};

/// The standby is member number `voters`.
fn with_standby(label: &str, voters: usize) -> Cluster {
    Cluster::start_with(label, &vec![Program::Ours; voters + 1], |number, spec| {
        automatic(spec).set("learner-serves-clients", (number == voters).to_string())
    })
}

#[test]
fn a_wiped_voter_rejoins_whether_the_standby_is_up_or_down() {
    let mut cluster = with_standby("learners-wiped", 3);
    let standby = listed(cluster.member(3), "m3");
    for number in [1, 2] {
        let member = cluster.member_mut(number);
        member.kill9();
        std::fs::remove_dir_all(member.spec().data_dir()).expect("remove");
        member.restart();
        assert_works(&cluster.members()[..3]);
        assert_eq!(listed(cluster.member(0), &format!("m{number}"))[5], "false");
        if number == 1 {
            cluster.member_mut(3).kill9();
        }
    }
    cluster.member_mut(3).restart();
    assert_eq!(listed(cluster.member(3), "m3"), standby);
}

#[test]
fn a_standby_reports_no_leader_when_all_voters_are_down() {
    let mut cluster = with_standby("learners-alone", 1);
    let client = cluster.connect(1);
    let [mut watch, mut renewals] = ["Watch/Watch", "Lease/LeaseKeepAlive"]
        .map(|path| client.stream(&format!("/etcdserverpb.{path}"), &[("hasleader", "true")]));
    let create = WatchCreateRequest { key: "k".into(), ..Default::default() };
    watch.send(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    assert!(watch.next::<WatchResponse>().created);

    cluster.member_mut(0).kill9();
    for stream in [&mut watch, &mut renewals] {
        let end = format!("{:?}", stream.receive(TIMEOUT));
        assert!(end.contains("etcdserver: no leader"), "{end}");
    }
    let standby = cluster.member(1);
    assert_eq!(metric(standby, "etcd_server_has_leader"), Some(0.0));
    assert!(etcdctl(standby, "endpoint status").contains("etcdserver: no leader"));
    for path in ["/health", "/readyz", "/v2/members/leader"] {
        assert_eq!(http::get(standby.client(), path).expect(path).status, 503, "{path}");
    }
    let tool = standby.etcdctl();
    assert_ne!(tool.run(&["doctor"]).exit, Exit::Code(0));

    cluster.member_mut(0).restart();
    assert_works(cluster.members());
}
