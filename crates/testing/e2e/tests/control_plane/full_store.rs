//! Checks that Kubernetes can clean up a store that refuses new keys.

use std::net::SocketAddr;

use e2e::{Authority, Cluster, Program, TempDir, eventually, http, metrics};
use serde_json::json;

use crate::api_server::{ApiServer, OBJECTS};
use crate::{TIMEOUT, wait_healthy, with_tls};

const REFUSAL: &str = "the member has no memory for more keys";
/// A port without TLS, through which another application fills the store.
const PLAIN_PORT: u16 = 2390;
const OBJECT_COUNT: usize = 60;

#[test]
fn kubernetes_1_23_cleans_up_a_full_store() {
    clean_up("1.23");
}

#[test]
fn the_newest_kubernetes_cleans_up_a_full_store() {
    clean_up("newest");
}

fn clean_up(release: &str) {
    let files = TempDir::new("full-store-files");
    let authority = Authority::new(files.path(), "etcd");
    let mut cluster = Cluster::describe("full-store", &[Program::Ours], |_, spec| {
        let spec = with_tls(spec, &authority).set("memory-limit-bytes", (128 << 20).to_string());
        let secure = spec.setting("listen-client-urls").expect("it is set").to_owned();
        let plain = secure.replace("https", "http").replace(":2379", &format!(":{PLAIN_PORT}"));
        spec.set("listen-client-urls", format!("{secure},{plain}"))
    });
    cluster.spawn_all();
    wait_healthy(&cluster, 0);

    let start = || {
        ApiServer::start(release, &cluster, &authority, &files, &["--etcd-compaction-interval=2s"])
    };
    let name = |number: usize| format!("{}-{number}", "n".repeat(240));
    let create = |api: &ApiServer, number| {
        let metadata = json!({"name": name(number), "finalizers": ["example.com/keep"]});
        api.request("POST", OBJECTS, Some(&json!({"metadata": metadata})))
    };

    let api = start();
    (0..OBJECT_COUNT).for_each(|number| assert!(create(&api, number).contains("resourceVersion")));
    fill((cluster.hosts()[0], PLAIN_PORT).into());
    let refused = (OBJECT_COUNT..2 * OBJECT_COUNT).find(|it| create(&api, *it).contains(REFUSAL));
    let created = refused.expect("an object is refused");

    // The control plane must also start on the full store.
    drop(api);
    let api = start();

    // Because of its finalizer, each object is overwritten before it is deleted.
    api.request("DELETE", OBJECTS, None);
    for number in 0..created {
        let patch = json!({"metadata": {"finalizers": null}});
        let reply = api.request("PATCH", &format!("{OBJECTS}/{}", name(number)), Some(&patch));
        assert!(reply.contains("deletionTimestamp"), "{reply}");
    }
    eventually("all objects to be deleted", TIMEOUT, || (api.cached() == Some(0)).then_some(()));

    // These succeed once Kubernetes has compacted.
    (0..OBJECT_COUNT / 2).for_each(|number| api.create(number));
}

/// Adds keys until the member refuses them. The last ones are short, so that they exceed the limit
/// by less than what Kubernetes' objects take.
fn fill(server: SocketAddr) {
    let metric = |name| metrics::value::<f64>(server, name);
    let left_bytes =
        || metric("etcd_server_key_memory_limit_bytes") - metric("etcd_server_key_memory_bytes");

    for number in 0.. {
        // Digits and letters are valid base64.
        let padding = "A".repeat(if left_bytes() > 200_000.0 { 100_000 } else { 1000 });
        let put = json!({"key": format!("{padding}{number:08}")}).to_string();
        let reply = http::request(server, "POST", "/v3/kv/put", &[], &put).expect("a response");
        if reply.status != 200 {
            return assert!(reply.body.contains(REFUSAL), "{reply:?}");
        }
    }
}
