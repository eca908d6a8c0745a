//! Opens connections: over TCP or a unix socket, with TLS if the scheme requires it, and through an HTTP proxy if one
//! is set.
//!
//! Owns:       nothing; connections belong to tonic's channels, or to hyper's pool for v2.
//! Invariants: if a connection cannot be opened, the request was not sent, and the [`Failure`] says so.

#[cfg(not(feature = "tls"))]
mod plain;
#[cfg(feature = "v2")]
mod pooled;
#[cfg(feature = "tls")]
mod secure;

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use gonet::{Address, DialError, Fault};
use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::rt::TokioIo;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};

use crate::endpoint::Endpoint;
use crate::failure::Failure;
use crate::http_proxy::{Hop, HttpProxy};
use crate::network_text;
#[cfg(not(feature = "tls"))]
pub(crate) use plain::Tls;
#[cfg(feature = "v2")]
pub(crate) use pooled::Connector;
#[cfg(feature = "tls")]
pub(crate) use secure::Tls;

/// Maximum length of a proxy's response to CONNECT, which consists of a few headers.
const CONNECT_REPLY_MAX_BYTES: usize = 8192;

/// Keepalive time: how long a connection may be silent before the system checks whether the other end still exists. The
/// value is the default of Go.
const KEEPALIVE: Duration = Duration::from_secs(30);

/// How much may wait unsent in a socket. A ping or a lease renewal cannot overtake these bytes, and
/// the progress of an upload is visible only when the socket takes more.
#[cfg(target_os = "linux")]
const UNSENT_MAX_BYTES: u32 = 32 << 10;

/// What an HTTP/2 client sends first.
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The settings for opening connections.
pub(crate) struct Dialer {
    pub(crate) timeout: Duration,
    pub(crate) http_proxy: HttpProxy,
    pub(crate) tls: Tls,
    pub(crate) is_http2: bool,
}

impl Dialer {
    /// Opens a connection for a URI from [`Endpoint::uri`], or from a redirect.
    pub(crate) async fn connect(&self, uri: &Uri) -> Result<Stream, Failure> {
        let host = uri.host().unwrap_or_default();
        let scheme = uri.scheme_str().unwrap_or_default();

        // A unix socket has no host name, so TLS uses `localhost` as the server's name.
        if scheme.starts_with("unix") {
            let io = self.unix(host).await?;
            return self.finish(io, "localhost", scheme == "unixs", false).await;
        }

        let is_tls = scheme == "https";
        let port = uri.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let Some(hop) = self.http_proxy.hop(uri) else {
            let io = Box::new(self.tcp(host, port).await?);
            return self.finish(io, host, is_tls, false).await;
        };

        let hop = hop.map_err(|text| Failure::Dial(Fault::Other.saying(text)))?;
        let mut io = self.tcp(&hop.host, hop.port).await?;

        // A proxy can forward HTTP/1.1 requests itself. For TLS and HTTP/2 it has to forward bytes through a tunnel.
        let needs_tunnel = is_tls || self.is_http2;
        if needs_tunnel {
            self.tunnel(&mut io, hop, host, port).await?;
        }
        self.finish(Box::new(io), host, is_tls, !needs_tunnel).await
    }

    async fn tcp(&self, host: &str, port: u16) -> Result<TcpStream, Failure> {
        let dialer = gonet::Dialer { timeout: Some(self.timeout), local: None };
        let stream = dialer.connect(&address(host, port)).await.map_err(|error| match error {
            DialError::Lookup(error) => {
                Failure::Dial(Fault::Name.saying(format!("dial tcp: {error}")))
            }
            DialError::Connect { address, error } => {
                network_text::dial("tcp", &address.to_string(), &error)
            }
        })?;
        tune(&stream);
        Ok(stream)
    }

    async fn unix(&self, host: &str) -> Result<Box<dyn Io>, Failure> {
        let path = Endpoint::socket_of(host).unwrap_or_default();
        let stream = self.in_time(UnixStream::connect(&path)).await;
        let stream = stream
            .map_err(|error| network_text::dial("unix", &path.display().to_string(), &error))?;
        Ok(Box::new(stream))
    }

