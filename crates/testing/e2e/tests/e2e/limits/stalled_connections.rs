//! Tests connections on which clients send nothing, or only a part of a request.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use e2e::logs::assert_no_panic;
use e2e::{Acknowledged, Sandbox, h2, http, until};

/// Number of connections for each kind of incomplete request.
const OF_EACH: usize = 40;
/// Maximum time until the server closes a connection with an incomplete request. The server gives a
/// client 10 s to complete a request or a handshake.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

#[test]
fn incomplete_requests_do_not_delay_other_clients_and_are_closed() {
    let sandbox = Sandbox::new("half-open");
    let etcd = sandbox.single("h").start();
    let silent = hold(etcd.client(), &[b""]);
    let chunks: [&[u8]; 4] = [
        &h2::PREFACE[..10],
        &h2::PREFACE[..h2::PREFACE.len() - 1],
        b"GET /health HT",
        b"PUT /v2/keys/x HTTP/1.1\r\nHost: a\r\nContent-Le",
    ];
    let held = hold(etcd.client(), &chunks);
    let mut acknowledged = Acknowledged::default();
    acknowledged.write_some(etcd.client(), "beside", 20);
    acknowledged.assert_all_on(etcd.client());
    for (chunk, mut stream) in held {
        let closed = until(CLOSE_TIMEOUT, || is_closed(&mut stream).then_some(()));
        assert!(closed.is_some(), "still open after {:?}", String::from_utf8_lossy(chunk));
    }
    // The server may leave a connection open if the client has sent nothing on it.
    assert!(!silent.into_iter().any(|(_, mut stream)| is_closed(&mut stream)));
    acknowledged.write_some(etcd.client(), "after", 2);
    assert_no_panic(&etcd.log());
}

#[test]
fn stalled_request_bodies_do_not_delay_other_clients() {
    let sandbox = Sandbox::new("half-sent");
    let mut etcd = sandbox.single("h").start();
    let headers =
        h2::frame(h2::HEADERS, h2::END_HEADERS, 1, &h2::call_headers("/etcdserverpb.KV/Put"));
    let half_message = [&headers[..], &h2::frame(h2::DATA, 0, 1, &h2::message(&[0; 64])[..20])];
    let settings = h2::frame(h2::SETTINGS, 0, 0, &[]);
    let half_call = [h2::PREFACE, &settings, &half_message.concat()].concat();
    let half_frame = [h2::PREFACE, &settings[..5]].concat();
    let chunks: [&[u8]; 4] = [
        b"PUT /v2/keys/x HTTP/1.1\r\nHost: a\r\nContent-Type: application/x-www-form-urlencoded\r\n\
          Content-Length: 100\r\n\r\nvalue=",
        h2::PREFACE,
        &half_frame,
        &half_call,
    ];
    let held = hold(etcd.client(), &chunks);
    let mut acknowledged = Acknowledged::default();
    acknowledged.write_some(etcd.client(), "beside", 20);
    acknowledged.assert_all_on(etcd.client());
    assert_eq!(http::get(etcd.client(), "/v2/keys/x").expect("GET").status, 404);
    // Idle connections must not delay the shutdown of the server either.
    assert_eq!(etcd.terminate(), e2e::Exit::Signal(15));
    drop(held);
    assert_no_panic(&etcd.log());
}

#[test]
fn incomplete_peer_requests_do_not_delay_other_clients() {
    let sandbox = Sandbox::new("half-open-peer");
    let mut etcd = sandbox.single("h").start();
    let chunks: [&[u8]; 3] = [
        b"",
        b"POST /raft HTTP/1.1\r\nHost: a\r\n",
        b"POST /raft HTTP/1.1\r\nHost: a\r\nContent-Length: 1000\r\n\r\nabc",
    ];
    let held = hold(etcd.peer(), &chunks);
    assert_eq!(http::get(etcd.peer(), "/version").expect("GET /version").status, 200);
    assert_eq!(etcd.terminate(), e2e::Exit::Signal(15));
    drop(held);
    assert_no_panic(&etcd.log());
}

fn hold<'a>(server: std::net::SocketAddr, chunks: &[&'a [u8]]) -> Vec<(&'a [u8], TcpStream)> {
    let mut held = Vec::new();
    for chunk in chunks {
        for _ in 0..OF_EACH {
            let mut stream = http::connect(server).expect("connect");
            stream.write_all(chunk).expect("send");
            stream.set_read_timeout(Some(Duration::from_millis(1))).expect("set time-out");
            held.push((*chunk, stream));
        }
    }
    held
}

/// Whether the server has closed the connection. Data that the server sent before that is ignored.
fn is_closed(stream: &mut TcpStream) -> bool {
    let mut bytes = [0; 1024];
    loop {
        match stream.read(&mut bytes) {
            Ok(0) => return true,
            Ok(_) => {}
            Err(error) => {
                use std::io::ErrorKind::{TimedOut, WouldBlock};
                return !matches!(error.kind(), TimedOut | WouldBlock);
            }
        }
    }
}
