//! Tests that a server logs no warnings and errors while there are no failures, except for some
//! that are listed in the test.

use e2e::{Acknowledged, Cluster, Exit, Program, Spec};
use serde_json::Value;

/// Warnings that are expected before a member is ready, because the members do not all start to
/// listen at the same time. Each warning is identified by two texts that its log line contains.
const LISTED_AT_START: &[(&str, &str)] = &[
    ("stream is down", "connect to peer: Connection refused"),
    ("peer became inactive", "connect to peer: Connection refused"),
];
/// The log message of a member that is ready.
const READY: &str = "ready to serve client requests";

#[test]
fn a_run_without_failures_logs_no_warnings() {
    // The servers get high time limits, because the speed of the machine does not matter in this
    // test.
    let long_timeouts = |_: usize, spec: Spec| {
        spec.set("warning-unary-request-duration", "60s").set("warning-apply-duration", "60s")
    };
    let mut cluster = Cluster::start_with("quiet", &[Program::Ours; 3], long_timeouts);
    let mut acknowledged = Acknowledged::default();
    acknowledged.write_some(cluster.member(0).client(), "first", 10);
    acknowledged.assert_all_on(cluster.member(2).client());
    let mut unlisted = Vec::new();
    for member in cluster.members_mut() {
        unlisted.extend(unlisted_lines(&member.log()));
    }
    assert_eq!(unlisted, Vec::<String>::new());
    // The members stop one after the other. The last member cannot reach those that have already
    // stopped. It logs warnings about this, which are expected and not checked.
    for member in cluster.members_mut() {
        assert_eq!(member.terminate(), Exit::Signal(15));
    }
}

/// Returns the log lines that the test does not permit: warnings and errors that are not listed,
/// and lines that are not JSON objects with etcd's fields.
fn unlisted_lines(log: &str) -> Vec<String> {
    let ready = log.lines().position(|line| line.contains(READY)).unwrap_or(usize::MAX);
    let is_listed = |line: &str| {
        LISTED_AT_START
            .iter()
            .any(|(message, reason)| line.contains(message) && line.contains(reason))
    };
    let is_fine = |number: usize, line: &str| is_info(line) || (number < ready && is_listed(line));
    let unlisted = log.lines().enumerate().filter(|(number, line)| !is_fine(*number, line));
    unlisted.map(|(_, line)| line.to_owned()).collect()
}

fn is_info(line: &str) -> bool {
    let Ok(Value::Object(record)) = serde_json::from_str::<Value>(line) else { return false };
    let text = |key: &str| record.get(key).and_then(Value::as_str).unwrap_or_default();
    let has_keys = ["level", "ts", "caller", "msg"].iter().all(|key| !text(key).is_empty());
    has_keys && matches!(text("level"), "debug" | "info")
}
