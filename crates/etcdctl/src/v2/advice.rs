//! Hints that follow the error message of a failed v2 command and explain how to fix it.
//!
//! Source:     decision 0055.

use cli::{Call, Stop, TlsFlags, connection_hint};

const LOG_IN: &str = "auth is enabled: put --username NAME:PASSWORD before the command, with a \
                      user whose roles allow this";
const NO_RESPONSE: &str = "the member is slow, or its cluster has no majority: check the members \
                         with `etcdctl cluster-health`, or raise --timeout and --total-timeout";
const NO_V2: &str = "the endpoint does not serve the v2 API: give a client URL (port 2379 by \
                     default, not 2380) of a member with --enable-v2, or use the v3 commands";

/// Error message fragments and their hints. The first matching row wins.
const HINTS: &[(&str, &str)] = &[
    ("Insufficient credentials", LOG_IN),
    ("unexpected status code 401", LOG_IN),
    ("exceeded header timeout", NO_RESPONSE),
    ("context deadline exceeded", NO_RESPONSE),
    (
        "has no leader",
        "a cluster has a leader only while a majority of its members is running: `etcdctl \
         cluster-health` shows their state; if all are running, check the member's log",
    ),
    ("response is invalid json", NO_V2),
    ("unexpected status code 404", NO_V2),
    ("unexpected status code 400", "if the member uses TLS, start the endpoint with https://"),
    ("No root user available", "create it first: `etcdctl user add root`"),
    ("Couldn't find a member", "`etcdctl member list` shows the IDs"),
    ("No such member", "`etcdctl member list` shows the IDs"),
];

/// Fragments of the messages for missing or extra arguments.
const MISUSES: &[&str] =
    &[" required\n", "Provide a", "Please provide a", "No arguments accepted", "URL scheme"];

/// Adds a hint to the error of a command, unless it has one.
pub(super) fn explain(call: &Call, stop: Stop) -> Stop {
    let text = stop.text();
    // A keys API error states its cause, and ends with a key, which may contain any text.
    let is_about_key = text.starts_with("Error:  1") && !text.starts_with("Error:  110");
    if stop.has_hint() || is_about_key {
        return stop;
    }
    let known =
        HINTS.iter().find(|(part, _)| text.contains(part)).map(|(_, hint)| (*hint).to_owned());
    let usage = || MISUSES.iter().any(|part| text.contains(part)).then(|| call.usage("etcdctl"));
    let hints = [connection_hint(text, TlsFlags::V2), known];
    let hints: Vec<String> = hints.into_iter().flatten().collect();
    let usage = if hints.is_empty() { usage() } else { None };
    stop.with_hints(hints).with_hints(usage)
}
