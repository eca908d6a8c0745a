//! Tests a v2 proxy that uses TLS for clients and for members.

use e2e::{Etcd, Program, http};
use tls::Alpn;

use super::TlsSandbox;

/// Starts a v2 proxy in front of a member. Because the proxy has a CA file, it requires client
/// certificates.
pub(super) fn start(sandbox: &TlsSandbox, member: &Etcd) -> Etcd {
    let host = sandbox.addresses.claim();
    let identity = sandbox.authority.server("proxy", &[&host.to_string()]);
    let url = format!("https://{host}:2379");
    let members = member.spec().setting("initial-cluster").expect("a setting").to_owned();
    // The harness cannot check the health of a server that accepts only TLS. So the test waits for
    // a line in the proxy's log.
    let proxy = Etcd::builder(Program::Ours)
        .member("p", host, sandbox.directory.path())
        .set("listen-client-urls", url.clone())
        .set("advertise-client-urls", url)
        .set("initial-cluster", members)
        .set("proxy", "on")
        .set("cert-file", identity.cert.to_string_lossy())
        .set("key-file", identity.key.to_string_lossy())
        .set("trusted-ca-file", sandbox.authority.ca.to_string_lossy())
        .spawn();
    proxy.wait_log("proxy started listening on client requests", e2e::etcd::START_TIMEOUT);
    proxy
}

#[test]
fn a_proxy_speaks_tls_to_clients_and_members() {
    let sandbox = TlsSandbox::new("tls-proxy");
    let member = sandbox.server(&sandbox.identity()).start();
    let proxy = start(&sandbox, &member);
    let client = sandbox.authority.client("someone");
    let tunnel = sandbox.tunnel(proxy.client(), Some(&client), Alpn::Http1);
    let listed = http::get(tunnel.entry, "/v2/config/local/proxy").expect("a response");
    assert!(listed.body.contains("https://"), "{}", listed.body);
    let written = http::form(tunnel.entry, "PUT", "/v2/keys/a", "value=1").expect("a response");
    assert_eq!(written.status, 201, "{}", written.body);
    let stranger = sandbox.tunnel(proxy.client(), None, Alpn::Http1);
    assert!(http::get(stranger.entry, "/v2/keys/a").is_err(), "without a certificate");
}
