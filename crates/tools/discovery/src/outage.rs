//! Distinguishes a temporary outage from a rejected request.

use std::time::Duration;

use etch_client::{Error, ErrorKind, Fault, Reason};
use tonic::Code;

/// Delay before a request is repeated after an outage.
pub(crate) const PAUSE: Duration = Duration::from_millis(200);

/// Whether the request failed because no member was available. A member that is shutting down
/// aborts requests with various codes.
pub(crate) fn is_outage(error: &Error) -> bool {
    let is_cut_short = matches!(
        error.code(),
        Some(Code::DeadlineExceeded | Code::Cancelled | Code::Internal | Code::Unknown)
    );
    is_cut_short
        || error.is_passing()
        || error.is(Reason::Overloaded)
        || matches!(error, Error::DeadlineExceeded { .. })
}

/// Describes an outage for the user. Requests also time out while a login waits for a new password.
pub(crate) fn describe(error: &Error) -> String {
    let cause = cause(error);
    if error.kind() == ErrorKind::Unauthenticated {
        return format!("the cluster rejects the password; update --password-file: {cause}");
    }
    format!("the cluster is not responding: {cause}")
}

/// What a message for the user is about, so that a hint can follow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// The cluster has refused a request.
    Refusal(Reason),
    /// No member could be reached.
    Connection(Fault),
}

/// The symptom of an error; after a timeout, that of the last attempt.
pub(crate) fn symptom(error: &Error) -> Option<Symptom> {
    match (error, error.fault()) {
        (Error::DeadlineExceeded { last: Some(last) }, _) => symptom(last),
        (_, Fault::Other) => error.reason().map(Symptom::Refusal),
        (_, fault) => Some(Symptom::Connection(fault)),
    }
}

/// The error message; after a timeout, that of the last attempt.
pub(crate) fn cause(error: &Error) -> String {
    match error {
        Error::DeadlineExceeded { last: Some(last) } => last.to_string(),
        _ => error.to_string(),
    }
}
