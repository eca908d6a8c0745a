//! Outgoing connections: peer URLs, the interface for creating connections (with or without TLS),
//! and HTTP/1.1 client connections.
//!
//! Owns:       the opened connections, and the task that drives each of them.
//! Uses:       `gonet`, `tokio`, `hyper`.
//! Never:      follows redirects, reuses connections or retries.
//! Invariants: dropping a [`Connection`] closes its socket.
//! Source:     internals/peer-protocol.md.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gourl::{Scheme, Url};
use http::{HeaderValue, Request, Response, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::oneshot;

use crate::api::BoxFuture;
use crate::limits;
use crate::timed_io::TimedIo;

/// A bidirectional byte stream.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// A connection of any type.
pub type BoxedIo = Box<dyn Io>;

/// Creates connections. An implementation with TLS also supports `https` and `unixs`.
pub trait Connector: Send + Sync {
    /// Connects to `url`.
    fn connect<'a>(&'a self, url: &'a PeerUrl) -> BoxFuture<'a, io::Result<BoxedIo>>;
}

/// Creates connections without TLS, for `http` and `unix` URLs.
#[derive(Clone, Copy, Debug, Default)]
pub struct PlainConnector;

impl Connector for PlainConnector {
    fn connect<'a>(&'a self, url: &'a PeerUrl) -> BoxFuture<'a, io::Result<BoxedIo>> {
        Box::pin(async move {
            match url.scheme {
                Scheme::Http => {
                    let stream = gonet::Dialer::default().connect(&url.tcp_address()?).await?;
                    set_socket_options(&stream)?;
                    Ok(Box::new(stream) as BoxedIo)
                }
                Scheme::Unix => Ok(Box::new(UnixStream::connect(&url.address).await?) as BoxedIo),
                Scheme::Https | Scheme::Unixs => Err(io::Error::new(
                    io::ErrorKind::Unsupported,
                    format!("TLS is not configured for peer URL {url}"),
                )),
            }
        })
    }
}

/// Sets the options for a peer's TCP connection.
///
/// # Errors
/// OS errors.
pub fn set_socket_options(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let keepalive = socket2::TcpKeepalive::new()
        .with_time(limits::TCP_KEEPALIVE)
        .with_interval(limits::TCP_KEEPALIVE);
    socket2::SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

/// Where a member's URL leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerUrl {
    scheme: Scheme,
    address: String,
}

impl PeerUrl {
    /// Reads a stored URL; `None` if it cannot be dialled. New URLs are checked by
    /// [`gourl::EndpointUrl`], but stored ones may lack the port or end with a slash.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let url = Url::split(text.trim());
        let scheme = Scheme::of(&url)?;
        let path = if scheme.is_unix() { url.path } else { url.path.trim_end_matches('/') };
        let address = format!("{}{path}", url.host);

        let is_printable = address.bytes().all(|byte| byte.is_ascii_graphic());
        let is_valid = !address.is_empty() && is_printable && (scheme.is_unix() || path.is_empty());
        is_valid.then_some(Self { scheme, address })
    }

    /// Returns the scheme of the URL.
    #[must_use]
    pub fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// Returns `host:port`, or the path of a unix socket.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the URL with the same address and a scheme without TLS, for callers that add TLS
    /// themselves.
    #[must_use]
    pub fn without_tls(&self) -> Self {
        match self.scheme {
            Scheme::Http | Scheme::Unix => self.clone(),
            Scheme::Https => Self { scheme: Scheme::Http, address: self.socket_address() },
            Scheme::Unixs => Self { scheme: Scheme::Unix, address: self.address.clone() },
        }
    }

    /// Returns host and port of a URL whose scheme uses TCP.
    ///
    /// # Errors
    /// The address is not `host:port`.
    pub fn tcp_address(&self) -> io::Result<gonet::Address> {
        Ok(gonet::Address::parse_authority(&self.socket_address())?)
    }

    /// Returns `host:port`, with the default port of the scheme if the URL has none.
    fn socket_address(&self) -> String {
        if Url::split(&self.address).port().is_some() {
            return self.address.clone();
        }
        let port = if self.scheme == Scheme::Https { 443 } else { 80 };
        format!("{}:{port}", self.address)
    }

    /// Returns the value of the `Host` header.
    pub(crate) fn host_header(&self) -> HeaderValue {
        let text = match self.scheme {
            Scheme::Http | Scheme::Https => self.address.as_str(),
            Scheme::Unix | Scheme::Unixs => "localhost",
        };
        HeaderValue::from_str(text).unwrap_or(HeaderValue::from_static("localhost"))
    }
}

impl std::fmt::Display for PeerUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}://{}", self.scheme.as_str(), self.address)
    }
}

/// The body of a request.
pub(crate) type OutBody = UnsyncBoxBody<Bytes, io::Error>;

/// Creates a body from bytes that are already available.
pub(crate) fn full(bytes: impl Into<Bytes>) -> OutBody {
    Full::new(bytes.into()).map_err(|never| match never {}).boxed_unsync()
}

