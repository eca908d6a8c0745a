//! Tests that users and roles are valid on every member, after restarts, and in data directories
//! that Go's server wrote.

use std::net::SocketAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::{Cluster, Program, TIMEOUT, eventually, http};

/// Credentials, and the status that each gets when it reads a key that only role `reader` may read.
const VIEWS: [(&str, u16); 5] =
    [("alice:pw", 200), ("root:pw", 200), ("alice:no", 401), ("nobody:pw", 401), ("", 401)];

#[track_caller]
fn send(server: SocketAddr, who: &str, method: &str, path: &str, body: &str) -> http::Response {
    let shown = format!("Basic {}", STANDARD.encode(who));
    let form = ("Content-Type", "application/x-www-form-urlencoded");
    let headers = [form, ("Authorization", shown.as_str())];
    let headers = &headers[..if who.is_empty() { 1 } else { 2 }];
    http::request(server, method, path, headers, body).expect("a response")
}

/// Creates a key and a user who may read it, and takes all permissions from guests (clients without
/// credentials).
#[track_caller]
fn prepare(server: SocketAddr) {
    let role = r#"{"role":"reader","permissions":{"kv":{"read":["/k"]}}}"#;
    let alice = r#"{"user":"alice","password":"pw","roles":["reader"]}"#;
    for (path, body) in [
        ("keys/k", "value=v"),
        ("auth/users/root", r#"{"user":"root","password":"pw"}"#),
        ("auth/roles/guest", r#"{"role":"guest"}"#),
        ("auth/roles/reader", role),
        ("auth/users/alice", alice),
        ("auth/enable", ""),
    ] {
        let response = send(server, "", "PUT", &format!("/v2/{path}"), body);
        assert!(matches!(response.status, 200 | 201), "{path}: {response:?}");
    }
}

#[track_caller]
fn assert_permissions(server: SocketAddr) {
    for (who, status) in VIEWS {
        assert_eq!(send(server, who, "GET", "/v2/keys/k", "").status, status, "{who:?}");
        let put = send(server, who, "PUT", "/v2/keys/k", "value=v");
        assert_eq!(put.status, if who == "root:pw" { 200 } else { 401 }, "{who:?}");
    }
}

#[test]
fn users_are_valid_on_all_members_and_after_restarts() {
    let mut cluster = Cluster::start("v2-auth", Program::Ours, 3);
    prepare(cluster.member(0).client());
    for member in cluster.members() {
        let enabled = || {
            let response = http::get(member.client(), "/v2/auth/enable").ok()?;
            response.body.contains("true").then_some(())
        };
        eventually("auth on every member", TIMEOUT, enabled);
        assert_permissions(member.client());
    }
    // All members grant roles to the same user at the same time. No grant may be lost.
    let grant = |number: usize| {
        let server = cluster.member(number).client();
        move || {
            for role in 0..10 {
                let body = format!(r#"{{"user":"alice","grant":["m{number}-{role}"]}}"#);
                let response = send(server, "root:pw", "PUT", "/v2/auth/users/alice", &body);
                assert_eq!(response.status, 200, "{response:?}");
            }
        }
    };
    std::thread::scope(|scope| {
        for number in 0..3 {
            scope.spawn(grant(number));
        }
    });
    let body = r#"{"user":"alice","grant":["last"]}"#;
    let alice = send(cluster.member(0).client(), "root:pw", "PUT", "/v2/auth/users/alice", body);
    assert_eq!(alice.body.matches("\"m").count(), 30, "{alice:?}");
    for member in cluster.members_mut() {
        member.kill9();
    }
    cluster.spawn_all();
    for member in cluster.members_mut() {
        member.wait_ready(TIMEOUT);
    }
    assert_permissions(cluster.member(2).client());
}

/// Our server keeps the users in a data directory that Debian's etcd wrote, and Debian's etcd keeps
/// those that our server added.
#[cfg(feature = "real")]
#[test]
fn users_survive_a_migration_from_go_and_back() {
    let with_v2 = |_: usize, spec: e2e::Spec| spec.set("enable-v2", "true");
    let mut cluster = Cluster::start_with("v2-auth-go", &[Program::GoEtcd34], with_v2);
    prepare(cluster.member(0).client());
    assert_permissions(cluster.member(0).client());
    let theirs = cluster.member(0).spec().clone();
    let _ = cluster.member_mut(0).terminate();
    let mut ours = theirs.clone().program(Program::Ours).start();
    assert_permissions(ours.client());
    let bob = r#"{"user":"bob","password":"ours","roles":["reader"]}"#;
    assert_eq!(send(ours.client(), "root:pw", "PUT", "/v2/auth/users/bob", bob).status, 200);
    let _ = ours.terminate();
    let mut go = theirs.start();
    assert_permissions(go.client());
    assert_eq!(send(go.client(), "bob:ours", "GET", "/v2/keys/k", "").status, 200);
    let _ = go.terminate();
}

/// In a cluster of Go's server and ours, all members must apply the same permissions.
#[cfg(feature = "real")]
#[test]
fn a_mixed_cluster_shares_its_users() {
    let programs = [Program::Ours, Program::GoEtcd34, Program::Ours];
    let with_v2 = |_: usize, spec: e2e::Spec| spec.set("enable-v2", "true");
    let cluster = Cluster::start_with("v2-auth-mixed", &programs, with_v2);
    prepare(cluster.member(0).client());
    let bob = r#"{"user":"bob","password":"theirs","roles":["reader"]}"#;
    let response = send(cluster.member(1).client(), "root:pw", "PUT", "/v2/auth/users/bob", bob);
    assert_eq!(response.status, 200, "{response:?}");
    for member in cluster.members() {
        let bob = || {
            let response = send(member.client(), "bob:theirs", "GET", "/v2/keys/k", "");
            (response.status == 200).then_some(())
        };
        eventually("bob on every member", TIMEOUT, bob);
        assert_permissions(member.client());
    }
}
