//! The kinds of connection failures. The code that words an error also states its kind, so that
//! nobody has to search the message.

use std::io::{self, ErrorKind};

use crate::LookupError;

/// What has gone wrong with a connection. Of several faults, the least one is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Fault {
    /// Nothing listens at the address.
    Refused,
    /// A unix socket is missing or forbidden.
    Socket,
    /// The host name does not resolve.
    Name,
    /// The host is silent.
    Timeout,
    /// There is no route to the host.
    Unreachable,
    /// An HTTP proxy has refused to connect.
    Proxy,
    /// The other side does not use TLS.
    NoTls,
    /// The other side's certificate is from an untrusted CA.
    UnknownAuthority,
    /// The other side's certificate is for other hosts.
    OtherHost,
    /// The other side's certificate or its CA has expired, or is not valid yet.
    Expired,
    /// The other side's certificate is refused for another reason.
    Certificate,
    /// The other side requires a certificate.
    CertificateRequired,
    /// The other side has rejected the handshake.
    Rejected,
    /// TLS has failed for another reason.
    Tls,
    /// This side's certificate, key or CA file cannot be used.
    TlsFiles,
    /// The endpoint is malformed.
    Endpoint,
    /// The other side has closed the connection, or speaks another protocol.
    Closed,
    /// Anything else, including errors that are not about a connection.
    Other,
}

impl Fault {
    /// Classifies the error of a socket or a lookup, or one that holds a [`Cause`].
    #[must_use]
    pub fn of(error: &io::Error) -> Self {
        if let Some(cause) = error.get_ref().and_then(|it| it.downcast_ref::<Cause>()) {
            return cause.fault;
        }
        match error.kind() {
            _ if error.get_ref().is_some_and(|it| it.is::<LookupError>()) => Self::Name,
            ErrorKind::ConnectionRefused => Self::Refused,
            ErrorKind::TimedOut => Self::Timeout,
            ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => Self::Unreachable,
            ErrorKind::ConnectionReset | ErrorKind::UnexpectedEof => Self::Closed,
            _ => Self::Other,
        }
    }

    /// Returns the name under which a member's status shows this fault.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::Timeout => "timeout",
            Self::Unreachable => "unreachable",
            Self::Name => "name",
            _ if (Self::NoTls..=Self::TlsFiles).contains(&self) => "tls",
            _ => "other",
        }
    }

    /// Adds the message.
    pub fn saying(self, text: impl Into<String>) -> Cause {
        Cause { fault: self, text: text.into() }
    }
}

/// An error message and its kind.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Cause {
    /// The kind.
    pub fault: Fault,
    /// The message, in Go's words.
    pub text: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_classified_by_kind_and_not_by_text() {
        for (error, expected) in [
            (ErrorKind::ConnectionRefused.into(), "refused"),
            (ErrorKind::TimedOut.into(), "timeout"),
            (ErrorKind::HostUnreachable.into(), "unreachable"),
            (LookupError::unknown("a").into(), "name"),
            (io::Error::other(Fault::UnknownAuthority.saying("")), "tls"),
            (io::Error::other("x509: connection refused"), "other"),
            (ErrorKind::ConnectionReset.into(), "other"),
        ] {
            assert_eq!(Fault::of(&error).name(), expected);
        }
    }
}
