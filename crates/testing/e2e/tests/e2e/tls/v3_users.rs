//! Tests users of the v3 API who authenticate with certificates.

use e2e::{Client, Etcdctl, http};
use tls::Alpn;

use super::TlsSandbox;

#[test]
fn the_user_is_taken_only_from_the_client_certificate() {
    let sandbox = TlsSandbox::new("tls-v3-users");
    let spec = sandbox
        .server(&sandbox.identity())
        .set("trusted-ca-file", sandbox.authority.ca.to_string_lossy());
    let server = spec.set("client-cert-auth", "true").set("bcrypt-cost", "4").start();
    let root = server.connect().enable_auth();
    root.add_user("ann");
    root.add_user("ca");
    let ann = sandbox.authority.client("ann");
    let nameless = sandbox.authority.issue("nameless", &["nameless.test"], |params| {
        params.distinguished_name = rcgen::DistinguishedName::new();
    });
    for (client, key, code) in
        [(&ann, "ann/k", None), (&ann, "ca/k", Some(7)), (&nameless, "ca/k", Some(7))]
    {
        let tunnel = sandbox.tunnel(sandbox.secure(), Some(client), Alpn::Http2);
        let (caller, put) = (Client::new(tunnel.entry), format!(r#"{{"key":`{key}`}}"#));
        assert_eq!(caller.call("kv/put", &put)["code"].as_u64(), code, "{key}");
        caller.with_token(root.token.as_deref()).ok("kv/put", put);
    }
    let tunnel = sandbox.tunnel(sandbox.secure(), Some(&ann), Alpn::Http1);
    let reply = http::request(tunnel.entry, "POST", "/v3/lease/leases", &[], "").expect("a reply");
    assert!(reply.status == 400 && reply.body.contains("user name is empty"), "{reply:?}");
}

#[test]
fn a_console_port_that_bypasses_client_certificates_logs_a_warning() {
    let sandbox = TlsSandbox::new("tls-plain-console");
    let spec = sandbox
        .server(&sandbox.identity())
        .set("listen-client-urls", format!("https://{}", sandbox.secure()))
        .set("trusted-ca-file", sandbox.authority.ca.to_string_lossy())
        .set("listen-console-urls", format!("http://{}:2379", sandbox.host));
    spec.spawn().wait_log("accepts passwords without one", e2e::TIMEOUT);
}

#[test]
fn a_write_goes_to_the_next_endpoint_if_one_refuses_the_certificate() {
    let (strict, open) = (TlsSandbox::new("tls-v3-strict"), TlsSandbox::new("tls-v3-open"));
    let spec = strict.server(&strict.identity());
    let _strict = spec.set("trusted-ca-file", strict.authority.ca.to_string_lossy()).start();
    let open = open.server(&open.identity()).start();
    let endpoints = vec![format!("https://{}", strict.secure()), open.client_url()];
    let ca = format!("--cacert={}", strict.authority.ca.display());
    let put = Etcdctl::ours(endpoints).run(&[&ca, "put", "k", "v"]);
    assert_eq!(put.success(), "OK\n");
}
