//! Random calls of several users while auth is on: users and roles, keys, leases, locks and
//! elections, over gRPC and through the gateway.
//!
//! Never:      makes a write that 3.5.1 permits and 3.7 refuses, after which the servers would have
//!             different data; waits for a lock. The scripts cover both. It also avoids two cases in
//!             which Go's response is arbitrary: a range that ends before it begins, and permissions
//!             of one role that begin at the same key.

use std::collections::BTreeMap;
use std::fmt;

use e2e::{Client, Etcd};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use super::reply::Reply;
use super::run::{Generator, Side};

/// Requests that any user sends. Words in capitals are replaced by random values. Each lock has
/// its own lease, so nobody waits.
const OF_ANYONE: &[&str] = &[
    r#"kv/put {"key":KEY,"value":KEY,"prev_kv":FLAG}"#,
    r#"kv/put {"key":KEY,"lease":LEASE}"#,
    r#"kv/range {SPAN,"serializable":FLAG,"limit":LEASE}"#,
    r#"kv/range {"key":`a`,"range_end":`e`}"#,
    r#"kv/deleterange {SPAN,"prev_kv":FLAG}"#,
    r#"kv/txn {"compare":[{"key":KEY,"version":0}],"success":[{"request_put":{"key":KEY}}],"failure":[{"request_range":{SPAN}}]}"#,
    r#"lease/revoke {"ID":LEASE}"#,
    r#"lock/unlock {"key":`lLEASE/LEASE`}"#,
    r#"election/leader {"name":`lLEASE`}"#,
    r#"auth/user/get {"name":USER}"#,
    r#"auth/role/get {"role":ROLE}"#,
    r#"auth/user/list {}"#,
    r#"auth/role/list {}"#,
    r#"auth/role/delete {"role":ROLE}"#,
    r#"auth/role/revoke {"role":ROLE,SPAN}"#,
    r#"auth/user/revoke {"name":USER,"role":ROLE}"#,
];
const OF_ROOT: &[&str] = &[
    r#"auth/role/add {"name":ROLE}"#,
    r#"auth/role/grant {"name":ROLE,"perm":{GRANT,"permType":KIND}}"#,
    r#"auth/role/grant {"name":ROLE,"perm":{GRANT,"permType":2}}"#,
    r#"auth/user/grant {"user":USER,"role":ROLE}"#,
    r#"auth/user/add {"name":"eve","password":ROLE,"options":{"no_password":FLAG}}"#,
    r#"auth/user/changepw {"name":"eve","password":ROLE}"#,
    r#"auth/user/delete {"name":"eve"}"#,
    r#"auth/authenticate {"name":"eve","password":ROLE}"#,
    r#"auth/status {}"#,
    r#"lease/grant {"ID":LEASE,"TTL":9000}"#,
    r#"lease/keepalive {"ID":LEASE}"#,
    r#"lock/lock {"name":`lLEASE`,"lease":LEASE}"#,
    r#"election/campaign {"name":`lLEASE`,"lease":LEASE,"value":KEY}"#,
    r#"election/proclaim {"leader":{"key":`lLEASE/LEASE`,"lease":LEASE,"rev":REV},"value":KEY}"#,
    r#"election/resign {"leader":{"key":`lLEASE/LEASE`,"lease":LEASE,"rev":REV}}"#,
];
const VALUES: &[(&str, &[&str])] = &[
    (
        "GRANT",
        &[
            r#""key":`a`,"range_end":`c`"#,
            r#""key":`b`"#,
            r#""key":`c`,"range_end":`e`"#,
            r#""key":`d`,"range_end":`\0`"#,
            r#""key":`e`"#,
        ],
    ),
    (
        "SPAN",
        &[
            r#""key":KEY"#,
            r#""key":KEY,"range_end":`\0`"#,
            r#""key":`a`,"range_end":`c`"#,
            r#""key":`c`,"range_end":`e`"#,
        ],
    ),
    ("KEY", &["`a`", "`b`", "`c`", "`d`", "`e`"]),
    ("FLAG", &["true", "false"]),
    ("KIND", &["0", "1", "2"]),
    ("USER", &[r#""ann""#, r#""bob""#, r#""eve""#]),
    ("ROLE", &[r#""r1""#, r#""r2""#, r#""r3""#]),
];
const USERS: [&str; 3] = ["root", "ann", "bob"];
/// Fields that differ between any two servers.
const IGNORED: [&str; 4] = ["cluster_id", "member_id", "raft_term", "token"];

pub(super) struct Operation {
    user: &'static str,
    uses_gateway: bool,
    call: String,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let way = if self.uses_gateway { "gateway" } else { "gRPC" };
        write!(f, "{} by {} over {way}", self.call, self.user)
    }
}

pub(super) struct Requests {
    random: StdRng,
    /// The revision at which each lease has last won its election.
    won: BTreeMap<i64, i64>,
}

impl Requests {
    pub(super) fn new(seed: u64) -> Self {
        Self { random: StdRng::seed_from_u64(seed), won: BTreeMap::new() }
    }

    fn choose(&mut self, texts: &[&'static str]) -> &'static str {
        texts.choose(&mut self.random).expect("a text")
    }
}

impl Generator for Requests {
    type Operation = Operation;

    fn next(&mut self) -> Operation {
        let (user, templates) =
            if self.random.random() { ("root", OF_ROOT) } else { (self.choose(&USERS), OF_ANYONE) };
        let lease = self.random.random_range(1..4);
        let revision = self.won.get(&lease).unwrap_or(&1).to_string();
        let mut call =
            self.choose(templates).replace("LEASE", &lease.to_string()).replace("REV", &revision);
        for (word, values) in VALUES {
            while call.contains(word) {
                call = call.replacen(word, self.choose(values), 1);
            }
        }
        Operation { user, uses_gateway: self.random.random(), call }
    }

    fn learn(&mut self, _: &Operation, reply: &Reply) {
        self.won.insert(reply.number(".leader.lease"), reply.number(".leader.rev"));
    }
}

/// The clients of all users of one server.
pub(super) struct Server(BTreeMap<&'static str, Client>);

impl Server {
    pub(super) fn new(server: &Etcd) -> Self {
        let root = server.connect().enable_auth();
        USERS[1..].iter().for_each(|name| root.add_user(name));
        Self(USERS.map(|name| (name, root.login(name))).into())
    }
}

impl Side for Server {
    type Operation = Operation;

    fn run(&mut self, operation: &Operation) -> Reply {
        let (method, request) = operation.call.split_once(' ').expect("a method and a request");
        let client = self.0[operation.user].through_gateway(operation.uses_gateway);
        let mut reply = Reply::default();
        flatten("", &client.call(method, request), &mut reply);
        reply
    }
}

fn flatten(path: &str, value: &Value, reply: &mut Reply) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (name, value) in fields {
                let value = if IGNORED.contains(&name.as_str()) { &Value::Null } else { value };
                flatten(&format!("{path}.{name}"), value, reply);
            }
        }
        Value::Array(items) => {
            for (number, item) in items.iter().enumerate() {
                flatten(&format!("{path}[{number}]"), item, reply);
            }
        }
        Value::String(text) => reply.set(path, text),
        other => reply.set(path, format!("<{other}>")),
    }
}
