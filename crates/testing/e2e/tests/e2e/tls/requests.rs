//! Tests HTTP/2 requests over TLS with unescaped targets, as browsers and curl send them.

use std::io::Write;
use std::net::SocketAddr;

use e2e::h2::{
    self, ACK, DATA, END_HEADERS, END_STREAM, GOAWAY, HEADERS, RST_STREAM, SETTINGS, read_frame,
};
use tls::Alpn;

use super::{TlsSandbox, proxy};
use crate::protocols::raw_http::targets::REQUESTS;

/// Sends all requests with unescaped targets on one connection.
#[track_caller]
fn check_requests(entry: SocketAddr) {
    let mut connection = h2::open(entry).expect("connect");
    let mut stream = 1;
    for (line, _, part) in REQUESTS {
        let space = line.iter().position(|byte| *byte == b' ').expect("a method");
        let (method, path) = (&line[..space], &line[space + 1..]);
        if !path.starts_with(b"/") {
            // One of the targets is a complete URL. Only HTTP/1.1 permits that, so this target is
            // skipped.
            continue;
        }
        let method = std::str::from_utf8(method).expect("letters");
        let mut block =
            h2::header_block(&[(":method", method), (":scheme", "https"), (":authority", "m")]);
        // The header `:path` has index 4 in the static table of HPACK.
        block.extend([4, u8::try_from(path.len()).expect("short")]);
        block.extend_from_slice(path);
        let head = h2::frame(HEADERS, END_HEADERS | END_STREAM, stream, &block);
        connection.write_all(&head).expect("send");
        let mut body = Vec::new();
        loop {
            let (kind, flags, _, payload) = read_frame(&mut connection).expect("a frame");
            let line = String::from_utf8_lossy(line);
            match kind {
                DATA => body.extend(payload),
                SETTINGS if flags & ACK == 0 => {
                    connection.write_all(&h2::frame(SETTINGS, ACK, 0, &[])).expect("send");
                }
                RST_STREAM | GOAWAY => panic!("{line}: refused with {payload:?}"),
                _ => {}
            }
            if matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0 {
                let body = String::from_utf8_lossy(&body).replace('\u{fffd}', "\\ufffd");
                assert!(body.contains(part), "{line}: {body}");
                break;
            }
        }
        stream += 2;
    }
}

#[test]
fn unescaped_characters_are_accepted_over_http2() {
    let sandbox = TlsSandbox::new("tls-raw");
    let member = sandbox.server(&sandbox.identity()).start();
    check_requests(sandbox.tunnel(sandbox.secure(), None, Alpn::Http2).entry);
    drop(member);
    let sandbox = TlsSandbox::new("tls-raw-proxy");
    let member = sandbox.server(&sandbox.identity()).start();
    let proxy = proxy::start(&sandbox, &member);
    let client = sandbox.authority.client("someone");
    check_requests(sandbox.tunnel(proxy.client(), Some(&client), Alpn::Http2).entry);
}
