//! Tests v2 keys and values that contain every possible byte.

use std::collections::BTreeMap;

use e2e::{Etcd, Sandbox, http};
use serde_json::Value;

/// Returns the character that the server returns for a byte. The server replaces invalid UTF-8,
/// even in keys.
fn text(byte: u8) -> char {
    if byte.is_ascii() { char::from(byte) } else { char::REPLACEMENT_CHARACTER }
}

/// Returns the keys under `/odd` with their values, as the server lists them.
#[track_caller]
fn listed(etcd: &Etcd) -> BTreeMap<String, String> {
    let reply = http::get(etcd.client(), "/v2/keys/odd?quorum=true").expect("the directory");
    let body: Value = serde_json::from_str(&reply.body).expect("JSON");
    let nodes = body["node"]["nodes"].as_array().cloned().unwrap_or_default();
    let field = |node: &Value, name: &str| node[name].as_str().expect("a text").to_owned();
    nodes.iter().map(|node| (field(node, "key"), field(node, "value"))).collect()
}

#[test]
fn keys_and_values_may_contain_any_byte() {
    let sandbox = Sandbox::new("v2-odd");
    let mut etcd = sandbox.single("m").start();
    let server = etcd.client();
    let path = |byte: u8| format!("/v2/keys/odd/k%{byte:02x}k");
    // The slash is not tested, because it separates the elements of a v2 key.
    let bytes = || (0..=0xff_u8).filter(|byte| *byte != b'/');
    let mut expected = BTreeMap::new();
    for byte in bytes() {
        let (key, value) = (format!("/odd/k{}k", text(byte)), format!("v{}v", text(byte)));
        let is_new = expected.insert(key.clone(), value.clone()).is_none();
        let set = http::form(server, "PUT", &path(byte), &format!("value=v%{byte:02X}v"));
        let set = set.expect("a response");
        assert_eq!(set.status, if is_new { 201 } else { 200 }, "{byte:#x}: {set:?}");
        let node = &serde_json::from_str::<Value>(&set.body).expect("JSON")["node"];
        assert_eq!((&node["key"], &node["value"]), (&key.into(), &value.clone().into()));
        let index = node["modifiedIndex"].as_u64().expect("an index");
        let watch = http::get(server, &format!("{}?wait=true&waitIndex={index}", path(byte)));
        let event = serde_json::from_str::<Value>(&watch.expect("an event").body).expect("JSON");
        assert_eq!(event["node"]["value"], value, "{byte:#x}");
    }
    assert_eq!(listed(&etcd), expected);
    etcd.kill_and_restart();
    assert_eq!(listed(&etcd), expected);
    for byte in bytes().filter(|byte| *byte <= 0x80) {
        let gone = http::request(server, "DELETE", &path(byte), &[], "").expect("a response");
        assert_eq!(gone.status, 200, "{byte:#x}: {gone:?}");
    }
    assert_eq!(listed(&etcd), BTreeMap::new());
}
