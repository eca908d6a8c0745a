//! Tests the v2 proxy mode, and bootstrapping through a v2 discovery service.

use e2e::etcd::peer_url;
use e2e::v2::put;
use e2e::v3::json::parse;
use e2e::{Etcd, Exit, Program, Sandbox, Spec, TIMEOUT, eventually, http};

/// Runs each function with our binary in both roles, with Go's in both, and with one of each.
macro_rules! with_each_pair {
    ($($name:ident),+ $(,)?) => {$(
        mod $name {
            use super::{Program, Setup};

            #[test]
            fn ours() {
                super::$name(&Setup::new(Program::Ours, Program::Ours));
            }

            #[cfg(feature = "real")]
            #[test]
            fn on_go() {
                super::$name(&Setup::new(Program::GoEtcd34, Program::GoEtcd34));
            }

            #[cfg(feature = "real")]
            #[test]
            fn mixed() {
                super::$name(&Setup::new(Program::GoEtcd34, Program::Ours));
                super::$name(&Setup::new(Program::Ours, Program::GoEtcd34));
            }
        }
    )+};
}

with_each_pair!(
    a_readonly_proxy_forwards_only_get,
    a_proxy_without_endpoints_responds_503,
    a_proxy_lists_its_endpoints_and_keeps_them_across_restarts,
    members_register_and_wait_until_the_cluster_is_complete,
    an_extra_member_exits_or_becomes_a_proxy,
    a_member_cannot_register_again_after_losing_its_data,
    discovery_fails_on_an_unknown_token_a_bad_size_or_a_duplicate_name,
);

fn a_readonly_proxy_forwards_only_get(setup: &Setup) {
    let proxy = setup.proxy("readonly", &setup.peer_url()).start();
    put(setup.server.client(), "k", "value=x");
    for method in ["PUT", "HEAD", "DELETE", "OPTIONS"] {
        let response = http::request(proxy.client(), method, "/v2/keys/k", &[], "").expect(method);
        assert_eq!((response.status, response.body.as_str()), (501, ""), "{method}");
    }
    assert_eq!(parse(&get(&proxy, "/v2/keys/k"))["node"]["value"], "x");
}

fn a_proxy_without_endpoints_responds_503(setup: &Setup) {
    let proxy = setup.proxy("on", &setup.unused_url()).spawn();
    let response = eventually("a response", TIMEOUT, || http::get(proxy.client(), "/v2/keys").ok());
    let message = r#"{"message":"httpproxy: zero endpoints currently available"}"#;
    assert_eq!((response.status, response.body.as_str()), (503, message));
    assert_eq!(response.header("Content-Type"), Some("application/json"));
}

