//! Sends requests to members, over connections that are reused.
//!
//! Owns:       the connections in use, and the task that drives each of them.
//! Uses:       `peers` to connect, `hyper` for HTTP.
//! Invariants: when a request or response is dropped before its end, the connection is closed, so
//!             that the member notices it; after a complete response, the connection is kept.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Request, Response, header};
use http_body::{Body, Frame, SizeHint};
use http_body_util::Full;
use httpserver::Busy;
use hyper::body::Incoming;
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use peers::client::with_causes;
use peers::{Connector, PeerUrl, TimedIo};
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinHandle;

use crate::endpoints::Endpoint;

/// A request that can be sent more than once.
pub(crate) type Outgoing = Request<Full<Bytes>>;

/// Connects to members and sends requests.
pub(crate) struct Upstream {
    pub(crate) connector: Arc<dyn Connector>,
    pub(crate) dial_timeout: Option<Duration>,
    pub(crate) write_timeout: Option<Duration>,
    pub(crate) read_timeout: Option<Duration>,
}

/// Why a member did not respond.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    /// The member did not receive the request.
    #[error("request not sent: {0}")]
    Unsent(String),
    /// The member may have executed the request.
    #[error("no response: {0}")]
    NoResponse(String),
}

impl Upstream {
    /// Sends a request to one member, and waits for the headers of the response.
    pub(crate) async fn send(
        &self,
        endpoint: &Arc<Endpoint>,
        request: &Outgoing,
    ) -> Result<Response<MemberBody>, SendError> {
        let may_repeat = request.method().is_safe();
        while let Some(mut connection) = endpoint.take_connection() {
            match connection.exchange(endpoint.url(), request).await {
                Ok(response) => return Ok(MemberBody::begin(response, connection, endpoint)),
                // The member closed an idle connection; that does not mean that it has failed.
                Err(ExchangeError::Unsent(_)) => {}
                Err(ExchangeError::Closed(_)) if may_repeat => {}
                Err(error) => return Err(error.into()),
            }
        }
        let mut connection = self.connect(endpoint.url()).await.map_err(SendError::Unsent)?;
        let response = connection.exchange(endpoint.url(), request).await?;
        Ok(MemberBody::begin(response, connection, endpoint))
    }

    async fn connect(&self, url: &PeerUrl) -> Result<Connection, String> {
        let connecting = self.connector.connect(url);
        let connected = match self.dial_timeout {
            Some(limit) => tokio::time::timeout(limit, connecting)
                .await
                .map_err(|_elapsed| format!("connection timed out after {limit:?}"))?,
            None => connecting.await,
        };
        let io = connected.map_err(|error| error.to_string())?;
        let io = TokioIo::new(TimedIo::with_limits(io, self.read_timeout, self.write_timeout));
        let shaken = Builder::new().title_case_headers(true).handshake(io).await;
        let (sender, connection) = shaken.map_err(|error| error.to_string())?;
        let driver = tokio::spawn(async move {
            // An error of the connection is also reported by the request that uses the connection.
            let _ended = connection.await;
        });
        Ok(Connection { sender, may_wait: self.read_timeout.is_none(), _driver: Driver(driver) })
    }
}

/// Aborts a task when dropped, which closes its socket.
struct Driver(JoinHandle<()>);

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A connection, which serves one request at a time.
pub(crate) struct Connection {
    sender: SendRequest<Full<Bytes>>,
    /// Whether the connection can be kept for reuse. This is not possible with a read timeout,
    /// because the timeout continues while the connection is idle.
    may_wait: bool,
    _driver: Driver,
}

/// Why a request on a connection failed.
enum ExchangeError {
    /// Nothing of the request was sent.
    Unsent(String),
    /// The member closed the connection before it responded.
    Closed(String),
    /// The request failed for any other reason.
    Failed(String),
}

impl From<ExchangeError> for SendError {
    fn from(error: ExchangeError) -> Self {
        match error {
            ExchangeError::Unsent(reason) => Self::Unsent(reason),
            ExchangeError::Closed(reason) | ExchangeError::Failed(reason) => {
                Self::NoResponse(reason)
            }
        }
    }
}

impl Connection {
    async fn exchange(
        &mut self,
        url: &PeerUrl,
        request: &Outgoing,
    ) -> Result<Response<Incoming>, ExchangeError> {
        let ready = self.sender.ready().await;
        ready.map_err(|error| ExchangeError::Unsent(with_causes(&error)))?;
        let mut request = request.clone();
        request.headers_mut().entry(header::HOST).or_insert_with(|| host_of(url));
        self.sender.try_send_request(request).await.map_err(|mut error| {
            let was_sent = error.take_message().is_none();
            let error = error.into_error();
            let reason = with_causes(&error);
            match was_sent {
                false => ExchangeError::Unsent(reason),
                true if error.is_incomplete_message() => ExchangeError::Closed(reason),
                true => ExchangeError::Failed(reason),
            }
        })
    }
}

/// Returns the `Host` header for a request that has none, which HTTP/1.0 allows.
fn host_of(url: &PeerUrl) -> HeaderValue {
    let is_socket = url.address().starts_with('/');
    let host = if is_socket { "localhost" } else { url.address() };
    HeaderValue::from_str(host).unwrap_or(HeaderValue::from_static("localhost"))
}

/// The body of a member's response, with its connection.
pub(crate) struct MemberBody {
    body: Incoming,
    is_read: bool,
    connection: Option<Connection>,
    endpoint: Arc<Endpoint>,
    /// Counts the request towards the limit for concurrent requests until the body is dropped.
    pub(crate) permit: Option<OwnedSemaphorePermit>,
    /// Marks the client connection as busy.
    pub(crate) busy: Option<Busy>,
}

impl MemberBody {
    fn begin(
        response: Response<Incoming>,
        connection: Connection,
        endpoint: &Arc<Endpoint>,
    ) -> Response<Self> {
        let endpoint = Arc::clone(endpoint);
        let connection = Some(connection);
        response.map(|body| Self {
            body,
            is_read: false,
            connection,
            endpoint,
            permit: None,
            busy: None,
        })
    }
}

impl Body for MemberBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        self.is_read |= matches!(polled, Poll::Ready(None));
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for MemberBody {
    fn drop(&mut self) {
        let is_read = self.is_read || self.body.is_end_stream();
        if let Some(connection) = self.connection.take().filter(|one| is_read && one.may_wait)
            && !connection.sender.is_closed()
        {
            self.endpoint.keep_connection(connection);
        }
    }
}
