//! Tests of the console's guard and headers, and of the limits of `etch.Browse`. The tests in the
//! repository's directory `console` cover what a browser does with them.

use std::net::SocketAddr;

use api::{Api, METHODS};
use bytes::Bytes;
use frontend::grpc::Grpc;
use frontend::http::HttpContext;
use frontend::{ConsoleOptions, Router, Scope};
use http::{HeaderMap, Request};
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::TokioIo;
use proto::stamp::Author;
use proto::v2_request::V2Request;
use serde_json::{Value, json};

use crate::member::{CLIENT, Member, Setup};

const LOCAL: (&str, &str) = ("host", "localhost:2379");
/// The key `k`, and the v2 key `/k`, in Base64.
const KEY: &str = "aw==";
const V2_KEY: &str = "L2s=";

type Headers<'a> = &'a [(&'a str, &'a str)];

/// Where a client is, and what it has connected to.
#[derive(Clone, Copy)]
struct Client<'a> {
    member: &'a Member,
    scope: Scope,
    address: SocketAddr,
    has_v2: bool,
    headers: Headers<'a>,
}

impl<'a> Client<'a> {
    fn local(member: &'a Member) -> Self {
        Self { member, scope: Scope::All, address: CLIENT, has_v2: true, headers: &[LOCAL] }
    }

    async fn send(self, method: &str, path: &str, body: &str) -> (u16, HeaderMap, Bytes) {
        let router = self.member.router.for_listener(self.scope, self.has_v2);
        let stream = self.member.connect_to(router.for_client(Some(self.address)));
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
        let (mut sender, connection) = handshake.await.unwrap();
        tokio::spawn(connection);
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in self.headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Full::new(Bytes::from(body.to_owned()))).unwrap();
        let (parts, body) = sender.send_request(request).await.unwrap().into_parts();
        (parts.status.as_u16(), parts.headers, body.collect().await.unwrap().to_bytes())
    }

    async fn call(self, method: &str, request: Value) -> (u16, Value) {
        let path = format!("/console/api/v3/{method}");
        let (status, _, body) = self.send("POST", &path, &request.to_string()).await;
        (status, serde_json::from_slice(&body).unwrap_or_default())
    }

    async fn ok(self, method: &str, request: Value) -> Value {
        let (status, response) = self.call(method, request).await;
        assert_eq!(status, 200, "{method}: {response}");
        response
    }

    /// Tries every way to each store, and returns what has worked: `r` for reads, `w` for writes.
    async fn powers(self) -> [String; 2] {
        let v2 = async |method| self.send(method, "/console/api/v2/keys/k?value=v", "").await.0;
        let statuses = [
            [
                self.call("kv/range", json!({"key": KEY})).await.0,
                self.call("etch/find", json!({})).await.0,
                self.call("kv/put", json!({"key": KEY})).await.0,
            ],
            [v2("GET").await, self.call("etch/find", json!({"v2": true})).await.0, v2("PUT").await],
        ];
        let worked = |(status, letter): (u16, char)| (status == 200).then_some(letter);
        statuses.map(|store| store.into_iter().zip("rrw".chars()).filter_map(worked).collect())
    }
}

async fn start(writes: Option<bool>) -> Member {
    let console = ConsoleOptions {
        writes,
        host_names: ["etcd.example".to_owned()].into(),
        ..ConsoleOptions::default()
    };
    let member = Setup { console, ..Setup::new() }.start().await;
    crate::v2::put(&member, "k", "v").await;
    member
}

fn remote() -> SocketAddr {
    "192.0.2.1:4000".parse().unwrap()
}

