//! Tests responses that the server sends before it has received the whole request, and clients that
//! use another protocol.

use std::io::{Read, Write};
use std::time::{Duration, Instant};

use e2e::{HttpConnection, Program, Sandbox, http};

use super::start_proxy;

/// Maximum time for a response to an incomplete request. If the server waited for the rest of the
/// request, it would take much longer.
const AT_ONCE: Duration = Duration::from_secs(5);

#[test]
fn an_early_response_reaches_a_client_that_is_still_sending() {
    let sandbox = Sandbox::new("raw-early");
    let member = sandbox.member_with_v2(Program::Ours, "a").start();
    for server in [member.client(), start_proxy(&sandbox, &member).client()] {
        for (line, status) in [("POST /nosuch", 404), ("PATCH /v2/keys/a", 405)] {
            // After an early response, the server still reads a body of this size, so that the
            // connection can be used again.
            let mut connection = HttpConnection::open(server).expect("connect");
            for _ in 0..3 {
                let head = format!("{line} HTTP/1.1\r\nHost: m\r\nContent-Length: 200000\r\n\r\n");
                connection.send(head.as_bytes()).expect("send");
                connection.send(&[b'x'; 200_000]).expect("send");
                assert_eq!(connection.response().expect("a response").status, status, "{line}");
            }
        }
    }
    // The request body announced here is longer than what the server reads after an early response.
    // The client gets the response, and then the server closes the connection.
    let mut connection = HttpConnection::open(member.client()).expect("connect");
    connection
        .send(b"POST /nosuch HTTP/1.1\r\nHost: m\r\nContent-Length: 300000\r\n\r\n")
        .expect("send");
    connection.send(&[b'x'; 290_000]).expect("send");
    assert_eq!(connection.response().expect("a response").status, 404);
}

#[test]
fn a_tls_handshake_on_a_plain_port_fails_immediately() {
    let sandbox = Sandbox::new("raw-handshake");
    let member = sandbox.member_with_v2(Program::Ours, "a").start();
    for server in [member.client(), start_proxy(&sandbox, &member).client()] {
        let mut stream = http::connect(server).expect("connect");
        let began = Instant::now();
        // These 512 bytes look like the start of a TLS connection. They contain no line feed, so
        // they do not complete a line of an HTTP request.
        let hello = [&b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"[..], &[0xaa; 506]].concat();
        stream.write_all(&hello).expect("write");
        let mut response = Vec::new();
        stream.read_to_end(&mut response).expect("an end");
        assert_eq!(response, b"");
        assert!(began.elapsed() < AT_ONCE, "{:?}", began.elapsed());
    }
}
