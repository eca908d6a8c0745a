use std::convert::Infallible;
use std::time::Duration;

use http_body_util::Empty;
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::mpsc;

use super::*;
use crate::{ClientStream, ConnectionSlot, Input};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const TIMEOUT: Duration = Duration::from_secs(20);
/// `:method: GET` and `:scheme: http`, as indexes in HPACK's static table.
const GET_HTTP: [u8; 2] = [0x82, 0x86];

/// Starts a server; returns the client's side, and the targets of the requests that it receives.
fn serve() -> (DuplexStream, mpsc::UnboundedReceiver<String>) {
    let (ours, theirs) = tokio::io::duplex(1 << 20);
    let input = Input::http2(Vec::new(), &ConnectionSlot::unlimited());
    let request_hook = input.request_hook();
    let (seen, targets) = mpsc::unbounded_channel();
    let service = service_fn(move |mut request: Request<Incoming>| {
        request_hook.receive(&mut request);
        let target = request.uri().path_and_query().map(ToString::to_string);
        seen.send(target.unwrap_or_default()).unwrap();
        async { Ok::<_, Infallible>(Response::new(Empty::<Bytes>::new())) }
    });
    let stream = TokioIo::new(ClientStream::new(input, theirs));
    let builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
    tokio::spawn(async move { builder.serve_connection(stream, service).await });
    (ours, targets)
}

/// Encodes a request without a body from these header fields.
fn headers(stream: u8, fields: &[u8]) -> Vec<u8> {
    let [.., high, low] = fields.len().to_be_bytes();
    [&[0, high, low, TYPE_HEADERS, 5, 0, 0, 0, stream], fields].concat()
}

fn opening() -> Vec<u8> {
    [PREFACE, &[0, 0, 0, 4, 0, 0, 0, 0, 0]].concat()
}

async fn next(targets: &mut mpsc::UnboundedReceiver<String>) -> String {
    tokio::time::timeout(TIMEOUT, targets.recv()).await.expect("a request").expect("a request")
}

#[tokio::test]
async fn paths_with_special_bytes_reach_the_handler_escaped() {
    let cases: [(&[u8], &str); 10] = [
        (b"/v2/keys/a", "/v2/keys/a"),
        (b"/v2/keys/app/db#old", "/v2/keys/app/db%23old"),
        (b"/v2/keys/c?value=#ff0000", "/v2/keys/c?value=%23ff0000"),
        (b"/v2/keys/\"<>`{|}\\^", "/v2/keys/%22%3C%3E%60{|}\\^"),
        (b"/v2/keys/caf\xe9", "/v2/keys/caf%E9"),
        ("/v2/keys/caf\u{e9}".as_bytes(), "/v2/keys/caf\u{e9}"),
        (b"/health#", "/health%23"),
        (b"/livez#", "/livez!"),
        (b"/v2/keys/\x7f", "/%"),
        ("/\u{80}00000".as_bytes(), "/\u{80}00000"),
    ];
    for chunk in [1, 7, 10_000] {
        let (mut client, mut targets) = serve();
        let mut bytes = opening();
        let (mut stream, mut expected) = (1, Vec::new());
        for (path, target) in cases {
            for string in [hpack::plain_string(path), hpack::coded_string(path)] {
                // The first request writes its path out and adds it to HPACK's dynamic table. The
                // second request refers to the path by its index in that table.
                let fields = [&GET_HTTP[..], &[0x44], &string].concat();
                bytes.extend(headers(stream, &fields));
                bytes.extend(headers(stream + 2, &[&GET_HTTP[..], &[0xbe]].concat()));
                expected.extend([target, target]);
                stream += 4;
            }
        }
        for chunk in bytes.chunks(chunk) {
            client.write_all(chunk).await.unwrap();
            tokio::task::yield_now().await;
        }
        for target in expected {
            assert_eq!(next(&mut targets).await, target, "chunks of {chunk}");
        }
    }
}

