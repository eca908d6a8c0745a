//! The errors of v3 requests.
//!
//! Source:     the error messages of Go's client and of etcdctl.

use std::error::Error as _;
use std::fmt;

use tonic::{Code, Status};

use super::ErrorKind;
use crate::{Cause, EndpointError, Failure, Fault, Reason};

/// The reasons with which a member asks for a new auth token.
pub(super) const TOKEN_REASONS: [Reason; 3] =
    [Reason::InvalidToken, Reason::OutdatedToken, Reason::NoLogin];

pub(super) const NO_LEADER: &str = Reason::NoLeader.text();
const BROKEN: &str = Reason::Broken.text();

/// What tonic writes before an HTTP status, for a response with a body and for one without.
const BEFORE_HTTP_STATUS: [&str; 2] = ["response with status: ", "HTTP status code "];
/// What the HTTP/2 library says about bytes that are not HTTP/2.
const NO_FRAME: &str = "frame with invalid size";
/// How rustls words an alert. The HTTP/2 library passes on only the text of such an error.
const ALERTS: [(&str, Fault); 2] = [
    ("alert: CertificateRequired", Fault::CertificateRequired),
    ("received fatal alert", Fault::Rejected),
];

/// The reason why a request failed. Match on [`Error::kind`].
///
/// The messages are those of Go's client. `{:#}` adds the cause of a timeout, which is also its `source()`.
#[derive(Clone, Debug)]
pub enum Error {
    /// A member refused the request, or the connection was closed before the response arrived.
    Refused(Status),
    /// No connection could be opened. The request was not sent.
    Unsent(Failure),
    /// The request timed out.
    DeadlineExceeded {
        /// The last error from a member before the timeout.
        last: Option<Box<Error>>,
    },
    /// The client has no endpoints.
    NoEndpoints,
    /// A string is not a valid endpoint.
    Endpoint(EndpointError),
    /// A certificate or key file cannot be used.
    Tls(String),
    /// The lease of a lock or election has expired.
    SessionExpired,
}

impl Error {
    /// The gRPC status code, if a member refused the request.
    #[must_use]
    pub fn code(&self) -> Option<Code> {
        match self {
            Self::Refused(status) => Some(status.code()),
            _ => None,
        }
    }

    /// The exact reason, if a server refused the request for one that this client knows.
    #[must_use]
    pub fn reason(&self) -> Option<Reason> {
        let Self::Refused(status) = self else { return None };
        Reason::of(status.message())
    }

    /// Whether a server refused the request for this reason.
    #[must_use]
    pub fn is(&self, reason: Reason) -> bool {
        self.reason() == Some(reason)
    }

    /// Whether etcd itself refused the request, and not a proxy or another kind of server.
    #[must_use]
    pub fn is_from_etcd(&self) -> bool {
        matches!(self, Self::Refused(status) if status.message().contains("etcdserver: "))
    }

    /// Whether a member refused the request with exactly this message. Prefer [`Error::is`].
    #[must_use]
    pub fn is_text(&self, text: &str) -> bool {
        matches!(self, Self::Refused(status) if status.message() == text)
    }

    /// Whether the request was certainly not executed.
    #[must_use]
    pub fn is_unsent(&self) -> bool {
        matches!(self, Self::Unsent(_) | Self::NoEndpoints | Self::Endpoint(_) | Self::Tls(_))
    }

    /// If the request failed because no member could be reached, returns the reason for that.
    #[must_use]
    pub fn connection_failure(&self) -> Option<String> {
        match self {
            Self::Unsent(failure) => Some(failure.to_string()),
            Self::Refused(status) if self.is(Reason::Broken) => Some(status.message().to_owned()),
            Self::DeadlineExceeded { last } => last.as_ref()?.connection_failure(),
            _ => None,
        }
    }

    /// What has gone wrong with the connection; after a timeout, with that of the last attempt.
    #[must_use]
    pub fn fault(&self) -> Fault {
        match self {
            Self::Unsent(failure) => failure.fault(),
            Self::Refused(status) if self.is(Reason::Broken) => {
                let alert = ALERTS.iter().find(|(text, _)| status.message().contains(text));
                alert.map_or(Fault::Closed, |(_, fault)| *fault)
            }
            Self::DeadlineExceeded { last: Some(last) } => last.fault(),
            Self::Endpoint(_) => Fault::Endpoint,
            Self::Tls(_) => Fault::TlsFiles,
            _ => Fault::Other,
        }
    }

