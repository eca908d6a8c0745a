//! Responses that are encoded in chunks have the same content as small ones.

use e2e::v3::json::{parse, text};
use e2e::{Cluster, Program, http};
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::{self, Message};

use crate::maintenance::put_request;

#[test]
fn keys_in_a_large_json_response_match_individual_reads() {
    let cluster = Cluster::start("large-json", Program::Ours, 1);
    let server = cluster.member(0).client();
    let post = |path: &str, body: &Value| {
        http::request(server, "POST", &format!("/v3/kv/{path}"), &[], &body.to_string())
            .expect("a response")
    };
    let mut pairs = Vec::new();
    for letter in 'A'..='Z' {
        let key = format!("aaa{letter}");
        post("put", &json!({"key": key, "value": key.repeat(7_000)}));
        pairs.push(parse(&post("range", &json!({"key": key})).body)["kvs"][0].take());
    }
    let (pairs, all) =
        (Value::from(pairs), json!({"key": "AA==", "range_end": "AA==", "prev_kv": true}));
    let list = post("range", &all);
    assert_eq!(list.header("Transfer-Encoding"), Some("chunked"));
    assert!(parse(&list.body)["kvs"] == pairs && parse(&list.body)["count"] == "26");

    let stream = http::connect(server).expect("connect");
    let (mut socket, _) =
        tungstenite::client(format!("ws://{server}/v3/kv/range"), stream).expect("a handshake");
    socket.send(Message::text(all.to_string())).expect("send");
    assert!(socket.read().expect("a message").to_string() == list.body);

    let inner = json!({"success": [{"request_range": all}, {"request_range": {"key": "AA=="}}]});
    let outer = json!({"success": [{"request_txn": inner}, {"request_delete_range": all}]});
    let [read, write] =
        [inner, outer].map(|txn| parse(&post("txn", &txn).body)["responses"].take());
    assert!(
        read[0]["response_range"]["kvs"] == pairs
            && read[1]["response_range"]["header"].is_object()
    );
    assert!(write[0]["response_txn"]["responses"] == read);
    assert!(write[1]["response_delete_range"]["prev_kvs"] == pairs);
}

#[test]
fn keys_in_a_large_v2_listing_match_individual_reads() {
    let cluster = Cluster::start("large-v2", Program::Ours, 1);
    let server = cluster.member(0).client();
    let set = |letter: char| {
        let form = format!("value={}", letter.to_string().repeat(20_000));
        parse(&http::form(server, "PUT", &format!("/v2/keys/a/{letter}"), &form).expect("set").body)
            ["node"]
            .take()
    };
    let nodes: Value = ('a'..='z').map(set).collect();
    let list = http::get(server, "/v2/keys/?recursive=true").expect("a listing");
    assert_eq!(list.header("Transfer-Encoding"), Some("chunked"));
    assert!(parse(&list.body)["node"]["nodes"][0]["nodes"] == nodes);
}

#[test]
fn a_sorted_stream_is_sorted_across_its_chunks() {
    let cluster =
        Cluster::with_options("sorted-stream", &[Program::Ours], &[("max-request-bytes", "2000")]);
    let member = cluster.connect(0);
    let keys: Vec<String> = (100..200).rev().map(|number| number.to_string()).collect();
    keys.iter().for_each(|key| drop(member.ok("kv/put", put_request(key, 200))));
    let mut stream =
        member.open("RangeStream", r#"{"key":`1`,"range_end":`2`,"sort_target":"MOD"}"#);
    let chunks: Vec<Value> =
        std::iter::from_fn(|| stream.next().get("range_response").cloned()).collect();
    let pairs = chunks.iter().flat_map(|chunk| chunk["kvs"].as_array().expect("no empty chunk"));
    assert_eq!(pairs.map(|pair| text(&pair["key"])).collect::<Vec<_>>(), keys);
    assert!(chunks.len() > 5 && chunks[chunks.len() - 1]["count"] == "100");
}
