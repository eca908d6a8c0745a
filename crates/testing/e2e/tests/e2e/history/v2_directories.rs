//! A v2 key has no event of its own when a directory above it is removed. Its history lists that
//! removal as a delete of the key only if the key is known to have existed then.

use e2e::v3::json::{number, text};
use e2e::{Cluster, Program, Shell, http};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

const PATHS: [&str; 5] = ["/d", "/d/e", "/d/e/k", "/d/k", "/d/key"];

/// Returns the `node` of the response, or null if the request has failed.
fn v2(cluster: &Cluster, method: &str, path: &str, form: &str) -> Value {
    let response = http::form(cluster.member(0).client(), method, &format!("/v2/keys{path}"), form);
    let body: Value = serde_json::from_str(&response.expect("a response").body).expect("JSON");
    body["node"].clone()
}

fn write_other_keys(cluster: &Cluster, count: usize) {
    for _ in 0..count {
        v2(cluster, "PUT", "/other", "value=1");
    }
}

/// The indexes of the deletes that the console lists for a key, oldest first.
fn deletes_in_console(cluster: &Cluster, key: &str) -> Vec<u64> {
    let page = cluster.connect(0).ok("etch/history", format!(r#"{{"v2":true,"key":`{key}`}}"#));
    assert!(page["next"].is_null(), "{page}");

    let changes = page["changes"].as_array().into_iter().flatten().rev();
    changes.filter(|it| it["is_delete"] == true).map(|it| number(&it["revision"])).collect()
}

/// The keys and indexes of the deletes that `etcdctl history --v2` lists, oldest first.
fn deletes_in_etcdctl(cluster: &Cluster, key: &str, is_prefix: bool) -> Vec<(String, u64)> {
    let request = format!(r#"{{"v2":true,"key":`{key}`,"is_prefix":{is_prefix}}}"#);
    let page = cluster.connect(0).ok("etch/changes", request);
    assert!(page["next"].is_null(), "{page}");

    let changes = page["changes"].as_array().into_iter().flatten().rev();
    let deletes = changes.filter(|it| it["action"] == "delete");
    deletes.map(|it| (text(&it["key"]), number(&it["revision"]))).collect()
}

#[test]
fn histories_list_exactly_the_deletes_that_reads_have_seen() {
    let options = [("unsafe-no-fsync", "true")];
    let cluster = Cluster::with_options("v2-directories", &[Program::Ours], &options);
    let mut random = SmallRng::seed_from_u64(1);

    // The console shows keys only, while etcdctl also lists directories.
    let mut removed_keys = PATHS.map(|_| Vec::new());
    let mut removed_nodes = PATHS.map(|_| Vec::new());
    let mut before = PATHS.map(|_| Value::Null);
    for step in 0..300 {
        // The history is read in chunks of 4,096 events, and a key's life can span several.
        if step == 100 {
            v2(&cluster, "PUT", "/d/k", "value=1");
            before = PATHS.map(|path| v2(&cluster, "GET", path, ""));
            write_other_keys(&cluster, 4_200);
        }

        let path = PATHS.choose(&mut random).expect("a path");
        let changed = match random.random_range(0..7) {
            _ if step == 100 => v2(&cluster, "DELETE", "/d?recursive=true", ""),
            0 | 1 => v2(&cluster, "PUT", path, "value=1"),
            2 => v2(&cluster, "PUT", path, "dir=true"),
            3 => v2(&cluster, "PUT", path, "dir=true&prevExist=true&ttl=3600"),
            4 => v2(&cluster, "PUT", path, "dir=true&refresh=true&ttl=3600"),
            _ => v2(&cluster, "DELETE", &format!("{path}?recursive=true"), ""),
        };
        let Some(index) = changed["modifiedIndex"].as_u64() else { continue };

        let after = PATHS.map(|path| v2(&cluster, "GET", path, ""));
        for (number, path) in PATHS.iter().enumerate() {
            let (before, after) = (&before[number], &after[number]);
            if before["value"].is_string() && !after["value"].is_string() {
                removed_keys[number].push(index);
            }
            if !before.is_null() && after.is_null() {
                removed_nodes[number].push((path.to_string(), index));
            }
        }
        before = after;
    }

    for (number, path) in PATHS.iter().enumerate() {
        assert!(!removed_keys[number].is_empty(), "{path} was never removed");
        assert_eq!(deletes_in_console(&cluster, path), removed_keys[number], "{path}");
        assert_eq!(deletes_in_etcdctl(&cluster, path, false), removed_nodes[number], "{path}");
    }
}

#[test]
fn a_prefix_lists_a_removed_directory_only_if_that_held_a_match() {
    let cluster = Cluster::with_options("v2-directories-prefix", &[Program::Ours], &[]);
    for key in ["/d/e/key", "/d/gone1", "/d/gone2/key", "/d/kept1", "/d/kept2"] {
        v2(&cluster, "PUT", key, "value=1");
    }
    for path in ["/d/gone1", "/d/gone2", "/d/kept2"] {
        v2(&cluster, "DELETE", &format!("{path}?recursive=true"), "");
    }
    let removed = v2(&cluster, "DELETE", "/d?recursive=true", "");
    let index = removed["modifiedIndex"].as_u64().expect("an index");

    let is_listed = |prefix: &&str| {
        deletes_in_etcdctl(&cluster, prefix, true).contains(&(prefix.to_string(), index))
    };
    let held = ["/d/", "/d/e", "/d/e/", "/d/e/k", "/d/kept"];
    let not_held = ["/d/never", "/d/never/", "/d/e/key/", "/d/gone", "/d/gone2/"];
    assert_eq!(Vec::from_iter([held, not_held].concat().into_iter().filter(is_listed)), held);
}

#[test]
fn a_directory_that_is_older_than_the_history_is_not_claimed_to_have_held_a_key() {
    let options = [("unsafe-no-fsync", "true"), ("v2-history-events", "1000")];
    let cluster = Cluster::with_options("v2-directories-old", &[Program::Ours], &options);
    v2(&cluster, "PUT", "/d/k", "value=1");
    write_other_keys(&cluster, 1_100);

    let removed = v2(&cluster, "DELETE", "/d?recursive=true", "");
    let index = removed["modifiedIndex"].as_u64().expect("an index");
    v2(&cluster, "PUT", "/d", "dir=true");
    v2(&cluster, "DELETE", "/d?recursive=true", "");

    // The history cannot tell the key that existed from the key that did not.
    let shell =
        Shell::new(cluster.directory().join("home"), Program::OurEtcdctl, &cluster.endpoints()[0]);
    for key in ["/d/k", "/d/never"] {
        assert_eq!(deletes_in_console(&cluster, key), [index]);
        let page = cluster.connect(0).ok("etch/history", format!(r#"{{"v2":true,"key":`{key}`}}"#));
        assert_eq!(page["changes"][0]["is_uncertain"], true, "{page}");

        for is_prefix in [false, true] {
            assert_eq!(deletes_in_etcdctl(&cluster, key, is_prefix), [("/d".to_owned(), index)]);
        }
        let stderr = shell.run(&format!("etcdctl history --v2 {key}")).stderr;
        assert!(stderr.contains(&format!("too short to tell whether it held {key}")), "{stderr}");
    }
}
