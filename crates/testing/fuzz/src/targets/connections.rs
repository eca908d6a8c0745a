//! Client connections, read by `httpserver` in front of the HTTP libraries, and values of headers.

use std::io;
use std::pin::{Pin, pin};
use std::sync::LazyLock;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::BodyExt;
use httpserver::{ClientStream, ConnectionSlot, Input};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{chunks, texts};

/// The client's preface and an empty SETTINGS frame.
const HTTP2_START: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

static KEYS: LazyLock<api::jwt::Keys> =
    LazyLock::new(|| api::jwt::Keys::new("HS256", b"secret", b"").expect("any secret is a key"));

pub(super) fn http1_streams() -> Vec<Vec<u8>> {
    texts(&[
        "GET /v2/keys/<é>?a=\"#\" HTTP/1.1\r\nHost: a\r\n\r\n",
        "PUT /a HTTP/1.1\r\nContent-Length: 7\r\n\r\nvalue=1\r\nGET /` HTTP/1.0\n\n",
        "POST /a HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2;a=b\r\n{}\r\n0\r\nA: b\r\n\r\n",
    ])
}

pub(super) fn read_http1(bytes: &[u8]) -> Option<()> {
    let input = Input::http1(Vec::new(), ConnectionSlot::unlimited(), Duration::from_secs(1));
    let hook = input.request_hook();
    let service = hyper::service::service_fn(|mut request: Request<Incoming>| {
        hook.receive(&mut request);
        async { request.collect().await.map(|_| Response::new(String::new())) }
    });
    let stream =
        TokioIo::new(connection(input, Client { chunks: chunks(bytes).into(), pauses: false }));
    let mut server = hyper::server::conn::http1::Builder::new();
    complete(server.half_close(true).serve_connection(stream, service)).ok()
}

pub(super) fn http2_streams() -> Vec<Vec<u8>> {
    let frame = |kind, flags, stream, payload: &[u8]| {
        let len = u8::try_from(payload.len()).expect("the payloads are short");
        [&[0, 0, len, kind, flags, 0, 0, 0, stream], payload].concat()
    };
    let headers = frame(1, 4, 1, b"\x83\x86\x44\x0c/v2/keys/<a>\x41\x0ahttp://a:1");
    vec![
        [headers, frame(0, 0, 1, b""), frame(0, 1, 1, b"body"), frame(6, 0, 0, &[0; 8])].concat(),
        // The path is `/#aaaaaa` in Huffman code.
        frame(1, 5, 3, b"\x82\x86\x04\x86\x63\xfe\x86\x31\x8c\x63"),
        // Padding, a priority, a table size and a literal name.
        frame(1, 0x2d, 5, b"\x02\0\0\0\0\x01\x3f\x01\x82\x86\0\x05:path\x02/#\0\0"),
    ]
}

pub(super) fn read_http2(bytes: &[u8]) -> Option<()> {
    frontend::decoders::count_pings(&chunks(bytes));
    let input = Input::http2(HTTP2_START.to_vec(), &ConnectionSlot::unlimited());
    let hook = input.request_hook();
    complete(async {
        let client = Client { chunks: chunks(bytes).into(), pauses: true };
        let mut server = h2::server::handshake(connection(input, client)).await.ok()?;
        let mut accepted = None;
        while let Some(next) = server.accept().await {
            hook.receive(&mut next.ok()?.0.map(|_| String::new()));
            accepted = Some(());
        }
        accepted
    })
}

pub(super) fn headers() -> Vec<Vec<u8>> {
    let claims = api::jwt::Claims {
        exp: Some(9),
        nbf: None,
        revision: 1,
        username: "u".to_owned(),
        login: None,
    };
    texts(&[
        "application/x-www-form-urlencoded; charset=\"utf\\\"8\"; a=b",
        "Basic cm9vdDpwdw==",
        "99999999H",
        "5m",
        &KEYS.issue(&claims).expect("a secret can sign"),
    ])
}

pub(super) fn read_header(input: &[u8]) -> Option<()> {
    let text = String::from_utf8_lossy(input);
    let is_valid = frontend::decoders::is_form(input)
        || frontend::decoders::grpc_timeout(&text).is_some()
        || api::credentials::parse(input).is_some()
        || KEYS.verify(&text).is_some();
    is_valid.then_some(())
}

fn connection(input: Input, client: Client) -> impl AsyncRead + AsyncWrite + Unpin {
    ClientStream::new(input, tokio::io::join(client, Vec::new()))
}

/// Sends its chunks and closes the connection.
struct Client {
    chunks: std::collections::VecDeque<Bytes>,
    /// Whether a read returns `Pending` once before EOF. `h2` drops the requests of a closed
    /// connection.
    pauses: bool,
}

impl AsyncRead for Client {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(mut chunk) = self.chunks.pop_front() {
            buf.put_slice(&chunk.split_to(chunk.len().min(buf.remaining())));
            if !chunk.is_empty() {
                self.chunks.push_front(chunk);
            }
        } else if std::mem::take(&mut self.pauses) {
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }
}

/// Polls a future that waits for nothing outside this thread.
fn complete<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return output;
        }
    }
}
