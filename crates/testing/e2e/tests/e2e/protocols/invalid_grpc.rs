//! Tests invalid calls of Watch, Lease and KV methods. Valid calls run on the same connection and
//! must not be affected.
//!
//! Source:     the responses of grpc-go, as etcd 3.5.1 sends them.

use std::io::Write;

use bytes::Bytes;
use e2e::logs::assert_no_panic;
use e2e::v3::typed::{self, KEEP_ALIVE, PUT, TXN_OPS, WATCH, with_key};
use e2e::v3::{Received, Stream};
use e2e::{Client, Sandbox, h2};
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use tonic::Code;

/// gRPC methods of all kinds: unary methods, and methods with a stream in one or both directions.
const METHODS: [&str; 6] = [
    WATCH,
    KEEP_ALIVE,
    PUT,
    "/etcdserverpb.KV/Range",
    "/etcdserverpb.KV/Txn",
    "/etcdserverpb.Lease/LeaseGrant",
];
const CALL: [(&str, &str); 2] = [("content-type", "application/grpc"), ("te", "trailers")];

/// Returns the expected status code for a call whose message is cut off. The code for a unary call
/// differs from that for a stream.
fn half(method: &str) -> Code {
    if [WATCH, KEEP_ALIVE].contains(&method) { Code::Internal } else { Code::Unknown }
}

/// Valid streams, which the invalid calls on the same connection must not affect.
struct OtherStreams {
    client: Client,
    watch: Stream,
    renewals: Stream,
    lease: i64,
    count: u32,
}

impl OtherStreams {
    fn new(client: Client) -> Self {
        let watch = client.watch("bystander", "", 0);
        let lease = client.grant(600).expect("a lease");
        let renewals = client.stream(KEEP_ALIVE, &[]);
        Self { client, watch, renewals, lease, count: 0 }
    }

    #[track_caller]
    fn go_on(&mut self) {
        self.count += 1;
        let value = self.count.to_string();
        let revision = self.client.put("bystander", value.clone());
        let events = typed::events(&mut self.watch);
        assert_eq!((events.len(), events[0].mod_revision), (1, revision));
        assert_eq!(events[0].value, value);
        self.renewals.send(&LeaseKeepAliveRequest { id: self.lease });
        let renewed: LeaseKeepAliveResponse = self.renewals.next();
        assert_eq!((renewed.id, renewed.ttl), (self.lease, 600));
    }
}

/// Returns the gRPC status code of a response.
fn code(reply: &e2e::v3::RawReply) -> Code {
    let code = reply.trailer("grpc-status").and_then(|code| code.parse().ok());
    Code::from_i32(code.unwrap_or(-1))
}

#[test]
fn malformed_messages_end_only_their_own_call() {
    let sandbox = Sandbox::new("bad-calls-v3");
    let etcd = sandbox.single("b").start();
    let mut others = OtherStreams::new(etcd.connect());
    let good = h2::message(&h2::put_request(b"bad", b"x"));
    let large = [&[0, 0, 0x2d, 0xc6, 0xc0][..], &[7; 1000]].concat();
    let huge = [&[0, 0xff, 0xff, 0xff, 0xff][..], &[7; 1000]].concat();
    let compressed = [&[1][..], &good[1..]].concat();
    let unknown_flag = [&[77][..], &good[1..]].concat();
    let gzip = [Code::Unimplemented, Code::Internal];
    let (wrong, beyond) = (h2::message(&[0xff; 6]), h2::message(b"\x0a\xff\xff\xff\x0f"));
    let cases: [(&str, &[u8], &[Code]); 9] = [
        ("wrong wire types", &wrong, &[Code::Internal]),
        ("a field beyond the end", &beyond, &[Code::Internal]),
        ("half of a message", &good[..good.len() - 2], &[]),
        ("half of a prefix", &good[..3], &[]),
        ("three million bytes", &large, &[Code::ResourceExhausted]),
        ("four thousand million", &huge, &[Code::ResourceExhausted]),
        ("compressed by nothing", &compressed, &[Code::Internal]),
        ("compressed by gzip", &compressed, &gzip),
        ("a flag nobody knows", &unknown_flag, &[Code::Internal]),
    ];
    for method in METHODS {
        for (what, body, codes) in cases {
            let gzip = what.ends_with("gzip").then_some(("grpc-encoding", "gzip"));
            let headers: Vec<_> = CALL.into_iter().chain(gzip).collect();
            let reply = others.client.raw(method, &headers, Bytes::copy_from_slice(body));
            let reply = reply.unwrap_or_else(|error| panic!("{what} to {method}: {error:?}"));
            assert_eq!(reply.status, 200, "{what} to {method}: {reply:?}");
            let found = code(&reply);
            let expected = if codes.is_empty() { &[half(method)] } else { codes };
            assert!(expected.contains(&found), "{what} to {method}: {reply:?}");
            others.go_on();
        }
    }
    assert_eq!(others.client.range(&with_key("bad")).expect("range").count, 0);
    assert_no_panic(&etcd.log());
}

#[test]
fn broken_messages_in_the_middle_of_a_stream_end_that_stream_only() {
    let sandbox = Sandbox::new("bad-streams");
    let etcd = sandbox.single("b").start();
    let client = etcd.connect();
    let mut others = OtherStreams::new(client.clone());
    let broken: [&[u8]; 5] =
        [&[0xff; 6], b"\x0a\xff\xff\xff\x0f", b"\x0a\x05ab", b"\x08", b"\x0b\x0b\x0b"];
    for bytes in broken {
        let mut watch = client.watch("watched", "", 0);
        let revision = client.put("watched", "v");
        assert_eq!(typed::events(&mut watch)[0].mod_revision, revision);
        watch.send_bytes(Bytes::copy_from_slice(bytes));
        assert_ended(&mut watch, bytes);
        let mut renewals = client.stream(KEEP_ALIVE, &[]);
        renewals.send(&LeaseKeepAliveRequest { id: others.lease });
        assert_eq!(renewals.next::<LeaseKeepAliveResponse>().ttl, 600);
        renewals.send_bytes(Bytes::copy_from_slice(bytes));
        assert_ended(&mut renewals, bytes);
        others.go_on();
    }
    assert_no_panic(&etcd.log());
}

