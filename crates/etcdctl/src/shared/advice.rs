//! Hints that follow the error message of a failed v3 request and explain how to fix it.
//!
//! Source:     decision 0085.

use std::time::Duration;

use cli::{Stop, TlsFlags, connection_hint, hint};
use etch_client::{Client, Code, Condition, Error, Failure, Fault, Reason};
use futures_util::future::{join, join_all};
use tokio::time::timeout;

use super::session::Session;
use super::waiting;

const NO_LEADER: &str = "a cluster has a leader only while a majority of its members is running \
                         and connected: start the others, or fix the network between their peer \
                         URLs";
const NO_GRPC: &str = "that is not a member's client port: use a client URL (port 2379 by \
                       default), not a peer URL (2380), the metrics port or a v2 proxy";

/// The hints for the refusals of servers.
const REFUSALS: &[(Reason, &str)] = &[
    (Reason::NoLogin, "auth is enabled: log in with --user NAME:PASSWORD, or set ETCDCTL_USER"),
    (
        Reason::WrongPassword,
        "check the name and the password; root can set a new one with `user passwd NAME`",
    ),
    (
        Reason::UserWithoutPassword,
        "this user logs in with a client certificate: --cert and --key, without --user",
    ),
    (
        Reason::InvalidToken,
        "the token has expired or is from another cluster: log in with --user NAME:PASSWORD",
    ),
    (
        Reason::PermissionDenied,
        "none of the user's roles allows this: use --user root, or have root run `role grant-permission`",
    ),
    (Reason::NoRootUser, "create it first: `etcdctl user add root`"),
    (Reason::NoRootRole, "grant it first: `etcdctl user grant-role root root`"),
    (
        Reason::RootIsNeeded,
        "while auth is enabled, the user root and its role root cannot be removed",
    ),
    (
        Reason::UserNotFound,
        "`etcdctl user list` shows the users, and `etcdctl user add NAME` creates one",
    ),
    (
        Reason::RoleNotFound,
        "`etcdctl role list` shows the roles, and `etcdctl role add NAME` creates one",
    ),
    (Reason::UserExists, "`etcdctl user passwd NAME` changes its password"),
    (Reason::RoleNotGranted, "`etcdctl user get NAME` shows the user's roles"),
    (
        Reason::PermissionNotGranted,
        "specify the range exactly as it was granted; `etcdctl role get NAME` shows it",
    ),
    (
        Reason::Compacted,
        "that part of the history is gone: use a later revision; `etcdctl get KEY -w fields` shows the current one",
    ),
    (Reason::FutureRevision, "`etcdctl get KEY -w fields` shows the current revision"),
    (Reason::NoSpace, NO_SPACE),
    (Reason::Corrupt, CORRUPT),
    (
        Reason::LeaseNotFound,
        "the lease has expired, or its ID is not in hexadecimal; `etcdctl lease list` shows the leases",
    ),
    (Reason::KeyNotFound, "--ignore-value and --ignore-lease need a key that exists"),
    (Reason::EmptyKey, "a key cannot be empty; `\"\" --prefix` stands for all keys"),
    (Reason::TooLargeForMember, "send less, or raise --max-request-bytes on the members"),
    (
        Reason::TooLargeForProxy,
        "send less, or raise the proxy's limit for requests, such as nginx's client_max_body_size",
    ),
    (
        Reason::TooLargeToSend,
        "send less, or raise --max-request-bytes on both etcdctl and the members",
    ),
    (Reason::TooLargeToReceive, "ask for fewer keys with --limit, or raise --max-recv-bytes"),
    (Reason::TooManyOperations, "split the transaction, or raise --max-txn-ops on the members"),
    (Reason::DuplicateKey, "a transaction may write each key only once"),
    (
        Reason::Overloaded,
        "the member is overloaded: try again later; `etcdctl top` shows who is using it",
    ),
    (
        Reason::Unhealthy,
        "members are down or connected for less than 5 s, so the change would risk the majority: start or remove \
         them first; `etcdctl endpoint health --cluster` shows which",
    ),
    (
        Reason::TooFewStarted,
        "too few members would be running: start or remove those that `etcdctl member list` shows as unstarted",
    ),
    (Reason::MemberNotFound, "`etcdctl member list` shows the IDs in its first column"),
    (Reason::PeerUrlExists, "another member has this peer URL; `etcdctl member list` shows which"),
    (Reason::LearnerBehind, "start the learner, and try again when it has caught up"),
    (Reason::NotLearner, "this member is already a voter"),
    (
        Reason::TooManyLearners,
        "promote or remove a learner first, or raise --max-learners on the members",
    ),
    (
        Reason::Learner,
        "a learner serves only `endpoint status` and serializable reads: use another member",
    ),
    (
        Reason::BadTransferee,
        "choose a member that is not a learner; `etcdctl member list` shows the IDs",
    ),
    (Reason::NoRangeStream, "this server is too old for --stream: omit the flag"),
];

