//! Classifies errors, so that callers need not compare messages.

use tonic::Code;

use super::error::Error;
use crate::{Failure, Reason};

/// The category of an [`Error`]. It does not say whether a write was applied: see [`Error::is_unsent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The endpoints, certificates or key cannot be used.
    InvalidConfig,
    /// No connection could be opened.
    Unreachable,
    /// The TLS handshake failed, for example because of a wrong CA.
    Tls,
    /// The client or the member timed out.
    Timeout,
    /// The member has no leader.
    NoLeader,
    /// The connection broke, or the member cannot serve this request now.
    Unavailable,
    /// The member has too many requests.
    Overloaded,
    /// The user, password or token is missing or wrong.
    Unauthenticated,
    /// The user lacks a permission.
    PermissionDenied,
    /// The request needs auth to be enabled.
    AuthDisabled,
    /// The revision has been compacted.
    Compacted,
    /// The revision does not exist yet.
    FutureRevision,
    /// The cluster was restored or replaced.
    HistoryChanged,
    /// The database has reached its quota.
    NoSpace,
    /// The request or its response is too large.
    TooLarge,
    /// The lease has expired or never existed.
    LeaseNotFound,
    /// The lease of a lock or election has expired.
    SessionExpired,
    /// The key, user, role or member does not exist.
    NotFound,
    /// The lease, user, role or member exists already.
    AlreadyExists,
    /// The request is malformed.
    InvalidRequest,
    /// The server does not have this method.
    Unsupported,
    /// Anything else. Later releases may give these errors a kind of their own.
    Other,
}

impl Error {
    /// Returns the category. A call that retried until its timeout has that of its last failure.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Refused(status) => {
                self.reason().and_then(by_reason).unwrap_or_else(|| by_code(status.code()))
            }
            Self::Unsent(Failure::Tls(_)) => ErrorKind::Tls,
            Self::Unsent(_) => ErrorKind::Unreachable,
            Self::DeadlineExceeded { last } => {
                last.as_deref().map_or(ErrorKind::Timeout, Self::kind)
            }
            Self::NoEndpoints | Self::Endpoint(_) | Self::Tls(_) => ErrorKind::InvalidConfig,
            Self::SessionExpired => ErrorKind::SessionExpired,
        }
    }
}

fn by_reason(reason: Reason) -> Option<ErrorKind> {
    Some(match reason {
        Reason::NoLeader => ErrorKind::NoLeader,
        Reason::Timeout => ErrorKind::Timeout,
        Reason::Learner => ErrorKind::Unavailable,
        Reason::Overloaded => ErrorKind::Overloaded,
        Reason::NoLogin | Reason::WrongPassword | Reason::InvalidToken | Reason::OutdatedToken => {
            ErrorKind::Unauthenticated
        }
        Reason::PermissionDenied | Reason::NeedsV2Root => ErrorKind::PermissionDenied,
        Reason::AuthDisabled => ErrorKind::AuthDisabled,
        Reason::UserNotFound | Reason::RoleNotFound | Reason::KeyNotFound => ErrorKind::NotFound,
        Reason::UserExists
        | Reason::RoleExists
        | Reason::LeaseExists
        | Reason::MemberExists
        | Reason::PeerUrlExists => ErrorKind::AlreadyExists,
        Reason::Compacted => ErrorKind::Compacted,
        Reason::FutureRevision => ErrorKind::FutureRevision,
        Reason::HistoryChanged => ErrorKind::HistoryChanged,
        Reason::NoSpace => ErrorKind::NoSpace,
        Reason::LeaseNotFound => ErrorKind::LeaseNotFound,
        Reason::TooManyOperations
        | Reason::TooLargeToSend
        | Reason::TooLargeForMember
        | Reason::TooLargeForProxy
        | Reason::TooLargeToRespond
        | Reason::TooLargeToReceive => ErrorKind::TooLarge,
        _ => return None,
    })
}

fn by_code(code: Code) -> ErrorKind {
    match code {
        Code::DeadlineExceeded => ErrorKind::Timeout,
        Code::Unavailable => ErrorKind::Unavailable,
        Code::Unauthenticated => ErrorKind::Unauthenticated,
        Code::PermissionDenied => ErrorKind::PermissionDenied,
        Code::NotFound => ErrorKind::NotFound,
        Code::InvalidArgument | Code::OutOfRange => ErrorKind::InvalidRequest,
        Code::Unimplemented => ErrorKind::Unsupported,
        _ => ErrorKind::Other,
    }
}
