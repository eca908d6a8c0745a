//! Hints that follow the error message of a failed v3 request and explain how to fix it.
//!
//! Source:     decision 0055.

use std::time::Duration;

use cli::{TlsFlags, connection_hint, hint};
use etch_client::{Client, Condition, Error};
use futures_util::future::{join, join_all};
use tokio::time::timeout;

use super::doctor;

const NO_LEADER: &str = "a cluster has a leader only while a majority of its members is running \
                         and connected: start the others, or fix the network between their peer \
                         URLs";
const NO_GRPC: &str = "that is not a member's client port: use a client URL (port 2379 by \
                       default), not a peer URL (2380), the metrics port or a v2 proxy";

/// Fragments of error messages that do not state their cause. The endpoints are probed to find it.
const UNCLEAR: &[&str] = &[
    "deadline exceeded",
    "etcdserver: request timed out",
    "etcdserver: no leader",
    "etcdserver: leader changed",
    "etcdserver: server stopped",
    "Error: connect to ",
    "rpc error: code = Un",
    "rpc error: code = Internal",
];

/// Fragments of the server's error messages, and their hints. The first matching row wins.
const REFUSALS: &[(&str, &str)] = &[
    (
        "user name is empty",
        "auth is enabled: log in with --user NAME:PASSWORD, or set ETCDCTL_USER",
    ),
    (
        "invalid user ID or password",
        "check the name and the password; root can set a new one with `etcdctl user passwd NAME`",
    ),
    (
        "given for no password user",
        "this user logs in with a client certificate: --cert and --key, without --user",
    ),
    (
        "invalid auth token",
        "the token has expired or is from another cluster: log in with --user NAME:PASSWORD",
    ),
    (
        "etcdserver: permission denied",
        "none of the user's roles allows this: use --user root, or have root run `etcdctl role grant-permission`",
    ),
    ("root user does not exist", "create it first: `etcdctl user add root`"),
    ("does not have root role", "grant it first: `etcdctl user grant-role root root`"),
    (
        "invalid auth management",
        "while auth is enabled, the user root and its role root cannot be removed",
    ),
    (
        "user name not found",
        "`etcdctl user list` shows the users, and `etcdctl user add NAME` creates one",
    ),
    (
        "role name not found",
        "`etcdctl role list` shows the roles, and `etcdctl role add NAME` creates one",
    ),
    ("user name already exists", "`etcdctl user passwd NAME` changes its password"),
    ("role is not granted", "`etcdctl user get NAME` shows the user's roles"),
    (
        "permission is not granted",
        "specify the range exactly as it was granted; `etcdctl role get NAME` shows it",
    ),
    (
        "revision has been compacted",
        "that part of the history is gone: use a later revision; `etcdctl get KEY -w fields` shows the current one",
    ),
    ("is a future revision", "`etcdctl get KEY -w fields` shows the current revision"),
    ("database space exceeded", NO_SPACE),
    ("Alarm(s): NOSPACE", NO_SPACE),
    ("corrupt cluster", CORRUPT),
    ("Alarm(s): CORRUPT", CORRUPT),
    (
        "requested lease not found",
        "the lease has expired, or its ID is not in hexadecimal; `etcdctl lease list` shows the leases",
    ),
    ("etcdserver: key not found", "--ignore-value and --ignore-lease need a key that exists"),
    ("key is not provided", "a key cannot be empty; `\"\" --prefix` stands for all keys"),
    ("request is too large", TOO_LARGE),
    ("received message larger than max", TOO_LARGE),
    (
        "send message larger than max",
        "send less, or raise --max-request-bytes on both etcdctl and the members",
    ),
    ("message length too large", "ask for fewer keys with --limit, or raise --max-recv-bytes"),
    ("too many operations", "split the transaction, or raise --max-txn-ops on the members"),
    ("duplicate key given", "a transaction may write each key only once"),
    (
        "too many requests",
        "the member is overloaded: try again later; `etcdctl top` shows who is using it",
    ),
    (
        "etcdserver: unhealthy cluster",
        "members are down or connected for less than 5 s, so the change would risk the majority: start or remove \
         them first; `etcdctl endpoint health --cluster` shows which",
    ),
    (
        "not enough started members",
        "too few members would be running: start or remove those that `etcdctl member list` shows as unstarted",
    ),
    ("member not found", "`etcdctl member list` shows the IDs in its first column"),
    (
        "Peer URLs already exists",
        "another member has this peer URL; `etcdctl member list` shows which",
    ),
    ("in sync with leader", "start the learner, and try again when it has caught up"),
    ("can only promote a learner", "this member is already a voter"),
    (
        "too many learner members",
        "promote or remove a learner first, or raise --max-learners on the members",
    ),
    (
        "not supported for learner",
        "a learner serves only `endpoint status` and serializable reads: use another member",
    ),
    (
        "bad leader transferee",
        "choose a member that is not a learner; `etcdctl member list` shows the IDs",
    ),
    (
        "no leader endpoint given",
        "add the leader to --endpoints; `etcdctl endpoint status --cluster -w table` shows it",
    ),
    ("unknown method RangeStream", "this server is too old for --stream: omit the flag"),
    (
        "not supported as output format",
        "the request was executed; -w simple and -w json work everywhere",
    ),
];

