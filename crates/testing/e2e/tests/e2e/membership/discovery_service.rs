//! Tests a discovery service that cannot be reached when a server needs it.

use e2e::etcd::START_TIMEOUT;
use e2e::logs::assert_no_panic;
use e2e::{Etcd, Program, Sandbox, http};

#[test]
fn a_member_waits_for_its_discovery_service() {
    let sandbox = Sandbox::new("discovery");
    let mut service = sandbox.single("service").start();
    let path = "/v2/keys/clusters/one/_config/size";
    let size = http::form(service.client(), "PUT", path, "value=1").expect("a response");
    assert_eq!(size.status, 201);
    let _ = service.terminate();
    let url = format!("{}/v2/keys/clusters/one", service.client_url());
    let host = sandbox.addresses.claim();
    let spec = Etcd::builder(Program::Ours).member("m", host, sandbox.directory.path());
    let mut member = spec.unset("initial-cluster").set("discovery", url).spawn();
    let text = format!(
        "cluster status check: error connecting to {}, retrying in 2s",
        service.client_url()
    );
    member.wait_log(&text, START_TIMEOUT);
    service.restart();
    member.wait_ready(START_TIMEOUT);
    assert_no_panic(&member.log());
}

#[test]
fn discovery_works_through_an_http_proxy_and_redirects() {
    let sandbox = Sandbox::new("discovery-proxy");
    let service = sandbox.single("service").start();
    let path = "/v2/keys/clusters/two/_config/size";
    let size = http::form(service.client(), "PUT", path, "value=1").expect("a response");
    assert_eq!(size.status, 201);
    // The v2 proxy used here also accepts requests for other hosts, like an HTTP proxy.
    let members = service.spec().setting("initial-cluster").expect("a setting").to_owned();
    let proxy = sandbox.single("proxy").set("proxy", "on").set("initial-cluster", members).start();
    // Nothing listens at the address in this URL. The double slash makes the discovery service
    // redirect the request.
    let url = "http://127.0.0.2:1//v2/keys/clusters/two";
    let member = sandbox
        .single("m")
        .unset("initial-cluster")
        .set("discovery", url)
        .set("discovery-proxy", proxy.client_url())
        .start();
    let found = http::get(service.client(), "/v2/keys/clusters/two").expect("a response").body;
    assert!(found.contains(&format!("m=http://{}", member.peer())), "{found}");
}
