//! Tests users of the v2 API who lose their permissions, and attempts to bypass authentication.

use std::io::Write as _;

use e2e::logs::assert_no_panic;
use e2e::{Etcd, Exit, Sandbox, TIMEOUT, eventually, http};

/// The `Authorization` headers for `root:pw` and `boss:pw`.
const ROOT: (&str, &str) = ("Authorization", "Basic cm9vdDpwdw==");
const BOSS: (&str, &str) = ("Authorization", "Basic Ym9zczpwdw==");

#[track_caller]
fn change(etcd: &Etcd, method: &str, path: &str, body: &str) {
    let path = format!("/v2/auth{path}");
    let reply = http::request(etcd.client(), method, &path, &[ROOT], body).expect("a reply");
    assert!(matches!(reply.status, 200 | 201), "{method} {path}: {reply:?}");
}

/// Starts a server with authentication enabled. User `boss` has the role `root`, like the user
/// `root`. Guests have no permissions.
fn guarded(sandbox: &Sandbox) -> Etcd {
    let etcd = sandbox.single("v").start();
    change(&etcd, "PUT", "/users/root", r#"{"user":"root","password":"pw"}"#);
    change(&etcd, "PUT", "/users/boss", r#"{"user":"boss","password":"pw","roles":["root"]}"#);
    change(&etcd, "PUT", "/enable", "");
    change(&etcd, "DELETE", "/roles/guest", "");
    etcd
}

#[test]
fn a_request_completed_after_its_user_lost_permissions_is_refused() {
    let sandbox = Sandbox::new("v2-auth-late");
    let etcd = guarded(&sandbox);
    let server = etcd.client();
    let requests = [
        ("/v2/auth/users/evil", r#"{"user":"evil","password":"pw","roles":["root"]}"#),
        ("/v2/auth/roles/evil", r#"{"role":"evil"}"#),
        ("/v2/members/1234", r#"{"peerURLs":["http://evil:1"]}"#),
    ];
    let mut begun = Vec::new();
    for (path, body) in requests {
        let mut stream = http::connect(server).expect("connect");
        let (almost, length) = (&body[..body.len() - 1], body.len());
        let request = format!(
            "PUT {path} HTTP/1.1\r\nHost: {server}\r\nConnection: close\r\n{}: {}\r\n\
             Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{almost}",
            BOSS.0, BOSS.1
        );
        stream.write_all(request.as_bytes()).expect("send");
        begun.push(stream);
    }
    // When this succeeds, the server has checked the passwords of all earlier requests.
    eventually("boss known", TIMEOUT, || {
        let reply = http::request(server, "GET", "/v2/auth/users", &[BOSS], "").expect("a reply");
        (reply.status == 200).then_some(())
    });
    change(&etcd, "DELETE", "/users/boss", "");
    for (stream, (path, _)) in begun.iter_mut().zip(requests) {
        stream.write_all(b"}").expect("send");
        let reply = http::read_response(stream).expect("a response");
        assert_eq!(reply.status, 401, "{path}: {reply:?}");
    }
    assert_no_panic(&etcd.log());
}

/// `--cors` must apply to normal responses and to those of watches. Only web pages from the sites
/// in its list may read the responses.
#[test]
fn only_configured_origins_get_a_cors_header() {
    let sandbox = Sandbox::new("v2-origins");
    let etcd = sandbox.single("v").set("cors", "http://a:1,http://b:1").start();
    let server = etcd.client();
    let index = http::form(server, "PUT", "/v2/keys/k", "value=v").expect("a response");
    let index = index.header("X-Etcd-Index").expect("an index").to_owned();
    for path in ["/v2/keys/k".to_owned(), format!("/v2/keys/k?wait=true&waitIndex={index}")] {
        for (origin, allowed) in [("http://b:1", Some("http://b:1")), ("http://evil:1", None)] {
            let reply = http::request(server, "GET", &path, &[("Origin", origin)], "");
            let reply = reply.expect("a response");
            assert_eq!(reply.header("Access-Control-Allow-Origin"), allowed, "{path}: {reply:?}");
        }
    }
}

/// The database file contains the v2 keys and the password hashes. So only users with the role
/// `root` may download it.
#[test]
fn with_v2_auth_saving_a_snapshot_requires_the_root_role() {
    let sandbox = Sandbox::new("v2-auth-save");
    let etcd = guarded(&sandbox);
    let file = sandbox.directory.join("saved.db");
    let file = file.to_str().expect("a path in UTF-8");
    let save = |user: &[&str]| {
        let etcdctl = etcd.etcdctl();
        etcdctl.run(&[user, &["snapshot", "save", file]].concat())
    };
    for user in [&[][..], &["--user=boss:wrong"], &["--user=nobody:pw"]] {
        let refused = save(user);
        assert_eq!(refused.exit, Exit::Code(5), "{user:?}: {refused:?}");
        assert!(refused.stderr.contains("permission denied: v2 auth is on"), "{refused:?}");
    }
    let _ = save(&["--user=boss:pw"]).success();
    let _ = save(&["--user=root", "--password=pw"]).success();
    change(&etcd, "DELETE", "/enable", "");
    let _ = save(&[]).success();
}