    /// Returns why no member could be reached, or else the error's own message.
    #[must_use]
    pub fn root_cause(&self) -> Cause {
        self.fault().saying(self.connection_failure().unwrap_or_else(|| self.to_string()))
    }

    /// Whether the request may succeed at another member, or at the same member a little later. It
    /// may have been executed anyway.
    #[must_use]
    pub fn is_passing(&self) -> bool {
        self.code() == Some(Code::Unavailable) || matches!(self, Self::Unsent(_))
    }

    /// Whether a stream should be reopened after this error. That includes the code `Internal`, as
    /// in Go's client, and a member overloaded by concurrent logins.
    pub(crate) fn is_passing_for_stream(&self) -> bool {
        self.is_passing()
            || self.is_from_learner()
            || self.code() == Some(Code::Internal)
            || self.is(Reason::Overloaded)
    }

    /// Whether the request or its response was refused for its size. A smaller one may succeed.
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        matches!(self, Self::Refused(_)) && self.kind() == ErrorKind::TooLarge
    }

    /// Whether the revision of a read or a watch has been compacted.
    #[must_use]
    pub fn is_compacted(&self) -> bool {
        self.is(Reason::Compacted)
    }

    /// Whether a watch has found that the cluster was restored or replaced. Revisions and keys that
    /// were read earlier are no longer valid.
    #[must_use]
    pub fn is_history_changed(&self) -> bool {
        self.is(Reason::HistoryChanged)
    }

    /// Whether a request that is safe to repeat, such as the listing of a mirror, should start
    /// over. A member that shuts down aborts requests with various codes, and a restore can remove
    /// the revision that is being read.
    pub(super) fn is_passing_for_read(&self) -> bool {
        self.is_passing_for_stream()
            || matches!(self.code(), Some(Code::Cancelled | Code::DeadlineExceeded | Code::Unknown))
            || self.is(Reason::FutureRevision)
    }

    /// Whether a learner rejected the request, which then had no effect. The code depends on the
    /// release.
    pub(crate) fn is_from_learner(&self) -> bool {
        self.is(Reason::Learner)
    }

    pub(crate) fn asks_for_token(&self) -> bool {
        self.reason().is_some_and(|reason| TOKEN_REASONS.contains(&reason))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(status) => f.write_str(&text(status)),
            Self::Unsent(failure) => write!(f, "{failure}"),
            Self::DeadlineExceeded { last: Some(last) } if f.alternate() => {
                write!(f, "context deadline exceeded: {last:#}")
            }
            Self::DeadlineExceeded { .. } => f.write_str("context deadline exceeded"),
            Self::NoEndpoints => f.write_str("etcdclient: no available endpoints"),
            Self::Endpoint(error) => write!(f, "{error}"),
            Self::Tls(message) => f.write_str(message),
            Self::SessionExpired => f.write_str("etcdclient: session expired"),
        }
    }
}

// Not derived, because the source would then downcast to `Box<Error>` instead of `Error`.
impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        let Self::DeadlineExceeded { last } = self else { return None };
        Some(last.as_deref()?)
    }
}

impl From<EndpointError> for Error {
    fn from(error: EndpointError) -> Self {
        Self::Endpoint(error)
    }
}

impl From<Status> for Error {
    fn from(status: Status) -> Self {
        // tonic wraps transport errors. Some of them show that the request was never sent.
        let mut cause = status.source();
        let mut root = None;
        while let Some(error) = cause {
            if let Some(failure) = error.downcast_ref::<Failure>()
                && failure.is_unsent()
            {
                return Self::Unsent(failure.clone());
            }
            if is_turned_away(error) {
                let text = format!("the connection is closing: {error}");
                return Self::Unsent(Failure::Dial(Fault::Other.saying(text)));
            }
            if error.is::<tonic::TimeoutExpired>() {
                return Self::Refused(Status::deadline_exceeded(error.to_string()));
            }
            root = Some(error.to_string());
            cause = error.source();
        }

        // If a member sent the error, the gRPC status has no source error. A source error means that the connection
        // broke, for which tonic uses various status codes.
        Self::Refused(match root {
            // If the server expects TLS, the first bytes that it sends are not an HTTP/2 frame.
            Some(root) if root.contains(NO_FRAME) => {
                Status::unavailable(format!("{BROKEN}: {root}; does the endpoint need https://?"))
            }
            Some(root) => Status::unavailable(format!("{BROKEN}: {root}")),
            None if http_status(&status) == Some("413") => {
                Status::resource_exhausted(Reason::TooLargeForProxy.text())
            }
            None => status,
        })
    }
}

