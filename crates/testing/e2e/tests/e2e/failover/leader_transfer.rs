//! Tests that requests succeed while the leader transfers its leadership, leaves the cluster, or
//! does not respond for a while.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use e2e::v3::CallError;
use e2e::{Client, Cluster, Exit, Program, SetAtEnd, TIMEOUT, eventually, http};
use nix::sys::signal::Signal;
use prost::Message as _;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    MemberListRequest, MemberListResponse, MemberRemoveRequest, MemberRemoveResponse,
    MemberUpdateRequest, MemberUpdateResponse, RangeRequest, RangeResponse, RequestOp, TxnRequest,
};
use tonic::Code;

/// Number of requests of each kind that must succeed before the test stops the leader, and again
/// afterwards.
const ENOUGH: u64 = 10;

/// A request that a test sends repeatedly to one member. The arguments are the client, the ID of
/// the member and the number of the request.
type Kind = fn(&Client, u64, u64) -> Result<(), CallError>;

const KINDS: [(&str, Kind); 5] = [
    ("put", |client, _, number| client.try_put(format!("put/{number}"), "v").map(drop)),
    ("grant", |client, _, _| client.grant_with_id(0, 600).map(drop)),
    ("range", |client, _, _| {
        let request = RangeRequest { key: Bytes::from_static(b"put/1"), ..RangeRequest::default() };
        client.range(&request).map(drop)
    }),
    ("members", |client, _, _| {
        let request = MemberListRequest { linearizable: true };
        client.unary::<MemberListResponse>("/etcdserverpb.Cluster/MemberList", &request).map(drop)
    }),
    ("update", |client, id, _| {
        // The request does not change the URLs, but it still goes through raft as a membership
        // change.
        let request = MemberUpdateRequest { id, peer_urls: own_urls(client, id) };
        client
            .unary::<MemberUpdateResponse>("/etcdserverpb.Cluster/MemberUpdate", &request)
            .map(drop)
    }),
];

fn members(client: &Client) -> MemberListResponse {
    let request = MemberListRequest { linearizable: false };
    client.unary("/etcdserverpb.Cluster/MemberList", &request).expect("the members")
}

fn own_urls(client: &Client, id: u64) -> Vec<String> {
    let members = members(client).members;
    members.into_iter().find(|member| member.id == id).expect("the member is there").peer_urls
}

/// The ID of the member to which the client is connected.
fn id_of(client: &Client) -> u64 {
    members(client).header.expect("a header").member_id
}

#[test]
fn no_request_to_another_member_fails_when_the_leader_stops() {
    let mut cluster = Cluster::start("hand-over-load", Program::Ours, 3);
    for round in 0..3 {
        let leader = cluster.wait_leader(TIMEOUT);
        let others: Vec<usize> = (0..3).filter(|number| *number != leader).collect();
        let servers: Vec<_> =
            others.iter().map(|number| cluster.member(*number).client()).collect();
        let stop = AtomicBool::new(false);
        let counts: Vec<AtomicU64> =
            (0..KINDS.len() * servers.len()).map(|_| AtomicU64::new(0)).collect();
        let all_reach = |goal: &[u64]| {
            eventually("requests of every kind", TIMEOUT, || {
                let counts = counts.iter().map(|count| count.load(Ordering::Relaxed));
                counts.zip(goal).all(|(count, goal)| count >= *goal).then_some(())
            });
        };
        std::thread::scope(|scope| {
            for (position, count) in counts.iter().enumerate() {
                let (name, kind) = KINDS[position / servers.len()];
                let (server, stop) = (servers[position % servers.len()], &stop);
                scope.spawn(move || {
                    let client = Client::new(server);
                    let id = id_of(&client);
                    for number in 0.. {
                        if stop.load(Ordering::Relaxed) {
                            break;
                        }
                        let response = kind(&client, id, number);
                        assert_eq!(response, Ok(()), "round {round}, {name} {number}");
                        count.fetch_add(1, Ordering::Relaxed);
                    }
                });
            }
            let end = SetAtEnd(&stop);
            all_reach(&vec![ENOUGH; counts.len()]);
            assert_eq!(cluster.member_mut(leader).terminate(), Exit::Signal(15));
            let before: Vec<u64> =
                counts.iter().map(|count| count.load(Ordering::Relaxed) + ENOUGH).collect();
            all_reach(&before);
            drop(end);
        });
        cluster.member_mut(leader).restart();
    }
}

