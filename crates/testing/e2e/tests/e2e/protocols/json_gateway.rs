//! Tests the HTTP side of the JSON gateway. The scripts test its methods.
//!
//! Source:     etcd's v3 API.

#[cfg(feature = "real")]
mod parsing;

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};

use e2e::v3::json::{UNAVAILABLE, expand, parse, text};
use e2e::{Client, Cluster, Program, http, metrics};
use tokio_tungstenite::tungstenite::{self, ClientRequestBuilder, Message};

/// Sends the head of a POST whose body has this length.
fn begin(server: SocketAddr, path: &str, length: usize) -> TcpStream {
    let mut socket = http::connect(server).expect("connect");
    let headers = format!("Host: test\r\nConnection: close\r\nContent-Length: {length}");
    write!(socket, "POST /v3/{path} HTTP/1.1\r\n{headers}\r\n\r\n").expect("send the head");
    socket
}

#[test]
fn field_spellings_and_http_statuses_match_etcd() {
    let cluster = Cluster::with_options("gateway-table", &[Program::Ours], &[]);
    let nested =
        |depth| r#"{"success":[{"request_txn":"#.repeat(depth) + "{}" + &"}]}".repeat(depth);
    let large = |bytes| format!(r#"{{"key":`a`,"value":"{}"}}"#, "A".repeat(bytes));
    let no_key = r#"{"error":"etcdserver: key is not provided","code":3,"message":"etcdserver: key is not provided"}"#;
    let pair = r#""kvs":[{"key":"YQ==","create_revision":"2","mod_revision":"2","version":"1"}],"count":"1"}"#;
    for (target, body, status, part) in [
        (
            "POST /v3beta/kv/put",
            r#"{"key":`a`,"other":[{}],"value":null}"#,
            200,
            r#""revision":"2""#,
        ),
        ("POST /v3/kv/range", r#"{"key":`0`,"rangeEnd":`z`,"sort_order":1}"#, 200, pair),
        ("POST /v3/kv/range", "", 400, no_key),
        ("POST /v3/kv/range", "null", 400, no_key),
        ("POST /v3/lease/revoke", r#"{"ID":"5"}"#, 404, r#""code":5"#),
        ("POST /v3/kv/put", r#"{"key":"YQ"#, 400, "unexpected EOF"),
        ("POST /v3/kv/put", "key=a", 400, "not a JSON object"),
        ("POST /v3/kv/put", "[]", 400, r#""code":3"#),
        ("POST /v3/kv/put", r#"{"key":"?"}"#, 400, "base64"),
        ("POST /v3/kv/txn", &nested(30), 200, "response_txn"),
        ("POST /v3/kv/txn", &nested(1000), 400, "nested more than"),
        ("POST /v3/kv/put", &large(2_000_000), 200, r#""revision":"3""#),
        ("POST /v3/kv/put", &large(2_200_000), 400, "request is too large"),
        ("POST /v3/kv/put", &large(3_000_000), 429, "larger than max"),
        ("POST /v3/watch", "{", 400, r#""grpc_code":3,"http_code":400"#),
        ("GET /v3/kv/range", "", 501, r#""code":12"#),
        ("OPTIONS /v3/kv/range", "", 200, ""),
        ("POST /v3/nothing", "", 404, r#""code":5"#),
        ("POST /v3alpha/kv/range", "", 404, "page not found"),
    ] {
        let (method, path) = target.split_once(' ').expect("a method and a path");
        let reply = http::request(cluster.member(0).client(), method, path, &[], &expand(body));
        let reply = reply.unwrap_or_else(|error| panic!("{target} {body:.60}: {error}"));
        assert!(
            reply.status == status && reply.body.contains(part),
            "{target} {body:.60}: {reply:?}"
        );
        assert_eq!(reply.header("Access-Control-Allow-Origin"), Some("*"));
    }
}

#[test]
fn misspelt_enum_values_are_rejected_and_base64_may_contain_newlines() {
    let cluster = Cluster::with_options("gateway-words", &[Program::Ours], &[]);
    let post = |path: &str, body: &str| {
        let (server, path) = (cluster.member(0).client(), format!("/v3/{path}"));
        let reply = http::request(server, "POST", &path, &[], &expand(body)).expect("a reply");
        (reply.status, reply.body)
    };
    assert_eq!(post("kv/put", r#"{"key":`a`,"value":`v`}"#).0, 200);
    assert_eq!(post("auth/role/add", r#"{"name":"r"}"#).0, 200);
    let txn = r#"{"compare":[{"key":`a`,"target":"VALUE","result":"not_equal","value":`v`}],
        "success":[{"request_delete_range":{"key":`a`}}]}"#;
    for (path, body, status, part) in [
        ("kv/txn", txn, 400, "CompareResult; use one of EQUAL, GREATER, LESS, NOT_EQUAL"),
        ("auth/role/grant", r#"{"name":"r","perm":{"key":`a`,"permType":"write"}}"#, 400, "WRITE"),
        ("watch", r#"{"create_request":{"key":`a`,"filters":["noput"]}}"#, 400, "NOPUT"),
        ("kv/range", r#"{"key":"Y\r\nQ==\n"}"#, 200, r#""value":"dg==""#),
        ("kv/range", r#"{"key":[97],"limit":1e1}"#, 200, r#""value":"dg==""#),
    ] {
        let reply = post(path, body);
        assert!(reply.0 == status && reply.1.contains(part), "{body}: {reply:?}");
    }
}

#[test]
fn slow_bodies_are_accepted_and_truncated_or_huge_ones_write_nothing() {
    let cluster = Cluster::with_options("gateway-bodies", &[Program::Ours], &[]);
    let (server, body) = (cluster.member(0).client(), expand(r#"{"key":`a`}"#));
    let mut cut = begin(server, "kv/put", body.len() + 1);
    cut.write_all(body.as_bytes()).and_then(|()| cut.shutdown(Shutdown::Write)).expect("send");
    assert_eq!(http::read_response(&mut cut).expect("a reply").status, 400);

    // The refusal comes as soon as the limit of 4 MiB is passed.
    let mut huge = begin(server, "kv/put", 10 << 20);
    write!(huge, r#"{{"key":"{}"#, "A".repeat(4 << 20)).expect("send");
    let status = BufReader::new(huge).lines().next().expect("a line").expect("a status line");
    assert_eq!(status, "HTTP/1.1 429 Too Many Requests");

    let mut slow = begin(server, "kv/put", body.len());
    let other = Client::new(server).through_gateway(true);
    for byte in body.bytes() {
        assert_eq!(other.ok("kv/range", &body)["header"]["revision"], "1");
        slow.write_all(&[byte]).expect("send a byte");
    }
    assert_eq!(
        parse(&http::read_response(&mut slow).expect("a reply").body)["header"]["revision"],
        "2"
    );
}

#[test]
fn each_watch_response_is_one_chunk_and_disconnecting_cancels_the_watch() {
    let cluster = Cluster::with_options("gateway-chunks", &[Program::Ours], &[]);
    let (server, body) = (cluster.member(0).client(), r#"{"create_request":{}}"#.repeat(3));
    let mut socket = begin(server, "watch", body.len());
    socket.write_all(body.as_bytes()).expect("send");
    let mut lines = BufReader::new(socket).lines().map(|line| line.expect("a line"));
    lines.find(String::is_empty).expect("the end of the head");
    for _ in 0..3 {
        let [size, response, end] = [(); 3].map(|()| lines.next().expect("a line"));
        assert_eq!((usize::from_str_radix(&size, 16), &*end), (Ok(response.len() + 1), ""));
        assert_eq!(parse(&response)["result"]["created"], true);
    }
    drop(lines);
    metrics::wait_for(server, "\netcd_debugging_mvcc_watcher_total 0\n");
}

#[test]
fn websockets_carry_requests_responses_and_a_token() {
    let mut cluster = Cluster::with_options(
        "gateway-websocket",
        &[Program::Ours],
        &[("cors", "http://good.test:8080")],
    );
    let server = cluster.member(0).client();
    let root = Client::new(server).enable_auth();
    let connect = |path: &str, origin: &str| {
        let request =
            ClientRequestBuilder::new(format!("ws://{server}/v3/{path}").parse().expect("a URL"))
                .with_header("Origin", origin)
                .with_sub_protocol("Bearer")
                .with_sub_protocol(root.token.clone().expect("a token"));
        let connected = tungstenite::client(request, http::connect(server).expect("connect"));
        connected.map(|(socket, _)| socket).map_err(|error| error.to_string())
    };
    let read = |socket: &mut tungstenite::WebSocket<TcpStream>| {
        parse(&socket.read().expect("a message").to_string())
    };
    assert!(connect("watch", "http://other.test").is_err_and(|error| error.contains("403")));
    let mut watch = connect("watch", "http://good.test:8080").expect("a handshake");
    for key in ["a", "b"] {
        let request = expand(&format!(r#"{{"key":`{key}`}}"#));
        watch.send(Message::text(format!(r#"{{"create_request":{request}}}"#))).expect("send");
        assert_eq!(read(&mut watch)["result"]["created"], true);
        let mut put = connect("kv/put", "http://good.test:8080").expect("a handshake");
        put.send(Message::text(request)).expect("send");
        assert!(read(&mut put)["header"].is_object() && put.read().expect("a frame").is_close());
        assert_eq!(text(&read(&mut watch)["result"]["events"][0]["kv"]["key"]), key);
    }
    let _ = cluster.member_mut(0).terminate();
    assert_eq!(read(&mut watch)["error"]["code"], UNAVAILABLE);
}

#[test]
fn gateway_requests_beyond_max_concurrent_streams_get_status_429() {
    let cluster = Cluster::with_options(
        "gateway-streams",
        &[Program::Ours],
        &[("max-concurrent-streams", "1")],
    );
    let (server, body) = (cluster.member(0).client(), r#"{"create_request":{}}"#);
    let status = |timeout| {
        let headers = [("Grpc-Timeout", timeout)];
        let reply = http::request(server, "POST", "/v3/maintenance/status", &headers, "");
        reply.expect("a reply").status
    };
    let mut watch = begin(server, "watch", body.len());
    watch.write_all(body.as_bytes()).expect("send");
    BufReader::new(&watch).lines().next().expect("a line").expect("a status line");
    assert_eq!(status("50m"), 429);
    drop(watch);
    assert_eq!([status("60S"), status("60S")], [200, 200]);
}

#[test]
fn the_gateway_can_be_turned_off() {
    let cluster =
        Cluster::with_options("gateway-off", &[Program::Ours], &[("enable-grpc-gateway", "false")]);
    let reply =
        http::request(cluster.member(0).client(), "POST", "/v3/maintenance/status", &[], "");
    assert_eq!(reply.expect("a reply").status, 404);
}
