//! The errors of v2 requests, with the messages of Go's client.
//!
//! Invariants: the messages are exactly those of etcdctl 3.4, because scripts search for them.
//! Source:     etcdctl 3.4.

use std::fmt;

use crate::{Failure, Fault, Reason};

/// The code for a missing permission. Errors with lower codes quote a user's key,
/// so their messages must not be searched for a reason.
const UNAUTHORIZED: u16 = 110;

/// The reason why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The keys API refused the request.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The members API or the auth API refused the request with this message.
    #[error("{0}")]
    Refused(String),
    /// The response has a status code that is not valid for this request.
    #[error("unexpected status code {0}")]
    Status(u16),
    /// No endpoint responded.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// An endpoint failed after it may have executed the request. No other endpoint was asked,
    /// because that could have carried it out twice.
    #[error(transparent)]
    Failed(#[from] Failure),
    /// The command timed out.
    #[error("context deadline exceeded")]
    DeadlineExceeded,
    /// The client has no endpoints.
    #[error("client: no endpoints available")]
    NoEndpoints,
    /// The response does not come from an etcd server.
    #[error(
        "client: response is invalid json. The endpoint is probably not valid etcd cluster endpoint"
    )]
    InvalidJson,
    /// The response has no body.
    #[error("client: response body is empty")]
    EmptyBody,
    /// A certificate or key file cannot be used.
    #[error("{0}")]
    Tls(String),
    /// A string is not a valid endpoint.
    #[error(transparent)]
    Endpoint(#[from] crate::endpoint::EndpointError),
}

impl Error {
    /// Whether no endpoint could be reached at all. Other requests will probably fail, too.
    #[must_use]
    pub fn is_connection(&self) -> bool {
        match self {
            Self::Unavailable(error) => error.0.iter().all(Failure::is_connection),
            Self::Failed(failure) => failure.is_connection(),
            Self::DeadlineExceeded => true,
            Self::Key(_)
            | Self::Refused(_)
            | Self::Status(_)
            | Self::NoEndpoints
            | Self::InvalidJson
            | Self::EmptyBody
            | Self::Tls(_)
            | Self::Endpoint(_) => false,
        }
    }

    /// What has gone wrong with the connections.
    #[must_use]
    pub fn fault(&self) -> Fault {
        match self {
            Self::Unavailable(all) => {
                all.0.iter().map(Failure::fault).min().unwrap_or(Fault::Other)
            }
            Self::Failed(failure) => failure.fault(),
            Self::Endpoint(_) => Fault::Endpoint,
            Self::Tls(_) => Fault::TlsFiles,
            _ => Fault::Other,
        }
    }

    /// Whether the keys API refused the request with this code, for example 100 for a missing key.
    #[must_use]
    pub fn is_code(&self, code: u16) -> bool {
        matches!(self, Self::Key(error) if error.code == code)
    }

    /// The exact reason, if a server refused the request for one that this client knows.
    #[must_use]
    pub fn reason(&self) -> Option<Reason> {
        match self {
            Self::Key(error) if error.code >= UNAUTHORIZED => Reason::of(&error.cause),
            Self::Refused(message) => Reason::of(message),
            Self::Status(401) => Some(Reason::NoLogin),
            Self::Status(413) => Some(Reason::TooLargeForProxy),
            _ => None,
        }
    }

    /// Converts the error of a request that must not be retried. If it lists the failures of
    /// several endpoints, only the last failure is kept.
    pub(crate) fn of_one(self) -> Self {
        match self {
            Self::Unavailable(mut error) => match error.0.pop() {
                Some(last) => Self::Failed(last),
                None => Self::Unavailable(error),
            },
            other => other,
        }
    }
}

/// An error of the keys API.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize, thiserror::Error)]
#[error("{code}: {message} ({cause}) [{index}]")]
#[serde(default)]
pub struct KeyError {
    /// The number in the table of error codes.
    #[serde(rename = "errorCode")]
    pub code: u16,
    /// The meaning of the error code.
    pub message: String,
    /// The key or value to which the error refers.
    pub cause: String,
    /// The v2 index of the store.
    pub index: u64,
}

/// The failures of all endpoints, in the order in which they were asked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unavailable(pub Vec<Failure>);

impl Unavailable {
    /// Returns the details: one line per endpoint.
    #[must_use]
    pub fn detail(&self) -> String {
        let lines = self.0.iter().enumerate();
        lines.map(|(number, failure)| format!("error #{number}: {failure}\n")).collect()
    }
}

impl fmt::Display for Unavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("client: etcd cluster is unavailable or misconfigured")?;
        for (number, failure) in self.0.iter().enumerate() {
            writeln!(f, "; error #{number}: {failure}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Unavailable {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_messages_match_the_go_client() {
        let refused = Failure::Dial(
            Fault::Refused.saying("dial tcp 127.0.0.1:1: connect: connection refused"),
        );
        let no_leader = Failure::NoLeader("http://b:1".to_owned());
        let error = Unavailable(vec![refused.clone(), no_leader]);
        assert_eq!(
            error.to_string(),
            "client: etcd cluster is unavailable or misconfigured; \
             error #0: dial tcp 127.0.0.1:1: connect: connection refused\n; \
             error #1: client: etcd member http://b:1 has no leader\n"
        );
        assert_eq!(error.detail().lines().count(), 2);
        assert!(!Error::from(error).is_connection());
        assert!(Error::from(Unavailable(vec![refused])).is_connection());
        let key = KeyError {
            code: 105,
            message: "Key already exists".to_owned(),
            cause: "/msg".to_owned(),
            index: 19,
        };
        assert_eq!(key.to_string(), "105: Key already exists (/msg) [19]");
    }
}
