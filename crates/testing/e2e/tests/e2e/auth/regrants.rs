//! Watches while a permission or a user is replaced, as Terraform does it: by removing and adding.

use e2e::v3::json::credentials;
use e2e::v3::typed::{events, response_within};
use e2e::v3::{Received, TIMEOUT};
use e2e::{Client, Cluster, Program, Proxy};
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCancelRequest, WatchCreateRequest, WatchRequest, WatchResponse};
use serde_json::json;
use tonic::Code;

const KEYS: &str = r#""key":`ann/`,"range_end":`ann0`"#;

/// Returns a cluster with the user `ann`, its proxy, and a client for root.
fn start() -> (Proxy, Client, Cluster) {
    let cluster = Cluster::with_options("regrants", &[Program::Ours], &[]);
    cluster.connect(0).add_user("ann");
    let root = cluster.connect(0).enable_auth();
    (Proxy::start("grpc-proxy", &cluster, &[]), root, cluster)
}

#[test]
fn a_watcher_gets_the_events_of_a_short_gap_in_its_permission_only_after_that_gap() {
    let (proxy, root, cluster) = start();
    let watch = |server| Client::new(server).login("ann").watch("ann/k", "", 0);
    let mut watches = [cluster.member(0).client(), proxy.address].map(watch);

    root.ok("auth/role/revoke", format!(r#"{{"role":"ann",{KEYS}}}"#));
    let revision = root.put("ann/k", "");
    for watch in &mut watches {
        assert_eq!(response_within(watch, TIMEOUT / 100), None);
    }

    root.ok("auth/role/grant", format!(r#"{{"name":"ann","perm":{{{KEYS}}}}}"#));
    for watch in &mut watches {
        assert_eq!(events(watch)[0].mod_revision, revision);
    }
}

#[test]
fn the_stream_of_a_replaced_user_ends_only_when_a_new_login_can_succeed_and_gets_no_event() {
    let (proxy, root, cluster) = start();
    let watch = |server| Client::new(server).login("ann").watch("ann/k", "", 0);
    let mut watches = [cluster.member(0).client(), proxy.address].map(watch);

    root.ok("auth/user/delete", json!({"name": "ann"}));
    root.put("ann/k", "");
    for watch in &mut watches {
        assert_eq!(watch.receive(TIMEOUT / 100), Received::Timeout);
    }

    root.ok("auth/user/add", credentials("ann"));
    root.ok("auth/user/grant", json!({"user": "ann", "role": "ann"}));
    root.put("ann/k", "");
    for watch in &mut watches {
        let end = watch.receive(TIMEOUT);
        assert!(matches!(&end, Received::End(Err(it)) if it.code == Code::Unavailable), "{end:?}");
    }
}

#[test]
fn a_lost_permission_does_not_cancel_a_later_watcher_with_the_same_id() {
    let request = |request| WatchRequest { request_union: Some(request) };
    let create = |key: &'static str| {
        let create = WatchCreateRequest { key: key.into(), watch_id: 5, ..Default::default() };
        request(RequestUnion::CreateRequest(create))
    };
    let (_proxy, root, cluster) = start();
    root.ok("auth/role/grant", r#"{"name":"ann","perm":{"key":`kept`}}"#);
    let mut watch = cluster.connect(0).login("ann").watch("ann/first", "", 0);
    watch.send(&create("ann/second"));
    assert!(watch.next::<WatchResponse>().created);

    // The first event pauses the stream, so the second event and both requests wait.
    root.ok("auth/role/revoke", format!(r#"{{"role":"ann",{KEYS}}}"#));
    root.put("ann/first", "");
    assert_eq!(response_within(&mut watch, TIMEOUT / 100), None);
    root.put("ann/second", "");
    watch.send(&request(RequestUnion::CancelRequest(WatchCancelRequest { watch_id: 5 })));
    watch.send(&create("kept"));

    let responses = [(); 3].map(|()| watch.next::<WatchResponse>());
    let outcomes = responses.map(|response| (response.watch_id, response.canceled));
    assert_eq!(outcomes, [(0, true), (5, true), (5, false)]);

    let revision = root.put("kept", "");
    assert_eq!(events(&mut watch)[0].mod_revision, revision);
}
