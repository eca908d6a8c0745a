//! Tests calls with the metadata `hasleader` that arrive during an election.
//!
//! Source:     etcd's v3 API.

use bytes::Bytes;
use e2e::v3::TIMEOUT;
use e2e::{Cluster, Program, eventually};
use nix::sys::signal::Signal;
use prost::Message as _;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    StatusRequest, StatusResponse, WatchCreateRequest, WatchRequest, WatchResponse,
};

const NEEDS_LEADER: [(&str, &str); 1] = [("hasleader", "true")];
const STATUS: &str = "/etcdserverpb.Maintenance/Status";

#[test]
fn requests_that_require_a_leader_wait_for_a_running_election() {
    let mut cluster = Cluster::with_options(
        "leader-needed",
        &[Program::Ours; 3],
        &[("election-timeout", "3000")],
    );
    let leader = cluster.wait_leader(TIMEOUT);
    let (asked, paused) = ((leader + 1) % 3, (leader + 2) % 3);
    let client = cluster.connect(asked);
    let status = || client.unary::<StatusResponse>(STATUS, &StatusRequest {}).expect("the status");
    eventually("the follower to know its leader", TIMEOUT, || (status().leader != 0).then_some(()));

    // No election can end while the third member is paused.
    cluster.member_mut(paused).signal(Signal::SIGSTOP);
    cluster.member_mut(leader).kill9();
    eventually("the leader to be missed", TIMEOUT, || (status().leader == 0).then_some(()));
    let mut watch = client.stream("/etcdserverpb.Watch/Watch", &NEEDS_LEADER);
    let create = WatchCreateRequest { key: Bytes::from_static(b"k"), ..Default::default() };
    watch.send(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    let mut call = client.stream(STATUS, &NEEDS_LEADER);
    call.send(&StatusRequest {});
    call.half_close();
    // This call follows the other two on the same connection, which proves that they arrived while
    // there was no leader.
    let later = client.unary_bytes(STATUS, &[], Bytes::new()).expect("the status");
    assert_eq!(StatusResponse::decode(later).expect("a status").leader, 0);

    cluster.member_mut(paused).signal(Signal::SIGCONT);
    assert!(watch.next::<WatchResponse>().created);
    assert_ne!(call.next::<StatusResponse>().leader, 0);
}
