//! Tests of the errors that grpc-go and etcd's interceptors return. The texts were compared with
//! etcd 3.4.23 and 3.5.1, except where 3.7 differs from both.

use std::io::Write;

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, TxnRequest};
use rpc::etcdserverpb::kv_client::KvClient;
use tonic::Code;

use crate::member::Setup;
use crate::raw::{call, frame, framed, request};

const RANGE: &str = "/etcdserverpb.KV/Range";

fn range() -> RangeRequest {
    RangeRequest { key: Bytes::from_static(b"a"), ..RangeRequest::default() }
}

fn gzip(message: &[u8]) -> Vec<u8> {
    let mut writer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    writer.write_all(message).unwrap();
    framed(1, &writer.finish().unwrap())
}

#[tokio::test]
async fn unknown_methods_and_invalid_headers_get_grpc_errors() {
    let member = Setup::new().start().await;
    let body = frame(&range());
    for (path, text) in [
        ("/etcdserverpb.KV/Nope", "unknown method Nope for service etcdserverpb.KV"),
        ("/nope.KV/Range", "unknown service nope.KV"),
        ("/a/b/c", "unknown service a/b"),
        ("/nothing", "malformed method name: \"/nothing\""),
        ("/", "malformed method name: \"/\""),
        ("/grpc.health.v1.Health/Foo", "unknown method Foo for service grpc.health.v1.Health"),
    ] {
        assert_eq!(call(&member, path, &[], &body).await.told(), (200, 12, text));
    }
    for (given, responded) in [
        ("application/grpc", "application/grpc"),
        ("application/grpc+proto", "application/grpc+proto"),
        ("application/grpc;x=y", "application/grpc+x=y"),
    ] {
        let response = call(&member, RANGE, &[("content-type", given.as_bytes())], &body).await;
        assert_eq!(response.told(), (200, 0, ""), "{given}");
        assert_eq!(response.headers["content-type"], responded);
    }
    let response = call(&member, RANGE, &[("content-type", b"application/grpcfoo")], &body).await;
    let text = "invalid gRPC request content-type \"application/grpcfoo\"";
    assert_eq!(response.told(), (415, 3, text));
    let response = request(&member, "GET", RANGE, &[], &[]).await;
    let text = "Received a HEADERS frame with :method \"GET\" which should be POST";
    assert_eq!(response.told(), (405, 13, text));
    for (timeout, http, code) in [("x", 400, 13), ("123456789S", 400, 13), ("0m", 200, 4)] {
        let response = call(&member, RANGE, &[("grpc-timeout", timeout.as_bytes())], &body).await;
        assert_eq!((response.http, response.code), (http, code), "{timeout}: {}", response.message);
    }
    let response = call(&member, RANGE, &[("client-api-version", b"\xff\xfe")], &body).await;
    assert_eq!(response.told(), (200, 3, "etcdserver: invalid client api version"));
    let response = call(&member, RANGE, &[("hasleader", b"true")], &body).await;
    assert_eq!(response.code, 0);
    member.node.stop().await;
}

