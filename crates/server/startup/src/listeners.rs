//! Binds the listen URLs.

use std::io;
use std::net::SocketAddr;
use std::os::unix::net::UnixListener;

use config::{Config, EndpointUrl};
use gonet::ListenOptions;

use crate::error::StartError;

/// A bound socket that is not registered with any async runtime yet.
pub(crate) enum Bound {
    Tcp(std::net::TcpListener),
    Unix(UnixListener),
}

/// Binds a socket to a listen URL.
pub(crate) fn bind(url: &EndpointUrl, config: &Config) -> Result<Bound, StartError> {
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
    let keeps_to_family = shares_port(address, config);
    let options = ListenOptions { reuses_port: config.flags.socket_reuse_port, keeps_to_family };
    gonet::listen(address, options).map(Bound::Tcp).map_err(|error| {
        // If the port is taken, tell the operator which process has it.
        let is_in_use = error.kind() == io::ErrorKind::AddrInUse;
        let user = if is_in_use {
            format!("; {}", platform::port_user(address, platform::Transport::Tcp))
        } else {
            String::new()
        };
        failed(error, user)
    })
}

/// Returns the address on which the listener for a TCP URL is bound.
pub(crate) fn resolve(url: &EndpointUrl) -> io::Result<SocketAddr> {
    let found = gonet::Address::new(url.host(), url.port()).resolve_blocking()?;
    gonet::preferred(&found).ok_or_else(|| io::ErrorKind::AddrNotAvailable.into())
}

/// Whether another listen URL has the same port in the other family, as in
/// `http://0.0.0.0:2379,http://[::1]:2379`.
fn shares_port(address: SocketAddr, config: &Config) -> bool {
    let urls = config.listen_urls().into_iter().flat_map(|(_, urls)| urls);
    urls.filter(|url| url.port() != 0 && url.port() == address.port())
        .any(|url| resolve(url).is_ok_and(|other| other.is_ipv4() != address.is_ipv4()))
}

/// Binds a unix socket. Replaces a socket file that an exited process has left, but not one that is
/// in use.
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
    /// Returns a second descriptor for the same socket.
    pub(crate) fn try_clone(&self) -> io::Result<Self> {
        match self {
            Self::Tcp(listener) => listener.try_clone().map(Self::Tcp),
            Self::Unix(listener) => listener.try_clone().map(Self::Unix),
        }
    }

    /// Converts the bound socket to a listener for connections from peers.
    pub(crate) fn into_peer_listener(self) -> io::Result<peers::PeerListener> {
        Ok(match self {
            Self::Tcp(listener) => {
                listener.set_nonblocking(true)?;
                peers::PeerListener::Tcp(tokio::net::TcpListener::from_std(listener)?)
            }
            Self::Unix(listener) => {
                listener.set_nonblocking(true)?;
                peers::PeerListener::Unix(tokio::net::UnixListener::from_std(listener)?)
            }
        })
    }
}
