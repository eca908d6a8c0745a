//! The state of members that are down, certificates, and moving the leadership.

use e2e::v3::json::number;
use e2e::{Authority, Client, Cluster, Identity, Program, TIMEOUT, TempDir, eventually};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::{list, unix_ms};

/// Returns what a member tells about the member with this number.
fn state_of(client: &Client, member: usize) -> Value {
    let response = client.ok("etch/members", "{}");
    let named = list(&response["members"]).iter().find(|it| it["name"] == format!("m{member}"));
    named.unwrap_or_else(|| panic!("no member {member}: {response}")).clone()
}

#[test]
fn unreachable_members_are_reported_with_time_and_cause() {
    let began = unix_ms();
    let mut cluster = Cluster::with_options("browse-outage", &[Program::Ours; 3], &[]);
    let survivor = cluster.wait_leader(TIMEOUT);
    let [killed, paused] = [1, 2].map(|step| (survivor + step) % 3);
    let guest = cluster.connect(survivor).through_gateway(true);
    let root = guest.enable_auth();
    root.ok("kv/put", r#"{"key":`k`}"#);
    for member in [killed, paused] {
        let state = eventually("a response", TIMEOUT, || {
            Some(state_of(&root, member)).filter(|it| it["failure"].is_null())
        });
        assert!(state["silent_since_ms"].is_null() && state["failure_text"].is_null(), "{state}");
    }

    cluster.member_mut(killed).kill9();
    cluster.member_mut(paused).signal(Signal::SIGSTOP);
    eventually("the loss of the leader", TIMEOUT, || {
        root.ok("etch/session", "{}")["has_leader"].is_null().then_some(())
    });
    let lost = unix_ms();
    for (member, failure) in [(killed, "refused"), (paused, "timeout")] {
        let (state, url) =
            (state_of(&root, member), format!("http://{}", cluster.member(member).peer()));
        assert_eq!((&state["failure"], &state["peer_urls"]), (&json!(failure), &json!([url])));
        assert!(state["failure_text"].as_str().is_some_and(|it| it.contains(&url)), "{state}");
        assert!((began..=lost).contains(&number(&state["silent_since_ms"])), "{state}");
    }
    assert!(number(&root.ok("etch/members", "{}")["unix_ms"]) >= lost);
    root.ok("etch/samples", "{}");
    root.ok("etch/archive", "{}");
    root.ok("etch/top", r#"{"duration_ms":100}"#);
    assert_eq!(list(&root.ok("etch/events", "{}")["events"]).len(), 1);
    assert_eq!(root.ok("etch/session", "{}")["v3"]["user"], "root");
    assert_eq!(guest.ok("etch/session", "{}")["v3"], json!({"is_auth_on": true}));
    let own = json!({"id": state_of(&root, survivor)["id"]});
    assert_eq!(root.call("etch/make-leader", own)["message"], "etcdserver: no leader");
    cluster.member_mut(paused).kill9();
}

#[test]
fn leadership_can_be_moved_through_any_member() {
    let mut cluster = Cluster::with_options("browse-leader", &[Program::Ours; 3], &[]);
    let clients = cluster.connect_all();
    let ids = [0, 1, 2].map(|member| state_of(&clients[0], member)["id"].clone());
    // The member that gets the request and the next leader, as offsets from the current leader.
    for (asked, target) in [(0, 0), (1, 0), (0, 1), (1, 1), (1, 2)] {
        let leader = cluster.wait_leader(TIMEOUT);
        let (asked, id) = (&clients[(leader + asked) % 3], &ids[(leader + target) % 3]);
        asked.ok("etch/make-leader", json!({ "id": id }));
        assert_eq!(&asked.ok("etch/members", "{}")["leader"], id);
    }

    let leader = cluster.wait_leader(TIMEOUT);
    let (asked, down) = (&clients[(leader + 1) % 3], (leader + 2) % 3);
    let url = e2e::etcd::peer_url(cluster.addresses().claim());
    let learner = eventually("a learner", TIMEOUT, || {
        let added = asked.call("cluster/member/add", json!({"peerURLs": [url], "isLearner": true}));
        added["member"].get("ID").cloned()
    });
    cluster.member_mut(down).kill9();
    for (id, text) in [
        (&json!(0), "member not found"),
        (&json!(u64::MAX.to_string()), "member not found"),
        (&learner, "a learner cannot lead"),
        (&ids[down], "is not responding"),
    ] {
        let refusal = asked.call("etch/make-leader", json!({ "id": id }));
        assert!(refusal["message"].as_str().is_some_and(|it| it.contains(text)), "{refusal}");
    }
    assert_eq!(asked.ok("etch/members", "{}")["leader"], ids[leader]);
}

#[test]
fn members_report_their_loaded_certificates() {
    const YEAR_2090_MS: u64 = 3_786_912_000_000;
    let directory = TempDir::new("browse-certificates");
    let authority = Authority::new(directory.path(), "ca");
    let issue = |name: &str, host: &str, year| {
        authority
            .issue(name, &[host, "127.0.0.1"], |it| it.not_after = rcgen::date_time_ymd(year, 1, 1))
    };
    let path = |file: &std::path::Path| file.to_string_lossy().into_owned();
    let cluster = Cluster::start_with("browse-tls", &[Program::Ours; 2], |number, spec| {
        let secure = |option| spec.setting(option).expect("URLs").replace("http:", "https:");
        let url = secure("initial-advertise-peer-urls");
        let host = url.trim_start_matches("https://").split(':').next().expect("a host");
        let Identity { cert, key } = issue(&format!("peer{number}"), host, 2090);
        spec.clone()
            .set("initial-cluster", secure("initial-cluster"))
            .set("listen-peer-urls", secure("listen-peer-urls"))
            .set("initial-advertise-peer-urls", &url)
            .set("peer-cert-file", path(&cert))
            .set("peer-key-file", path(&key))
            .set("peer-trusted-ca-file", path(&authority.ca))
    });
    let client = cluster.connect(0);
    let own = client.ok("etch/members", "{}")["certificates"].take();
    let expected =
        json!({"purpose": "peer", "name": "peer0", "ends_unix_ms": YEAR_2090_MS.to_string()});
    assert_eq!((list(&own).len(), &own[0]), (2, &expected));
    assert_eq!([&own[1]["purpose"], &own[1]["name"]], ["peer CA", "ca"]);

    let file = |extension| directory.path().join(format!("peer1.{extension}"));
    let in_use = Identity { cert: file("pem"), key: file("key") };
    in_use.replace_with(&issue("renewed", &cluster.hosts()[1].to_string(), 2091));
    let renewed = eventually("the renewed certificate", TIMEOUT, || {
        Some(state_of(&client, 1)["certificates"][0].take()).filter(|it| it["name"] == "renewed")
    });
    assert!(number(&renewed["ends_unix_ms"]) > YEAR_2090_MS, "{renewed}");
}
