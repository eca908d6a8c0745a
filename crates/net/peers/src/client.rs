//! Single requests to other members: for joining a cluster, checking versions and forwarding.
//!
//! Owns:       nothing after a call; each call has its own connection.
//! Uses:       `dial`.
//! Never:      sends raft messages.
//! Invariants: a call ends within its timeout; a response has at most
//!             [`limits::CLIENT_BODY_BYTES_MAX`].
//! Source:     internals/peer-protocol.md.

use std::error::Error as _;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Method, Request, StatusCode, Uri};
use membership::Member;
use serde::Deserialize;
use types::ClusterId;

use crate::Fault;
use crate::dial::{Connection, Connector, DialError, PeerUrl, PlainConnector, full, read_up_to};
use crate::{headers, limits};

pub use types::with_causes;

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The string is not a peer URL.
    #[error("{url:?} is not a peer URL")]
    BadUrl {
        /// The invalid URL.
        url: String,
    },
    /// The connection failed or broke; another URL may work.
    #[error("request to {url}: {reason}")]
    Unreachable {
        /// The URL.
        url: String,
        /// The kind of the failure.
        failure: Fault,
        /// Why the connection failed.
        reason: String,
    },
    /// The response has an unexpected status.
    #[error("{url} answered {status}: {text}")]
    Refused {
        /// The URL.
        url: String,
        /// Status of the response.
        status: StatusCode,
        /// The beginning of the response body.
        text: String,
    },
    /// The response cannot be parsed.
    #[error("response from {url} cannot be read: {reason}")]
    Malformed {
        /// The URL.
        url: String,
        /// Why the response cannot be parsed.
        reason: String,
    },
    /// The list of URLs was empty.
    #[error("no peer URL to send the request to")]
    NoUrl,
}

impl ClientError {
    /// Returns the kind of the failure.
    #[must_use]
    pub fn failure(&self) -> Fault {
        if let Self::Unreachable { failure, .. } = self { *failure } else { Fault::Other }
    }
}

/// Why a request got no response.
pub(crate) struct NoResponse {
    fault: Fault,
    reason: String,
}

impl NoResponse {
    pub(crate) fn late(timeout: Duration) -> Self {
        Self { fault: Fault::Timeout, reason: format!("no response within {timeout:?}") }
    }

    pub(crate) fn other(reason: impl ToString) -> Self {
        Self { fault: Fault::Other, reason: reason.to_string() }
    }

    pub(crate) fn at(self, url: &str) -> ClientError {
        ClientError::Unreachable { url: url.to_owned(), failure: self.fault, reason: self.reason }
    }
}

impl From<DialError> for NoResponse {
    fn from(error: DialError) -> Self {
        let fault = match error {
            DialError::Timeout(_) => Fault::Timeout,
            _ => io_cause(&error).map_or(Fault::Other, Fault::of),
        };
        Self { fault, reason: with_causes(&error) }
    }
}

/// Returns the first I/O error among the causes of `error`.
fn io_cause(error: &DialError) -> Option<&io::Error> {
    let mut causes = std::iter::successors(error.source(), |&cause| cause.source());
    causes.find_map(|cause| cause.downcast_ref())
}

/// A request without its URL.
#[derive(Clone, Debug)]
pub struct Call {
    /// Method.
    pub method: Method,
    /// Path, such as `/leases`.
    pub path: String,
    /// Headers, except host and length.
    pub headers: HeaderMap,
    /// Body.
    pub body: Bytes,
}

impl Call {
    /// Creates a GET request without headers.
    #[must_use]
    pub fn get(path: &str) -> Self {
        Self {
            method: Method::GET,
            path: path.to_owned(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
        }
    }
}

/// A response with any status.
#[derive(Clone, Debug)]
pub struct PeerResponse {
    /// Status.
    pub status: StatusCode,
    /// Headers.
    pub headers: HeaderMap,
    /// Body.
    pub body: Bytes,
}

impl PeerResponse {
    /// Returns the ID of the responder's cluster, which most responses carry in a header.
    #[must_use]
    pub fn cluster_id(&self) -> Option<ClusterId> {
        headers::parse_id(&headers::text(&self.headers, &headers::CLUSTER_ID))
            .map(|id| ClusterId(id.0))
    }
}

/// The versions reported by a member.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ServerVersions {
    /// Version of the binary, e.g. `3.5.12`.
    pub etcdserver: String,
    /// Version of the cluster; `not_decided` when the member does not know it.
    pub etcdcluster: String,
    /// Version of the database, reported since 3.6; may be `unknown`.
    #[serde(default)]
    pub storage: Option<String>,
}

