//! Without auth, the name in a client's certificate is the author of its changes.

use e2e::v3::json::parse;
use e2e::{Client, http};
use tls::Alpn;

use crate::tls::TlsSandbox;

#[test]
fn the_certificate_name_and_client_address_are_recorded_for_each_api() {
    let sandbox = TlsSandbox::new("tls-authors");
    let spec = sandbox
        .server(&sandbox.identity())
        .set("trusted-ca-file", sandbox.authority.ca.to_string_lossy());
    let (server, ann) =
        (spec.set("console-write", "true").start(), sandbox.authority.client("ann"));
    let [new, old] =
        [Alpn::Http2, Alpn::Http1].map(|alpn| sandbox.tunnel(sandbox.secure(), Some(&ann), alpn));
    Client::new(new.entry).ok("kv/put", r#"{"key":`/grpc`}"#);
    Client::new(old.entry).through_gateway(true).ok("kv/put", r#"{"key":`/gateway`}"#);
    let from_console = [("content-type", "application/json")];
    let reply = http::request(
        old.entry,
        "POST",
        "/console/api/v3/kv/put",
        &from_console,
        r#"{"key":"L3Vp"}"#,
    )
    .expect("a reply");
    assert_eq!(reply.status, 200, "{reply:?}");
    http::form(old.entry, "PUT", "/v2/keys/k", "value=1").expect("a reply");

    let etcdctl = server.etcdctl();
    for (store, count) in [("--v2=false", 3), ("--v2", 1)] {
        let changes = parse(&etcdctl.ok(&["history", "--prefix", "/", store, "-w", "json"]));
        let is_hers = |it: &&serde_json::Value| {
            it["certificate"] == "ann" && it["user"].is_null() && it["address"].is_string()
        };
        assert_eq!(
            changes.as_array().expect("a list").iter().filter(is_hers).count(),
            count,
            "{changes}"
        );
    }
}
