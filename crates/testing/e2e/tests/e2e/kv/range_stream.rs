//! Tests `RangeStream`, which sends a range in chunks. Go's 3.5.1 does not have it.

use e2e::v3::json::Responses;
use e2e::{Client, Cluster, Program};
use serde_json::{Value, json};

const ALL: &str = r#""key":`0`,"range_end":`a`"#;

#[test]
fn the_joined_chunks_equal_the_unary_range_response() {
    let cluster = Cluster::start("range-stream", Program::Ours, 1);
    let client = cluster.connect(0);
    put_keys(&client, "first");
    let options = [
        r#""limit":0"#,
        r#""limit":100"#,
        r#""revision":151"#,
        r#""keys_only":true"#,
        r#""count_only":true"#,
        r#""serializable":true,"limit":-1"#,
        r#""sort_order":"ASCEND""#,
    ];
    let empty = r#"{"key":`x`,"range_end":`y`}"#.to_owned();
    for request in options.map(|it| format!("{{{ALL},{it}}}")).into_iter().chain([empty]) {
        let mut stream = client.open("RangeStream", &request);
        let first = stream.next();
        assert!(first["range_response"]["kvs"][10].is_null(), "over 10 keys at first: {request}");
        assert_eq!(join(first, stream), client.ok("kv/range", &request), "{request}");
    }
    client.compact(11).expect("compact");
    let compacted = "etcdserver: mvcc: required revision has been compacted";
    let response = client.call("RangeStream", format!(r#"{{{ALL},"revision":10}}"#));
    assert_eq!(response, json!({"code": 11, "message": compacted}));
}

#[test]
fn a_range_stream_excludes_writes_made_after_it_started() {
    let cluster = Cluster::start("range-stream", Program::Ours, 1);
    let client = cluster.connect(0);
    put_keys(&client, "first");
    let expected = client.ok("kv/range", format!("{{{ALL}}}"));
    // The client buffers only a few chunks, so the stream is still open during the writes.
    let mut stream = client.open("RangeStream", format!("{{{ALL}}}"));
    let first = stream.next();
    put_keys(&client, "later");
    client.put("9999", "later");
    assert_eq!(join(first, stream), expected);
}

/// Puts more keys than fit into one chunk.
fn put_keys(client: &Client, value: &str) {
    for number in 0..300 {
        client.put(format!("{number:04}"), format!("{value} {number}"));
    }
}

/// Joins all chunks into one response. Only the last chunk may have more than pairs.
fn join(mut message: Value, mut rest: Responses) -> Value {
    let mut pairs = Vec::new();
    loop {
        let mut chunk = message["range_response"].as_object().expect("a chunk").clone();
        if let Some(Value::Array(more)) = chunk.remove("kvs") {
            pairs.extend(more);
        }
        message = rest.next();
        if message.is_null() {
            chunk.extend((!pairs.is_empty()).then(|| ("kvs".to_owned(), pairs.into())));
            return chunk.into();
        }
        assert!(chunk.is_empty(), "before the last chunk: {chunk:?}");
    }
}
