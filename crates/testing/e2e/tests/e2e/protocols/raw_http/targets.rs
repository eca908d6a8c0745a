//! Tests request targets with unescaped special characters. Each character must become a part of
//! the key or the value.
//!
//! Source:     the responses of etcd 3.4.23 to the same requests.

use std::net::SocketAddr;

use e2e::http::Response;
use e2e::{HttpConnection, Program, Sandbox};

use super::start_proxy;

/// The requests in the order in which they are sent, each with the expected status and a part of
/// the expected response.
pub(crate) const REQUESTS: &[(&[u8], u16, &str)] = &[
    (b"PUT /v2/keys/app/db?value=1", 201, r#""key":"/app/db","value":"1""#),
    (b"PUT /v2/keys/app/db#password?value=2", 201, r##""key":"/app/db#password","value":"2""##),
    (b"GET /v2/keys/app/db", 200, r#""value":"1""#),
    (b"DELETE /v2/keys/app/db#old", 404, r##""cause":"/app/db#old""##),
    (b"PUT /v2/keys/colour?value=#ff0000", 201, r##""value":"#ff0000""##),
    (b"DELETE /v2/keys/app?dir=true&recursive=true#x", 400, r#"invalid value for \"recursive\""#),
    (b"GET /v2/keys/app/db", 200, r#""value":"1""#),
    (b"PUT /v2/keys/odd/\"<>`{|}\\^[]?value=\"<>`", 201, {
        r#""key":"/odd/\"\u003c\u003e`{|}\\^[]","value":"\"\u003c\u003e`""#
    }),
    (b"GET /v2/keys/odd/\"<>`{|}\\^[]", 200, r#""value":"\"\u003c\u003e`""#),
    (b"PUT /v2/keys/caf\xe9?value=\xe9#", 201, "\"key\":\"/caf\\ufffd\",\"value\":\"\\ufffd#\""),
    (b"GET /v2/keys/caf\xe9", 200, "\\ufffd#"),
    (
        b"PUT /v2/keys/caf\xc3\xa9?value=\xc3\xa9",
        201,
        "\"key\":\"/caf\u{e9}\",\"value\":\"\u{e9}\"",
    ),
    (b"GET http://m/v2/keys/app/db#password", 200, r#""value":"2""#),
    (b"GET /v2/keys//app/./db#password", 301, "/v2/keys/app/db%23password"),
    (b"DELETE /v2/keys/app/db#password", 200, r##""key":"/app/db#password""##),
    (b"GET /v2/keys/app/db", 200, r#""value":"1""#),
    (b"GET /v2/keys#", 404, "404 page not found"),
];

/// Sends all requests. If `is_kept` is true, they use a single connection, otherwise each request
/// uses a new one.
#[track_caller]
fn check_requests(server: SocketAddr, is_kept: bool) {
    let mut connection = HttpConnection::open(server).expect("connect");
    for (line, status, part) in REQUESTS {
        let Response { status: got, body, .. } = connection.request(line).expect("a response");
        let line = String::from_utf8_lossy(line);
        // In JSON, Go writes invalid UTF-8 as the escape `\ufffd`, and all other non-ASCII
        // characters unchanged.
        let body = body.replace('\u{fffd}', "\\ufffd");
        assert!(got == *status && body.contains(part), "{line}: {got} {body}");
        if !is_kept {
            connection = HttpConnection::open(server).expect("connect");
        }
    }
}

#[test]
fn unescaped_characters_are_accepted_in_every_request() {
    for is_kept in [true, false] {
        let sandbox = Sandbox::new("raw-targets");
        let member = sandbox.member_with_v2(Program::Ours, "a").start();
        check_requests(member.client(), is_kept);
        let proxied = sandbox.member_with_v2(Program::Ours, "b").start();
        check_requests(start_proxy(&sandbox, &proxied).client(), is_kept);
    }
}

#[cfg(feature = "real")]
#[test]
fn unescaped_characters_are_accepted_on_go() {
    for is_kept in [true, false] {
        let sandbox = Sandbox::new("raw-targets-go");
        check_requests(sandbox.member_with_v2(Program::GoEtcd34, "a").start().client(), is_kept);
    }
}
