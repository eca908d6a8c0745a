//! Binds the listen URLs.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::os::unix::net::UnixListener;

use config::EndpointUrl;
use config::bootstrap::{LOCALHOST, loopback};

use crate::error::StartError;
use crate::port_user::port_user;

/// Limit for connections that wait in the kernel to be accepted.
const BACKLOG: u32 = 1024;

/// A bound socket that is not registered with any async runtime yet.
pub(crate) enum Bound {
    Tcp(std::net::TcpListener),
    Unix(UnixListener),
}

/// Binds a socket to a listen URL.
pub(crate) fn bind(url: &EndpointUrl, reuses_port: bool) -> Result<Bound, StartError> {
    let network = if url.scheme().is_unix() { "unix" } else { "tcp" };
    let failed = |error, user| {
        let address = url.address().to_owned();
        StartError::Listen { network, address, error, user }
    };
    if url.scheme().is_unix() {
        let bound = bind_unix(url.socket_path()).map(Bound::Unix);
        return bound.map_err(|error| failed(error, String::new()));
    }
    let address = resolve(url).map_err(|error| failed(error, String::new()))?;
    bind_tcp(address, reuses_port).map(Bound::Tcp).map_err(|error| {
        let is_in_use = error.kind() == io::ErrorKind::AddrInUse;
        let user = if is_in_use { format!("; {}", port_user(address)) } else { String::new() };
        failed(error, user)
    })
}

fn resolve(url: &EndpointUrl) -> io::Result<SocketAddr> {
    let mut found: Vec<SocketAddr> = match (url.host(), url.port()).to_socket_addrs() {
        Ok(found) => found.collect(),
        Err(_) if url.host() == LOCALHOST => vec![loopback(url.port())],
        Err(error) => return Err(error),
    };
    found.sort_by_key(SocketAddr::is_ipv6);
    found.first().copied().ok_or_else(|| io::ErrorKind::AddrNotAvailable.into())
}

/// Sets `SO_REUSEADDR`, like Go: a restart need not wait until old connections have timed out,
/// while a second listener is still refused.
fn bind_tcp(address: SocketAddr, reuses_port: bool) -> io::Result<std::net::TcpListener> {
    let socket = if address.is_ipv4() {
        tokio::net::TcpSocket::new_v4()?
    } else {
        tokio::net::TcpSocket::new_v6()?
    };
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(reuses_port)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)?.into_std()
}

/// Replaces a socket file left by a process that has ended, but not one that is in use.
fn bind_unix(path: &str) -> io::Result<UnixListener> {
    match UnixListener::bind(path) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            if std::os::unix::net::UnixStream::connect(path).is_ok() {
                return Err(error);
            }
            std::fs::remove_file(path)?;
            UnixListener::bind(path)
        }
        bound => bound,
    }
}

impl Bound {
    /// Converts the bound socket to a listener for connections from peers.
    pub(crate) fn into_peer_listener(self) -> io::Result<transport::PeerListener> {
        Ok(match self {
            Self::Tcp(listener) => {
                listener.set_nonblocking(true)?;
                transport::PeerListener::Tcp(tokio::net::TcpListener::from_std(listener)?)
            }
            Self::Unix(listener) => {
                listener.set_nonblocking(true)?;
                transport::PeerListener::Unix(tokio::net::UnixListener::from_std(listener)?)
            }
        })
    }
}
