//! The reasons why a request for `/v2/auth` can fail, and the reply for each reason.

use ::http::StatusCode;
use api::passwords::Busy;
use api::v2_users::LookupError;
use httpserver::reply::{self, Reply};
use types::{EtcdError, V2Error};
use v2auth::{AuthError, MalformedError};

use crate::v2http::keys;

/// Why a request for `/v2/auth` failed.
#[derive(Debug)]
pub(super) enum AuthRequestError {
    /// A rule of the auth API forbids the request.
    Refused(AuthError),
    /// The v2 store refused the request. The client gets the same reply as from the keys API.
    Store(V2Error),
    /// An internal error. As in etcd, the client does not see the error's text; only the log has
    /// it.
    Internal(String),
    /// An internal error whose text the client sees, because the client can solve the problem.
    Explained(String),
    /// The request body is larger than the limit.
    TooLarge,
    /// Too many credentials or request bodies from this client are waiting.
    Busy,
}

impl AuthRequestError {
    pub(super) fn into_reply(self) -> Reply {
        let internal = |text: &str| reply::message(StatusCode::INTERNAL_SERVER_ERROR, text);
        match self {
            Self::Refused(error) => {
                let status = StatusCode::from_u16(error.http_status());
                reply::message(status.expect("the table holds valid statuses"), &error.to_string())
            }
            Self::Store(error) => keys::error_reply(&error),
            Self::Internal(cause) => {
                tracing::warn!(cause, "a request about v2 users or roles failed");
                internal("Internal Server Error")
            }
            Self::Explained(text) => internal(&text),
            Self::TooLarge => {
                reply::message(StatusCode::PAYLOAD_TOO_LARGE, "request body too large")
            }
            Self::Busy => {
                let text = EtcdError::RequestTooManyRequests.text();
                reply::message(StatusCode::SERVICE_UNAVAILABLE, text)
            }
        }
    }
}

impl From<AuthError> for AuthRequestError {
    fn from(error: AuthError) -> Self {
        Self::Refused(error)
    }
}

impl From<Busy> for AuthRequestError {
    fn from(_: Busy) -> Self {
        Self::Busy
    }
}

impl From<MalformedError> for AuthRequestError {
    fn from(error: MalformedError) -> Self {
        Self::Internal(error.to_string())
    }
}

impl From<LookupError> for AuthRequestError {
    fn from(error: LookupError) -> Self {
        match error {
            LookupError::Store(error) => Self::Store(error),
            LookupError::Malformed(error) => error.into(),
        }
    }
}

impl From<EtcdError> for AuthRequestError {
    fn from(error: EtcdError) -> Self {
        Self::Internal(error.text().to_owned())
    }
}

impl From<keys::KeysError> for AuthRequestError {
    fn from(failure: keys::KeysError) -> Self {
        match failure {
            keys::KeysError::Keys(error) => Self::Store(error),
            keys::KeysError::Cluster(error) => error.into(),
            keys::KeysError::TooNew(text) => Self::Explained(text),
        }
    }
}