fn a_proxy_lists_its_endpoints_and_keeps_them_across_restarts(setup: &Setup) {
    let mut proxy = setup.proxy("on", &setup.peer_url()).start();
    let endpoints = format!("{{\"endpoints\":[\"{}\"]}}\n", setup.server.client_url());
    assert_eq!(get(&proxy, "/v2/config/local/proxy"), endpoints);
    let file = std::fs::read_to_string(proxy.spec().data_dir().join("proxy/cluster"));
    assert_eq!(file.expect("read"), format!(r#"{{"PeerURLs":["{}"]}}"#, setup.peer_url()));
    let written = http::form(proxy.client(), "PUT", "/v2/keys/k", "value=y").expect("put");
    assert_eq!(written.status, 201, "{written:?}");
    // The data directory overrides flags that name another cluster and lack `--proxy`.
    proxy.terminate();
    let elsewhere = format!("p={}", setup.unused_url());
    let proxy = proxy.spec().clone().unset("proxy").set("initial-cluster", elsewhere).start();
    assert_eq!(parse(&get(&proxy, "/v2/keys/k"))["node"]["value"], "y");
}

fn members_register_and_wait_until_the_cluster_is_complete(setup: &Setup) {
    put(setup.server.client(), "token/_config/size", "value=2");
    let mut first = setup.member("m0").spawn();
    first.wait_log("found 1 peer(s), waiting for 1 more", TIMEOUT);
    let token = || parse(&get(&setup.server, "/v2/keys/token?sorted=true"))["node"].take();
    assert_eq!(token()["nodes"][0]["value"], format!("m0=http://{}", first.peer()));
    let second = setup.member("m1").start();
    first.wait_ready(TIMEOUT);
    let members = parse(&http::get(second.peer(), "/members").expect("the members").body);
    let ids = members.as_array().expect("a list").iter().filter_map(|it| it["id"].as_u64());
    let mut keys: Vec<String> = ids.map(|id| format!("/token/{id:x}")).collect();
    keys.sort();
    assert_eq!(keys, [0, 1].map(|number| token()["nodes"][number]["key"].take()));
    // Only the first start uses the discovery service.
    first.terminate();
    drop(first.spec().clone().set("discovery", setup.unused_url() + "/gone").start());
}

fn an_extra_member_exits_or_becomes_a_proxy(setup: &Setup) {
    put(setup.server.client(), "token/_config/size", "value=1");
    put(setup.server.client(), "token/1234abcd", &format!("value=c={}", setup.peer_url()));
    assert_exits(
        &setup.member("e").set("discovery-fallback", "exit"),
        "discovery: cluster is full",
    );
    let proxy = setup.member("f").start();
    proxy.wait_log("discovery cluster full, falling back to proxy", TIMEOUT);
    assert!(get(&proxy, "/v2/config/local/proxy").contains(&setup.server.client_url()));
}

fn a_member_cannot_register_again_after_losing_its_data(setup: &Setup) {
    put(setup.server.client(), "token/_config/size", "value=1");
    let member = setup.member("m");
    member.start().terminate();
    std::fs::remove_dir_all(member.data_dir()).expect("remove the data directory");
    assert_exits(&member, "has previously registered with discovery service token (");
}

fn discovery_fails_on_an_unknown_token_a_bad_size_or_a_duplicate_name(setup: &Setup) {
    let unknown = "failed to join discovery cluster (100: Key not found (/token)";
    assert_exits(&setup.member("m0"), unknown);
    put(setup.server.client(), "token/_config/size", "value=three");
    assert_exits(&setup.member("m1"), "discovery: size key is bad");
    put(setup.server.client(), "token/_config/size", "value=2");
    put(setup.server.client(), "token/1", &format!("value=m2={}", setup.unused_url()));
    let duplicate = "member with duplicated name has registered with discovery service token(";
    assert_exits(&setup.member("m2"), duplicate);
}

struct Setup {
    /// The cluster behind the proxy, or the discovery service.
    server: Etcd,
    /// The binary of the proxies and of the members that use the discovery service.
    tested: Program,
    sandbox: Sandbox,
}

impl Setup {
    fn new(server: Program, tested: Program) -> Self {
        let sandbox = Sandbox::new("v2-proxy");
        let server = sandbox.member(server, "c").set("enable-v2", "true").start();
        Self { server, tested, sandbox }
    }

    fn peer_url(&self) -> String {
        format!("http://{}", self.server.peer())
    }

    fn unused_url(&self) -> String {
        peer_url(self.sandbox.addresses.claim())
    }

    fn proxy(&self, mode: &str, peer_url: &str) -> Spec {
        let spec = self.sandbox.member(self.tested, "p");
        spec.set("proxy", mode).set("initial-cluster", format!("c={peer_url}"))
    }

    fn member(&self, name: &str) -> Spec {
        let url = format!("{}/v2/keys/token", self.server.client_url());
        self.sandbox.member(self.tested, name).unset("initial-cluster").set("discovery", url)
    }
}

#[track_caller]
fn get(etcd: &Etcd, path: &str) -> String {
    let response = http::get(etcd.client(), path).expect("a response");
    assert_eq!(response.status, 200, "{response:?}");
    response.body
}

#[track_caller]
fn assert_exits(spec: &Spec, message: &str) {
    let (exit, log) = spec.run_to_end(TIMEOUT);
    assert!(exit == Exit::Code(1) && log.contains(message), "{exit:?}: {log}");
}
