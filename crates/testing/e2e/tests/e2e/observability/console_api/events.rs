//! Following a store with the method `Events`.

use e2e::v3::json::{number, text};
use e2e::{Client, Cluster, Program, TIMEOUT, eventually};
use serde_json::{Value, json};

use super::{list, unix_ms, write_v2};

fn ask(client: &Client, is_v2: bool, prefix: &str, after: impl std::fmt::Display) -> Value {
    client.ok("etch/events", format!(r#"{{"v2":{is_v2},"prefix":`{prefix}`,"after":{after}}}"#))
}

/// Returns `key=value` for each put, and `-key` for each delete.
fn lines(response: &Value) -> Vec<String> {
    let line = |event: &Value| match event["is_delete"].as_bool() {
        Some(true) => format!("-{}", text(&event["key"])),
        _ => format!("{}={}", text(&event["key"]), text(&event["value"])),
    };
    list(&response["events"]).iter().map(line).collect()
}

/// Returns the revision, `has_more` and `has_gap`.
fn end(response: &Value) -> (u64, bool, bool) {
    (number(&response["revision"]), response["has_more"] == true, response["has_gap"] == true)
}

fn put_many(client: &Client, keys: std::ops::Range<usize>) {
    let puts: Vec<_> =
        keys.map(|it| format!(r#"{{"request_put":{{"key":`n/{it:05}`}}}}"#)).collect();
    client.ok("kv/txn", format!(r#"{{"success":[{}]}}"#, puts.join(",")));
}

#[test]
fn changes_under_a_prefix_are_listed_oldest_first_until_compacted() {
    let mut cluster = Cluster::with_options("browse-events", &[Program::Ours], &[]);
    let (client, began) = (cluster.connect(0).through_gateway(true), unix_ms());
    assert_eq!(ask(&client, false, "", -1), json!({"revision": "1"}));
    client.put("a/1", "x");
    client.put("b", "y");
    client.ok("lease/grant", r#"{"ID":7,"TTL":600}"#);
    client.ok("kv/put", r#"{"key":`a/2`,"value":`z`,"lease":7}"#);
    // Some changes are then in the database, and some only in memory.
    let _ = cluster.member_mut(0).terminate();
    cluster.member_mut(0).restart();
    client.ok("kv/deleterange", r#"{"key":`a/`,"range_end":`a0`}"#);
    let last = client.put("b", "y".repeat(300)).cast_unsigned();

    let all = ask(&client, false, "a/", 0);
    assert_eq!(lines(&all), ["a/1=x", "a/2=z", "-a/1", "-a/2"]);
    assert_eq!(end(&all), (last, false, false));
    let leased = &all["events"][1];
    assert_eq!([&leased["revision"], &leased["lease"], &leased["cause"]], ["4", "7", "client"]);
    assert!(leased["address"].is_string(), "{leased}");
    assert!((began..=unix_ms()).contains(&number(&leased["unix_ms"])), "{leased}");
    assert_eq!(ask(&client, false, "c", 1), json!({"revision": last.to_string()}));
    for (with_values, size) in [(false, 256), (true, 300)] {
        let found =
            client.ok("etch/events", json!({"after": last - 1, "with_values": with_values}));
        let event = &found["events"][0];
        assert_eq!((text(&event["value"]).len(), number(&event["value_size"])), (size, 300));
    }

    client.ok("kv/compaction", r#"{"revision":4,"physical":true}"#);
    assert_eq!(lines(&ask(&client, false, "a/", 4)), ["-a/1", "-a/2"]);
    for after in [0, 3, last + 1, i64::MAX.cast_unsigned()] {
        let gap = json!({"revision": last.to_string(), "has_gap": true});
        assert_eq!(ask(&client, false, "", after), gap, "{after}");
    }
    assert_eq!(end(&ask(&client, false, "", i64::MIN)), (last, false, false));
}

#[test]
fn changes_are_paginated_and_a_large_delete_is_reported_as_a_gap() {
    const KEYS: usize = 20_000;
    let cluster = Cluster::with_options("browse-many", &[Program::Ours], &[("max-txn-ops", "400")]);
    let client = cluster.connect(0);
    (0..KEYS).step_by(400).for_each(|first| put_many(&client, first..first + 400));
    let (mut after, mut has_more, mut seen) = (1, true, Vec::new());
    while has_more {
        let part = ask(&client, false, "n/", after);
        assert!([800, 1200].contains(&lines(&part).len()), "{}", lines(&part).len());
        seen.extend(lines(&part));
        (after, has_more, _) = end(&part);
    }
    assert!(seen.into_iter().eq((0..KEYS).map(|it| format!("n/{it:05}="))));

    let before = client.put("k", "before").cast_unsigned();
    client.ok("kv/deleterange", r#"{"key":`n/`,"range_end":`n0`}"#);
    // The delete is not reported until its rows are written.
    let gap = eventually("the rows of the delete", TIMEOUT, || {
        Some(ask(&client, false, "", before)).filter(|it| end(it) != (before, false, false))
    });
    assert_eq!((lines(&gap).len(), end(&gap)), (0, (before + 1, false, true)));
    let part = ask(&client, false, "", after);
    assert_eq!((lines(&part), end(&part)), (vec!["k=before".to_owned()], (before, true, false)));
}

#[test]
fn a_user_gets_only_the_changes_of_its_keys() {
    let cluster = Cluster::with_options("browse-users", &[Program::Ours], &[]);
    let guest = cluster.connect(0);
    let root = guest.enable_auth();
    root.add_user("ann");
    let ann = guest.login("ann");
    root.put("secret", "s");
    ann.put("ann/k", "v");
    let last = root.put("secret", "t").cast_unsigned();
    let seen = ask(&ann, false, "", 0);
    assert_eq!((lines(&seen), end(&seen).0), (vec!["ann/k=v".to_owned()], last));
    assert_eq!(seen["events"][0]["user"], "ann");
    assert_eq!(lines(&ask(&root, false, "", 0)).len(), 3);
    assert_eq!(ann.call("etch/events", r#"{"v2":true}"#)["code"], 7);
}

#[test]
fn v2_events_mark_directories_and_old_events_are_dropped() {
    let cluster =
        Cluster::with_options("browse-v2", &[Program::Ours], &[("v2-history-events", "1000")]);
    let (member, client) = (cluster.member(0), cluster.connect(0));
    let first = end(&ask(&client, true, "/", -1)).0;
    write_v2(member, "PUT", "/a/b/k", "value=1&ttl=600");
    write_v2(member, "PUT", "/a/b/k", "refresh=true&ttl=600");
    write_v2(member, "PUT", "/a/b/d", "dir=true");
    write_v2(member, "PUT", "/a/bc", "value=2");
    write_v2(member, "DELETE", "/a/bc", "");
    write_v2(member, "DELETE", "/a?recursive=true", "");
    let below = ask(&client, true, "/a/b/", first);
    assert_eq!(lines(&below), ["/a/b/k=1", "/a/b/d/=", "-/a/"]);
    assert_eq!(below["events"][0]["cause"], "client");
    assert_eq!(lines(&ask(&client, true, "/a/bc", first)), ["/a/bc=2", "-/a/bc", "-/a/"]);
    assert_eq!(lines(&ask(&client, true, "/ab", first)), [""; 0]);

    let last = end(&below).0;
    assert_eq!(end(&ask(&client, true, "/", last + 1)), (last, false, true));
    (0..1001).for_each(|_| write_v2(member, "PUT", "/k", "value=v"));
    assert_eq!(end(&ask(&client, true, "/", last)), (last + 1001, false, true));
    assert_eq!(lines(&ask(&client, true, "/", last + 1)).len(), 1000);
}

#[test]
fn a_v2_guest_gets_neither_forbidden_nor_hidden_keys() {
    let cluster = Cluster::with_options("browse-guest", &[Program::Ours], &[]);
    let (member, guest) = (cluster.member(0), cluster.connect(0));
    for key in ["/a/open/k", "/a/open/_hidden", "/a/closed", "/b/k"] {
        write_v2(member, "PUT", key, "value=v");
    }
    for directory in ["/a", "/b"] {
        write_v2(member, "DELETE", &format!("{directory}?recursive=true"), "");
    }
    for (path, body) in [
        ("users/root", r#"{"user":"root","password":"pw"}"#),
        ("roles/guest", r#"{"role":"guest","permissions":{"kv":{"read":["/a/open/*"]}}}"#),
        ("enable", ""),
    ] {
        let path = format!("/v2/auth/{path}");
        let reply = e2e::http::form(member.client(), "PUT", &path, body).expect("a reply");
        assert!(reply.status < 300, "{reply:?}");
    }
    assert_eq!(lines(&ask(&guest, true, "/", 0)), ["/a/open/k=v", "-/a/"]);
    assert_eq!(lines(&ask(&guest, true, "/a/open/_hidden", 0)), ["/a/open/_hidden=v", "-/a/"]);
    assert_eq!(lines(&ask(&guest, true, "/a/closed", 0)), [""; 0]);
}