/// Why a request got no response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    #[error("connect to peer")]
    Connect(#[source] io::Error),
    #[error("peer did not respond within {0:?}")]
    Timeout(Duration),
    #[error("send request to peer")]
    Http(#[from] hyper::Error),
    #[error("send request to peer")]
    Io(#[source] io::Error),
}

/// Connects within `timeout`.
pub(crate) async fn connect(
    connector: &dyn Connector,
    url: &PeerUrl,
    timeout: Duration,
) -> Result<BoxedIo, DialError> {
    tokio::time::timeout(timeout, connector.connect(url))
        .await
        .map_err(|_elapsed| DialError::Timeout(timeout))?
        .map_err(DialError::Connect)
}

/// A client connection, which serves one request at a time.
pub(crate) struct Connection {
    sender: SendRequest<OutBody>,
    host: HeaderValue,
    /// Dropping it ends the task that drives the connection.
    _driver: oneshot::Sender<()>,
}

impl Connection {
    /// Connects within `timeout`. If a write is blocked for `stall`, the connection fails.
    ///
    /// The future is boxed, or each crate that awaits it would compile hyper's client again.
    pub(crate) fn open<'a>(
        connector: &'a Arc<dyn Connector>,
        url: &'a PeerUrl,
        timeout: Duration,
        stall: Duration,
    ) -> BoxFuture<'a, Result<Self, DialError>> {
        Box::pin(async move {
            let io = connect(&**connector, url, timeout).await?;
            let io = TokioIo::new(TimedIo::new(io, stall));
            let (sender, connection) =
                Builder::new().title_case_headers(true).handshake::<_, OutBody>(io).await?;

            // hyper does the connection's I/O in a future of its own, which a task must poll.
            let (driver, dropped) = oneshot::channel();
            executor::spawn(async move {
                tokio::select! {
                    // An error is ignored here, because the request on this connection fails with it too.
                    _ended = connection => {}
                    _dropped = dropped => {}
                }
            });

            Ok(Self { sender, host: url.host_header(), _driver: driver })
        })
    }

    /// Returns whether the connection is open, as far as is known.
    pub(crate) fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }

    /// Sends a request and waits for the headers of the response.
    pub(crate) async fn send(
        &mut self,
        mut request: Request<OutBody>,
    ) -> Result<Response<Incoming>, DialError> {
        request.headers_mut().insert(header::HOST, self.host.clone());
        self.sender.ready().await?;
        Ok(self.sender.send_request(request).await?)
    }

    /// Like [`Connection::send`], with a timeout.
    pub(crate) async fn send_within(
        &mut self,
        request: Request<OutBody>,
        timeout: Duration,
    ) -> Result<Response<Incoming>, DialError> {
        tokio::time::timeout(timeout, self.send(request))
            .await
            .map_err(|_elapsed| DialError::Timeout(timeout))?
    }
}

/// Reads a whole body of up to `limit` bytes, each chunk within [`limits::IO_TIMEOUT`]; `None` when
/// the body is longer, incomplete or too slow.
pub(crate) async fn read_up_to(mut body: Incoming, limit: usize) -> Option<Bytes> {
    let mut read = Vec::new();
    loop {
        let frame = tokio::time::timeout(limits::IO_TIMEOUT, body.frame()).await.ok()?;
        let Some(frame) = frame else { return Some(read.into()) };

        // A frame without data holds trailers, which are ignored.
        let Ok(data) = frame.ok()?.into_data() else { continue };
        if read.len() + data.len() > limit {
            return None;
        }
        read.extend_from_slice(&data);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_urls_are_normalised_and_get_default_ports() {
        for (text, printed, socket) in [
            ("http://127.0.0.1:2380", "http://127.0.0.1:2380", "127.0.0.1:2380"),
            ("http://127.0.0.1:2380/", "http://127.0.0.1:2380", "127.0.0.1:2380"),
            ("http://[::1]:2380", "http://[::1]:2380", "[::1]:2380"),
            ("http://[::1]", "http://[::1]", "[::1]:80"),
            ("HTTP://u@host:1?x", "http://host:1", "host:1"),
            ("https://host", "https://host", "host:443"),
        ] {
            let url = PeerUrl::parse(text).unwrap();
            assert_eq!(url.to_string(), printed);
            assert_eq!(url.socket_address(), socket);
        }
        let secure = PeerUrl::parse("https://host").unwrap();
        assert_eq!(secure.without_tls().to_string(), "http://host:443");
        let unix = PeerUrl::parse("unix:///tmp/a/b").unwrap();
        assert_eq!((unix.scheme(), unix.address()), (Scheme::Unix, "/tmp/a/b"));
        assert_eq!(PeerUrl::parse("unix:/tmp/a/b"), Some(unix));
        for bad in ["", "http://", "ftp://a:1", "127.0.0.1:1", "http://a b:1", "http://a:1/x"] {
            assert_eq!(PeerUrl::parse(bad), None, "{bad:?}");
        }
    }
}
