//! Tests users of the v2 API who authenticate with certificates instead of passwords.

use e2e::{Program, http};
use tls::Alpn;

use super::TlsSandbox;

#[test]
fn a_certificate_authenticates_the_user_with_its_name() {
    check_certificate_users(Program::Ours);
}

#[cfg(feature = "real")]
#[test]
fn a_certificate_authenticates_the_user_with_its_name_on_go() {
    check_certificate_users(Program::GoEtcd34);
}

fn check_certificate_users(program: Program) {
    let sandbox = TlsSandbox::new("tls-v2-users");
    let ca = sandbox.authority.ca.to_string_lossy().into_owned();
    let mut spec = sandbox.server(&sandbox.identity()).program(program).set("trusted-ca-file", ca);
    if program.is_go_34() {
        spec = spec.set("enable-v2", "true");
    }
    let mut server = spec.clone().set("client-cert-auth", "true").start();
    for (path, body) in [
        ("users/root", r#"{"user":"root","password":"pw"}"#),
        ("roles/guest", r#"{"role":"guest"}"#),
        ("roles/r", r#"{"role":"r","permissions":{"kv":{"read":["/a"]}}}"#),
        ("users/alice", r#"{"user":"alice","password":"pw","roles":["r"]}"#),
        ("enable", ""),
    ] {
        let path = format!("/v2/auth/{path}");
        let reply = http::request(server.client(), "PUT", &path, &[], body).expect("a response");
        assert!(matches!(reply.status, 200 | 201), "{path}: {reply:?}");
    }
    let clients = ["alice", "root", "stranger"].map(|name| sandbox.authority.client(name));
    let statuses = |path: &str| {
        clients.each_ref().map(|client| {
            let tunnel = sandbox.tunnel(sandbox.secure(), Some(client), Alpn::Http1);
            http::get(tunnel.entry, path).expect("a response").status
        })
    };
    assert_eq!(statuses("/v2/keys/a"), [404, 404, 401]);
    assert_eq!(statuses("/v2/keys/b"), [401, 404, 401]);
    assert_eq!(statuses("/v2/auth/users"), [401, 200, 401]);
    // A client without TLS has no certificate, so it is not authenticated.
    assert_eq!(http::get(server.client(), "/v2/keys/a").expect("a response").status, 401);
    let _ = server.terminate();
    // The server now runs without `--client-cert-auth`. Because of `--trusted-ca-file`, it still
    // requires client certificates, but it ignores the names in them.
    let _server = spec.start();
    assert_eq!(statuses("/v2/keys/a"), [401; 3]);
}