const NO_SPACE: &str = "the database has reached its quota: delete keys, then run `etcdctl compaction REVISION`, \
                        `etcdctl defrag --cluster` and `etcdctl alarm disarm`; or raise --quota-backend-bytes; \
                        etch's --compact-before-quota keeps history from filling it";
const CORRUPT: &str = "one member's data differs from the rest: `etcdctl alarm list` names it, \
                       and `etcdctl member replace` replaces it";

/// Returns the hint for a server's refusal.
pub(crate) fn of_reason(reason: Reason) -> Option<String> {
    REFUSALS.iter().find(|(known, _)| *known == reason).map(|(_, text)| (*text).to_owned())
}

pub(crate) fn of_refusal(error: &Error) -> Option<String> {
    of_reason(error.reason()?)
}

/// Adds causes and remedies to the error of a command that queried each member. `failures` has the
/// endpoint and error of each member that failed.
pub(crate) async fn explain_members(
    session: &Session,
    stop: Stop,
    failures: Vec<(String, Error)>,
) -> Stop {
    let (endpoints, errors): (Vec<String>, Vec<Error>) = failures.into_iter().unzip();
    let Ok(client) = session.client.with_endpoints(endpoints) else { return stop };

    // These errors have been printed already.
    let printed = errors.into_iter().fold(Stop::silent(0), |printed, error| {
        printed.followed_by(&format!("{error}\n")).caused_by(error)
    });
    stop.with_hints(hints(&client, client.dial_timeout(), &printed).await)
}

/// Returns the hints for the errors that caused `stop`. If they do not state the cause, probes the
/// endpoints of `client`, for at most `limit`.
pub(crate) async fn hints(client: &Client, limit: Duration, stop: &Stop) -> Vec<String> {
    diagnose(client, limit, stop).await.0
}

/// Like [`hints`], and also returns what the probes have found wrong with the connections.
pub(crate) async fn diagnose(
    client: &Client,
    limit: Duration,
    stop: &Stop,
) -> (Vec<String>, Vec<Fault>) {
    let mut hints: Vec<String> = stop.causes().filter_map(of_refusal).collect();
    if !stop.causes().any(is_unclear) {
        return (hints, Vec::new());
    }

    let (mut cures, mut faults, mut is_any_working) = (Vec::new(), Vec::new(), false);
    let endpoints = client.endpoints();
    let ask_why = async |endpoint: &String| {
        let reason = timeout(limit, waiting::ask_why(&client.only(endpoint))).await;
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
                faults.push(Fault::Timeout);
                hints.push(format!("{endpoint} is not responding"));
                cures.push(
                    "check the address and any firewalls, and whether the member is hung"
                        .to_owned(),
                );
            }
            Condition::Failed(failure) => {
                let cause = failure.root_cause();
                faults.push(cause.fault);
                if !stop.text().contains(&cause.text) {
                    hints.push(format!("{endpoint}: {cause}"));
                }
                cures.push(remedy(&failure, TlsFlags::V3));
            }
        }
    }
    let is_unsupported = |error: &Error| error.code() == Some(Code::Unimplemented);
    if is_any_working && !stop.causes().any(is_unsupported) {
        cures.push(
            "the cluster has a leader now, but was electing one or is slow: try again with a \
             longer --command-timeout; a write may have been applied anyway"
                .to_owned(),
        );
    }
    ([hints, cures].concat(), faults)
}

/// Whether an error does not state its cause.
fn is_unclear(error: &Error) -> bool {
    use Code::{DeadlineExceeded, Internal, Unauthenticated, Unavailable, Unimplemented, Unknown};

    match (error, error.reason()) {
        (_, Some(reason)) => matches!(
            reason,
            Reason::Timeout
                | Reason::DeadlineExceeded
                | Reason::NoLeader
                | Reason::LeaderChanged
                | Reason::Stopped
                | Reason::Broken
        ),
        (Error::Refused(status), None) => match status.code() {
            DeadlineExceeded => true,
            Internal | Unauthenticated | Unavailable | Unimplemented | Unknown => {
                !error.is_from_etcd()
            }
            _ => false,
        },
        (Error::Unsent(failure), None) => !matches!(failure, Failure::WrongMember(_)),
        _ => matches!(error, Error::DeadlineExceeded { .. }),
    }
}

/// Returns a client that prints the reason whenever it has to keep waiting.
pub(crate) fn with_outage_hints(client: &Client, flags: TlsFlags) -> Client {
    let endpoints = client.endpoints().join(", ");
    client.with_outage_report(move |error| {
        hint(&format!("waiting for {endpoints}: {}", error.root_cause()));
        hint(&remedy(error, flags));
    })
}

/// Returns the remedy for a member that cannot be used at all.
fn remedy(error: &Error, flags: TlsFlags) -> String {
    let otherwise = match error {
        _ if error.is(Reason::NoLeader) => NO_LEADER,
        _ if error.is_passing() => "check the endpoint, and the member's log",
        _ => NO_GRPC,
    };
    let known = connection_hint(error.fault(), flags).or_else(|| of_refusal(error));
    known.unwrap_or_else(|| otherwise.to_owned())
}
