//! Tests what happens to requests of each kind if the leader is killed while they are in progress.
//! Each request must get a documented response in time. Acknowledged requests must have been
//! executed exactly once.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use e2e::v3::typed::{self, with_key};
use e2e::v3::{CallError, Received};
use e2e::{Client, Cluster, Program, SetAtEnd, TIMEOUT, eventually, http};
use prost::Message as _;
use proto::etcdserverpb::{
    Compare, DeleteRangeRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, PutRequest,
    RequestOp, TxnRequest, request_op,
};

/// Maximum time for a response. The server's own timeout for a request is 7 s; the rest is for a
/// busy machine.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(12);
/// Number of requests of each kind that must be acknowledged before the leader is killed, and again
/// after that.
const ENOUGH: u64 = 5;
/// The errors that etcd returns if the result of a request is unknown, or if there was no leader.
const EXPECTED_ERRORS: [&str; 5] = [
    "etcdserver: request timed out",
    "etcdserver: request timed out, possibly due to previous leader failure",
    "etcdserver: request timed out, possibly due to connection lost",
    "etcdserver: leader changed",
    "etcdserver: no leader",
];

/// A function that sends one request of a certain kind. The test calls it again and again. If it
/// returns `Ok(false)`, the request does not count as acknowledged.
type Kind = fn(&Site<'_>, u64) -> Result<bool, String>;

const KINDS: [(&str, Kind); 13] = [
    ("put", put),
    ("txn", txn),
    ("delete", delete),
    ("range", range),
    ("compact", compact),
    ("grant", grant),
    ("revoke", revoke),
    ("keep-alive", keep_alive),
    ("time-to-live", time_to_live),
    ("leases", leases),
    ("v2 set", v2_set),
    ("v2 post", v2_post),
    ("v2 quorum", v2_quorum),
];

/// A client of a follower, and the data that the requests use.
struct Site<'a> {
    client: Client,
    server: std::net::SocketAddr,
    lease: i64,
    stop: &'a AtomicBool,
}

