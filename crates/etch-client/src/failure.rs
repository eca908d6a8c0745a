//! The failures of a single endpoint, with the messages of Go's client.

use gonet::{Cause, Fault};

/// The reason why an endpoint gave no usable response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// No connection could be opened. The request was not sent.
    #[error("{0}")]
    Dial(Cause),
    /// The TLS handshake failed. The request was not sent.
    #[error("{0}")]
    Tls(Cause),
    /// The URLs of a member lead to other servers. The request was not sent.
    #[error("{0}")]
    WrongMember(Cause),
    /// The connection was reset.
    #[error("{0}")]
    Reset(Cause),
    /// The connection was closed, or the response is not valid HTTP.
    #[error("{0}")]
    Broken(Cause),
    /// The endpoint did not begin to respond in time.
    #[error("client: endpoint {0} exceeded header timeout")]
    HeaderTimeout(String),
    /// The endpoint responded with status 500 or 503.
    #[error("client: etcd member {0} has no leader")]
    NoLeader(String),
    /// The endpoint responded with another 5xx status, or named another cause.
    #[error("client: etcd member {endpoint} returns server error [{reason}]")]
    Server {
        /// The endpoint that responded.
        endpoint: String,
        /// That cause, or the standard text for the status code.
        reason: String,
    },
    /// The endpoint redirected the request too often.
    #[error("client: too many redirects")]
    TooManyRedirects,
    /// The endpoint redirected the request without naming a URL.
    #[error("location header not set")]
    NoLocation,
    /// The endpoint redirected the request to an invalid URL.
    #[error("location header not valid URL: {0}")]
    BadLocation(String),
}

impl Failure {
    /// What has gone wrong with the connection.
    #[must_use]
    pub fn fault(&self) -> Fault {
        match self {
            Self::Dial(cause)
            | Self::Tls(cause)
            | Self::WrongMember(cause)
            | Self::Reset(cause)
            | Self::Broken(cause) => cause.fault,
            _ => Fault::Other,
        }
    }

    /// Whether the request was certainly not executed.
    pub(crate) fn is_unsent(&self) -> bool {
        matches!(self, Self::Dial(_) | Self::Tls(_) | Self::WrongMember(_))
    }

    #[cfg(feature = "v2")]
    pub(crate) fn is_connection(&self) -> bool {
        matches!(self, Self::Dial(_) | Self::Reset(_))
    }
}
