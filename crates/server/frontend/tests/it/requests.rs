//! Tests of requests whose client pauses or stops half-way, and of requests that the server handles
//! before they are complete.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::{Body, Frame};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::member::Setup;
use crate::v2::{QUIET, TIMEOUT, put, read_until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_connection_stays_open_but_incomplete_headers_time_out() {
    let mut setup = Setup::new();
    setup.limits.start_timeout = QUIET / 4;
    let member = setup.start().await;
    let mut stream = member.connect();
    for _ in 0..2 {
        let early = tokio::time::timeout(QUIET, stream.read_u8()).await;
        assert!(early.is_err(), "{early:?} before there was a request");
        stream.write_all(b"GET /v2/keys HTTP/1.1\r\nHost: m\r\n\r\n").await.unwrap();
        let reply = read_until(&mut stream, "}\n").await;
        assert!(reply.starts_with("HTTP/1.1 200 OK"), "{reply}");
    }
    // Once a client has started a request, it must complete the request head in time.
    stream.write_all(b"GET /v2/keys HTTP/1.1\r\nHo").await.unwrap();
    let ended = tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut Vec::new())).await;
    ended.expect("the connection ends").unwrap();
}

/// Encodes an HTTP/2 frame on stream 1.
fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).unwrap();
    let stream = u8::from(kind < 3);
    [&[0, 0, length, kind, flags, 0, 0, 0, stream], payload].concat()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responding_before_the_request_ends_does_not_reset_the_http2_stream() {
    const PING: u8 = 6;
    const ACK: u8 = 1;
    let member = Setup::new().start().await;
    // The server can handle both requests early: one has an unknown path, the other a method that
    // the keys API does not support.
    for (method, path) in [(&b"\x83"[..], "/nosuch"), (b"\x02\x05PATCH", "/v2/keys/a")] {
        let mut stream = member.connect();
        let path = [&[4, u8::try_from(path.len()).unwrap()], path.as_bytes()].concat();
        let opening = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &frame(4, 0, b"")[..]].concat();
        let head = frame(1, 4, &[method, b"\x86", &path].concat());
        stream.write_all(&[opening, head].concat()).await.unwrap();
        let mut kinds = Vec::new();
        let mut has_response = false;
        loop {
            let mut head = [0; 9];
            let read = tokio::time::timeout(TIMEOUT, stream.read_exact(&mut head)).await;
            read.expect("a frame").unwrap();
            let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
            stream.read_exact(&mut vec![0; length as usize]).await.unwrap();
            let [.., kind, flags, _, _, _, id] = head;
            kinds.push(kind);
            // The client sends the rest of its request only after the response is complete.
            if id == 1 && flags & 1 != 0 && !has_response {
                has_response = true;
                let body = [frame(0, 0, b"x="), frame(0, 1, b"y"), frame(PING, 0, &[7; 8])];
                stream.write_all(&body.concat()).await.unwrap();
            }
            if kind == PING && flags == ACK {
                break;
            }
        }
        assert!(has_response && !kinds.contains(&3), "reset: frames {kinds:?}");
    }
}

/// A test body that delivers one chunk, and then nothing more or an error.
struct IncompleteBody {
    part: Option<Bytes>,
    is_broken: bool,
}

impl Body for IncompleteBody {
    type Data = Bytes;
    type Error = std::io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, std::io::Error>>> {
        match (self.part.take(), self.is_broken) {
            (Some(part), _) => Poll::Ready(Some(Ok(Frame::data(part)))),
            (None, true) => Poll::Ready(Some(Err(std::io::ErrorKind::BrokenPipe.into()))),
            (None, false) => Poll::Pending,
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_http2_write_with_an_incomplete_body_changes_no_key() {
    let member = Setup::new().start().await;
    put(&member, "k", "old").await;
    let read = async || {
        let mut stream = member.connect();
        stream.write_all(b"GET /v2/keys/k HTTP/1.1\r\nHost: m\r\n\r\n").await.unwrap();
        let reply = read_until(&mut stream, "}\n").await;
        reply.split_once("\r\n\r\n").expect("a body").1.to_owned()
    };
    let before = read().await;
    for (kind, is_broken) in [
        ("application/x-www-form-urlencoded", true),
        ("application/x-www-form-urlencoded", false),
        ("application/json", true),
        ("application/json", false),
    ] {
        for method in ["PUT", "POST", "DELETE"] {
            let stream = TokioIo::new(member.connect());
            let (mut sender, connection) =
                http2::handshake(TokioExecutor::new(), stream).await.unwrap();
            let driver = tokio::spawn(connection);
            let body = IncompleteBody { part: Some(Bytes::from_static(b"value=ne")), is_broken };
            let request = http::Request::builder().method(method).uri("http://m/v2/keys/k");
            let request = request.header("content-type", kind).body(body).unwrap();
            let response = tokio::time::timeout(QUIET, sender.send_request(request)).await;
            assert!(!matches!(response, Ok(Ok(_))), "{method} {kind}: {response:?}");
            // This closes the connection without a GOAWAY frame.
            driver.abort();
        }
    }
    // This write is applied after any write that the incomplete requests may have caused.
    put(&member, "last", "1").await;
    assert_eq!(read().await, before);
}
