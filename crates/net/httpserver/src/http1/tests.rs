use std::convert::Infallible;
use std::sync::Arc;

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};

use super::*;
use crate::{ClientStream, ConnectionSlots, Input};

const HEAD_TIME: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(20);

/// The method, target and body of each request that hyper has received.
type Seen = Arc<Mutex<Vec<(String, String, Vec<u8>)>>>;

fn serve(slot: ConnectionSlot) -> (DuplexStream, Seen) {
    let (ours, theirs) = tokio::io::duplex(1 << 20);
    let input = Input::http1(Vec::new(), slot, HEAD_TIME);
    let request_hook = input.request_hook();
    (ours, serve_on(ClientStream::new(input, theirs), request_hook))
}

/// Runs a hyper server on a stream; returns the list of requests that hyper receives.
fn serve_on<S>(stream: S, request_hook: RequestHook) -> Seen
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let seen = Seen::default();
    let told = Arc::clone(&seen);
    let service = service_fn(move |mut request: Request<Incoming>| {
        request_hook.receive(&mut request);
        let seen = Arc::clone(&told);
        async move {
            let (parts, body) = request.into_parts();
            let body = body.collect().await.map(|body| body.to_bytes().to_vec());
            let (method, target) = (parts.method.to_string(), parts.uri.to_string());
            seen.lock().push((method, target, body.unwrap_or_default()));
            Ok::<_, Infallible>(Response::new(Full::new(Bytes::from_static(b"x"))))
        }
    });
    let mut builder = hyper::server::conn::http1::Builder::new();
    builder.half_close(true);
    tokio::spawn(async move { builder.serve_connection(TokioIo::new(stream), service).await });
    seen
}

#[derive(Clone, Debug)]
struct Sent {
    target: Vec<u8>,
    body: Vec<u8>,
    /// Size of the chunks in which the request body is sent, or 0 if the body is not chunked.
    chunk: usize,
}

impl Sent {
    fn bytes(&self) -> Vec<u8> {
        let mut bytes = [b"PUT /", &self.target[..], b" HTTP/1.1\r\nHost: m#\r\n"].concat();
        if self.chunk == 0 {
            bytes.extend(format!("Content-Length: {}\r\n\r\n", self.body.len()).as_bytes());
            bytes.extend(&self.body);
            return bytes;
        }
        bytes.extend(b"Transfer-Encoding: chunked\r\n\r\n");
        for chunk in self.body.chunks(self.chunk) {
            bytes.extend(format!("{:x};#\r\n", chunk.len()).as_bytes());
            bytes.extend([chunk, b"\r\n"].concat());
        }
        bytes.extend(b"0\r\nT: #\r\n\r\n");
        bytes
    }

    /// The request as hyper should receive it, with percent-encoding decoded.
    fn seen(&self) -> (String, Vec<u8>, Vec<u8>) {
        ("PUT".to_owned(), [b"/", &self.target[..]].concat(), self.body.clone())
    }
}

fn unescape(target: &str) -> Vec<u8> {
    let mut chunks = target.as_bytes().split(|byte| *byte == b'%');
    let mut bytes = chunks.next().unwrap().to_vec();
    for chunk in chunks {
        let hex = std::str::from_utf8(&chunk[..2]).unwrap();
        bytes.push(u8::from_str_radix(hex, 16).unwrap());
        bytes.extend(&chunk[2..]);
    }
    bytes
}

