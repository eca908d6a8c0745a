//! Writes data of every kind, and reads it in a form that can be compared between programs.

use e2e::v3::json::{expand, number, parse};
use e2e::{Client, Etcd, http};
use serde_json::{Value, json};

use super::v2;

/// Enough writes to make a member with `SHORT_LOG` save a snapshot.
const WRITES: usize = 130;

/// What clients see of a member.
#[derive(Debug, PartialEq)]
pub(super) struct Contents {
    pub(super) revision: u64,
    /// All keys with their hash, now and at the oldest revision that can be read.
    pub(super) history: [Value; 2],
    pub(super) lease: Value,
    /// The v2 tree, and the hidden key that its listing lacks. Null if there are none.
    pub(super) v2: [Value; 2],
    pub(super) members: Value,
}

impl Contents {
    #[track_caller]
    pub(super) fn of(member: &Etcd) -> Self {
        let client = member.connect();
        let revision = revision(&client);
        let hash = |at: u64| client.ok("maintenance/hashkv", json!({ "revision": at }));
        let at = |at: u64| {
            let all = format!(r#"{{"key":`\0`,"range_end":`\0`,"revision":{at}}}"#);
            let (hash, keys) = (hash(at), client.ok("kv/range", all));
            assert!(hash["hash"].is_u64(), "{hash}");
            json!([at, hash["hash"], hash["compact_revision"], keys["kvs"]])
        };
        // Go's 3.5.1 has no hash for the compacted revision itself.
        let compacted = hash(revision)["compact_revision"].as_str().and_then(|it| it.parse().ok());
        let lease = client.ok("lease/timetolive", r#"{"ID":7,"keys":true}"#);
        Self {
            revision,
            history: [at(revision), at(compacted.unwrap_or(0) + 1)],
            lease: json!([lease["grantedTTL"], lease["keys"]]),
            v2: [
                node(member, "?recursive=true&sorted=true")["nodes"].take(),
                node(member, "_hidden"),
            ],
            members: client.ok("cluster/member/list", "{}")["members"].take(),
        }
    }

    /// Leaves only the member with this name, as `--force-new-cluster` does.
    pub(super) fn alone(mut self, name: &str) -> Self {
        self.members.as_array_mut().expect("members").retain(|member| member["name"] == name);
        self
    }
}

/// Writes keys that begin with `tag`, and returns all that the member has then.
#[track_caller]
pub(super) fn write(member: &Etcd, tag: &str, with_v2: bool) -> Contents {
    let client = member.connect();
    if with_v2 {
        write_v2(member, tag);
    } else {
        (0..WRITES).for_each(|number| _ = client.put(format!("{tag}/e{}", number % 10), "v"));
    }
    write_v3(&client, tag);
    let contents = Contents::of(member);
    // Comparing empty stores would prove nothing.
    assert!(contents.history.iter().all(|it| it[3][3].is_object()), "{contents:?}");
    assert_eq!(contents.lease.to_string(), expand(r#"["9000",[`leased`]]"#));
    assert!(!with_v2 || contents.v2.iter().all(|it| !it.is_null()), "{contents:?}");
    contents
}

/// Writes a history with overwrites, deletes, keys that are created again, a transaction, a lease,
/// and a compaction in the middle.
fn write_v3(client: &Client, tag: &str) {
    let call = |name, request: &str| client.ok(name, request.replace('@', tag));
    (0..8).for_each(|it| _ = client.put(format!("{tag}/k{it}"), format!("value {it}")));
    call("kv/deleterange", r#"{"key":`@/k1`}"#);
    call("kv/deleterange", r#"{"key":`@/k2`,"range_end":`@/k5`}"#);
    call("kv/put", r#"{"key":`@/k1`,"value":`again`}"#);
    let middle = revision(client);
    let txn = r#"{"compare":[{"key":`@/k1`,"target":"VERSION","version":1}],"success":[
        {"request_put":{"key":`@/t1`,"value":`a`}},{"request_put":{"key":`@/t2`,"value":`b`}},
        {"request_delete_range":{"key":`@/k6`}},{"request_range":{"key":`@/k1`}}]}"#;
    assert_eq!(call("kv/txn", txn)["succeeded"], true);
    [1, 3, 7].iter().for_each(|it| _ = client.put(format!("{tag}/k{it}"), "over\nwritten"));
    client.ok("kv/compaction", json!({"revision": middle, "physical": true}));
    call("kv/deleterange", r#"{"key":`@/k7`}"#);
    // The lease may exist already.
    client.call("lease/grant", r#"{"ID":7,"TTL":9000}"#);
    call("kv/put", r#"{"key":`leased`,"value":`@`,"lease":7}"#);
    call("kv/put", r#"{"key":`@/empty`}"#);
}

/// Writes a tree with every kind of node. Some writes have conditions, and some delete nodes.
fn write_v2(member: &Etcd, tag: &str) {
    let write = |method, key: &str, form: &str| {
        let reply = v2(member, method, &key.replace('@', tag), form);
        assert!(reply.status < 300, "{method} {key} {form}: {reply:?}");
    };
    for number in 0..WRITES {
        write("PUT", &format!("@/list/e{}", number % 100), &format!("value=x+{number}%E2%82%AC"));
    }
    write("PUT", "@/empty", "dir=true");
    write("PUT", "_hidden", &format!("value={tag}"));
    write("PUT", "@/expiring", "value=v&ttl=9000");
    write("POST", "@/queue", "value=first");
    write("POST", "@/queue", "value=second");
    write("PUT", "@/list/e1?prevExist=true", "value=updated");
    write("PUT", "@/list/e2?prevValue=x+102%E2%82%AC", "value=swapped");
    write("DELETE", "@/list/e3", "");
    write("PUT", "@/gone/deep/er", "value=1");
    write("DELETE", "@/gone?recursive=true", "");
}

fn revision(client: &Client) -> u64 {
    number(&client.ok("kv/range", r#"{"key":`none`}"#)["header"]["revision"])
}

fn node(member: &Etcd, key: &str) -> Value {
    let reply = http::get(member.client(), &format!("/v2/keys/{key}")).expect("a reply");
    if reply.status == 404 {
        return Value::Null;
    }
    assert_eq!(reply.status, 200, "{key}: {reply:?}");
    let mut node = parse(&reply.body)["node"].take();
    remove_ttls(&mut node);
    node
}

/// Removes the remaining TTLs, which change with time. The expiration times are kept.
fn remove_ttls(node: &mut Value) {
    node.as_object_mut().expect("a node").remove("ttl");
    let children = node.get_mut("nodes").and_then(Value::as_array_mut);
    children.into_iter().flatten().for_each(remove_ttls);
}
