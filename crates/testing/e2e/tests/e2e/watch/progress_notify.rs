//! Tests periodic progress notifications. `events.txt` has the requested ones.

use std::time::{Duration, Instant};

use e2e::{Cluster, Program, TIMEOUT, eventually};
use serde_json::json;

e2e::on_both_servers!(V3: an_idle_watcher_is_notified_at_each_interval);

fn an_idle_watcher_is_notified_at_each_interval(program: Program) {
    // etcd 3.6 removed this prefix.
    let prefix = if program == Program::Ours { "" } else { "experimental-" };
    let option = format!("{prefix}watch-progress-notify-interval");
    let cluster = Cluster::with_options("progress", &[program], &[(&option, "300ms")]);
    let client = cluster.connect(0);
    let began = Instant::now();
    let requests =
        r#"{"create_request":{"key":`a`}} {"create_request":{"key":`a`,"progress_notify":true}}"#;
    let mut watch = client.open("watch", requests);
    assert!(watch.next()["created"] == true && watch.next()["created"] == true);
    for earlier in 0..3 {
        let response = watch.next();
        assert_eq!(response, json!({"header": response["header"], "watch_id": "1"}));
        assert_eq!(response["header"]["revision"], "1");
        assert!(began.elapsed() >= Duration::from_millis(300) * earlier);
    }
    // A notification of a revision follows its events.
    client.put("a", "1");
    let mut events = 0;
    eventually("a notification of revision 2", TIMEOUT, || {
        let response = watch.next();
        events += response["events"].as_array().map_or(0, Vec::len);
        (response["events"].is_null() && response["header"]["revision"] == "2").then_some(())
    });
    assert_eq!(events, 2);
}