#[tokio::test]
async fn requests_with_an_invalid_authority_are_still_served() {
    let (mut client, mut targets) = serve();
    client.write_all(&opening()).await.unwrap();
    let authorities =
        ["http://127.0.0.1:2379", "m:2", "a:1,b:1", "/run/s", "a%2Fs", "\u{e9} #", ""];
    for (number, authority) in (0..).zip(authorities) {
        let strings = [hpack::plain_string, hpack::coded_string];
        for (coded, string) in strings.into_iter().enumerate() {
            // The frame has padding, a priority and a header name that is written out.
            let name = string(b":authority");
            let value = string(authority.as_bytes());
            let fields = [&GET_HTTP[..], &[0x84, 0x40], &name, &value].concat();
            let payload = [&[3][..], &[0; 5], &fields, &[0; 3]].concat();
            let mut frame = headers(number * 4 + u8::try_from(coded).unwrap() * 2 + 1, &payload);
            frame[4] |= FLAG_PADDED | FLAG_PRIORITY;
            client.write_all(&frame).await.unwrap();
            assert_eq!(next(&mut targets).await, "/", "{authority}");
        }
    }
}

/// Later requests refer to the authority by its index, while it is the oldest entry of a table that
/// is full to the last byte.
#[tokio::test]
async fn replacing_an_invalid_authority_keeps_hpack_table_indexes_valid() {
    for authority in ["", "a:1,b:1"] {
        let (mut client, mut targets) = serve();
        let start = [&GET_HTTP[..], &[0x84]].concat();
        let filling = vec![b'v'; 4096 - (32 + 10 + authority.len()) - (32 + 1)];
        let (authority, filling) = (hpack::coded_string(authority.as_bytes()), &filling);
        let first = [&start[..], &[0x41], &authority, b"\x40\x01x", &hpack::plain_string(filling)];
        let second = [&start[..], &[0xbf]];
        let bytes = [opening(), headers(1, &first.concat()), headers(3, &second.concat())];
        client.write_all(&bytes.concat()).await.unwrap();
        assert_eq!([next(&mut targets).await, next(&mut targets).await], ["/", "/"]);
    }
}

#[tokio::test]
async fn a_malformed_headers_frame_closes_the_connection() {
    for frame in [
        &[0xff, 0xff, 0xff, TYPE_HEADERS, 4, 0, 0, 0, 1][..],
        &[0, 0, 2, TYPE_HEADERS, 0xff, 0, 0, 0, 1, 9, 9],
        &headers(1, &[0x44, 0x7f]),
        &headers(1, &[0x40]),
        &headers(1, &[0xff; 12]),
        &headers(1, &[0x44, 0x20, 1]),
    ] {
        let (mut client, _targets) = serve();
        client.write_all(&opening()).await.unwrap();
        client.write_all(frame).await.unwrap();
        let mut response = Vec::new();
        let read = client.read_to_end(&mut response);
        tokio::time::timeout(TIMEOUT, read).await.expect("h2 ends the connection").unwrap();
    }
}

#[tokio::test]
async fn only_empty_data_frames_are_dropped() {
    let frame = |kind: u8, flags: u8, length: u8| {
        let mut frame = vec![0, 0, length, kind, flags, 0, 0, 0, 1];
        frame.resize(FRAME_HEAD + usize::from(length), 0);
        frame
    };
    let (mut sent, mut expected) = (PREFACE.to_vec(), PREFACE.to_vec());
    let kept = [(4, 0, 0), (TYPE_HEADERS, 4, 7), (0, 0, 5), (0, 8, 200), (0, 1, 0)];
    for ((kind, flags, length), empty) in kept.into_iter().zip([1, 0, 3, 200, 2]) {
        sent.extend(frame(kind, flags, length));
        expected.extend(frame(kind, flags, length));
        sent.extend(frame(0, 0, 0).repeat(empty));
    }
    for chunk in [1, 2, 8, 9, 10, 64, 10_000] {
        let (mut ours, theirs) = tokio::io::duplex(chunk);
        let bytes = sent.clone();
        tokio::spawn(async move { ours.write_all(&bytes).await });
        let mut stream =
            ClientStream::new(Input::http2(Vec::new(), &ConnectionSlot::unlimited()), theirs);
        let mut passed = Vec::new();
        stream.read_to_end(&mut passed).await.unwrap();
        assert!(passed == expected, "chunks of {chunk}");
    }
}
