//! Classifies call errors by what an operator would look at next.

use std::error::Error;
use std::io::{self, ErrorKind};

use crate::client::with_causes;
use crate::dial::DialError;

/// Why a member did not respond.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Its host is reachable, but nothing listens on the port.
    Refused,
    /// The call timed out.
    Timeout,
    /// There is no route to its host.
    Unreachable,
    /// The name in its URL has no address.
    Name,
    /// One side does not accept the certificate or the TLS settings of the other.
    Tls,
    /// Anything else, such as a connection that breaks.
    Other,
}

impl Failure {
    /// Returns the name under which clients see this failure.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::Timeout => "timeout",
            Self::Unreachable => "unreachable",
            Self::Name => "name",
            Self::Tls => "tls",
            Self::Other => "other",
        }
    }

    pub(crate) fn of(error: &DialError) -> Self {
        if matches!(error, DialError::Timeout(_)) {
            return Self::Timeout;
        }
        let mut causes = std::iter::successors(error.source(), |&cause| cause.source());
        let Some(cause) = causes.find_map(<dyn Error>::downcast_ref::<io::Error>) else {
            return Self::Other;
        };
        // A connector passes on TLS errors only as strings, in Go's wording.
        let is_tls = || ["tls: ", "x509: "].iter().any(|it| with_causes(cause).contains(it));
        match cause.kind() {
            ErrorKind::ConnectionRefused => Self::Refused,
            ErrorKind::TimedOut => Self::Timeout,
            ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => Self::Unreachable,
            _ if cause.get_ref().is_some_and(|it| it.is::<gonet::LookupError>()) => Self::Name,
            _ if is_tls() => Self::Tls,
            _ => Self::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn dial_errors_are_classified_by_cause() {
        // An address with three numbers fails without a DNS query.
        let unknown = gonet::Address { host: "1.2.3".to_owned(), port: 1 };
        let lookup = gonet::Dialer::default().connect(&unknown).await.unwrap_err();
        for (cause, expected) in [
            (ErrorKind::ConnectionRefused.into(), "refused"),
            (ErrorKind::TimedOut.into(), "timeout"),
            (ErrorKind::HostUnreachable.into(), "unreachable"),
            (ErrorKind::NetworkUnreachable.into(), "unreachable"),
            (lookup.into(), "name"),
            (io::Error::other("x509: certificate signed by unknown authority"), "tls"),
            (io::Error::new(ErrorKind::InvalidData, "remote error: tls: bad certificate"), "tls"),
            (ErrorKind::ConnectionReset.into(), "other"),
        ] {
            assert_eq!(Failure::of(&DialError::Connect(cause)).name(), expected);
        }
        assert_eq!(Failure::of(&DialError::Timeout(Default::default())), Failure::Timeout);
    }
}