#[test]
fn the_leader_can_be_removed_through_any_member() {
    for asked in 0..3 {
        let cluster = Cluster::start("remove-leader", Program::Ours, 3);
        let leader = cluster.wait_leader(TIMEOUT);
        let leader_id = id_of(&cluster.connect(leader));
        // The first round asks the leader to remove itself. The other rounds send the same request
        // to a follower.
        let number = (leader + asked) % 3;
        let client = cluster.connect(number);
        client.try_put("before", "v").map(drop).expect("a put");
        // The strict reconfiguration check refuses the removal until all members have been
        // connected for a while.
        let removed = eventually("healthy members", TIMEOUT, || {
            let request = MemberRemoveRequest { id: leader_id };
            match client
                .unary::<MemberRemoveResponse>("/etcdserverpb.Cluster/MemberRemove", &request)
            {
                Err(failure) if failure.message == "etcdserver: unhealthy cluster" => None,
                response => Some(response),
            }
        });
        assert_eq!(removed.expect("the removal").members.len(), 2);
        let survivor = cluster.member((leader + 1) % 3).client();
        // Until a member has applied the removal, it forwards writes to the removed leader, which
        // cannot process them (decision 0008).
        eventually("the removal on another member", TIMEOUT, || {
            let known = http::get(survivor, "/v2/members").expect("the members").body;
            (!known.contains(&format!("{leader_id:x}"))).then_some(())
        });
        Client::new(survivor).try_put("after", "v").map(drop).expect("a put");
    }
}

/// Reads that a follower can answer only with the help of the leader.
const READS: [fn(&Client, SocketAddr) -> bool; 5] = [
    |client, _| range(client, false, &[]).is_ok_and(|response| response.count == 1),
    |client, _| {
        let range = RangeRequest { key: Bytes::from_static(b"key"), ..RangeRequest::default() };
        let read = RequestOp { request: Some(Request::RequestRange(range)) };
        let request = TxnRequest { success: vec![read], ..TxnRequest::default() };
        client.txn(&request).is_ok()
    },
    |client, _| {
        let request = MemberListRequest { linearizable: true };
        client.unary::<MemberListResponse>("/etcdserverpb.Cluster/MemberList", &request).is_ok()
    },
    |client, _| {
        // The lease 7 does not exist. A follower must ask the leader to be sure of that.
        client.time_to_live(7).is_ok_and(|lease| lease.ttl == -1)
    },
    |_, server| {
        http::get(server, "/v2/keys/?quorum=true").is_ok_and(|response| response.status == 200)
    },
];

fn range(
    client: &Client,
    serializable: bool,
    metadata: &[(&str, &str)],
) -> Result<RangeResponse, CallError> {
    let key = Bytes::from_static(b"key");
    let request = RangeRequest { key, serializable, ..RangeRequest::default() };
    let request = request.encode_to_vec().into();
    let response = client.unary_bytes("/etcdserverpb.KV/Range", metadata, request)?;
    Ok(RangeResponse::decode(response).expect("a response"))
}

#[test]
fn reads_wait_until_there_is_a_leader_again() {
    let mut cluster = Cluster::start("leaderless-reads", Program::Ours, 3);
    let asked = (cluster.wait_leader(TIMEOUT) + 1) % 3;
    let server = cluster.member(asked).client();
    let client = Client::new(server);
    client.try_put("key", "v").map(drop).expect("a put");
    let mut signal_others = |signal| {
        for number in (0..3).filter(|number| *number != asked) {
            cluster.member_mut(number).signal(signal);
        }
    };
    signal_others(Signal::SIGSTOP);
    eventually("the loss of the leader", TIMEOUT, || {
        let health = http::get(server, "/health").expect("a response");
        health.body.contains("RAFT NO LEADER").then_some(())
    });
    std::thread::scope(|scope| {
        let client = &client;
        let reads = READS.map(|read| scope.spawn(move || read(client, server)));
        // Without a leader, the server lets a read wait exactly as long as the client's deadline
        // permits.
        let late = range(client, false, &[("grpc-timeout", "500m")]).expect_err("no leader");
        // The client also measures the deadline, and may cancel the request before the server
        // responds.
        assert!(matches!(late.code, Code::DeadlineExceeded | Code::Cancelled), "{late:?}");
        assert_eq!(range(client, true, &[]).expect("a read of this member alone").count, 1);
        assert!(reads.iter().all(|read| !read.is_finished()));
        signal_others(Signal::SIGCONT);
        for (number, read) in reads.into_iter().enumerate() {
            assert!(read.join().expect("a read"), "read {number}");
        }
    });
}
