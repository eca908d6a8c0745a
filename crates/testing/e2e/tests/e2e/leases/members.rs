//! Tests that every member responds to lease requests, and that it returns the remaining TTLs that the
//! leader knows.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use e2e::v3::TIMEOUT;
use e2e::{Client, Cluster, Program, eventually, metrics};
use tonic::Code;

/// Maximum time until all members return the same leases.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum time until a request fails because there is no leader. The server waits for three
/// election timeouts; the rest is for a busy machine.
const NO_LEADER_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum time for a server to stop. The stop takes about a second if the server does not wait for
/// clients.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of renewals that one client requests without reading any response.
const GREEDY_REQUESTS: u32 = 100_000;

#[test]
fn leases_can_be_granted_renewed_listed_and_revoked_through_any_member() {
    let cluster = Cluster::start("leases-members", Program::Ours, 3);
    let leader = cluster.wait_leader(AGREEMENT_TIMEOUT);
    let holders = cluster.connect_all();
    for (number, holder) in holders.iter().enumerate() {
        let granted = holder.grant_with_id(0, 60).expect("grant");
        assert!(granted.id > 0 && granted.ttl == 60 && granted.error.is_empty(), "{granted:?}");
        let id = granted.id;
        let key = format!("k{number}");
        let header = holder.put_with_lease(&key, id).expect("put").header.expect("header");
        let mut keep_alive = holder.keep_alive(&[("hasleader", "true")]);
        // Keep-alive responses arrive in the order of the requests. A request for an unknown lease
        // does not end the stream.
        for id in [id, 4711, id] {
            keep_alive.send(id);
        }
        for (id, ttl) in [(id, 60), (4711, 0), (id, 60)] {
            let response = keep_alive.response();
            assert_eq!((response.id, response.ttl), (id, ttl), "through m{number}");
            assert_eq!(response.header.expect("header").revision, header.revision);
        }
        keep_alive.stream.half_close();
        assert_eq!(keep_alive.end(TIMEOUT), Ok(()), "half-close ends well");

        for other in &holders {
            let received = other.time_to_live(id).expect("time to live");
            assert_eq!((received.id, received.granted_ttl), (id, 60));
            assert!((50..=60).contains(&received.ttl), "{received:?}");
            assert_eq!(received.keys, [key.as_str()]);
            let unknown = other.time_to_live(4711).expect("no error");
            assert_eq!((unknown.ttl, unknown.granted_ttl, unknown.id), (-1, 0, 4711));
        }
        let revoked = holder.revoke(id).expect("revoke").header.expect("header");
        assert_eq!(revoked.revision, header.revision + 1);
        let again = holder.revoke(id).expect_err("a second revoke");
        assert_eq!(again.code, Code::NotFound);
        assert_eq!(again.message, "etcdserver: requested lease not found");
        // As in etcd 3.7, the leader renews a known lease without waiting for apply. If it lags
        // behind the member that has responded the revoke, the revision of its response shows that.
        for (asked, other) in holders.iter().enumerate() {
            let mut keep_alive = other.keep_alive(&[]);
            keep_alive.send(id);
            let response = keep_alive.response();
            let lags = response.header.expect("header").revision < revoked.revision;
            assert!(response.ttl == 0 || (asked == leader && lags), "m{asked}: {response:?}");
        }
    }
    // The leader lists leases in the order in which they expire.
    for (id, ttl) in [(1, 600), (2, 200), (-3, 400)] {
        holders[leader].grant_with_id(id, ttl).expect("grant");
    }
    assert_eq!(holders[leader].leases(), Ok(vec![2, -3, 1]));
    for holder in &holders {
        let all = || Some(()).filter(|()| holder.leases().is_ok_and(|ids| ids.len() == 3));
        eventually("three leases", AGREEMENT_TIMEOUT, all);
    }
    for (id, ttl, code, message) in [
        (1, 10, Code::FailedPrecondition, "etcdserver: lease already exists"),
        (9, 9_000_000_001, Code::OutOfRange, "etcdserver: too large lease TTL"),
    ] {
        let refused = holders[0].grant_with_id(id, ttl).expect_err("refused");
        assert_eq!((refused.code, refused.message.as_str()), (code, message));
    }
}

/// Returns how many lease renewals this member has processed as the leader, for all clients
/// together.
fn renewed(server: SocketAddr) -> u64 {
    metrics::value(server, "etcd_debugging_lease_renewed_total")
}

#[test]
fn an_unread_keep_alive_stream_blocks_neither_other_clients_nor_shutdown() {
    let mut cluster = Cluster::start("leases-unread", Program::Ours, 1);
    let server = cluster.member(0).client();
    let id = Client::new(server).grant_with_id(0, 600).expect("grant").id;
    // This client requests a large number of renewals and reads none of the responses. Only a part
    // of these responses fits into the flow-control window of the stream.
    let greedy = Client::new(server);
    let unread = greedy.keep_alive(&[]);
    for _ in 0..GREEDY_REQUESTS {
        unread.send(id);
    }
    // While the server cannot send responses on a stream, it reads no more requests from that
    // stream. So the remaining requests wait in the client.
    let mut other = Client::new(server).keep_alive(&[]);
    let mut before = renewed(server);
    eventually("the stream that is not read to stand still", AGREEMENT_TIMEOUT, || {
        for _ in 0..100 {
            other.send(id);
            assert_eq!(other.response().ttl, 600, "others are served");
        }
        let now = renewed(server);
        let stands_still = now == before + 100;
        before = now;
        stands_still.then_some(())
    });
    assert!(before < u64::from(GREEDY_REQUESTS), "{before} renewals for a client that reads none");
    let began = Instant::now();
    cluster.member_mut(0).terminate();
    // If the server waited for requests in progress, stopping it would take seven seconds.
    assert!(began.elapsed() < STOP_TIMEOUT, "the stop waited for it: {:?}", began.elapsed());
}

#[test]
fn keep_alive_streams_that_require_a_leader_end_when_quorum_is_lost() {
    let mut cluster = Cluster::start("leases-leaderless", Program::Ours, 3);
    let leader = cluster.wait_leader(AGREEMENT_TIMEOUT);
    let left = (leader + 1) % 3;
    let holder = cluster.connect(left);
    let id = holder.grant_with_id(0, 60).expect("grant").id;
    let mut wanting = holder.keep_alive(&[("hasleader", "true")]);
    wanting.send(id);
    assert_eq!(wanting.response().ttl, 60);
    let mut renewals = holder.keep_alive(&[]);
    renewals.send(id);
    assert_eq!(renewals.response().ttl, 60);
    for number in (0..3).filter(|number| *number != left) {
        cluster.member_mut(number).kill9();
    }
    let ended = wanting.end(NO_LEADER_TIMEOUT).expect_err("no leader");
    assert_eq!((ended.code, ended.message.as_str()), (Code::Unavailable, "etcdserver: no leader"));
    let refused = holder.keep_alive(&[("hasleader", "true")]).end(TIMEOUT).expect_err("no leader");
    assert_eq!(refused, ended, "a new stream is refused at once");
    // The keep-alive stream that does not require a leader is still open. It works again when one
    // of the killed members is back.
    cluster.member_mut(leader).restart();
    renewals.send(id);
    assert_eq!(renewals.response().ttl, 60);
}
