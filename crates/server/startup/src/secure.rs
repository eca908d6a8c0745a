//! Client listeners for HTTP, HTTPS or both.
//!
//! Owns:       one connection, from accepting it to its end.
//! Invariants: a TLS handshake has a timeout, and runs on the executor like any request.
//! Source:     log lines of 3.5.1.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::LazyLock;
use std::time::Duration;

use frontend::{ClientNames, Security};
use httpserver::ConnectionSlot;
use peers::RecentWarnings;
use tls::{Accepted, Acceptor};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::watch;

use crate::client_certificates::Registration;
use crate::clients::{self, Socket};

/// First byte of a TLS connection; no HTTP request begins with it.
pub(crate) const TLS_HANDSHAKE: u8 = 0x16;

/// The protocol that a client listener accepts.
#[derive(Clone, Debug)]
pub(crate) enum ListenerProtocol {
    Plain,
    Tls(Acceptor),
    /// Both `http` and `https` at the same address. The first byte of each connection tells which
    /// one the client uses.
    Either(Acceptor),
}

/// The stream of a client connection. It is boxed, so that the HTTP server is compiled only once.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// Serves the connections of a client listener, either with the client APIs of a member or as a
/// proxy.
pub(crate) trait Frontend: Send + 'static {
    /// Serves a connection until it ends or `stopped` turns true.
    fn serve(
        self: Box<Self>,
        stream: Box<dyn Stream>,
        client: Client,
        stopped: watch::Receiver<bool>,
    ) -> Serving;
}

/// The future that serves one connection.
pub(crate) type Serving = Pin<Box<dyn Future<Output = ()> + Send>>;

/// What is known about a client before its first request.
pub(crate) struct Client {
    /// The network address of the client, if it has one.
    pub(crate) remote: Option<SocketAddr>,
    pub(crate) security: Security,
    /// Whether the client has negotiated HTTP/2 during the TLS handshake.
    pub(crate) speaks_http2: bool,
    /// The slot that this client's connection occupies until it ends.
    pub(crate) slot: ConnectionSlot,
}

impl Client {
    fn plain(remote: Option<SocketAddr>, slot: ConnectionSlot) -> Self {
        Self { remote, security: Security::Plain, speaks_http2: false, slot }
    }
}

/// An accepted client connection, with everything needed to serve it.
pub(crate) struct Connection {
    /// Boxed, so that the TLS handshake is compiled once for all kinds of listeners.
    pub(crate) frontend: Box<dyn Frontend>,
    /// Timeout for a TLS handshake, counted from the first byte that the client sends.
    pub(crate) handshake_timeout: Duration,
    pub(crate) slot: ConnectionSlot,
    /// Whether data is known to have arrived. Many such connections are released together when the
    /// member becomes ready, and must not be closed as idle before they are read.
    pub(crate) has_data: bool,
    pub(crate) stopped: watch::Receiver<bool>,
}

impl Connection {
    /// Serves the connection until it ends.
    pub(crate) async fn serve(self, socket: Socket, protocol: ListenerProtocol) {
        match socket {
            Socket::Tcp(stream) => {
                let ready = clients::set_socket_options(&stream);
                if let Ok(stream) = ready.and_then(|()| TcpStream::from_std(stream)) {
                    self.over_tcp(stream, protocol).await;
                }
            }
            Socket::Unix(stream) => {
                let ready = stream.set_nonblocking(true);
                if let Ok(stream) = ready.and_then(|()| UnixStream::from_std(stream)) {
                    self.over_unix(stream, protocol).await;
                }
            }
        }
    }

    async fn over_tcp(mut self, stream: TcpStream, protocol: ListenerProtocol) {
        let remote = stream.peer_addr().ok().map(gonet::canonical);
        let (acceptor, is_certain) = match protocol {
            ListenerProtocol::Plain => (None, true),
            ListenerProtocol::Tls(acceptor) => (Some(acceptor), true),
            ListenerProtocol::Either(acceptor) => (Some(acceptor), false),
        };

        // A client counts as idle until its first byte, which also starts the timeout of a TLS
        // handshake. A plain connection needs this wait only to be marked as busy.
        let mut first = [0];
        if acceptor.is_some() || self.has_data {
            let has_begun = self.wait_for_data(stream.peek(&mut first)).await;
            if !has_begun {
                return;
            }
        }

        // The future of a handshake is large. It is boxed, so that plain connections stay small.
        match acceptor.filter(|_| is_certain || first[0] == TLS_HANDSHAKE) {
            Some(acceptor) => Box::pin(self.over_tls(stream, acceptor, remote)).await,
            None => {
                let client = Client::plain(remote, self.slot);
                self.frontend.serve(Box::new(stream), client, self.stopped).await;
            }
        }
    }