#[track_caller]
fn assert_ended(stream: &mut Stream, bytes: &[u8]) {
    match stream.receive(e2e::v3::TIMEOUT) {
        Received::End(Err(failure)) => assert_eq!(failure.code, Code::Internal, "{failure:?}"),
        other => panic!("after {bytes:?}: {other:?}"),
    }
}

#[test]
fn unknown_services_and_methods_are_rejected() {
    let sandbox = Sandbox::new("no-method");
    let etcd = sandbox.single("b").start();
    let mut others = OtherStreams::new(etcd.connect());
    let cases = [
        ("/etcdserverpb.KV/Nothing", "unknown method Nothing for service etcdserverpb.KV"),
        ("/etcdserverpb.Watch/watch", "unknown method watch for service etcdserverpb.Watch"),
        ("/etcdserverpb.Lease/", "unknown method  for service etcdserverpb.Lease"),
        ("/nothing.at.All/Put", "unknown service nothing.at.All"),
        ("/etcdserverpb.Kv/Put", "unknown service etcdserverpb.Kv"),
    ];
    for (method, text) in cases {
        let reply = others.client.unary_bytes(method, &[], Bytes::new());
        let failure = reply.expect_err("nobody serves this");
        assert_eq!((failure.code, failure.message.as_str()), (Code::Unimplemented, text));
        let mut stream = others.client.stream(method, &[]);
        stream.send(&typed::create("k", "", 0));
        match stream.receive(e2e::v3::TIMEOUT) {
            Received::End(Err(failure)) => assert_eq!(failure.code, Code::Unimplemented),
            other => panic!("{method}: {other:?}"),
        }
        others.go_on();
    }
    assert_no_panic(&etcd.log());
}

#[test]
fn metadata_may_contain_any_bytes() {
    let sandbox = Sandbox::new("metadata");
    let etcd = sandbox.single("b").start();
    let mut others = OtherStreams::new(etcd.connect());
    let request = h2::message(&h2::put_request(b"metadata", b"x"));
    let values: [&[u8]; 6] =
        [b"\xff\xfe\xfd", b"\xc3\x28", b"\xed\xa0\x80", b"a\x00b", b"a\r\nb: c", &[0x80; 100]];
    for (name, value) in ["x-any", "token", "x-any-bin", "hasleader", "grpc-timeout"]
        .into_iter()
        .flat_map(|name| values.map(|value| (name, value)))
    {
        let mut stream = h2::open(etcd.client()).expect("connect");
        for (id, method) in [(1, PUT), (3, WATCH), (5, KEEP_ALIVE)] {
            let mut block = h2::call_headers(method);
            block.push(0);
            for text in [name.as_bytes(), value] {
                block.push(u8::try_from(text.len()).expect("short"));
                block.extend(text);
            }
            let headers = h2::frame(h2::HEADERS, h2::END_HEADERS, id, &block);
            let data = h2::frame(h2::DATA, h2::END_STREAM, id, &request);
            // Writing fails if the server has already closed the connection. This error is ignored.
            let _ = stream.write_all(&[headers, data].concat());
        }
        others.go_on();
    }
    assert_no_panic(&etcd.log());
}

#[test]
fn requests_beyond_the_limits_have_specific_errors() {
    let sandbox = Sandbox::new("beyond");
    let etcd = sandbox.single("b").start();
    let mut others = OtherStreams::new(etcd.connect());
    let client = others.client.clone();
    let put = |number: usize| proto::etcdserverpb::PutRequest {
        key: format!("beyond/{number}").into(),
        ..Default::default()
    };
    let too_many = client.put_all((0..=TXN_OPS).map(put).collect());
    let failure = too_many.expect_err("one operation too many");
    let text = "etcdserver: too many operations in txn request";
    assert_eq!((failure.code, failure.message.as_str()), (Code::InvalidArgument, text));
    let failure = client.try_put("", "x").expect_err("no key");
    let text = "etcdserver: key is not provided";
    assert_eq!((failure.code, failure.message.as_str()), (Code::InvalidArgument, text));
    let failure = client.try_put("beyond/1", vec![7; 1_572_864]).expect_err("too large");
    let text = "etcdserver: request is too large";
    assert_eq!((failure.code, failure.message.as_str()), (Code::InvalidArgument, text));
    // The size limit for a request is lower than the limit for a gRPC message. The limit for a
    // request does not apply to messages on a stream.
    let mut watch = client.stream(WATCH, &[]);
    watch.send(&typed::create(vec![b'k'; 2_000_000], "", 0));
    assert!(watch.next::<proto::etcdserverpb::WatchResponse>().created);
    watch.send(&typed::create(vec![b'k'; 3_000_000], "", 0));
    match watch.receive(e2e::v3::TIMEOUT) {
        Received::End(Err(failure)) => {
            assert_eq!(failure.code, Code::ResourceExhausted);
            assert!(failure.message.starts_with("grpc: received message larger than max ("));
        }
        other => panic!("{other:?}"),
    }
    others.go_on();
    assert_eq!(client.range(&with_key("beyond/1")).expect("range").count, 0);
    assert_no_panic(&etcd.log());
}
