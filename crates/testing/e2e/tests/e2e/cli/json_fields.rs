//! A field in JSON holds all that its name says, or is absent.

use std::sync::atomic::{AtomicBool, Ordering};

use e2e::Operator;
use e2e::wait::SetAtEnd;
use serde_json::{Value, json};

#[test]
fn bytes_that_are_not_utf8_appear_only_in_base64() {
    let mut site = Operator::start("json-bytes", 1, &[]);
    site.ok(r"printf '\376' | etcdctl put $(printf '\377')");

    let change = &site.json("etcdctl history --prefix ''")[0];
    assert_eq!([&change["key"], &change["value"]], [&Value::Null; 2], "{change}");
    assert_eq!([&change["key_base64"], &change["value_base64"]], ["/w==", "/g=="]);
    let parts = &site.json("etcdctl du")["parts"];
    assert_eq!(*parts, json!([{"prefix_base64": "/w==", "keys": 1, "bytes": 2}]));
}

#[test]
fn lists_and_counts_are_whole_or_absent() {
    let mut site = Operator::start("json-lists", 1, &[]);
    site.ok("seq 10001 | sed 's/$/: v/' > many.yaml; etcdctl apply /many/ many.yaml --yes");

    // Each change is listed once, although older pages come from the rows of the database.
    let mut keys = site.changes("etcdctl history --prefix /many/", &["key"]);
    assert_eq!(keys.len(), 10_001);
    site.ok("etcdctl snapshot save s.db");
    assert_eq!(site.changes("etcdctl history --prefix /many/ --from s.db", &["key"]), keys);
    keys.sort();
    keys.dedup();
    assert_eq!(keys.len(), 10_001);
    assert_eq!(site.changes("etcdctl history --prefix /many/ --limit 3", &["key"]).len(), 3);

    let sizes = site.json("etcdctl du /many/");
    assert!(sizes["parts"].is_null() && sizes["largest_parts"].is_array());

    assert_eq!(site.json("etcdctl get --search 999 /many/ --limit 2")["count"], Value::Null);
    assert_eq!(site.json("etcdctl get --search 999 /many/")["count"], 19);
}

#[test]
fn top_lists_all_rows_unless_a_limit_is_given() {
    let mut site = Operator::start("json-top", 1, &[]);
    let (client, is_done) = (site.cluster.connect(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let _end = SetAtEnd(&is_done);
        scope.spawn(|| {
            for number in (0..6).cycle().take_while(|_| !is_done.load(Ordering::Relaxed)) {
                client.ok("kv/range", format!(r#"{{"key":`/{number}/a/k`}}"#));
            }
        });

        // Any six consecutive reads have six prefixes.
        let mut rows = |reads, line| {
            let sample = site.sample_with(reads, "Range", line);
            sample["prefixes"].as_array().expect("rows").len()
        };
        assert_eq!(rows(6, "etcdctl top --interval 1s"), 6);
        assert_eq!(rows(3, "etcdctl top --interval 500ms --limit 2"), 2);
    });
}
