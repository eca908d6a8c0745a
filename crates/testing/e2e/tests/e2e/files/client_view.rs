//! The state that clients see through both APIs, in a form that can be compared between servers.

use e2e::{Etcd, http};
use serde_json::Value;

use super::load::{revision, v3};

/// The data that clients see. It must stay the same when another server starts with the data
/// directory.
#[derive(Debug, PartialEq)]
pub(super) struct ClientView {
    pub(super) revision: i64,
    /// All v3 keys, at the current revision and at the oldest revision that can still be read.
    pub(super) kvs: [Value; 2],
    /// The results of `HashKV`, at the current revision and at the oldest revision that can still
    /// be read.
    pub(super) hashes: [Value; 2],
    /// The whole tree of v2 keys, and one hidden v2 key, which listings of the tree do not contain.
    pub(super) v2: [Value; 2],
    pub(super) members: Value,
}

impl ClientView {
    /// Reads the data of a server. `tag` is the name under which the test has written its data; it
    /// selects the hidden v2 key.
    #[track_caller]
    pub(super) fn of(server: &Etcd, tag: &str) -> Self {
        let revision = revision(server);
        let hash = json(server, &["endpoint", "hashkv", &at(revision)]);
        let compacted = hash[0]["HashKV"]["compact_revision"].as_i64().unwrap_or(0);
        // The oldest revision to compare is the one after the compacted revision, because Go 3.5
        // returns no hash for the compacted revision itself.
        let oldest = compacted.max(0) + 1;
        Self {
            revision,
            kvs: [kvs(server, revision), kvs(server, oldest)],
            hashes: [hash_at(server, revision), hash_at(server, oldest)],
            v2: [
                tree(server, "/v2/keys/?recursive=true&sorted=true"),
                tree(server, &format!("/v2/keys/{tag}/_hidden")),
            ],
            members: json(server, &["member", "list"])["members"].take(),
        }
    }

    /// Asserts that there are keys of both APIs. Comparing empty stores would prove nothing.
    #[track_caller]
    pub(super) fn assert_full(&self) {
        let count = |value: &Value| value.as_array().map_or(0, Vec::len);
        assert!(count(&self.kvs[0]) > 5 && count(&self.kvs[1]) > 2, "{:?}", self.kvs);
        assert!(count(&self.v2[0]["nodes"]) > 0 && self.v2[1].is_object(), "{:?}", self.v2);
        assert_ne!(self.hashes[0], self.hashes[1]);
    }
}

fn kvs(server: &Etcd, revision: i64) -> Value {
    json(server, &["get", "", "--prefix", &at(revision)])["kvs"].take()
}

fn hash_at(server: &Etcd, revision: i64) -> Value {
    let hash = json(server, &["endpoint", "hashkv", &at(revision)])[0]["HashKV"].take();
    assert!(hash["hash"].is_u64(), "{hash}");
    serde_json::json!([revision, hash["hash"], hash["compact_revision"]])
}

fn tree(server: &Etcd, path: &str) -> Value {
    let reply = http::get(server.client(), path).expect("v2 request");
    assert_eq!(reply.status, 200, "{path}: {reply:?}");
    let mut event: Value = serde_json::from_str(&reply.body).expect("JSON of v2");
    without_ttl(&mut event);
    event["node"].take()
}

/// Removes the remaining TTLs, which change with time. The expiration times are kept.
fn without_ttl(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.remove("ttl");
            fields.values_mut().for_each(without_ttl);
        }
        Value::Array(items) => items.iter_mut().for_each(without_ttl),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[track_caller]
fn json(server: &Etcd, arguments: &[&str]) -> Value {
    let mut arguments = arguments.to_vec();
    arguments.extend(["-w", "json"]);
    serde_json::from_str(&v3(server, &arguments)).expect("JSON of etcdctl")
}

fn at(revision: i64) -> String {
    format!("--rev={revision}")
}