/// Sends requests to other members, each over a new connection.
#[derive(Clone)]
pub struct Client {
    connector: Arc<dyn Connector>,
}

impl Default for Client {
    fn default() -> Self {
        Self { connector: Arc::new(PlainConnector) }
    }
}

impl Client {
    /// Creates a client whose connections are created by `connector`.
    #[must_use]
    pub fn new(connector: Arc<dyn Connector>) -> Self {
        Self { connector }
    }

    /// Sends one request to one URL.
    ///
    /// # Errors
    /// No complete response arrived in time. A response with any status counts as success.
    pub async fn call(
        &self,
        url: &str,
        call: Call,
        timeout: Duration,
    ) -> Result<PeerResponse, ClientError> {
        let peer =
            PeerUrl::parse(url).ok_or_else(|| ClientError::BadUrl { url: url.to_owned() })?;

        match tokio::time::timeout(timeout, self.exchange(&peer, call, timeout)).await {
            Ok(exchanged) => exchanged.map_err(|error| error.at(url)),
            Err(_elapsed) => Err(NoResponse::late(timeout).at(url)),
        }
    }

    async fn exchange(
        &self,
        url: &PeerUrl,
        call: Call,
        timeout: Duration,
    ) -> Result<PeerResponse, NoResponse> {
        let mut connection =
            Connection::open(&self.connector, url, timeout, limits::IO_TIMEOUT).await?;

        let mut request = Request::new(full(call.body));
        *request.method_mut() = call.method;
        *request.uri_mut() = call.path.parse::<Uri>().map_err(NoResponse::other)?;
        *request.headers_mut() = call.headers;
        let response = connection.send(request).await?;

        let (head, body) = response.into_parts();
        let body = read_up_to(body, limits::CLIENT_BODY_BYTES_MAX).await;
        let body = body.ok_or_else(|| NoResponse::other("response is too long or incomplete"))?;
        Ok(PeerResponse { status: head.status, headers: head.headers, body })
    }

    /// Returns the members and the cluster ID, from the first of `urls` with a valid response.
    ///
    /// # Errors
    /// The error of the last URL, when none has a valid response.
    pub async fn get_members(
        &self,
        urls: &[String],
        timeout: Duration,
    ) -> Result<(ClusterId, Vec<Member>), ClientError> {
        let mut last = ClientError::NoUrl;
        for url in urls {
            match self.members_of(url, timeout).await {
                Ok(found) => return Ok(found),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    async fn members_of(
        &self,
        url: &str,
        timeout: Duration,
    ) -> Result<(ClusterId, Vec<Member>), ClientError> {
        let response = self.ok(url, "/members", timeout).await?;

        let cluster_id = response.cluster_id().ok_or_else(|| malformed(url, &"no cluster ID"))?;
        let members = membership::json::members_from_json(&response.body)
            .map_err(|error| malformed(url, &with_causes(&error)))?;
        Ok((cluster_id, members))
    }

    /// Returns the versions of one member, from the first of its `urls` with a valid response.
    ///
    /// # Errors
    /// The error of the last URL, when none has a valid response.
    pub async fn get_version(
        &self,
        urls: &[String],
        timeout: Duration,
    ) -> Result<ServerVersions, ClientError> {
        let mut last = ClientError::NoUrl;
        for url in urls {
            let response = self.ok(url, "/version", timeout).await;
            let parsed = response.and_then(|response| {
                serde_json::from_slice(&response.body).map_err(|error| malformed(url, &error))
            });
            match parsed {
                Ok(versions) => return Ok(versions),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Sends a GET request that must get status 200.
    async fn ok(
        &self,
        url: &str,
        path: &str,
        timeout: Duration,
    ) -> Result<PeerResponse, ClientError> {
        let response = self.call(url, Call::get(path), timeout).await?;
        if response.status == StatusCode::OK {
            return Ok(response);
        }

        let text: String =
            String::from_utf8_lossy(&response.body).trim_end().chars().take(200).collect();
        Err(ClientError::Refused { url: url.to_owned(), status: response.status, text })
    }
}

fn malformed(url: &str, reason: &dyn ToString) -> ClientError {
    ClientError::Malformed { url: url.to_owned(), reason: reason.to_string() }
}