    /// Opens a tunnel to `host`. The proxy dials that host meanwhile, so the dial timeout applies.
    async fn tunnel(
        &self,
        io: &mut TcpStream,
        hop: &Hop,
        host: &str,
        port: u16,
    ) -> Result<(), Failure> {
        let reply = self.in_time(request_tunnel(io, hop, host, port)).await;
        let reply = reply.map_err(|error| network_text::dial("tcp", &hop.host, &error))?;

        let status = reply.split_whitespace().nth(1).unwrap_or_default();
        if status == "200" {
            return Ok(());
        }
        let line = reply.lines().next().unwrap_or_default();
        Err(Failure::Dial(Fault::Proxy.saying(format!("proxyconnect tcp: {line}"))))
    }

    async fn in_time<T>(&self, connect: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let outcome = tokio::time::timeout(self.timeout, connect).await;
        outcome.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }

    /// Adds TLS to an open connection if `is_tls` is set.
    async fn finish(
        &self,
        io: Box<dyn Io>,
        host: &str,
        is_tls: bool,
        is_proxied: bool,
    ) -> Result<Stream, Failure> {
        if !is_tls {
            return Ok(Stream::new(io, is_proxied, 0));
        }
        self.handshake(io, host).await
    }
}

/// Returns the address of a host that is spelled as in a URL.
fn address(host: &str, port: u16) -> Address {
    Address { host: gourl::Url::split(host).hostname(), port }
}

/// Disables Nagle's algorithm, because requests are small and wait for their responses. Enables keepalive, because a
/// watch may wait for hours and has to notice if the other machine has disappeared.
fn tune(stream: &TcpStream) {
    let _ = stream.set_nodelay(true);
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE);
    let _ = SockRef::from(stream).set_tcp_keepalive(&keepalive);
    #[cfg(target_os = "linux")]
    let _ = SockRef::from(stream).set_tcp_notsent_lowat(UNSENT_MAX_BYTES);
}

/// Sends CONNECT to an HTTP proxy, and returns the head of its response.
async fn request_tunnel(
    io: &mut TcpStream,
    hop: &Hop,
    host: &str,
    port: u16,
) -> io::Result<String> {
    let mut request = format!("CONNECT {host}:{port} HTTP/1.1\r\nHost: {host}:{port}\r\n");
    if let Some(value) = hop.authorization.as_ref().and_then(|value| value.to_str().ok()) {
        request.push_str(&format!("Proxy-Authorization: {value}\r\n"));
    }
    request.push_str("\r\n");
    io.write_all(request.as_bytes()).await?;

    // The response is read byte by byte, because the bytes after the empty line belong to the
    // tunnelled connection.
    let mut reply = Vec::new();
    while !reply.ends_with(b"\r\n\r\n") && reply.len() < CONNECT_REPLY_MAX_BYTES {
        reply.push(io.read_u8().await?);
    }
    Ok(String::from_utf8_lossy(&reply).into_owned())
}

/// A stream of bytes in both directions.
pub(crate) trait Io: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// An open connection.
pub(crate) struct Stream {
    io: TokioIo<Box<dyn Io>>,
    /// Whether requests must contain the full URL, because a proxy forwards them.
    #[cfg_attr(not(feature = "v2"), expect(dead_code, reason = "only v2 uses HTTP/1.1"))]
    is_proxied: bool,
    /// How many of the next bytes to write were already sent right after the TLS handshake.
    sent_ahead: usize,
    /// When the server's certificate expires; only for HTTP/1.1.
    #[cfg(feature = "tls")]
    #[cfg_attr(not(feature = "v2"), expect(dead_code, reason = "only v2 uses HTTP/1.1"))]
    certificate: Option<tls::CertificateEnd>,
}

impl Stream {
    fn new(io: Box<dyn Io>, is_proxied: bool, sent_ahead: usize) -> Self {
        Self {
            io: TokioIo::new(io),
            is_proxied,
            sent_ahead,
            #[cfg(feature = "tls")]
            certificate: None,
        }
    }
}

impl Read for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(context, buffer)
    }
}

impl Write for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        // The HTTP/2 library begins with the preface, which must not be sent a second time.
        if self.sent_ahead > 0 {
            let skipped = self.sent_ahead.min(bytes.len());
            self.sent_ahead -= skipped;
            return Poll::Ready(Ok(skipped));
        }
        Pin::new(&mut self.io).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connections_have_tcp_keepalive_enabled() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        tune(&stream);
        let socket = SockRef::from(&stream);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), KEEPALIVE);
    }
}