#[tokio::test]
async fn malformed_messages_get_a_specific_grpc_code_and_error_message() {
    let member = Setup::new().start().await;
    let plain = frame(&range());
    let wire = "grpc: error unmarshalling request: proto: cannot parse invalid wire-format data";
    let big = "grpc: received message larger than max";
    let cases: [(&[u8], i32, String); 11] = [
        (b"", 2, "EOF".to_owned()),
        (b"\0\0\0", 2, "unexpected EOF".to_owned()),
        (b"\0\0\0\0\x04\x0a\x01a", 2, "unexpected EOF".to_owned()),
        (b"\x02\0\0\0\x03\x0a\x01a", 13, "grpc: received unexpected payload format 2".to_owned()),
        (
            b"\x01\0\0\0\x03\x0a\x01a",
            13,
            "grpc: compressed flag set with identity or empty encoding".to_owned(),
        ),
        (b"\0\0\0\0\x03\x0a\x05a", 13, wire.to_owned()),
        (b"\0\0\0\0\x02\x0a\xff", 13, wire.to_owned()),
        (b"\0\0\0\0\x01\0", 13, wire.to_owned()),
        (b"\0\x00\x20\x00\x01abc", 8, format!("{big} (2097153 vs. 2097152)")),
        (b"\0\xff\xff\xff\xff", 8, format!("{big} (4294967295 vs. 2097152)")),
        (b"\0\0\0\0\0", 3, "etcdserver: key is not provided".to_owned()),
    ];
    for (body, code, text) in cases {
        let response = call(&member, RANGE, &[], body).await;
        assert_eq!(response.told(), (200, code, text.as_str()), "{body:?}");
    }
    // In a unary call, the server ignores everything after the first message.
    let twice = [plain.clone(), plain].concat();
    assert_eq!(call(&member, RANGE, &[], &twice).await.told(), (200, 0, ""));
    member.node.stop().await;
}

#[tokio::test]
async fn a_truncated_watch_or_keep_alive_message_fails_with_unexpected_eof() {
    let member = Setup::new().start().await;
    for path in ["/etcdserverpb.Watch/Watch", "/etcdserverpb.Lease/LeaseKeepAlive"] {
        for body in [&b"\0\0\0"[..], b"\0\0\0\0\x04\x0a\x01a"] {
            let response = call(&member, path, &[], body).await;
            assert_eq!(response.told(), (200, 13, "unexpected EOF"), "{path} {body:?}");
        }
    }
    member.node.stop().await;
}

#[tokio::test]
async fn gzip_requests_are_served_and_snappy_or_oversized_requests_are_refused() {
    let member = Setup::new().start().await;
    let body = gzip(&range().encode_to_vec());
    let encoding: [(&str, &[u8]); 1] = [("grpc-encoding", b"gzip")];
    let response = call(&member, RANGE, &encoding, &body).await;
    assert_eq!(response.told(), (200, 0, ""));
    let reply = RangeResponse::decode(&response.body[5..]).unwrap();
    assert_eq!(reply.header.unwrap().revision, 1);
    let plain = frame(&range());
    assert_eq!(call(&member, RANGE, &encoding, &plain).await.code, 0);
    assert_eq!(call(&member, RANGE, &[("grpc-encoding", b"identity")], &plain).await.code, 0);
    let response = call(&member, RANGE, &[("grpc-encoding", b"snappy")], &plain).await;
    let text = "grpc: Decompressor is not installed for grpc-encoding \"snappy\"";
    assert_eq!(response.told(), (200, 12, text));
    let bomb =
        PutRequest { key: range().key, value: vec![0; 3 << 20].into(), ..PutRequest::default() };
    let bomb = gzip(&bomb.encode_to_vec());
    let response = call(&member, "/etcdserverpb.KV/Put", &encoding, &bomb).await;
    let text = "grpc: received message after decompression larger than max 2097152";
    assert_eq!(response.told(), (200, 8, text));
    member.node.stop().await;
}

#[tokio::test]
async fn request_size_limits_are_enforced() {
    let member = Setup::new().start().await;
    let mut kv = KvClient::new(member.channel().await).max_decoding_message_size(usize::MAX);
    let put = |size: usize| PutRequest {
        key: Bytes::from_static(b"k"),
        value: vec![7; size].into(),
        ..PutRequest::default()
    };
    let largest = 1_572_864 - 64;
    kv.put(put(largest)).await.unwrap();
    let found = kv.range(RangeRequest { key: Bytes::from_static(b"k"), ..range() }).await.unwrap();
    assert!(found.into_inner().kvs[0].0.len() > largest);
    let error = kv.put(put(1_572_864)).await.unwrap_err();
    assert_eq!(
        (error.code(), error.message()),
        (Code::InvalidArgument, "etcdserver: request is too large")
    );
    let error = kv.put(put(2 << 20)).await.unwrap_err();
    assert_eq!(error.code(), Code::ResourceExhausted);
    // A key may contain any byte, and a value may be empty. Both are returned unchanged.
    for byte in 0..=255_u8 {
        let key = Bytes::from(vec![byte, 0, byte]);
        kv.put(PutRequest { key: key.clone(), ..PutRequest::default() }).await.unwrap();
        let found = kv.range(RangeRequest { key: key.clone(), ..range() }).await.unwrap();
        let found = found.into_inner();
        let pair = mvcc::kv::KvView::parse(&found.kvs[0].0).unwrap();
        assert_eq!((pair.key, pair.value), (&key[..], &b""[..]));
    }
    member.node.stop().await;
}