const NO_SPACE: &str = "the database has reached its quota: delete keys, then run `etcdctl compaction REVISION`, \
                        `etcdctl defrag --cluster` and `etcdctl alarm disarm`; or raise --quota-backend-bytes; \
                        etch's --compact-before-quota keeps history from filling it";
const CORRUPT: &str = "one member's data differs from the rest: `etcdctl alarm list` names it, \
                       and `etcdctl member replace` replaces it";
const TOO_LARGE: &str = "send less, or raise --max-request-bytes on the members";

/// Returns the hint for an error message from the server.
pub(super) fn of_refusal(error: &str) -> Option<String> {
    REFUSALS.iter().find(|(part, _)| error.contains(part)).map(|(_, text)| (*text).to_owned())
}

/// Returns the hints for an error message. If it does not state the cause, probes the endpoints of
/// `client`, for at most `limit`.
pub(super) async fn explain(client: &Client, limit: Duration, error: &str) -> Vec<String> {
    let mut hints: Vec<String> = of_refusal(error).into_iter().collect();
    if !error.lines().any(|line| is_unclear(line) && of_refusal(line).is_none()) {
        return hints;
    }
    let (mut cures, mut is_any_working) = (Vec::new(), false);
    let endpoints = client.endpoints();
    let ask_why = async |endpoint: &String| {
        let reason = timeout(limit, doctor::ask_why(&client.only(endpoint))).await;
        Some((endpoint.clone(), reason.ok()??))
    };
    let (conditions, waiting) =
        join(client.probe(limit), join_all(endpoints.iter().map(ask_why))).await;
    for (endpoint, condition) in conditions {
        match condition {
            Condition::HasLeader => is_any_working = true,
            Condition::NoLeader => {
                hints.push(format!("{endpoint} is running but has no leader"));
                cures.push(NO_LEADER.to_owned());
            }
            Condition::Silent => {
                if let Some((_, waiting)) = waiting.iter().flatten().find(|(at, _)| *at == endpoint)
                {
                    hints.push(format!("{endpoint} serves no clients yet: {}", waiting.summary()));
                    cures.push("`etcdctl doctor` says more".to_owned());
                    continue;
                }
                hints.push(format!("{endpoint} is not responding"));
                cures.push(
                    "check the address and any firewalls, and whether the member is hung"
                        .to_owned(),
                );
            }
            Condition::Failed(failure) => {
                let cause = cause(&failure);
                if !error.contains(&cause) {
                    hints.push(format!("{endpoint}: {cause}"));
                }
                cures.push(remedy(&failure, TlsFlags::V3));
            }
        }
    }
    if is_any_working && !error.contains("code = Unimplemented") {
        cures.push(
            "the cluster has a leader now, but was electing one or is slow: try again with a \
             longer --command-timeout; a write may have been applied anyway"
                .to_owned(),
        );
    }
    [hints, cures].concat()
}

fn is_unclear(line: &str) -> bool {
    UNCLEAR.iter().any(|part| line.contains(part))
}

/// Returns a client that prints the reason whenever it has to keep waiting.
pub(super) fn with_outage_hints(client: &Client, flags: TlsFlags) -> Client {
    let endpoints = client.endpoints().join(", ");
    client.with_outage_report(move |error| {
        hint(&format!("waiting for {endpoints}: {}", cause(error)));
        hint(&remedy(error, flags));
    })
}

fn cause(error: &Error) -> String {
    error.connection_failure().unwrap_or_else(|| error.to_string())
}

/// Returns the remedy for a member that cannot be used at all.
fn remedy(error: &Error, flags: TlsFlags) -> String {
    let cause = cause(error);
    let otherwise = match error {
        _ if error.is_text("etcdserver: no leader") => NO_LEADER,
        _ if error.is_passing() => "check the endpoint, and the member's log",
        _ => NO_GRPC,
    };
    let known = connection_hint(&cause, flags).or_else(|| of_refusal(&cause));
    known.unwrap_or_else(|| otherwise.to_owned())
}
