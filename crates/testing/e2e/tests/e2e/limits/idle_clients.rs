//! A client that stays connected keeps no buffer as large as its largest message.

use e2e::v3::typed::events;
use e2e::{Client, Cluster, HttpConnection, Program, Proxy};

const CLIENTS: u64 = 150;
const VALUE_BYTES: usize = 500_000;
/// Far below the value's size, and far above what the allocator keeps for later.
const KEPT_MAX_BYTES: u64 = 150_000;

/// Asserts that the clients which `connect` returns keep little of the memory of `resident_bytes`.
#[track_caller]
fn assert_little_is_kept<T>(resident_bytes: impl Fn() -> u64, connect: impl FnMut(u64) -> T) {
    let before = resident_bytes();
    let _clients: Vec<_> = (0..CLIENTS).map(connect).collect();
    let kept = resident_bytes().saturating_sub(before) / CLIENTS;
    println!("{kept} bytes per client");
    assert!(kept < KEPT_MAX_BYTES, "{kept} bytes per client");
}

#[test]
fn an_http_connection_keeps_little_after_a_large_request() {
    let cluster = Cluster::start("idle-http", Program::Ours, 1);
    let member = cluster.member(0);

    // The index is invalid, so that the store does not grow.
    let body = format!("prevIndex=x&value={}", "v".repeat(VALUE_BYTES));
    let request = format!(
        "PUT /v2/keys/k HTTP/1.1\r\nHost: m\r\nContent-Type: application/x-www-form-urlencoded\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len(),
    );
    assert_little_is_kept(
        || member.resident_bytes(),
        |_| {
            let mut connection = HttpConnection::open(member.client()).expect("connect");
            connection.send(request.as_bytes()).expect("send");
            assert_eq!(connection.response().expect("a response").status, 400);
            connection
        },
    );
}

#[test]
fn a_watch_in_the_proxy_keeps_little_after_a_large_event() {
    let cluster = Cluster::start("idle-watches", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    let client = Client::new(proxy.address);
    let revision = cluster.connect(0).put("k", vec![b'v'; VALUE_BYTES]);

    assert_little_is_kept(
        || proxy.process.resident_bytes(),
        |number| {
            let mut watch = client.watch("k", format!("l{number}"), revision);
            assert_eq!(events(&mut watch).len(), 1);
            watch
        },
    );
}