#[test]
fn in_flight_requests_succeed_or_fail_with_a_documented_error() {
    let mut cluster = Cluster::start("leader-lost", Program::Ours, 3);
    let leader = cluster.wait_leader(TIMEOUT);
    let server = cluster.member((leader + 1) % 3).client();
    let lease = Client::new(server).grant(600).expect("a lease");
    let stop = AtomicBool::new(false);
    let counts: Vec<AtomicU64> = KINDS.iter().map(|_| AtomicU64::new(0)).collect();
    let all_past = |goal: &dyn Fn(usize) -> u64| {
        eventually("requests of every kind", TIMEOUT, || {
            let counts = counts.iter().map(|count| count.load(Ordering::Relaxed));
            counts.enumerate().all(|(kind, count)| count >= goal(kind)).then_some(())
        });
    };
    let acknowledged: Vec<BTreeSet<u64>> = std::thread::scope(|scope| {
        let start = |(number, (name, kind)): (usize, &(&'static str, Kind))| {
            let (stop, count, name, kind) = (&stop, &counts[number], *name, *kind);
            scope.spawn(move || {
                let site = Site { client: Client::new(server), server, lease, stop };
                ask(&site, name, kind, count)
            })
        };
        let threads: Vec<_> = KINDS.iter().enumerate().map(start).collect();
        let end = SetAtEnd(&stop);
        all_past(&|_| ENOUGH);
        cluster.member_mut(leader).kill9();
        let before: Vec<u64> = counts.iter().map(|count| count.load(Ordering::Relaxed)).collect();
        all_past(&|kind| before[kind] + ENOUGH);
        drop(end);
        threads.into_iter().map(|thread| thread.join().expect("a kind of request")).collect()
    });
    cluster.member_mut(leader).restart();
    for member in cluster.members() {
        check(&member.connect(), &acknowledged);
    }
}

/// Sends requests of one kind until the test ends. Returns the numbers of the acknowledged
/// requests.
fn ask(site: &Site<'_>, name: &str, kind: Kind, count: &AtomicU64) -> BTreeSet<u64> {
    let mut acknowledged = BTreeSet::new();
    for number in 1.. {
        if site.stop.load(Ordering::Relaxed) {
            break;
        }
        let began = Instant::now();
        let response = kind(site, number);
        assert!(began.elapsed() < RESPONSE_TIMEOUT, "{name} {number}: {response:?}");
        match response {
            Ok(true) => {
                acknowledged.insert(number);
                count.fetch_add(1, Ordering::Relaxed);
            }
            Ok(false) => {}
            Err(text) => {
                assert!(EXPECTED_ERRORS.contains(&text.as_str()), "{name} {number}: {text}")
            }
        }
    }
    acknowledged
}

/// Checks that all acknowledged requests were executed, and none of them twice.
fn check(client: &Client, acknowledged: &[BTreeSet<u64>]) {
    let of = |name: &str| {
        let number = KINDS.iter().position(|(kind, _)| *kind == name).expect("a kind");
        &acknowledged[number]
    };
    for name in ["put", "txn"] {
        for number in of(name) {
            let reply = client.range(&with_key(&format!("{name}/{number}"))).expect("a range");
            let pair = typed::pair(reply.kvs.first().expect("an acknowledged key"));
            assert_eq!(pair.version, 1, "{name} {number}");
        }
    }
    for number in of("delete") {
        let reply = client.range(&with_key(&format!("delete/{number}"))).expect("a range");
        assert_eq!(reply.count, 0, "delete {number}");
    }
    let known = client.leases().expect("leases");
    assert!(of("grant").iter().all(|number| known.contains(&grant_id(*number))));
    assert!(of("revoke").iter().all(|number| !known.contains(&revoke_id(*number))));
}

fn text(failure: CallError) -> String {
    failure.message
}

fn put(site: &Site<'_>, number: u64) -> Result<bool, String> {
    site.client.try_put(format!("put/{number}"), "x").map(|_| true).map_err(text)
}

/// Puts a key in a transaction that succeeds only if the key does not exist. If the server executed
/// the request twice, the second execution would fail.
fn txn(site: &Site<'_>, number: u64) -> Result<bool, String> {
    let key = Bytes::from(format!("txn/{number}"));
    let put = PutRequest { key: key.clone(), ..PutRequest::default() };
    let request = TxnRequest {
        compare: vec![Compare { key, ..Compare::default() }],
        success: vec![RequestOp { request: Some(request_op::Request::RequestPut(put)) }],
        failure: Vec::new(),
    };
    let reply = site.client.txn(&request).map_err(text)?;
    assert!(reply.succeeded, "txn {number} was executed twice");
    Ok(true)
}

fn delete(site: &Site<'_>, number: u64) -> Result<bool, String> {
    let key = Bytes::from(format!("delete/{number}"));
    site.client.try_put(key.clone(), "x").map_err(text)?;
    let request = DeleteRangeRequest { key, ..DeleteRangeRequest::default() };
    let reply = site.client.delete(&request).map_err(text)?;
    assert_eq!(reply.deleted, 1, "delete {number}");
    Ok(true)
}

fn range(site: &Site<'_>, _: u64) -> Result<bool, String> {
    site.client.range(&with_key("put/1")).map(|reply| reply.count == 1).map_err(text)
}

fn compact(site: &Site<'_>, _: u64) -> Result<bool, String> {
    let reply = site.client.range(&with_key("put/1")).map_err(text)?;
    match site.client.compact(typed::revision(&reply.header)) {
        Ok(()) => Ok(true),
        Err(failure) if failure.message.ends_with("has been compacted") => Ok(false),
        Err(failure) => Err(text(failure)),
    }
}

fn grant_id(number: u64) -> i64 {
    i64::try_from(number).expect("few") + 1_000_000
}

fn revoke_id(number: u64) -> i64 {
    i64::try_from(number).expect("few") + 2_000_000
}

fn grant_as(site: &Site<'_>, id: i64) -> Result<(), String> {
    let reply = site.client.grant_with_id(id, 600).map_err(text)?;
    assert_eq!((reply.id, reply.ttl), (id, 600));
    Ok(())
}

fn grant(site: &Site<'_>, number: u64) -> Result<bool, String> {
    grant_as(site, grant_id(number)).map(|()| true)
}

fn revoke(site: &Site<'_>, number: u64) -> Result<bool, String> {
    let id = revoke_id(number);
    grant_as(site, id)?;
    site.client.revoke(id).map_err(text)?;
    Ok(true)
}

fn keep_alive(site: &Site<'_>, _: u64) -> Result<bool, String> {
    let mut stream = site.client.stream(typed::KEEP_ALIVE, &[]);
    stream.send(&LeaseKeepAliveRequest { id: site.lease });
    match stream.receive(RESPONSE_TIMEOUT) {
        Received::Message(bytes) => {
            let reply = LeaseKeepAliveResponse::decode(bytes).expect("a response");
            assert_eq!(reply.ttl, 600);
            Ok(true)
        }
        Received::End(Err(failure)) => Err(text(failure)),
        other => panic!("a renewal without a response: {other:?}"),
    }
}

fn time_to_live(site: &Site<'_>, _: u64) -> Result<bool, String> {
    let reply = site.client.time_to_live(site.lease).map_err(text)?;
    assert_eq!(reply.granted_ttl, 600);
    Ok(true)
}

fn leases(site: &Site<'_>, _: u64) -> Result<bool, String> {
    site.client.leases().map(|known| known.contains(&site.lease)).map_err(text)
}

/// Checks the response to a v2 request. Returns an error if it is a v2 error with code 300. Any
/// other response must have the HTTP status `status`.
fn v2_reply(reply: std::io::Result<http::Response>, status: u16) -> Result<bool, String> {
    let reply = reply.expect("a response");
    if reply.status == status {
        return Ok(true);
    }
    assert_eq!(reply.status, 500, "{}", reply.body);
    assert!(reply.body.starts_with("{\"errorCode\":300,"), "{}", reply.body);
    let cause = reply.body.split("\"cause\":\"").nth(1).and_then(|rest| rest.split('"').next());
    Err(cause.expect("a cause").to_owned())
}

fn v2_set(site: &Site<'_>, number: u64) -> Result<bool, String> {
    v2_reply(http::form(site.server, "PUT", &format!("/v2/keys/set/{number}"), "value=x"), 201)
}

fn v2_post(site: &Site<'_>, _: u64) -> Result<bool, String> {
    v2_reply(http::form(site.server, "POST", "/v2/keys/queue", "value=x"), 201)
}

fn v2_quorum(site: &Site<'_>, _: u64) -> Result<bool, String> {
    v2_reply(http::get(site.server, "/v2/keys/?quorum=true"), 200)
}
