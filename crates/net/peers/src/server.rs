//! The peer listener: accepts connections, limits their number and time, and serves their requests.
//!
//! Owns:       accepted connections.
//! Uses:       the request handlers in the modules of `server`.
//! Never:      interprets messages.
//! Invariants: there are at most `Network::connections_max` connections; one that sends no request
//!             headers or accepts no data for [`limits::IO_TIMEOUT`] is closed.
//! Source:     internals/peer-protocol.md.

mod body;
mod raft;
mod reply;
mod requests;
mod snapshot;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use executor::Priority;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;

use crate::api::BoxFuture;
use crate::dial::{BoxedIo, set_socket_options};
use crate::limits;
use crate::stream_writer::{self, Granted};
use crate::timed_io::TimedIo;
use crate::transport::{STOP_TIMEOUT, Transport};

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

/// An accepted socket that no runtime watches yet.
enum Accepted {
    Tcp(std::net::TcpStream, SocketAddr),
    Unix(std::os::unix::net::UnixStream),
}

impl Accepted {
    /// Registers the socket with the calling task's runtime, and secures the connection.
    async fn open(self, handshake: Option<Arc<dyn Handshake>>) -> Option<BoxedIo> {
        let (io, remote): (BoxedIo, _) = match self {
            Self::Tcp(stream, from) => (Box::new(TcpStream::from_std(stream).ok()?), Some(from)),
            Self::Unix(stream) => (Box::new(UnixStream::from_std(stream).ok()?), None),
        };
        match handshake {
            Some(handshake) => handshake.accept(io, remote).await,
            None => Some(io),
        }
    }
}

impl PeerListener {
    /// Accepts a connection for a server that has no transport yet. The returned future secures it.
    ///
    /// # Errors
    /// OS errors.
    pub async fn accept_with(
        &self,
        handshake: Option<Arc<dyn Handshake>>,
    ) -> io::Result<BoxFuture<'static, Option<BoxedIo>>> {
        Ok(Box::pin(self.accept().await?.open(handshake)))
    }

    async fn accept(&self) -> io::Result<Accepted> {
        match self {
            Self::Tcp(listener) => {
                let (stream, address) = listener.accept().await?;
                // Setting the options fails when the peer has already disconnected. The first read
                // reports that too.
                if let Err(error) = set_socket_options(&stream) {
                    tracing::debug!(%error, "set options of an accepted connection");
                }
                Ok(Accepted::Tcp(stream.into_std()?, address))
            }
            Self::Unix(listener) => {
                let (stream, _address) = listener.accept().await?;
                Ok(Accepted::Unix(stream.into_std()?))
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
    let permits = Arc::new(Semaphore::new(transport.shared().options.network.connections_max));
    let mut connections = JoinSet::new();

    loop {
        let accepted = tokio::select! {
            _ = stopped.wait_for(|stopped| *stopped) => break,
            Some(_ended) = connections.join_next() => continue,
            accepted = accept(&listener, &permits) => accepted,
        };
        let Some((permit, socket)) = accepted else { continue };

        // The handshake runs in the connection's task, so a slow handshake does not delay the
        // listener.
        let serving = transport.clone();
        let handshake = handshake.clone();
        let task = transport.shared().executor.spawn(Priority::Normal, async move {
            if let Some(io) = socket.open(handshake).await {
                serve_connection(serving, io).await;
            }
            drop(permit);
        });
        // If the executor stops first, awaiting the task would panic without `fallible`.
        connections.spawn(task.fallible());
    }

    // `Transport::stop` ends the streams once every `stopped` is dropped. The listener must be
    // closed by then, or the peers would connect again.
    drop(listener);
    drop(stopped);

    let finished = async { while connections.join_next().await.is_some() {} };
    drop(tokio::time::timeout(STOP_TIMEOUT, finished).await);
}

/// Waits until the number of connections is below the limit, and accepts one. The future can be
/// dropped without losing a connection.
async fn accept(
    listener: &PeerListener,
    permits: &Arc<Semaphore>,
) -> Option<(OwnedSemaphorePermit, Accepted)> {
    let permit = Arc::clone(permits).acquire_owned().await.ok()?;
    match listener.accept().await {
        Ok(io) => Some((permit, io)),
        Err(error) => {
            // Accept errors either concern a single connection or are temporary (such as running
            // out of file descriptors), so keep listening.
            tracing::warn!(%error, "accept peer connection");
            tokio::time::sleep(limits::ACCEPT_RETRY).await;
            None
        }
    }
}

/// Serves the requests of one connection. A stream takes the connection over until it ends.
async fn serve_connection(transport: Transport, io: BoxedIo) {
    let write_timeout = transport.shared().options.network.write_timeout;
    let executor = transport.shared().executor.clone();
    let mut draining = transport.draining();

    // A stream is written directly to the socket, without hyper. So when a stream is granted, the
    // service passes the stream to the loop below and never responds. That loop takes the socket
    // back.
    let (grant, mut granted) = mpsc::channel(1);
    let service = service_fn(move |request: Request<Incoming>| {
        let transport = transport.clone();
        let grant = grant.clone();
        Box::pin(async move {
            let mut reply = requests::respond(transport, request).await;
            let Some(stream) = reply.extensions_mut().remove::<Granted>() else {
                return Ok::<_, Infallible>(reply);
            };

            let headers = std::mem::take(reply.headers_mut());
            drop(grant.try_send((stream, headers)));
            std::future::pending().await
        })
    });
    let mut connection = http1::Builder::new()
        .title_case_headers(true)
        .timer(TokioTimer::new())
        .header_read_timeout(limits::IO_TIMEOUT)
        .serve_connection(TokioIo::new(TimedIo::new(io, write_timeout)), service);

    let mut is_draining = false;
    let (stream, headers) = loop {
        tokio::select! {
            biased;
            () = async { drop(draining.wait_for(|is_set| *is_set).await) }, if !is_draining => {}
            ended = &mut connection => {
                if let Err(error) = ended {
                    tracing::debug!(%error, "peer connection ended");
                }
                return;
            }
            Some(granted) = granted.recv() => break granted,
        }

        // Only the first branch of `select!` gets here: the transport is stopping. The connection
        // is still polled, so that it can finish its current response.
        is_draining = true;
        Pin::new(&mut connection).graceful_shutdown();
    };

    // The stream's task enforces the write timeout itself.
    let timed_io = connection.into_parts().io.into_inner();
    let io = timed_io.into_inner();
    executor.spawn(Priority::Urgent, stream_writer::run(stream, headers, io)).await;
}
