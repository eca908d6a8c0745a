//! Client connections, spread over single-threaded runtimes.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use frontend::{Limits, Router, serve_connection};
use httpserver::{ConnectionSlot, ConnectionSlots};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use runtime::Handle;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::listeners::Bound;
use crate::secure::{self, Client, Connection, Frontend, ListenerProtocol};

/// Limit for accepted connections that wait until the runtime that will serve them takes them over.
const HANDOVER_MAX: usize = 1024;
/// Limit for idle connections, which wait for their first or next request; at most half of all
/// connections. It is far above what client connection pools keep open, and leaves room for clients
/// that send requests. Above the limit, the connection that has been idle longest is closed.
const WAITING_MAX: usize = 10_000;
/// Pause after a failed attempt to accept a connection. The most likely cause is a lack of file
/// descriptors.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// TCP keep-alive interval, as for etcd's client listeners. Nothing is written to a waiting long
/// poll, so only keep-alive detects that its client has vanished without closing the connection.
const TCP_KEEPALIVE: Duration = Duration::from_secs(30);

/// Number of tasks that run before a busy runtime looks at its sockets again. A connection that
/// sends a long list takes a millisecond each time, and new requests wait for all of these.
const TASKS_PER_POLL: u32 = 7;

struct Accepted {
    socket: Socket,
    protocol: ListenerProtocol,
    slot: ConnectionSlot,
    router: Router,
}

/// An accepted connection that is not registered with any async runtime yet.
pub(crate) enum Socket {
    Tcp(std::net::TcpStream),
    Unix(std::os::unix::net::UnixStream),
}

/// The runtimes that serve clients.
pub(crate) struct Clients {
    lanes: Vec<mpsc::Sender<Accepted>>,
    threads: Vec<std::thread::JoinHandle<()>>,
    open: Arc<AtomicUsize>,
    limit: usize,
    slots: Arc<ConnectionSlots>,
    stop: watch::Sender<bool>,
}

impl Clients {
    /// Starts one thread per core, each with its own runtime, for up to `limit` connections.
    pub(crate) fn start(handle: &Handle, limits: Limits, limit: usize) -> io::Result<Self> {
        let (stop, stopped) = watch::channel(false);
        let open = Arc::new(AtomicUsize::new(0));
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let (slots, lanes, threads) = (slots(limit), Vec::new(), Vec::new());
        let mut clients = Self { lanes, threads, open, limit, slots, stop };
        for core in 0..cores {
            let (lane, connections) = mpsc::channel(HANDOVER_MAX);
            let serving = Serving {
                handle: handle.clone(),
                limits,
                stopped: stopped.clone(),
                open: Arc::clone(&clients.open),
            };
            let runtime = tokio::runtime::Builder::new_current_thread()
                .event_interval(TASKS_PER_POLL)
                .enable_all()
                .build()?;
            let work = move || runtime.block_on(serving.run(connections));
            let name = format!("client-{core}");
            clients.threads.push(std::thread::Builder::new().name(name).spawn(work)?);
            clients.lanes.push(lane);
        }
        Ok(clients)
    }

    /// Accepts client connections from a listener until `stop` is called. The accepting task runs
    /// on the caller's runtime.
    pub(crate) fn accept(
        &self,
        bound: Bound,
        protocol: ListenerProtocol,
        router: Router,
    ) -> io::Result<impl Future<Output = ()> + use<>> {
        let listener = Listener::new(bound)?;
        let lanes = self.lanes.clone();
        let mut stopped = self.stop.subscribe();
        let (open, limit, slots) = (Arc::clone(&self.open), self.limit, Arc::clone(&self.slots));
        Ok(async move {
            let mut turn = 0_usize;
            loop {
                let accepted = tokio::select! {
                    accepted = listener.accept() => accepted,
                    () = stop_requested(&mut stopped) => return,
                };
                match accepted {
                    Ok(socket) if open.load(Ordering::Relaxed) < limit => {
                        open.fetch_add(1, Ordering::Relaxed);
                        turn = (turn + 1) % lanes.len();
                        let (protocol, slot) = (protocol.clone(), slots.take());
                        let connection =
                            Accepted { socket, protocol, slot, router: router.clone() };
                        if lanes[turn].send(connection).await.is_err() {
                            return;
                        }
                    }
                    Ok(_) => tracing::warn!(limit, "too many client connections, refused one"),
                    Err(error) => {
                        tracing::warn!(%error, "failed to accept a client connection");
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                    }
                }
            }
        })
    }

    /// Closes all client connections. Requests in progress get up to `grace` to finish.
    pub(crate) async fn stop(self, grace: Duration) {
        self.stop.send_replace(true);
        drop(self.lanes);
        let threads = self.threads;
        let joined = tokio::task::spawn_blocking(move || {
            for thread in threads {
                drop(thread.join());
            }
        });
        if tokio::time::timeout(grace, joined).await.is_err() {
            tracing::warn!(
                "client connections were closed because they exceeded the shutdown \
                time limit"
            );
        }
    }
}

struct Serving {
    handle: Handle,
    limits: Limits,
    stopped: watch::Receiver<bool>,
    open: Arc<AtomicUsize>,
}

impl Serving {
    async fn run(self, mut connections: mpsc::Receiver<Accepted>) {
        // The task that batches requests runs until the runtime ends, because the last requests
        // before a shutdown still need it.
        drop(tokio::spawn(self.handle.batcher()));
        let mut served = JoinSet::new();
        let mut stopped = self.stopped.clone();
        loop {
            tokio::select! {
                connection = connections.recv() => match connection {
                    Some(connection) => { served.spawn(self.serve(connection)); }
                    None => break,
                },
                Some(_) = served.join_next(), if !served.is_empty() => {}
                () = stop_requested(&mut stopped) => break,
            }
        }
        while served.join_next().await.is_some() {}
    }

    fn serve(&self, connection: Accepted) -> impl Future<Output = ()> + use<> {
        let Accepted { socket, protocol, slot, router } = connection;
        let front = Edges { router, limits: self.limits };
        let (handshake, stopped) = (self.limits.start_timeout, self.stopped.clone());
        let serving = Connection { front, handshake, slot, stopped };
        let open = Arc::clone(&self.open);
        async move {
            serving.over(socket, protocol).await;
            open.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Serves the client APIs of a member.
struct Edges {
    router: Router,
    limits: Limits,
}

impl Frontend for Edges {
    fn serve<S>(self, stream: S, client: Client, stopped: watch::Receiver<bool>) -> secure::Serving
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let router = self.router.for_client(client.remote).with_security(client.security);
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

/// Raises the limit of open files for this process to the maximum that the system allows.
pub(crate) fn raise_descriptor_limit() {
    let raised = getrlimit(Resource::RLIMIT_NOFILE)
        .and_then(|(_, hard)| setrlimit(Resource::RLIMIT_NOFILE, hard, hard));
    if let Err(error) = raised {
        tracing::warn!(%error, "failed to raise the limit of open files");
    }
}

/// Creates the slots that limit idle client connections. `connections_max` is the limit for all
/// client connections, of which at most half may be idle.
pub(crate) fn slots(connections_max: usize) -> Arc<ConnectionSlots> {
    ConnectionSlots::new(WAITING_MAX.min(connections_max / 2))
}

#[cfg(test)]
mod tests;
