//! v2 and v3 auth together: neither may weaken the other.

use std::net::SocketAddr;

use e2e::v3::json::expand;
use e2e::{Client, Cluster, Program, TIMEOUT, http};

use super::refusal;

const V3_ROOT: &str = "root:root-password";
const V2_ROOT: &str = "root:other";

/// `login` is empty, a token, or `NAME:PASSWORD`.
fn status(server: SocketAddr, login: &str, request: &str, body: &str) -> u16 {
    let basic = format!("Basic {}", expand(&format!("`{login}`")).trim_matches('"'));
    let authorization = if login.contains(':') { &basic } else { login };
    let headers = [("Authorization", authorization), ("Content-Type", "application/json")];
    let (method, path) = request.split_once(' ').expect("a method");
    http::request(server, method, path, &headers, body).expect("a response").status
}

#[test]
fn the_v3_root_user_has_full_access_to_v2() {
    for (is_open, options) in [(false, &[][..]), (true, &[("enable-v2", "true")])] {
        let cluster = Cluster::with_options("auth-two-apis", &[Program::Ours], options);
        let server = cluster.member(0).client();
        let root = Client::new(server).enable_auth();
        root.add_user("ann");
        let token = root.token.as_deref().expect("a token");
        let check = |has_v2_auth: bool| {
            for login in ["", "ann:ann-password", V2_ROOT, V3_ROOT, token] {
                let is_v3_root = login == V3_ROOT || login == token;
                let is_root = is_v3_root || (has_v2_auth && login == V2_ROOT);
                let may_use = is_root || (is_open && (login.is_empty() || !has_v2_auth));
                for (request, is_permitted) in [
                    ("GET /v2/keys/", may_use),
                    ("PUT /v2/keys/k", may_use),
                    ("GET /v2/members", may_use || is_open),
                    ("PUT /v2/auth/users/x", is_root),
                    ("DELETE /v2/%61uth/roles/x", is_root),
                    ("POST /v2/members", is_v3_root),
                    ("PUT /v2/members/1", is_v3_root),
                    ("DELETE /v2/%6dembers/1", is_v3_root),
                ] {
                    let status = status(server, login, request, "");
                    assert_eq!(
                        status != 401,
                        is_permitted,
                        "{request} as {login:?}, open {is_open}, v2 auth {has_v2_auth}"
                    );
                }
            }
            assert_eq!(refusal(&root.call("maintenance/snapshot", "{}")), None);
        };
        check(false);
        let v2_root = r#"{"user":"root","password":"other"}"#;
        assert_eq!(status(server, V3_ROOT, "PUT /v2/auth/users/root", v2_root), 201);
        assert_eq!(
            ["", V3_ROOT].map(|it| status(server, it, "PUT /v2/auth/enable", "")),
            [401, 200]
        );
        check(true);

        let public = r#"{"role":"guest","grant":{"kv":{"read":["/k"]}},"revoke":{"kv":{"read":["/*"],"write":["/*"]}}}"#;
        assert_eq!(status(server, V2_ROOT, "PUT /v2/auth/roles/guest", public), 200);
        assert_eq!(
            ["GET /v2/keys/k", "GET /v2/keys/l"].map(|it| status(server, "", it, "")),
            [200, 401]
        );
    }
}

#[test]
fn setting_a_root_password_warns_if_v2_is_unprotected() {
    let directory = e2e::TempDir::new("auth-open-v2");
    let file = directory.join("password");
    std::fs::write(&file, "secret").expect("write");
    let options = [("enable-v2", "true"), ("root-password-file", &*file.to_string_lossy())];
    let cluster = Cluster::with_options("auth-open-v2", &[Program::Ours], &options);
    cluster.member(0).wait_log("opens the v2 keys to everybody", TIMEOUT);
}
