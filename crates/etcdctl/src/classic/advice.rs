//! Hints that follow the error message of a failed v2 command and explain how to fix it.
//!
//! Source:     decision 0085.

use cli::{Call, Stop, TlsFlags, connection_hint};
use etch_client::v2::Error;
use etch_client::{Failure, Reason};

use super::stop::Misuse;

const LOG_IN: &str = "auth is enabled: put --username NAME:PASSWORD before the command, with a \
                      user whose roles allow this";
const NO_RESPONSE: &str = "the member is slow, or its cluster has no majority: check the members \
                         with `etcdctl cluster-health`, or raise --timeout and --total-timeout";
const NO_V2: &str = "the endpoint does not serve the v2 API: give a client URL (port 2379 by \
                     default, not 2380) of a member with --enable-v2, or use the v3 commands";

const NO_LEADER: &str = "a cluster has a leader only while a majority of its members is running: \
                         `etcdctl cluster-health` shows their state; if all are running, check \
                         the member's log";

/// Adds a hint to the error of a command, unless it has one.
pub(super) fn explain(call: &Call, stop: Stop) -> Stop {
    if stop.has_hint() {
        return stop;
    }
    if stop.causes::<Misuse>().next().is_some() {
        return stop.with_hint(&call.usage("etcdctl"));
    }

    let hints: Vec<String> = stop.causes().flat_map(of_error).flatten().collect();
    stop.with_hints(hints)
}

fn of_error(error: &Error) -> [Option<String>; 2] {
    let failures = match error {
        Error::Unavailable(failures) => &failures.0[..],
        Error::Failed(failure) => std::slice::from_ref(failure),
        _ => &[],
    };
    let known = match error {
        Error::DeadlineExceeded => Some(NO_RESPONSE),
        Error::InvalidJson | Error::Status(404) => Some(NO_V2),
        Error::Status(400) => Some("if the member uses TLS, start the endpoint with https://"),
        _ if failures.iter().any(|it| matches!(it, Failure::HeaderTimeout(_))) => Some(NO_RESPONSE),
        _ if failures.iter().any(|it| matches!(it, Failure::NoLeader(_))) => Some(NO_LEADER),
        _ => None,
    };

    let connection = connection_hint(error.fault(), TlsFlags::V2);
    [connection, known.map(str::to_owned).or_else(|| of_reason(error.reason()?))]
}

pub(super) fn of_reason(reason: Reason) -> Option<String> {
    let hint = match reason {
        Reason::NoLogin => LOG_IN,
        Reason::NoRootUser => "create it first: `ETCDCTL_API=2 etcdctl user add root`",
        Reason::MemberNotFound => "`etcdctl member list` shows the IDs",
        Reason::TooLargeForProxy => {
            "send less, or raise the proxy's limit for requests, such as nginx's client_max_body_size"
        }
        _ => return None,
    };
    Some(hint.to_owned())
}