impl Error {
    /// Converts the error of a request to one of etch's own services. A proxy may forward only those
    /// of etcd, and is then like a member that lacks the method.
    pub(super) fn of_own_service(self) -> Self {
        match self {
            Self::Refused(status) if matches!(http_status(&status), Some("403" | "404")) => {
                Self::Refused(Status::unimplemented("a proxy does not forward etch's services"))
            }
            other => other,
        }
    }
}

/// Returns the HTTP status of a response that is not gRPC, such as the error page of a proxy.
fn http_status(status: &Status) -> Option<&str> {
    BEFORE_HTTP_STATUS.iter().find_map(|text| {
        let (_, rest) = status.message().split_once(text)?;
        rest.get(..3)
    })
}

/// Whether the server has certainly not processed the request. This is routine behind
/// nginx, which replaces each connection after 1,000 requests.
fn is_turned_away(error: &(dyn std::error::Error + 'static)) -> bool {
    // hyper cancels the requests that were still queued when their connection ended.
    if error.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_canceled) {
        return true;
    }

    // HTTP/2 guarantees that a server has not processed a stream that it refuses, or that is newer
    // than the last stream in its GOAWAY.
    let Some(error) = error.downcast_ref::<h2::Error>() else { return false };
    let is_refused = error.reason() == Some(h2::Reason::REFUSED_STREAM);
    error.is_remote() && (error.is_go_away() || is_refused)
}

impl super::WatchResponse {
    /// Returns the error, if this response ends the watch.
    #[must_use]
    pub fn error(&self) -> Option<Error> {
        if self.compact_revision > 0 {
            return Some(Status::out_of_range(Reason::Compacted.text()).into());
        }
        self.canceled.then(|| Status::aborted(&self.cancel_reason).into())
    }
}

/// Like Go, prints errors of etcd without their status code, and all other errors with it.
fn text(status: &Status) -> String {
    let message = status.message();
    match status.code() {
        _ if message.starts_with("etcdserver: ") => message.to_owned(),
        Code::DeadlineExceeded => "context deadline exceeded".to_owned(),
        Code::Cancelled => "context canceled".to_owned(),
        code => format!("rpc error: code = {code:?} desc = {message}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_page_of_a_proxy_ends_no_stream() {
        let page = || Error::from(Status::internal("while receiving response with status: 404"));
        assert!(page().is_passing_for_stream());
        assert_eq!(page().of_own_service().code(), Some(Code::Unimplemented));
    }

    #[test]
    fn error_messages_match_the_go_client() {
        for (code, message, expected) in [
            (Code::NotFound, "etcdserver: requested lease not found", {
                "etcdserver: requested lease not found"
            }),
            (Code::Unimplemented, "unknown service", {
                "rpc error: code = Unimplemented desc = unknown service"
            }),
            (Code::DeadlineExceeded, "x", "context deadline exceeded"),
        ] {
            assert_eq!(Error::from(Status::new(code, message)).to_string(), expected);
        }
    }

    #[test]
    fn a_dial_failure_counts_as_unsent_and_transient() {
        let failure = Failure::Dial(Fault::Refused.saying("connection refused"));
        let error = Error::from(Status::from_error(Box::new(failure.clone())));
        assert!(error.is_unsent() && error.is_passing());
        assert_eq!(error.connection_failure(), Some(failure.to_string()));
        assert!(!Error::from(Status::unavailable("etcdserver: no leader")).is_unsent());
    }

    #[test]
    fn a_broken_connection_counts_as_transient_and_possibly_sent() {
        let broken = std::io::Error::other("connection reset by peer");
        let error = Error::from(Status::from_error(Box::new(broken)));
        assert!(error.is_passing() && !error.is_unsent(), "{error:?}");
        assert_eq!(
            error.to_string(),
            "rpc error: code = Unavailable desc = error reading from server: connection reset by peer"
        );
    }
}