    async fn over_unix(mut self, stream: UnixStream, protocol: ListenerProtocol) {
        match protocol {
            ListenerProtocol::Tls(acceptor) | ListenerProtocol::Either(acceptor) => {
                let has_begun = self.wait_for_data(stream.readable()).await;
                if has_begun {
                    Box::pin(self.over_tls(stream, acceptor, None)).await;
                }
            }
            ListenerProtocol::Plain => {
                let client = Client::plain(None, self.slot);
                self.frontend.serve(Box::new(stream), client, self.stopped).await;
            }
        }
    }

    /// Waits until the client has sent its first data. Returns `false` if the connection must be
    /// closed instead.
    async fn wait_for_data<T>(&mut self, sent: impl Future<Output = T>) -> bool {
        let has_begun = tokio::select! {
            _ = sent => true,
            () = self.slot.must_close(), if !self.has_data => false,
            _ = self.stopped.wait_for(|stop| *stop) => false,
        };
        self.slot.set_busy();
        has_begun
    }

    async fn over_tls<S>(mut self, stream: S, acceptor: Acceptor, remote: Option<SocketAddr>)
    where
        S: Stream + 'static,
    {
        let timeout = self.handshake_timeout;
        let accepted = tokio::select! {
            accepted = handshake(Side::Client, &acceptor, stream, remote, timeout) => accepted,
            _ = self.stopped.wait_for(|stop| *stop) => return,
        };
        let Some(accepted) = accepted else { return };

        let security = match accepted.names.clone() {
            Some(names) => Security::Proved(ClientNames(names)),
            None => Security::Encrypted,
        };
        let (_, session) = accepted.stream.get_ref();
        let speaks_http2 = session.alpn_protocol() == Some(b"h2");
        let client = Client { remote, security, speaks_http2, slot: self.slot };

        // The expiry of the client's certificate is reported for as long as the connection lasts.
        let presented = session.peer_certificates().and_then(<[_]>::first);
        let _registration = presented.and_then(|der| Registration::of(der));

        let stream: Box<dyn Stream> = Box::new(acceptor.until_revoked(accepted));
        self.frontend.serve(stream, client, self.stopped).await;
    }
}

/// The kind of a listener.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Side {
    Client,
    Peer,
}

/// Performs a TLS handshake within `limit`, and logs a failure.
pub(crate) async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
    side: Side,
    acceptor: &Acceptor,
    stream: S,
    remote: Option<SocketAddr>,
    limit: Duration,
) -> Option<Accepted<S>> {
    let mut name = String::new();
    match tokio::time::timeout(limit, acceptor.accept_naming(stream, &mut name)).await {
        Ok(Ok(accepted)) => return Some(accepted),
        Ok(Err(error)) if tls::is_hang_up(&error) => {
            tracing::debug!(
                ?side,
                ?remote,
                "connection was closed before the end of the handshake"
            );
        }
        Ok(Err(error)) => log_rejected(side, remote, &name, &tls::words(&error)),
        Err(_) => log_rejected(side, remote, &name, "tls: handshake timed out"),
    }
    None
}

/// Warns of a refused connection, unless the same host was just refused for the same reason.
pub(crate) fn log_rejected(side: Side, remote: Option<SocketAddr>, server_name: &str, error: &str) {
    // Each side has its own limit, so that many refused clients cannot hide a refused peer.
    static OF_CLIENTS: LazyLock<RecentWarnings> = LazyLock::new(RecentWarnings::default);
    static OF_PEERS: LazyLock<RecentWarnings> = LazyLock::new(RecentWarnings::default);
    let (side, recent) = match side {
        Side::Client => ("client", &OF_CLIENTS),
        Side::Peer => ("peer", &OF_PEERS),
    };

    let is_new = recent.admit_refusal(remote.map(|remote| remote.ip()), error);
    let remote_addr = remote.map_or_else(|| "@".to_owned(), |remote| remote.to_string());
    if is_new {
        tracing::warn!(remote_addr, server_name, error, "rejected connection on {side} endpoint");
    } else {
        tracing::debug!(remote_addr, server_name, error, "rejected connection on {side} endpoint");
    }
}
