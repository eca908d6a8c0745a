//! Tests requests with unescaped characters, incomplete bodies and early responses. They are sent
//! over HTTP/1.1, HTTP/2, TLS and proxies.

mod early_responses;
mod incomplete_requests;
pub(crate) mod targets;

use e2e::{Etcd, Sandbox};

/// Starts our v2 proxy in front of a member.
fn start_proxy(sandbox: &Sandbox, member: &Etcd) -> Etcd {
    let members = member.spec().setting("initial-cluster").expect("a setting");
    sandbox.single("p").set("proxy", "on").set("initial-cluster", members).start()
}
