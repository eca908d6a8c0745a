//! Tests form bodies of v2 requests that are large, malformed, slow or incomplete.
//!
//! Invariants: the server does not execute an incomplete request. While it waits for the rest of a
//!             request, it still responds to other clients.
//! Source:     etcd 3.4's v2 API; `V2_FORM_MAX_BYTES`.

use std::io::{self, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use e2e::logs::assert_no_panic;
use e2e::{Acknowledged, Exit, Sandbox, eventually, http, metrics, v2};

/// Maximum size of a form body in bytes.
const FORM_MAX_BYTES: usize = 10 * 1024 * 1024;
/// Number of concurrent forms that are too large, and the maximum memory for these forms. The
/// server holds each form in memory once, and a second time while it refuses the request.
const LARGE: usize = 8;
const LARGE_GROWTH_BYTES: u64 = (LARGE as u64) * 2 * (FORM_MAX_BYTES as u64 + 1);
/// Number of slow clients, and number of chunks in which each of them sends its form. Between two
/// chunks, the server must respond to another client.
const SLOW: usize = 50;
const PIECES: usize = 20;
/// Maximum time for a request of another client while slow clients send their forms.
const BESIDE: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(30);

/// Sends the headers of a PUT request whose form body will have this length.
fn begin(server: SocketAddr, key: &str, length: usize) -> io::Result<TcpStream> {
    let mut stream = http::connect(server)?;
    let head = format!(
        "PUT /v2/keys/{key} HTTP/1.1\r\nHost: {server}\r\nConnection: close\r\n\
         Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {length}\r\n\r\n"
    );
    stream.write_all(head.as_bytes())?;
    Ok(stream)
}

#[test]
fn forms_beyond_ten_mebibytes_are_refused() {
    let sandbox = Sandbox::new("v2-large");
    let etcd = sandbox.single("v").start();
    let server = etcd.client();
    let before = etcd.resident_bytes();
    let body = format!("value={}", "v".repeat(FORM_MAX_BYTES + 1 - "value=".len()));
    std::thread::scope(|scope| {
        for number in 0..LARGE {
            let body = &body;
            scope.spawn(move || {
                let path = format!("/v2/keys/large/{number}");
                let reply = http::form(server, "PUT", &path, body).expect("a reply");
                let text = "\"errorCode\":210,\"message\":\"Invalid POST form\",\
                            \"cause\":\"http: POST too large\",\"index\":0";
                assert!(reply.status == 400 && reply.body.contains(text), "{reply:?}");
            });
        }
    });
    let grown = etcd.resident_bytes().saturating_sub(before);
    println!("{LARGE} forms of 10 MiB + 1: {grown} bytes more");
    assert!(grown < LARGE_GROWTH_BYTES, "{grown} bytes more");
    assert!(!v2::exists(server, "large"));
    let reply = http::form(server, "PUT", "/v2/keys/fits", &body[..FORM_MAX_BYTES]);
    let reply = reply.expect("a reply");
    assert_eq!((reply.status, reply.body.len() > FORM_MAX_BYTES - 6), (201, true));
    let mut acknowledged = Acknowledged::default();
    acknowledged.write_some(server, "after", 2);
    acknowledged.assert_all_on(server);
    assert_no_panic(&etcd.log());
}

#[test]
fn forms_with_malformed_escapes_have_specific_errors() {
    let sandbox = Sandbox::new("v2-escapes");
    let etcd = sandbox.single("v").start();
    let server = etcd.client();
    let cases = [
        ("value=%zz", "invalid URL escape \\\"%zz\\\""),
        ("value=%", "invalid URL escape \\\"%\\\""),
        ("value=x%4", "invalid URL escape \\\"%4\\\""),
        ("value=x&%gg=y", "invalid URL escape \\\"%gg\\\""),
        ("value=%\u{fc}\u{fc}", "invalid URL escape"),
        ("value=x;ttl=5", "invalid semicolon separator in query"),
    ];
    for (body, cause) in cases {
        for method in ["PUT", "POST"] {
            let reply = http::form(server, method, "/v2/keys/broken", body).expect("a reply");
            let is_named = reply.body.contains("\"errorCode\":210") && reply.body.contains(cause);
            assert!(reply.status == 400 && is_named, "{method} {body}: {reply:?}");
        }
    }
    assert!(!v2::exists(server, "broken"));
    assert_no_panic(&etcd.log());
}

#[test]
fn slow_bodies_are_accepted_and_do_not_delay_other_clients() {
    let sandbox = Sandbox::new("v2-slow");
    let etcd = sandbox.single("v").start();
    let server = etcd.client();
    let length = "value=".len() + PIECES;
    let mut slow: Vec<TcpStream> = (0..SLOW)
        .map(|number| {
            let mut stream = begin(server, &format!("slow/{number}"), length).expect("connect");
            stream.write_all(b"value=").expect("send");
            stream
        })
        .collect();
    let mut acknowledged = Acknowledged::default();
    for chunk in 0..PIECES {
        for stream in &mut slow {
            stream.write_all(b"v").expect("the server still waits");
        }
        let begun = Instant::now();
        acknowledged.write_some(server, &format!("beside-{chunk}"), 1);
        assert!(begun.elapsed() < BESIDE, "{:?} beside slow bodies", begun.elapsed());
    }
    for mut stream in slow {
        let reply = http::read_response(&mut stream).expect("a reply");
        assert_eq!(reply.status, 201, "{reply:?}");
        assert!(reply.body.contains(&"v".repeat(PIECES)), "{reply:?}");
    }
    acknowledged.assert_all_on(server);
    assert_no_panic(&etcd.log());
}

/// Closes the sending side of the connection directly after a request. Returns the status of the
/// response.
fn last_status(stream: &mut TcpStream) -> u16 {
    stream.shutdown(Shutdown::Write).expect("half-close");
    http::read_response(stream).expect("a response").status
}

#[test]
fn half_closed_connections_cause_no_partial_writes_or_leaked_watchers() {
    let sandbox = Sandbox::new("v2-half");
    let mut etcd = sandbox.single("v").start();
    let server = etcd.client();
    // The server must not execute an incomplete request, and must close its connection.
    for number in 0..SLOW {
        let mut stream = begin(server, &format!("cut/{number}"), 100).expect("connect");
        stream.write_all(b"value=half").expect("send");
        stream.shutdown(Shutdown::Write).expect("half-close");
        if let Ok(reply) = http::read_response(&mut stream) {
            assert_eq!(reply.status, 400, "{reply:?}");
        }
    }
    assert!(!v2::exists(server, "cut"));
    // The clients have closed their sending sides, but their requests are complete. So the server
    // must execute and answer these requests.
    for number in 0..SLOW {
        let key = format!("whole/{number}");
        let mut stream = begin(server, &key, "value=whole".len()).expect("connect");
        stream.write_all(b"value=whole").expect("send");
        assert_eq!(last_status(&mut stream), 201, "{key}");
        for path in [
            &*format!("/v2/keys/{key}"),
            &format!("/v2/keys/{key}?quorum=true"),
            "/health",
            "/version",
        ] {
            let mut stream = http::connect(server).expect("connect");
            let head = format!("GET {path} HTTP/1.1\r\nHost: {server}\r\n\r\n");
            stream.write_all(head.as_bytes()).expect("send");
            assert_eq!(last_status(&mut stream), 200, "{path}");
        }
    }
    // If the client of a long-poll has closed its sending side, the response must still end, with
    // or without an event.
    let polls: Vec<TcpStream> = (0..SLOW)
        .map(|_| {
            let mut stream = http::connect(server).expect("connect");
            let head = format!("GET /v2/keys/poll?wait=true HTTP/1.1\r\nHost: {server}\r\n\r\n");
            stream.write_all(head.as_bytes()).expect("send");
            stream.shutdown(Shutdown::Write).expect("half-close");
            stream
        })
        .collect();
    let mut acknowledged = Acknowledged::default();
    acknowledged.write_some(server, "beside", 5);
    assert!(
        matches!(http::form(server, "PUT", "/v2/keys/poll", "value=v"), Ok(reply) if reply.status == 201)
    );
    eventually("the watchers to be gone", TIMEOUT, || {
        let text = metrics::page(server);
        text.lines().any(|line| line == "etcd_debugging_store_watchers 0").then_some(())
    });
    drop(polls);
    acknowledged.assert_all_on(server);
    assert_eq!(etcd.terminate(), Exit::Signal(15));
    assert_no_panic(&etcd.log());
}