#[tokio::test]
async fn without_a_leader_serializable_reads_succeed_and_quorum_requests_time_out() {
    let member = Setup::new().start_without_quorum();
    let body = frame(&RangeRequest { serializable: true, ..range() });
    assert_eq!(call(&member, RANGE, &[], &body).await.code, 0);
    let wanted: [(&str, &[u8]); 1] = [("hasleader", b"true")];
    for path in [RANGE, "/etcdserverpb.KV/Put", "/etcdserverpb.Maintenance/Status"] {
        let response = call(&member, path, &wanted, &body).await;
        assert_eq!(response.told(), (200, 14, "etcdserver: no leader"), "{path}");
    }
    let response = call(&member, RANGE, &[("hasleader", b"TRUE")], &body).await;
    assert_eq!(response.code, 0);
    // A call that waits for a quorum ends at the client's deadline.
    let timeout: [(&str, &[u8]); 1] = [("grpc-timeout", b"200m")];
    for (path, body) in [
        (RANGE, frame(&range())),
        ("/etcdserverpb.KV/Put", frame(&PutRequest { key: range().key, ..PutRequest::default() })),
    ] {
        let response = call(&member, path, &timeout, &body).await;
        assert_eq!(response.told(), (200, 4, "context deadline exceeded"), "{path}");
    }
    let txn = frame(&TxnRequest::default());
    assert_eq!(call(&member, "/etcdserverpb.KV/Txn", &timeout, &txn).await.code, 0);
    member.node.stop().await;
}

#[tokio::test]
async fn grpc_health_check_and_watch_report_the_server_as_serving() {
    let member = Setup::new().start().await;
    let check = "/grpc.health.v1.Health/Check";
    let response = call(&member, check, &[], b"\0\0\0\0\0").await;
    assert_eq!((response.code, &response.body[..]), (0, &b"\0\0\0\0\x02\x08\x01"[..]));
    let response = call(&member, check, &[], b"\0\0\0\0\x03\x0a\x01a").await;
    assert_eq!(response.told(), (200, 5, "unknown service"));
    // A watch of the server's health sends the state once and nothing more.
    let watch = "/grpc.health.v1.Health/Watch";
    for (body, state) in [(&b"\0\0\0\0\0"[..], 1_u8), (b"\0\0\0\0\x03\x0a\x01a", 3)] {
        let response = call(&member, watch, &[("grpc-timeout", b"100m")], body).await;
        assert_eq!(response.body[..], [0, 0, 0, 0, 2, 8, state]);
        assert_eq!(response.told(), (200, 4, "context deadline exceeded"));
    }
    member.node.stop().await;
}

#[tokio::test]
async fn shutdown_ends_open_streams_with_a_server_stopped_error() {
    let member = Setup::new().start().await;
    let watch = call(&member, "/grpc.health.v1.Health/Watch", &[], b"\0\0\0\0\0");
    let close = async {
        // The stream must end in both cases: if it has started before the shutdown, and if it
        // starts during the shutdown.
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        member.node.handle().close_streams();
    };
    let (response, ()) = tokio::join!(watch, close);
    assert_eq!(response.told(), (200, 14, "etcdserver: server stopped"));
    member.node.stop().await;
}