#[tokio::test]
async fn without_auth_access_depends_on_the_clients_address() {
    const OWN: (&str, &str) = ("origin", "http://localhost:2379");
    let (all, reads, none) = ("rrw", "rr", "");
    // The expected powers are those without the flag, with `--console-write=true`, and with false.
    let cases: [(Headers<'_>, _, _, _); 19] = [
        (&[LOCAL], CLIENT, Scope::All, [all, all, reads]),
        (&[("host", "[::1]")], CLIENT, Scope::Http, [all, all, reads]),
        (&[LOCAL, OWN], CLIENT, Scope::Console, [all, all, reads]),
        (&[LOCAL], remote(), Scope::All, [reads, all, reads]),
        (&[("host", "10.0.0.1:2379")], remote(), Scope::All, [reads, all, reads]),
        (&[("host", "Etcd.Example")], CLIENT, Scope::All, [reads, all, reads]),
        (&[("host", "other.example")], CLIENT, Scope::All, [none; 3]),
        (&[("host", "localhost.other.example")], CLIENT, Scope::All, [none; 3]),
        (&[("host", "localhost:2379,other.example")], CLIENT, Scope::All, [none; 3]),
        (&[("host", "localhost:2379/")], CLIENT, Scope::All, [none; 3]),
        (&[("host", "[localhost]")], CLIENT, Scope::All, [none; 3]),
        (&[LOCAL, ("host", "other.example")], CLIENT, Scope::All, [none; 3]),
        (&[LOCAL], CLIENT, Scope::ConsoleForUsers, [none; 3]),
        (&[LOCAL], CLIENT, Scope::Metrics, [none; 3]),
        (&[LOCAL], CLIENT, Scope::Grpc, [none; 3]),
        (&[LOCAL, ("origin", "http://localhost:8080")], CLIENT, Scope::All, [none; 3]),
        (&[LOCAL, ("origin", "null")], CLIENT, Scope::All, [none; 3]),
        (&[LOCAL, ("sec-fetch-site", "same-site")], CLIENT, Scope::All, [none; 3]),
        (&[LOCAL, OWN, ("sec-fetch-site", "cross-site")], CLIENT, Scope::All, [none; 3]),
    ];
    for (at, writes) in [None, Some(true), Some(false)].into_iter().enumerate() {
        let member = start(writes).await;
        for (headers, address, scope, expected) in cases {
            let client = Client { headers, address, scope, ..Client::local(&member) };
            assert_eq!(
                client.powers().await,
                [expected[at]; 2],
                "{headers:?} {scope:?} {writes:?}"
            );
        }
    }
}

#[tokio::test]
async fn the_v2_root_user_gains_no_access_to_v3_keys() {
    let member = start(None).await;
    let local = Client::local(&member);
    let user = r#"{"user":"root","password":"pw"}"#;
    let form = Client { headers: &[LOCAL, ("content-type", "application/json")], ..local };
    assert_eq!(form.send("PUT", "/v2/auth/users/root", user).await.0, 201);
    assert_eq!(form.send("PUT", "/v2/auth/enable", "").await.0, 200);
    let guest = Client { address: remote(), scope: Scope::ConsoleForUsers, ..local };
    let root = Client { headers: &[LOCAL, ("authorization", "Basic cm9vdDpwdw==")], ..guest };
    let wrong = Client { headers: &[LOCAL, ("authorization", "Basic cm9vdDp4")], ..guest };
    assert_eq!(root.powers().await, ["", "rrw"]);
    assert_eq!(guest.powers().await, ["", ""]);
    assert_eq!(wrong.powers().await, ["", ""]);
    assert_eq!(Client { scope: Scope::All, ..guest }.powers().await, ["rr", "rr"]);
    assert_eq!(Client { has_v2: false, ..root }.powers().await, ["", ""]);
}

#[tokio::test]
async fn with_v3_auth_enabled_only_root_can_access_v2_keys() {
    let member = start(None).await;
    let local = Client::local(&member);
    for name in ["root", "ann"] {
        local.ok("auth/user/add", json!({"name": name, "password": "pw"})).await;
    }
    local.ok("auth/user/grant", json!({"user": "root", "role": "root"})).await;
    local.ok("auth/enable", json!({})).await;
    assert_eq!(local.powers().await, ["", ""]);
    for (name, expected) in [("root", ["rrw", "rrw"]), ("ann", ["r", ""])] {
        let login = local.ok("auth/authenticate", json!({"name": name, "password": "pw"})).await;
        let headers =
            [("host", "other.example"), ("authorization", login["token"].as_str().unwrap())];
        let client = Client { headers: &headers, address: remote(), ..local };
        assert_eq!(client.powers().await, expected, "{name}");
        let page = client.ok("etch/children", json!({})).await;
        assert_eq!(page["entries"].is_array(), name == "root");
    }
}

#[tokio::test]
async fn a_read_only_console_commits_no_raft_entries() {
    let member = start(Some(false)).await;
    let client = Client::local(&member);
    let request =
        json!({"key": KEY, "TTL": 60, "revision": 1, "action": 1, "alarm": 1, "role": "r"});
    let before = member.node.handle().status().await.commit;
    let paths = METHODS.iter().flat_map(|method| method.gateway_paths);
    // A watch never ends.
    for path in paths.chain(&["kv/p%75t", "etch/../kv/put"]).filter(|path| **path != "watch") {
        client.call(path, request.clone()).await;
    }
    assert_eq!(member.node.handle().status().await.commit, before);
}

#[tokio::test]
async fn every_response_has_a_strict_csp_and_no_cors_headers() {
    let member = start(None).await;
    let client = Client::local(&member);
    for (method, path, expected) in [
        ("GET", "/console", 301),
        ("GET", "/console/", 200),
        ("HEAD", "/console/console.js", 200),
        ("GET", "/console/../Cargo.toml", 404),
        ("POST", "/console/", 405),
        ("GET", "/console/api/access", 200),
        ("OPTIONS", "/console/api/v3/kv/put", 200),
        ("GET", "/console/api/v2/keys/k", 200),
        ("GET", "/console/api/v2/members", 404),
        ("POST", "/console/api/v3/etch/%2e%2e/kv/put", 404),
    ] {
        let (status, headers, _) = client.send(method, path, "").await;
        assert_eq!(status, expected, "{path}");
        let policy = headers["content-security-policy"].to_str().unwrap();
        assert!(policy.starts_with("default-src 'none'") && !policy.contains("unsafe"), "{path}");
        assert!(!headers.keys().any(|name| name.as_str().starts_with("access-control")), "{path}");
    }
    let packing = Client { headers: &[LOCAL, ("accept-encoding", "br, gzip")], ..client };
    let (_, headers, packed) = packing.send("GET", "/console/console.js", "").await;
    let plain = client.send("GET", "/console/console.js", "").await.2;
    assert_eq!(std::io::read_to_string(flate2::read::GzDecoder::new(&*packed)).unwrap(), plain);
    let known = [LOCAL, ("if-none-match", headers["etag"].to_str().unwrap())];
    assert_eq!(
        Client { headers: &known, ..client }.send("GET", "/console/console.js", "").await.0,
        304
    );
}

#[tokio::test]
async fn key_history_and_leases_are_paginated_without_gaps_or_duplicates() {
    let member = start(None).await;
    let client = Client::local(&member);
    for number in 1..=120 {
        client.ok("kv/put", json!({"key": KEY})).await;
        client.ok("lease/grant", json!({"ID": number, "TTL": 600})).await;
        crate::v2::put(&member, "k", "v").await;
        crate::v2::put(&member, "k2", "v").await;
    }
    for (method, mut request, [list, field, cursor], expected) in [
        (
            "etch/history",
            json!({"key": KEY}),
            ["changes", "revision", "before"],
            [100, 20].as_slice(),
        ),
        (
            "etch/history",
            json!({"key": V2_KEY, "v2": true}),
            ["changes", "revision", "before"],
            &[100, 21],
        ),
        ("etch/leases", json!({}), ["leases", "id", "after"], &[50, 50, 20]),
    ] {
        let (mut sizes, mut seen) = (Vec::new(), std::collections::BTreeSet::new());
        while sizes.is_empty() || !request[cursor].is_null() {
            let page = client.ok(method, request.clone()).await;
            let entries = page[list].as_array().unwrap();
            assert!(entries.iter().all(|entry| seen.insert(entry[field].to_string())), "{page}");
            sizes.push(entries.len());
            request[cursor] = page["next"].clone();
        }
        assert_eq!(sizes, expected, "{request}");
    }
}

#[tokio::test]
async fn a_read_only_console_lists_members_but_refuses_leader_transfer() {
    for (writes, expected) in [(false, 403), (true, 200)] {
        let member = start(Some(writes)).await;
        let client = Client::local(&member);
        let request =
            json!({"id": client.ok("cluster/member/list", json!({})).await["members"][0]["ID"]});
        for path in ["etch/make-leader", "etch/make%2Dleader", "etch%2fmake-leader"] {
            assert_eq!(client.call(path, request.clone()).await.0, expected, "{path}");
        }
        client.ok("etch/events", json!({})).await;
    }
}

#[tokio::test]
async fn a_write_with_the_revert_header_is_recorded_as_a_revert() {
    let mut setup = Setup::new();
    setup.options.policies.records_authors = true;
    let member = setup.start().await;
    let client = Client::local(&member);
    let reverting = Client { headers: &[LOCAL, ("Grpc-Metadata-Etch-Cause", "revert")], ..client };
    for client in [client, reverting] {
        client.ok("kv/txn", json!({"success": [{"request_put": {"key": KEY}}]})).await;
    }
    let events = &client.ok("etch/events", json!({})).await["events"];
    assert_eq!([&events[0]["cause"], &events[1]["cause"]], ["client", "revert"]);
}

#[tokio::test]
async fn the_root_path_redirects_only_browsers_to_the_console() {
    let mut member = start(None).await;
    let program = Client { headers: &[LOCAL, ("accept", "*/*")], ..Client::local(&member) };
    let browser = Client { headers: &[LOCAL, ("accept", "text/html,*/*;q=0.8")], ..program };
    let (status, headers, _) = browser.send("GET", "/", "").await;
    assert_eq!((status, headers["location"].as_bytes()), (302, &b"console/"[..]));
    for (client, method, path) in [
        (program, "GET", "/"),
        (Client::local(&member), "GET", "/"),
        (browser, "POST", "/"),
        (browser, "GET", "/other"),
        (Client { scope: Scope::Metrics, ..browser }, "GET", "/"),
        (Client { scope: Scope::Grpc, ..browser }, "GET", "/"),
    ] {
        assert_eq!(client.send(method, path, "").await.0, 404, "{method} {path}");
    }
    let handle = member.node.handle().clone();
    let grpc = Grpc::new(Api::new(handle.clone(), Setup::new().api), &Setup::new().grpc);
    let context = HttpContext { console: None, ..HttpContext::new(&handle, true) };
    member.router = Router::new(handle, grpc, context);
    let browser = Client { headers: &[LOCAL, ("accept", "text/html")], ..Client::local(&member) };
    assert_eq!(browser.send("GET", "/", "").await.0, 404, "without a console");
}

#[tokio::test]
async fn a_malformed_v2_user_is_not_reported_as_missing() {
    let member = start(None).await;
    let write = V2Request {
        method: "PUT".to_owned(),
        path: "/2/users/broken".to_owned(),
        val: "{".to_owned(),
        ..V2Request::default()
    };
    member.node.handle().propose_v2(write, &Author::default()).await.unwrap().unwrap();

    let ask = async |user| {
        let request = json!({"v2": true, "user": user, "key": V2_KEY});
        let (status, response) = Client::local(&member).call("etch/permitted", request).await;
        assert_ne!(status, 200);
        response.to_string().contains("user name not found")
    };
    assert!(ask("absent").await);
    assert!(!ask("broken").await);
    member.node.stop().await;
}
