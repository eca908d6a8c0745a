//! Accepts client connections, and serves each as a task of the member's executor.

use std::io;
use std::os::fd::{AsRawFd as _, RawFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use executor::{Executor, Priority};
use frontend::{Limits, Router, serve_connection};
use httpserver::ConnectionSlots;
use tokio::sync::watch;

use crate::early;
use crate::listeners::Bound;
use crate::secure::{self, Client, Connection, Frontend, ListenerProtocol, Stream};

/// Limit for idle connections, which wait for their first or next request; at most half of all
/// connections. It is far above what client connection pools keep open, and leaves room for clients
/// that send requests. Above the limit, the connection that has been idle longest is closed.
const WAITING_MAX: usize = 10_000;
/// Backoff after a failed attempt to accept a connection. The most likely cause is a lack of file
/// descriptors.
pub(crate) const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// If clients have exceeded the connection limit while the member was waiting, further clients are
/// not refused for this long after it is ready.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// TCP keep-alive interval, as for etcd's client listeners. Nothing is written to a waiting long
/// poll, so only keep-alive detects that its client has vanished without closing the connection.
const TCP_KEEPALIVE: Duration = Duration::from_secs(30);

/// An accepted connection that is not registered with any async runtime yet.
pub(crate) enum Socket {
    Tcp(std::net::TcpStream),
    Unix(std::os::unix::net::UnixStream),
}

impl Socket {
    fn descriptor(&self) -> RawFd {
        match self {
            Self::Tcp(stream) => stream.as_raw_fd(),
            Self::Unix(stream) => stream.as_raw_fd(),
        }
    }
}

/// The connections of clients.
pub(crate) struct Clients {
    executor: Executor,
    limits: Limits,
    connections_max: usize,
    slots: Arc<ConnectionSlots>,
    stop: watch::Sender<bool>,
    /// Each open connection holds a receiver.
    open: watch::Sender<()>,
}

impl Clients {
    /// Prepares for up to `connections_max` connections.
    pub(crate) fn new(executor: Executor, limits: Limits, connections_max: usize) -> Self {
        Self {
            executor,
            limits,
            connections_max,
            slots: slots(connections_max),
            stop: watch::Sender::new(false),
            open: watch::Sender::new(()),
        }
    }

    /// Accepts client connections from a listener until `stop` is called.
    pub(crate) fn accept(
        &self,
        bound: Bound,
        protocol: ListenerProtocol,
        router: Router,
    ) -> io::Result<()> {
        let accept_loop = AcceptLoop {
            listener: self.executor.enter(|| Listener::new(bound))?,
            protocol,
            router,
            limits: self.limits,
            connections_max: self.connections_max,
            slots: Arc::clone(&self.slots),
            open: self.open.clone(),
            drained_by: Instant::now(),
        };
        self.executor.spawn(Priority::Normal, accept_loop.run(self.stop.subscribe())).detach();
        Ok(())
    }

    /// Closes all client connections. Requests in progress get up to `grace` to finish.
    pub(crate) async fn stop(self, grace: Duration) {
        self.stop.send_replace(true);
        if tokio::time::timeout(grace, self.open.closed()).await.is_err() {
            tracing::warn!(
                "client connections were closed because they exceeded the shutdown time limit"
            );
        }
    }
}

/// Accepts the connections of one listener.
struct AcceptLoop {
    listener: Listener,
    protocol: ListenerProtocol,
    router: Router,
    limits: Limits,
    /// The limit for the connections of all listeners together.
    connections_max: usize,
    slots: Arc<ConnectionSlots>,
    /// Each open connection of any listener holds a receiver.
    open: watch::Sender<()>,
    /// Until this time, the backlog may still hold clients that came before the member was ready.
    drained_by: Instant,
}

impl AcceptLoop {
    async fn run(mut self, mut stopped: watch::Receiver<bool>) {
        loop {
            let accepted = tokio::select! {
                biased;
                () = stop_requested(&mut stopped) => return,
                accepted = self.accept() => accepted,
            };

            let limit = self.connections_max;
            match accepted {
                Ok(socket) if !self.is_full() => self.spawn_connection(socket, stopped.clone()),
                Ok(_) => tracing::warn!(limit, "too many client connections, refused one"),
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a client connection");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }

    async fn accept(&mut self) -> io::Result<Socket> {
        // Clients over the connection limit wait in the listener's backlog until the member is
        // ready, and then until the clients before them have been served. Clients that exceed the
        // limit after that are accepted and then refused.
        while self.is_full() {
            let is_ready = self.router.try_open();
            if !is_ready {
                self.drained_by = Instant::now() + DRAIN_TIMEOUT;
            } else if Instant::now() >= self.drained_by {
                break;
            }
            tokio::time::sleep(ACCEPT_BACKOFF).await;
        }

        self.listener.accept().await
    }

    fn is_full(&self) -> bool {
        self.open.receiver_count() >= self.connections_max
    }

    /// Starts the task that serves a connection.
    fn spawn_connection(&mut self, mut socket: Socket, stopped: watch::Receiver<bool>) {
        let is_early = !self.router.try_open();
        let descriptor = socket.descriptor();
        let router = self.router.clone();
        let mut frontend = Box::new(MemberFrontend { router, limits: self.limits, descriptor });
        let protocol = self.protocol.clone();
        let handshake_timeout = self.limits.start_timeout;

        let slot = self.slots.take();
        let counted = self.open.subscribe();
        let has_waited = is_early || Instant::now() < self.drained_by;
        let early_connections = is_early.then(|| self.open.clone());
        let crowded_above = self.connections_max / 2;

        executor::spawn(async move {
            // A connection that arrives before the member is ready is held until then.
            if let Some(connections) = early_connections {
                let is_crowded = || connections.receiver_count() > crowded_above;
                let hold = early::hold(socket, &mut frontend.router, is_crowded);
                match Box::pin(hold).await {
                    Some(released) => socket = released,
                    None => return,
                }
            }

            // A client that has waited may have sent its request long ago, and is not idle.
            let has_data = has_waited && early::has_data(descriptor);
            let connection = Connection { frontend, handshake_timeout, slot, has_data, stopped };
            connection.serve(socket, protocol).await;
            drop(counted);
        });
    }
}

/// Serves the client APIs of a member on one connection.
struct MemberFrontend {
    router: Router,
    limits: Limits,
    descriptor: RawFd,
}

impl Frontend for MemberFrontend {
    fn serve(
        self: Box<Self>,
        stream: Box<dyn Stream>,
        client: Client,
        stopped: watch::Receiver<bool>,
    ) -> secure::Serving {
        let router = self.router.for_client(client.remote).with_security(client.security);
        let router = router.with_socket(self.descriptor);
        Box::pin(serve_connection(stream, router, self.limits, client.slot, stopped))
    }
}

/// Sets the options for a client's TCP connection.
pub(crate) fn set_socket_options(stream: &std::net::TcpStream) -> io::Result<()> {
    stream.set_nonblocking(true)?;
    stream.set_nodelay(true)?;
    let keepalive =
        socket2::TcpKeepalive::new().with_time(TCP_KEEPALIVE).with_interval(TCP_KEEPALIVE);
    socket2::SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

/// A listening socket for clients.
pub(crate) enum Listener {
    Tcp(tokio::net::TcpListener),
    Unix(tokio::net::UnixListener),
}

impl Listener {
    pub(crate) fn new(bound: Bound) -> io::Result<Self> {
        Ok(match bound {
            Bound::Tcp(listener) => {
                listener.set_nonblocking(true)?;
                Self::Tcp(tokio::net::TcpListener::from_std(listener)?)
            }
            Bound::Unix(listener) => {
                listener.set_nonblocking(true)?;
                Self::Unix(tokio::net::UnixListener::from_std(listener)?)
            }
        })
    }

    pub(crate) async fn accept(&self) -> io::Result<Socket> {
        match self {
            Self::Tcp(listener) => {
                let (stream, _) = listener.accept().await?;
                Ok(Socket::Tcp(stream.into_std()?))
            }
            Self::Unix(listener) => {
                let (stream, _) = listener.accept().await?;
                Ok(Socket::Unix(stream.into_std()?))
            }
        }
    }
}

/// Waits until `stopped` turns true or its sender is dropped.
pub(crate) async fn stop_requested(stopped: &mut watch::Receiver<bool>) {
    drop(stopped.wait_for(|stop| *stop).await);
}

/// Creates the slots that limit idle client connections. `connections_max` is the limit for all
/// client connections, of which at most half may be idle.
pub(crate) fn slots(connections_max: usize) -> Arc<ConnectionSlots> {
    ConnectionSlots::new(WAITING_MAX.min(connections_max / 2))
}

#[cfg(test)]
mod tests;
