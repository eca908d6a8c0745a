//! Who may call which method, also while users and the auth setting change.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use e2e::v3::json::{credentials, expand};
use e2e::{Cluster, Program, SetAtEnd, TIMEOUT, eventually};
use methods::{METHODS, Method};
use serde_json::json;

use super::{refusal, sample};

/// The methods that need a login. A new method is included unless it is listed in `open`.
fn guarded() -> impl Iterator<Item = &'static Method> {
    let open = ["Authenticate", "AuthStatus", "Session"];
    METHODS.iter().filter(move |it| !it.service.starts_with("grpc.") && !open.contains(&it.name))
}

#[test]
fn every_method_requires_a_login_and_most_require_permissions() {
    let cluster = Cluster::with_options("auth-methods", &[Program::Ours], &[]);
    let guest = cluster.connect(0);
    guest.enable_auth().add_user("ann");
    for guest in [guest.through_gateway(true), guest] {
        let (ann, stranger) = (guest.login("ann"), guest.with_token(Some("abc.1")));
        for method in guarded() {
            let (name, request) = sample(method);
            assert_eq!(refusal(&guest.call(name, request)), Some("user name is empty"), "{name}");
            assert_eq!(
                refusal(&stranger.call(name, request)),
                Some("invalid auth token"),
                "{name}"
            );
            let is_for_all = method.name.starts_with("Lease")
                || method.name == "ChangePassword"
                || ["Status", "Alarm", "MemberList", "Members", "Samples", "Moment"].contains(&method.name)
                // These leave out what the user may not read.
                || ["Children", "Find", "Summary", "Locks", "Events"].contains(&method.name);
            let is_denied = refusal(&ann.call(name, request)) == Some("permission denied");
            assert_eq!(is_denied, !is_for_all, "{name}");
        }
    }
}

#[test]
fn users_change_their_own_password_only_with_the_current_one() {
    let cluster = Cluster::with_options("auth-own-password", &[Program::Ours], &[]);
    let guest = cluster.connect(0);
    guest.enable_auth().add_user("ann");
    let (ann, current) = (guest.login("ann"), credentials("ann")["password"].take());
    for (password, is_accepted) in [(json!("wrong"), false), (json!(""), false), (current, true)] {
        let request = json!({"password": password, "new_password": "next"});
        assert_eq!(refusal(&ann.call("etch/change-password", request)).is_none(), is_accepted);
        let login = guest.call("auth/authenticate", r#"{"name":"ann","password":"next"}"#);
        assert_eq!(refusal(&login).is_none(), is_accepted);
    }
}

/// The key `k` has the value `secret` only while auth is on, and nobody else may change it then.
#[test]
fn toggling_auth_during_calls_leaks_no_data() {
    const ROUNDS: usize = 8;
    let cluster = Cluster::with_options("auth-switch", &[Program::Ours], &[]);
    let guest = cluster.connect(0);
    guest.add_user("root");
    guest.ok("lease/grant", r#"{"ID":1,"TTL":600}"#);
    guest.ok("election/campaign", r#"{"name":`e`,"lease":1}"#);
    let (is_done, switches) = (AtomicBool::new(false), AtomicUsize::new(0));
    std::thread::scope(|scope| {
        let switcher = scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                guest.ok("auth/enable", "{}");
                let root = guest.login("root");
                root.ok("kv/put", r#"{"key":`k`,"value":`secret`}"#);
                let before = root.ok("kv/put", r#"{"key":`k`,"prev_kv":true}"#);
                assert_eq!(e2e::v3::json::text(&before["prev_kv"]["value"]), "secret");
                root.ok("auth/disable", "{}");
                switches.fetch_add(1, Ordering::Relaxed);
            }
        });
        let _done = SetAtEnd(&is_done);
        let mut rounds = 0;
        while rounds.min(switches.load(Ordering::Relaxed)) < ROUNDS && !switcher.is_finished() {
            rounds += 1;
            for (name, request) in guarded().filter(|it| it.name != "AuthEnable").map(sample) {
                let response = guest.call(name, request);
                assert!(response["code"] != 13, "{name}: {response}");
                assert!(!response.to_string().contains(&expand("`secret`")), "{name}");
            }
        }
    });
}

#[test]
fn a_deleted_user_leaves_the_queue_of_a_lock() {
    let cluster = Cluster::with_options("auth-queue", &[Program::Ours], &[]);
    let guest = cluster.connect(0);
    let root = guest.enable_auth();
    root.add_user("ann");
    root.ok("lock/lock", r#"{"name":`ann/l`}"#);
    let count = || root.ok("kv/range", r#"{"key":`ann/`,"range_end":`ann0`}"#)["count"].take();
    std::thread::scope(|scope| {
        scope.spawn(|| guest.login("ann").call("lock/lock", r#"{"name":`ann/l`}"#));
        eventually("the second contender", TIMEOUT, || (count() == "2").then_some(()));
        root.ok("auth/user/delete", r#"{"name":"ann"}"#);
    });
    assert_eq!(count(), "1");
}

#[test]
fn a_member_that_catches_up_by_snapshot_enforces_auth() {
    let options = [("snapshot-count", "5"), ("snapshot-catchup-entries", "1")];
    let mut cluster = Cluster::with_options("auth-snapshot", &[Program::Ours; 3], &options);
    let leader = cluster.wait_leader(TIMEOUT);
    let root = cluster.connect(leader).enable_auth();
    root.add_user("ann");
    for _ in 0..50 {
        root.ok("kv/put", r#"{"key":`k`}"#);
    }
    let (peer, spec) = cluster.describe_joiner(Program::Ours);
    let request = json!({"peerURLs": [peer]});
    eventually("the new member", TIMEOUT, || {
        root.call("cluster/member/add", &request).get("member").cloned()
    });
    let member = cluster.join(&spec);
    member.wait_ready(TIMEOUT);
    member.wait_log("installing snapshot", TIMEOUT);
    let guest = member.connect();
    assert_eq!(refusal(&guest.call("kv/range", r#"{"key":`k`}"#)), Some("user name is empty"));
    guest.login("ann").ok("kv/put", r#"{"key":`ann/k`}"#);
}

#[test]
fn the_member_list_requires_a_login_by_default() {
    const LIST: &str = "cluster/member/list";
    for is_open in [false, true] {
        let option = [("auth-open-member-list", if is_open { "true" } else { "false" })];
        let cluster = Cluster::with_options("auth-member-list", &[Program::Ours], &option);
        let guest = cluster.connect(0);
        guest.enable_auth().ok(LIST, "{}");
        for guest in [guest.through_gateway(true), guest] {
            let list = guest.call(LIST, "{}");
            assert_eq!(refusal(&list), (!is_open).then_some("user name is empty"));
            assert_eq!(list["members"][0]["name"] == "m0", is_open, "{list}");
            assert_eq!(
                refusal(&guest.call("maintenance/status", "{}")),
                Some("user name is empty")
            );
        }
        let remedy = "start all members with --auth-open-member-list";
        if !is_open {
            cluster.member(0).wait_log(remedy, TIMEOUT);
        }
        assert_eq!(cluster.member(0).log().matches(remedy).count(), usize::from(!is_open));
    }
}
