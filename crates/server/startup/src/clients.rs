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
        let (stop, open) = (watch::Sender::new(false), watch::Sender::new(()));
        Self { executor, limits, connections_max, slots: slots(connections_max), stop, open }
    }

    /// Accepts client connections from a listener until `stop` is called.
    pub(crate) fn accept(
        &self,
        bound: Bound,
        protocol: ListenerProtocol,
        mut router: Router,
    ) -> io::Result<()> {
        let listener = self.executor.enter(|| Listener::new(bound))?;
        let (slots, open) = (Arc::clone(&self.slots), self.open.clone());
        let (limits, limit, mut stopped) =
            (self.limits, self.connections_max, self.stop.subscribe());
        let accepting = async move {
            let mut drained_by = Instant::now();
            loop {
                let accept = async {
                    // Clients over the limit wait in the listener's backlog until the member is
                    // ready, and then until the clients before them have been served.
                    while open.receiver_count() >= limit {
                        if !router.try_open() {
                            drained_by = Instant::now() + DRAIN_TIMEOUT;
                        } else if Instant::now() >= drained_by {
                            break;
                        }
                        tokio::time::sleep(ACCEPT_BACKOFF).await;
                    }
                    listener.accept().await
                };
                let accepted = tokio::select! {
                    biased;
                    () = stop_requested(&mut stopped) => return,
                    accepted = accept => accepted,
                };
                match accepted {
                    Ok(mut socket) if open.receiver_count() < limit => {
                        let is_early = !router.try_open();
                        let descriptor = match &socket {
                            Socket::Tcp(stream) => stream.as_raw_fd(),
                            Socket::Unix(stream) => stream.as_raw_fd(),
                        };
                        let mut edges =
                            Box::new(Edges { router: router.clone(), limits, socket: descriptor });
                        let (slot, stopped) = (slots.take(), stopped.clone());
                        let (protocol, counted) = (protocol.clone(), open.subscribe());
                        let has_waited = is_early || Instant::now() < drained_by;
                        let all = is_early.then(|| open.clone());
                        executor::spawn(async move {
                            if let Some(all) = all {
                                let is_crowded = || all.receiver_count() > limit / 2;
                                let hold = early::hold(socket, &mut edges.router, is_crowded);
                                match Box::pin(hold).await {
                                    Some(released) => socket = released,
                                    None => return,
                                }
                            }
                            let handshake = limits.start_timeout;
                            let has_data = has_waited && early::has_data(descriptor);
                            let connection =
                                Connection { front: edges, handshake, slot, has_data, stopped };
                            connection.over(socket, protocol).await;
                            drop(counted);
                        });
                    }
                    Ok(_) => tracing::warn!(limit, "too many client connections, refused one"),
                    Err(error) => {
                        tracing::warn!(%error, "failed to accept a client connection");
                        tokio::time::sleep(ACCEPT_BACKOFF).await;
                    }
                }
            }
        };
        self.executor.spawn(Priority::Normal, accepting).detach();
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

/// Serves the client APIs of a member.
struct Edges {
    router: Router,
    limits: Limits,
    socket: RawFd,
}

impl Frontend for Edges {
    fn serve(
        self: Box<Self>,
        stream: Box<dyn Stream>,
        client: Client,
        stopped: watch::Receiver<bool>,
    ) -> secure::Serving {
        let router = self.router.for_client(client.remote).with_security(client.security);
        let router = router.with_socket(self.socket);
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
            Self::Tcp(listener) => Ok(Socket::Tcp(listener.accept().await?.0.into_std()?)),
            Self::Unix(listener) => Ok(Socket::Unix(listener.accept().await?.0.into_std()?)),
        }
    }
}

/// Waits until `stopped` turns true or its sender is dropped.
pub(crate) async fn stop_requested(stopped: &mut watch::Receiver<bool>) {
    let _ = stopped.wait_for(|stop| *stop).await.is_ok();
}

/// Creates the slots that limit idle client connections. `connections_max` is the limit for all
/// client connections, of which at most half may be idle.
pub(crate) fn slots(connections_max: usize) -> Arc<ConnectionSlots> {
    ConnectionSlots::new(WAITING_MAX.min(connections_max / 2))
}

#[cfg(test)]
mod tests;
