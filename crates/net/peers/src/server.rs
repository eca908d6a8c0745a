//! The peer listener: connections, their time limits and the table of paths.
//!
//! Owns:       accepted connections.
//! Uses:       the request handlers in the modules of `server`.
//! Never:      interprets messages.
//! Invariants: there are at most `Network::connections_max` connections; one that sends no request
//!             headers or accepts no data for [`limits::IO_TIMEOUT`] is closed.
//! Source:     peer-protocol.md 1, 2.

mod raft;
mod reply;
mod requests;
mod snapshot;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;

use crate::api::BoxFuture;
use crate::dial::{BoxedIo, set_socket_options};
use crate::limits;
use crate::timed_io::TimedIo;
use crate::transport::{STOP_PATIENCE, Transport};

/// Secures accepted connections.
pub trait Handshake: Send + Sync {
    /// Returns the secured connection, or `None` if it is refused. Must end within a time limit.
    fn accept(&self, io: BoxedIo, remote: Option<SocketAddr>) -> BoxFuture<'_, Option<BoxedIo>>;
}

/// A listening socket for peers.
#[derive(Debug)]
pub enum PeerListener {
    /// A TCP port.
    Tcp(TcpListener),
    /// A unix socket.
    Unix(UnixListener),
}

impl From<TcpListener> for PeerListener {
    fn from(listener: TcpListener) -> Self {
        Self::Tcp(listener)
    }
}

impl From<UnixListener> for PeerListener {
    fn from(listener: UnixListener) -> Self {
        Self::Unix(listener)
    }
}

type Accepted = (BoxedIo, Option<SocketAddr>);

impl PeerListener {
    async fn accept(&self) -> io::Result<Accepted> {
        match self {
            Self::Tcp(listener) => {
                let (stream, address) = listener.accept().await?;
                // Setting the options fails when the peer has already disconnected. The first read
                // reports that too.
                if let Err(error) = set_socket_options(&stream) {
                    tracing::debug!(%error, "set options of an accepted connection");
                }
                Ok((Box::new(stream), Some(address)))
            }
            Self::Unix(listener) => {
                let (stream, _address) = listener.accept().await?;
                Ok((Box::new(stream), None))
            }
        }
    }
}

/// Serves until `stopped` turns true, and then lets the connections finish. Dropping the future
/// closes them at once.
pub(crate) async fn serve(
    transport: Transport,
    listener: PeerListener,
    handshake: Option<Arc<dyn Handshake>>,
    mut stopped: watch::Receiver<bool>,
) {
    let places = Arc::new(Semaphore::new(transport.shared().options.network.connections_max));
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            _ = stopped.wait_for(|stopped| *stopped) => break,
            Some(_ended) = connections.join_next() => continue,
            accepted = accept(&listener, &places) => accepted,
        };
        let Some((place, (io, remote))) = accepted else { continue };
        let (transport, handshake) = (transport.clone(), handshake.clone());
        connections.spawn(async move {
            let secured = match handshake {
                Some(handshake) => handshake.accept(io, remote).await,
                None => Some(io),
            };
            if let Some(io) = secured {
                serve_connection(transport, io).await;
            }
            drop(place);
        });
    }
    drop(listener);
    drop(stopped);
    let finished = async { while connections.join_next().await.is_some() {} };
    drop(tokio::time::timeout(STOP_PATIENCE, finished).await);
}

/// Waits until the number of connections is below the limit, and accepts one. The future can be
/// dropped without losing a connection.
async fn accept(
    listener: &PeerListener,
    places: &Arc<Semaphore>,
) -> Option<(OwnedSemaphorePermit, Accepted)> {
    let place = Arc::clone(places).acquire_owned().await.ok()?;
    match listener.accept().await {
        Ok(io) => Some((place, io)),
        Err(error) => {
            // Accepting fails because of one connection or for a short time (no free file
            // descriptors), so the listener continues.
            tracing::warn!(%error, "accept peer connection");
            tokio::time::sleep(limits::ACCEPT_RETRY).await;
            None
        }
    }
}

/// Serves one connection, which may come from another listener, for example one with TLS.
pub(crate) async fn serve_connection<T>(transport: Transport, io: T)
where
    T: AsyncRead + AsyncWrite + Send + Unpin,
{
    let write_timeout = transport.shared().options.network.write_timeout;
    let mut draining = transport.draining();
    let service = service_fn(move |request: Request<Incoming>| {
        let transport = transport.clone();
        async move { Ok::<_, Infallible>(requests::answer(transport, request).await) }
    });
    let connection = http1::Builder::new()
        .title_case_headers(true)
        .timer(TokioTimer::new())
        .header_read_timeout(limits::IO_TIMEOUT)
        .serve_connection(TokioIo::new(TimedIo::new(io, write_timeout)), service);
    let mut connection = pin!(connection);
    let ended = tokio::select! {
        biased;
        () = async { drop(draining.wait_for(|draining| *draining).await) } => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
        ended = connection.as_mut() => ended,
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "peer connection ended");
    }
}
