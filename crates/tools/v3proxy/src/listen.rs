//! Accepts connections until a signal ends the process.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gonet::{Address, ListenOptions};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Semaphore;

use crate::StartError;

/// Further clients of a listener wait until a connection closes.
const CONNECTIONS_MAX: usize = 65_536;
/// Backoff after a failure to accept, which usually means that no file descriptor is left.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// Idle time after which the system checks that the other machine still exists.
const KEEPALIVE: Duration = Duration::from_secs(30);

/// Runs `work` on [`platform::cores`] threads, with as many file descriptors as the system allows.
pub(crate) fn run(work: impl Future<Output = Result<(), StartError>>) -> Result<(), StartError> {
    if let Err(error) = platform::raise_open_files_limit() {
        tracing::warn!(%error, "failed to raise the open file limit");
    }
    let runtime =
        Builder::new_multi_thread().worker_threads(platform::cores()).enable_all().build();
    let runtime = runtime.map_err(StartError::Process)?;
    let outcome = runtime.block_on(work);
    // An unresponsive name server must not delay shutdown.
    runtime.shutdown_background();
    outcome
}

/// Catches SIGINT and SIGTERM from now on. The future ends when one has arrived.
pub(crate) fn stop_signal() -> Result<impl Future<Output = ()>, StartError> {
    let mut interrupt = signal(SignalKind::interrupt()).map_err(StartError::Process)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(StartError::Process)?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}

/// Listens on `host:port`. Without a host, listens on all addresses.
pub(crate) async fn bind(address: &str) -> Result<TcpListener, StartError> {
    let bound = async {
        let found = Address::parse(address)?.resolve().await?;
        let chosen = gonet::preferred(&found).ok_or(io::ErrorKind::AddrNotAvailable)?;
        TcpListener::from_std(gonet::listen(chosen, ListenOptions::default())?)
    };
    bound.await.map_err(|error| StartError::Listen(address.to_owned(), error))
}

/// Serves each connection in a task of its own.
pub(crate) async fn accept<F>(listener: TcpListener, serve: impl Fn(TcpStream, SocketAddr) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let place = Arc::clone(&places).acquire_owned().await;
        match listener.accept().await {
            Ok((stream, remote)) => {
                tune(&stream);
                let served = serve(stream, gonet::canonical(remote));
                tokio::spawn(async move {
                    served.await;
                    drop(place);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

/// Sets the options of a socket. That fails only if it is broken, which the next read reports.
pub(crate) fn tune(stream: &TcpStream) {
    let _ = stream.set_nodelay(true);
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE);
    let _ = SockRef::from(stream).set_tcp_keepalive(&keepalive);
}
