//! Tests that renewals are confirmed while one entry applies for longer than their TTL, and other
//! requests of all kinds wait for it. Such an entry is expensive, so all holders share one.

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use e2e::v3::Received;
use e2e::v3::json::{Responses, number};
use e2e::{Client, Cluster, Program, SetAtEnd, TIMEOUT, eventually, http};
use parking_lot::Mutex;
use prost::Message as _;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use serde_json::json;

use super::idle_until;

const TTL: Duration = Duration::from_secs(3);
const RENEWAL_INTERVAL: Duration = Duration::from_millis(200);
/// Time from sending the transaction until sending the requests that wait for it.
const HEAD_START: Duration = Duration::from_secs(1);
/// An entry that is quicker than this proves nothing, so a longer one follows.
const ENTRY_TIME_MIN: Duration = Duration::from_secs(5);
const ENTRY_TIME_TARGET: Duration = Duration::from_secs(7);
const KEYS: usize = 10_000;
/// Connections per kind of waiting request: enough to occupy every thread that serves clients.
const CONNECTIONS: usize = 8;
const SETTINGS: [(&str, &str); 3] =
    [("max-txn-ops", "100000"), ("election-timeout", "2000"), ("unsafe-no-fsync", "true")];

const GET: (&str, &str) = ("kv/range", r#"{"key":`ann/k`}"#);
const LOCAL_GET: (&str, &str) = ("kv/range", r#"{"key":`ann/k`,"serializable":true}"#);
const WATCH: (&str, &str) = ("watch", r#"{"create_request":{"key":`ann/k`}}"#);
const GRPC_REQUESTS: &[(&str, &str)] = &[
    GET,
    LOCAL_GET,
    WATCH,
    ("kv/put", r#"{"key":`ann/k`}"#),
    ("kv/deleterange", r#"{"key":`ann/k`}"#),
    ("kv/txn", r#"{"success":[{"request_range":{"key":`ann/k`,"serializable":true}}]}"#),
    ("kv/txn", r#"{"success":[{"request_put":{"key":`ann/k`}}]}"#),
    ("lease/grant", r#"{"TTL":60}"#),
    ("lease/revoke", r#"{"ID":1}"#),
    ("lease/keepalive", r#"{"ID":1}"#),
    ("lease/timetolive", r#"{"ID":1,"keys":true}"#),
    ("lease/leases", "{}"),
    ("maintenance/status", "{}"),
    ("maintenance/alarm", "{}"),
    ("cluster/member/list", "{}"),
    ("auth/status", "{}"),
    ("auth/authenticate", r#"{"name":"ann","password":"ann-password"}"#),
    ("election/leader", r#"{"name":`ann/election`}"#),
];
const GATEWAY_REQUESTS: &[(&str, &str)] = &[LOCAL_GET, WATCH];
const HTTP_PATHS: &[&str] = &["/metrics", "/health", "/version", "/v2/keys/k", "/v2/members"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Auth {
    Off,
    On,
}

/// The value is the member's distance from the leader in the list of members.
#[derive(Clone, Copy, Debug)]
enum Role {
    Leader = 0,
    Follower = 1,
}

/// The connection on which a holder renews.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Connection {
    Dedicated,
    SharedWithRequests,
    NewForEachRenewal,
}

#[test]
fn renewals_continue_during_a_slow_apply_without_auth() {
    check(Program::Ours, Auth::Off, &[Role::Leader, Role::Follower]);
}

#[test]
fn renewals_continue_during_a_slow_apply_with_auth() {
    check(Program::Ours, Auth::On, &[Role::Leader, Role::Follower]);
}

/// Go's leader waits for apply before it handles a forwarded renewal.
#[test]
fn renewals_continue_at_the_leader_during_a_slow_apply_on_go() {
    check(Program::GoEtcd37, Auth::Off, &[Role::Leader]);
}

fn check(program: Program, auth: Auth, roles: &[Role]) {
    // Each cluster keeps three threads busy, so several at once would starve other tests.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    let cluster = Cluster::with_options("leases-long-entries", &[program; 3], &SETTINGS);
    let leader = cluster.wait_leader(TIMEOUT);
    let mut writer = cluster.connect(leader);
    // The values are not in key order, so that sorting takes time.
    let put = |n| format!(r#"{{"request_put":{{"key":`ann/{n}`,"value":`{}`}}}}"#, n * 7919 % KEYS);
    for puts in Vec::from_iter((0..KEYS).map(put)).chunks(500) {
        writer.ok("kv/txn", format!(r#"{{"success":[{}]}}"#, puts.join(",")));
    }
    if auth == Auth::On {
        writer.add_user("ann");
        writer = writer.enable_auth().login("ann");
    }
    let target = |role: &Role| {
        let server = cluster.member((leader + *role as usize) % 3).client();
        let connect = |_| Client::new(server).with_token(writer.token.as_deref());
        Target { role: *role, server, clients: (0..CONNECTIONS).map(connect).collect() }
    };
    let targets: Vec<_> = roles.iter().map(target).collect();
    // The speed of the binary and the machine decides how many ranges are needed.
    let mut ranges = 1;
    let mut took = Duration::ZERO;
    while took < ENTRY_TIME_TARGET / 16 {
        ranges *= 2;
        took = apply_entry(&writer, ranges);
    }
    loop {
        ranges = (ranges * ENTRY_TIME_TARGET.as_millis()).div_ceil(took.as_millis());
        took = renew_during(&targets, || apply_entry(&writer, ranges));
        println!("{ranges} ranges took {took:.1?}");
        if took >= ENTRY_TIME_MIN {
            break;
        }
    }
}

/// Returns the time until a transaction with a put and this many sorted ranges was applied.
fn apply_entry(writer: &Client, ranges: u128) -> Duration {
    let range = r#"{"request_range":{"key":`ann/`,"range_end":`ann0`,"limit":1,
        "sort_order":"DESCEND","sort_target":"VALUE"}},"#;
    let ranges = range.repeat(ranges.try_into().expect("a small number"));
    let request = format!(r#"{{"success":[{ranges}{{"request_put":{{"key":`ann/k`}}}}]}}"#);
    let mut call = writer.open("kv/txn", request);
    let sent = Instant::now();
    let response = call.next();
    if let Some(error) = response["message"].as_str() {
        assert!(error.contains("timed out"), "{error}");
        wait_applied(writer);
    }
    sent.elapsed()
}

fn wait_applied(client: &Client) {
    eventually("a linearizable get", TIMEOUT, || client.call(GET.0, GET.1).get("header").map(drop));
}

/// Asserts that all holders keep their leases during `entry`, and returns its result.
fn renew_during(targets: &[Target], entry: impl FnOnce() -> Duration) -> Duration {
    use Connection::{Dedicated, NewForEachRenewal, SharedWithRequests};
    let catch_up = || targets.iter().for_each(|target| wait_applied(&target.clients[0]));
    catch_up();
    let is_over = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let end = SetAtEnd(is_over);
        let mut holders = Vec::new();
        for target in targets {
            for connection in [Dedicated, SharedWithRequests, NewForEachRenewal] {
                let id = target.grant();
                holders.push(scope.spawn(move || {
                    let held = target.hold(id, connection, is_over);
                    held.err().map(|error| format!("{:?}, {connection:?}: {error}", target.role))
                }));
            }
        }
        let requests = scope.spawn(|| {
            idle_until(Instant::now() + HEAD_START);
            Vec::from_iter(targets.iter().map(Target::send_requests))
        });
        let took = entry();
        catch_up();
        let _requests = requests.join().expect("the requests were sent");
        drop(end);
        let lost =
            Vec::from_iter(holders.into_iter().filter_map(|it| it.join().expect("no panic")));
        assert!(lost.is_empty(), "during an entry of {took:.1?}: {lost:#?}");
        took
    })
}

/// A member, and the connections for the requests that wait there.
struct Target {
    role: Role,
    server: SocketAddr,
    clients: Vec<Client>,
}

impl Target {
    /// Grants a lease with a key, so that renewing it needs a permission.
    fn grant(&self) -> i64 {
        let id = number(&self.clients[0].ok("lease/grant", json!({"TTL": TTL.as_secs()}))["ID"]);
        self.clients[0].ok("kv/put", format!(r#"{{"key":`ann/{id}`,"lease":"{id}"}}"#));
        id.cast_signed()
    }

    /// Renews a lease until `is_over`, and once afterwards. Like a client, it gives up after a TTL.
    fn hold(&self, id: i64, connection: Connection, is_over: &AtomicBool) -> Result<(), String> {
        let shared = &self.clients[0];
        let open = || {
            let client = match connection {
                Connection::SharedWithRequests => shared.clone(),
                _ => Client::new(self.server).with_token(shared.token.as_deref()),
            };
            client.stream("/etcdserverpb.Lease/LeaseKeepAlive", &[])
        };
        let mut stream = open();
        loop {
            let is_last = is_over.load(Ordering::Relaxed);
            let sent = Instant::now();
            stream.send(&LeaseKeepAliveRequest { id });
            let renewed = match stream.receive(TTL) {
                Received::Message(bytes) => LeaseKeepAliveResponse::decode(bytes),
                other => return Err(format!("{other:?}")),
            };
            if renewed.expect("a response").ttl <= 0 {
                return Err("the lease has expired".to_owned());
            }
            if is_last {
                return Ok(());
            }
            idle_until(sent + RENEWAL_INTERVAL);
            if connection == Connection::NewForEachRenewal {
                stream = open();
            }
        }
    }

    /// Sends all kinds of requests. Dropping the result cancels them.
    fn send_requests(&self) -> (Vec<Responses>, Vec<TcpStream>) {
        let mut calls = Vec::new();
        let mut sockets = Vec::new();
        for client in &self.clients {
            let gateway = client.through_gateway(true);
            calls.extend(GRPC_REQUESTS.iter().map(|(name, body)| client.open(name, body)));
            calls.extend(GATEWAY_REQUESTS.iter().map(|(name, body)| gateway.open(name, body)));
            for path in HTTP_PATHS {
                let mut socket = http::connect(self.server).expect("connect");
                write!(socket, "GET {path} HTTP/1.1\r\nHost: test\r\n\r\n").expect("send");
                sockets.push(socket);
            }
        }
        (calls, sockets)
    }
}
