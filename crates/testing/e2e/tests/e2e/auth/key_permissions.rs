//! Sends random requests of random users, and checks against a model of their permissions that no
//! response contains a key that its caller may not read, and no call changes a key that its caller
//! may not write.

use std::collections::{BTreeMap, BTreeSet};

use e2e::v3::json::{credentials, expand, number, text};
use e2e::{Client, Cluster, Program};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

const KEYS: [&str; 6] = ["a", "b", "c/1", "c/2", "d", "e"];
const USERS: usize = 30;
const REQUESTS_PER_USER: usize = 40;

struct Random(StdRng);

impl Random {
    fn key(&mut self) -> &'static str {
        KEYS.choose(&mut self.0).expect("a key")
    }

    fn flag(&mut self) -> bool {
        self.0.random()
    }

    /// Returns the fields of a range that is not empty, and its keys.
    fn range(&mut self) -> (String, &'static [&'static str]) {
        let start = self.0.random_range(0..KEYS.len());
        let end = self.0.random_range(start..=KEYS.len());
        let range_end = if end == start { "" } else { KEYS.get(end).unwrap_or(&r"\0") };
        let fields = format!(r#""key":`{}`,"range_end":`{range_end}`"#, KEYS[start]);
        (fields, &KEYS[start..end.max(start + 1)])
    }

    /// Returns the name of a method of KV, its field in a transaction, and a request.
    fn operation(&mut self, depth: usize) -> (&'static str, &'static str, String) {
        let (range, key, prev) = (self.range().0, self.key(), self.flag());
        let lease = self.0.random_range(0..3);
        match self.0.random_range(0..if depth < 3 { 5 } else { 3 }) {
            0 => ("kv/range", "range", format!("{{{range}}}")),
            1 => {
                ("kv/put", "put", format!(r#"{{"key":`{key}`,"prev_kv":{prev},"lease":{lease}}}"#))
            }
            2 => ("kv/deleterange", "delete_range", format!(r#"{{{range},"prev_kv":{prev}}}"#)),
            _ => {
                let (_, field, request) = self.operation(depth + 1);
                let branch = if self.flag() {
                    r#""success""#.to_owned()
                } else {
                    format!(r#""compare":[{{{range}}}],"failure""#)
                };
                ("kv/txn", "txn", format!(r#"{{{branch}:[{{"request_{field}":{request}}}]}}"#))
            }
        }
    }

    fn request(&mut self, state: &State) -> (&'static str, String) {
        let (range, key, lease) = (self.range().0, self.key(), self.0.random_range(1..3));
        let rev = state.get(key).map_or(0, |pair| number(&pair["create_revision"]));
        let leader = format!(r#"{{"leader":{{"key":`{key}`,"rev":{rev}}}}}"#);
        match self.0.random_range(0..20) {
            0 => ("RangeStream", format!("{{{range}}}")),
            1 => ("Search", format!(r#"{{{range},"text":`v`}}"#)),
            2 => ("watch", format!(r#"{{"create_request":{{{range},"start_revision":1}}}}"#)),
            3 => ("lease/timetolive", format!(r#"{{"ID":{lease},"keys":true}}"#)),
            4 => ("lease/revoke", format!(r#"{{"ID":{lease}}}"#)),
            5 => ("lock/unlock", format!(r#"{{"key":`{key}`}}"#)),
            6 => ("election/leader", r#"{"name":`c`}"#.to_owned()),
            7 => ("election/proclaim", leader),
            8 => ("election/resign", leader),
            _ => {
                let (name, _, request) = self.operation(0);
                (name, request)
            }
        }
    }
}

/// The pairs of the store by key.
type State = BTreeMap<String, Value>;
type Keys = BTreeSet<&'static str>;

fn state(root: &Client) -> State {
    let all = root.ok("kv/range", r#"{"key":`\0`,"range_end":`\0`}"#);
    all["kvs"].as_array().into_iter().flatten().map(|kv| (text(&kv["key"]), kv.clone())).collect()
}

/// Adds a user with random roles; returns the keys that the user may read and write.
fn add_user(root: &Client, name: &str, random: &mut Random) -> (Keys, Keys) {
    let (mut readable, mut writable) = (Keys::new(), Keys::new());
    root.ok("auth/user/add", credentials(name));
    for role in (0..4).map(|number| format!("{name}-{number}")) {
        let ((range, keys), kind) = (random.range(), random.0.random_range(0..3));
        root.ok("auth/role/add", json!({ "name": role }));
        root.ok("auth/user/grant", json!({"user": name, "role": role}));
        root.ok(
            "auth/role/grant",
            format!(r#"{{"name":"{role}","perm":{{{range},"permType":{kind}}}}}"#),
        );
        match random.0.random_range(0..12) {
            0 => drop(root.ok("auth/role/delete", json!({ "role": role }))),
            1 => drop(root.ok("auth/user/revoke", json!({"name": name, "role": role}))),
            2 => drop(root.ok("auth/role/revoke", format!(r#"{{"role":"{role}",{range}}}"#))),
            _ => {
                readable.extend(keys.iter().filter(|_| kind != 1));
                writable.extend(keys.iter().filter(|_| kind != 0));
            }
        }
    }
    (readable, writable)
}

#[test]
fn no_call_returns_or_changes_a_forbidden_key() {
    let cluster = Cluster::with_options("auth-model", &[Program::Ours], &[]);
    let root = cluster.connect(0).enable_auth();
    let mut random = Random(StdRng::seed_from_u64(1));
    let (mut reads, mut writes) = (0, 0);
    for name in (0..USERS).map(|number| format!("user{number}")) {
        for (lease, key) in [1, 2, 1, 2, 1, 2].into_iter().zip(KEYS) {
            root.call("lease/grant", json!({"ID": lease, "TTL": 600}));
            root.ok("kv/put", format!(r#"{{"key":`{key}`,"value":`v`,"lease":{lease}}}"#));
        }
        let (readable, writable) = add_user(&root, &name, &mut random);
        let (user, mut before) = (root.login(&name), state(&root));
        for _ in 0..REQUESTS_PER_USER {
            let (method, request) = random.request(&before);
            let mut responses = user.through_gateway(random.flag()).open(method, &request);
            let mut response = responses.next();
            if method == "watch" && response["canceled"].is_null() {
                response = responses.next();
            }
            let (response, after) = (response.to_string(), state(&root));
            for key in KEYS {
                let is_read = response.contains(&expand(&format!("`{key}`")));
                let is_written = before.get(key) != after.get(key);
                assert!(!is_read || readable.contains(key), "{method} {request} returned {key}");
                assert!(!is_written || writable.contains(key), "{method} {request} changed {key}");
                (reads, writes) = (reads + usize::from(is_read), writes + usize::from(is_written));
            }
            before = after;
        }
    }
    assert!(reads > 50 && writes > 50, "only {reads} reads and {writes} writes were permitted");
}