fn request() -> impl Strategy<Value = Sent> {
    let byte = (0x21..=0xff_u8)
        .prop_filter("escaped, or refused by all", |byte| !matches!(byte, b'%' | 0x7f));
    let target = proptest::collection::vec(byte, 0..12);
    // Some of the generated bodies look like requests.
    let body = proptest::collection::vec(
        prop_oneof![Just("GET /# HTTP/1.1\r\n"), Just("\r\n"), Just("0")],
        0..5,
    );
    (target, body, 0_usize..9).prop_map(|(target, body, chunk)| Sent {
        target,
        body: body.concat().into_bytes(),
        chunk,
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    /// However the bytes are split between reads, hyper receives the requests that the client sent.
    #[test]
    fn random_pipelined_requests_reach_the_handler_intact(
        requests in proptest::collection::vec(request(), 1..6),
        chunk in 1_usize..200,
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let seen = runtime.block_on(async {
            let (mut client, seen) = serve(ConnectionSlot::unlimited());
            let bytes: Vec<u8> = requests.iter().flat_map(Sent::bytes).collect();
            exchange(&mut client, &seen, &bytes, chunk).await
        });
        let seen: Vec<_> = seen.into_iter().map(|(method, target, body)| (method, unescape(&target), body)).collect();
        prop_assert_eq!(seen, requests.iter().map(Sent::seen).collect::<Vec<_>>());
    }
}

/// Headers for which two parsers may disagree about the end of the body.
const LENGTH_HEADERS: &[&str] = &[
    "",
    "Content-Length: 15\r\n",
    "Content-Length: 5\r\n",
    "Content-Length: 0\r\n",
    "Content-Length: 015\r\n",
    "Content-Length: +15\r\n",
    "Content-Length: -1\r\n",
    "Content-Length: 0x0f\r\n",
    "Content-Length: 15 \r\n",
    "Content-Length: 1 5\r\n",
    "Content-Length:\r\n",
    "Content-Length:\t15\r\n",
    "Content-Length : 15\r\n",
    "Content-Length: 15, 15\r\n",
    "Content-Length: 15\r\nContent-Length: 15\r\n",
    "Content-Length: 15\r\nContent-Length: 5\r\n",
    "Content-Length: 18446744073709551615\r\n",
    "Content-Length: 18446744073709551631\r\n",
    "Content_Length: 15\r\n",
    "content-length: 15\r\n",
    "A: b\r\n Content-Length: 15\r\n",
    "A: b\nContent-Length: 15\n",
    "A: b\rContent-Length: 15\r\n",
    "A: b\r\r\nContent-Length: 15\r\n",
    "A\r\nContent-Length: 15\r\n",
    ": b\r\nContent-Length: 15\r\n",
    "Transfer-Encoding: chunked\r\n",
    "Transfer-Encoding: Chunked\r\n",
    "Transfer-Encoding:\tchunked\r\n",
    "Transfer-Encoding:\x0bchunked\r\n",
    "Transfer-Encoding : chunked\r\n",
    "Transfer-Encoding: xchunked\r\n",
    "Transfer-Encoding: \"chunked\"\r\n",
    "Transfer-Encoding: chunked;a=b\r\n",
    "Transfer-Encoding: identity\r\n",
    "Transfer-Encoding: gzip, chunked\r\n",
    "Transfer-Encoding: chunked, gzip\r\n",
    "Transfer-Encoding: chunked, chunked\r\n",
    "Transfer-Encoding: chunked,\r\n",
    "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n",
    "Transfer-Encoding: identity\r\nTransfer-Encoding: chunked\r\n",
    "Transfer-Encoding: chunked\r\nContent-Length: 5\r\n",
    "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n",
    "Content-Length: 15\r\nExpect: 100-continue\r\n",
    "Content-Length: 15\r\nConnection: close\r\n",
    "Content-Length: 15\r\nConnection: upgrade\r\nUpgrade: h2c\r\n",
    "Connection: upgrade\r\nUpgrade: websocket\r\n",
];
/// Request bodies to send after each set of `LENGTH_HEADERS`: 15 bytes, or a chunk.
const BODIES: &[&str] = &[
    "5\r\nGET /\r\n0\r\n\r\n",
    "5;\"\r\nGET /\r\n0\r\nA: b\r\n\r\n",
    "5 \r\nGET /\r\n0\r\n\r\n",
    "+5\r\nGET /\r\n0\r\n\r\n",
    "05\nGET /\n0\n\n",
    "\r\n0\r\n\r\n",
    "0\r\n\n",
    "0\r\nA: b\n\r\n\r\n",
    "0\r\n\rA: b\r\n\r\n",
    "10000000000000000\r\n",
];

/// Checks for each kind of header that hyper receives the same requests with and without this
/// crate.
#[tokio::test]
async fn request_boundaries_match_plain_hyper_for_any_length_headers() {
    let starts = ["POST / HTTP/1.1", "GET / HTTP/1.1", "POST / HTTP/1.0", "CONNECT m:1 HTTP/1.1"];
    let mut seen_behind = 0;
    for start in starts {
        for (headers, body) in
            LENGTH_HEADERS.iter().flat_map(|one| BODIES.iter().map(move |two| (one, two)))
        {
            let stream = format!(
                "{start}\r\nHost: m\r\n{headers}\r\n{body}DELETE /last HTTP/1.1\r\nHost: m\r\n\r\n"
            );
            let (mut client, theirs) = tokio::io::duplex(1 << 20);
            let alone = serve_on(theirs, RequestHook::default());
            let expected = exchange(&mut client, &alone, stream.as_bytes(), 1000).await;
            for chunk in [3, 1000] {
                let (mut client, seen) = serve(ConnectionSlot::unlimited());
                let got = exchange(&mut client, &seen, stream.as_bytes(), chunk).await;
                assert_eq!(got, expected, "{stream:?} in chunks of {chunk}");
            }
            seen_behind += usize::from(expected.iter().any(|(method, ..)| method == "DELETE"));
        }
    }
    assert!(seen_behind > 80, "{seen_behind}");
}

/// Sends a stream of requests to a server, waits until the connection has closed, and returns the
/// requests that hyper received.
async fn exchange(
    client: &mut DuplexStream,
    seen: &Seen,
    bytes: &[u8],
    chunk: usize,
) -> Vec<(String, String, Vec<u8>)> {
    for chunk in bytes.chunks(chunk) {
        // The server may already have closed the connection.
        if client.write_all(chunk).await.is_err() {
            break;
        }
        tokio::task::yield_now().await;
    }
    drop(client.shutdown().await);
    ended(client).await;
    std::mem::take(&mut *seen.lock())
}

async fn ended(client: &mut DuplexStream) -> Vec<u8> {
    let mut response = Vec::new();
    let read = tokio::time::timeout(TIMEOUT, client.read_to_end(&mut response)).await;
    read.expect("the connection ends").unwrap();
    response
}

async fn ask(client: &mut DuplexStream) {
    // The request is sent in two writes, so that the deadline for the rest of its head starts.
    client.write_all(b"GET / HTTP/1.1\r\nHo").await.unwrap();
    tokio::task::yield_now().await;
    client.write_all(b"st: m\r\n\r\n").await.unwrap();
    let mut response = Vec::new();
    while !response.ends_with(b"\r\n\r\nx") {
        response.push(client.read_u8().await.unwrap());
    }
}

#[tokio::test]
async fn an_incomplete_request_head_times_out_but_an_idle_connection_does_not() {
    let (mut idle, seen) = serve(ConnectionSlot::unlimited());
    let mut halting = Vec::new();
    for begun in ["GET", "GET / HTTP/1.1\r\n", "GET / HTTP/1.1\r\nHost: m\r\n\r"] {
        let (mut client, _) = serve(ConnectionSlot::unlimited());
        ask(&mut client).await;
        client.write_all(begun.as_bytes()).await.unwrap();
        halting.push(client);
    }
    let began = Instant::now();
    for mut client in halting {
        ended(&mut client).await;
    }
    assert!(began.elapsed() >= HEAD_TIME / 2);
    ask(&mut idle).await;
    let early = tokio::time::timeout(HEAD_TIME + HEAD_TIME / 4, idle.read_u8()).await;
    assert!(early.is_err(), "{early:?} before there was a request");
    ask(&mut idle).await;
    assert_eq!(seen.lock().len(), 2);
}

#[tokio::test]
async fn a_tls_handshake_on_a_plaintext_connection_closes_the_connection() {
    let (mut client, _) = serve(ConnectionSlot::unlimited());
    client.write_all(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03").await.unwrap();
    assert_eq!(ended(&mut client).await, b"");
}

#[tokio::test]
async fn an_idle_connection_is_closed_when_the_connection_limit_is_exceeded() {
    let slots = ConnectionSlots::new(1);
    let (mut first, _) = serve(slots.take());
    tokio::task::yield_now().await;
    let (_second, _) = serve(slots.take());
    assert_eq!(ended(&mut first).await, b"");
}
