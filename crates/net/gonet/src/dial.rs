//! Opens TCP connections, to whichever address of a name answers first (RFC 8305).

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};

use crate::address::Address;
use crate::names::LookupError;

/// How long an address is tried alone before the next one is tried in parallel.
const HEAD_START: Duration = Duration::from_millis(300);
/// Maximum number of parallel attempts for one connection. Further addresses wait.
const ATTEMPTS_MAX: usize = 8;

/// The settings for opening connections.
#[derive(Clone, Copy, Debug, Default)]
pub struct Dialer {
    /// Timeout for the lookup, and again for each address; `None` leaves it to the system.
    pub timeout: Option<Duration>,
    /// The address to connect from; `None` leaves it to the system.
    pub local: Option<IpAddr>,
}

/// Why no connection was opened.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// The name has no address that can be used.
    #[error(transparent)]
    Lookup(#[from] LookupError),
    /// All addresses failed.
    #[error("dial tcp {address}: {error}")]
    Connect {
        /// The address that was tried first.
        address: SocketAddr,
        /// Why it failed.
        error: io::Error,
    },
}

impl From<DialError> for io::Error {
    fn from(error: DialError) -> Self {
        match error {
            DialError::Lookup(error) => error.into(),
            DialError::Connect { error, .. } => error,
        }
    }
}

impl Dialer {
    /// Connects to `to`.
    ///
    /// # Errors
    /// The name is unknown, or none of its addresses can be reached in time.
    pub async fn connect(self, to: &Address) -> Result<TcpStream, DialError> {
        let late = || Err(LookupError::new(&to.host, "i/o timeout"));
        let mut found = self.in_time(to.resolve()).await.unwrap_or_else(late)?;
        // A server that was told to listen on `[::]` may have only IPv4.
        if matches!(found[..], [only] if only.ip() == Ipv6Addr::UNSPECIFIED) {
            found.push((Ipv4Addr::UNSPECIFIED, to.port).into());
        }
        found.retain(|it| self.local.is_none_or(|local| local.is_ipv4() == it.is_ipv4()));
        let unfit =
            || LookupError::new(&to.host, "no address in the same IP family as the local address");
        self.race(&alternating(found))
            .await
            .map_err(|error| error.unwrap_or_else(|| unfit().into()))
    }

    /// Returns the first connection, or else the error of the first address if there is one.
    async fn race(self, addresses: &[SocketAddr]) -> Result<TcpStream, Option<DialError>> {
        let (mut waiting, mut attempts) = (addresses.iter().copied(), FuturesUnordered::new());
        let mut failure = None;
        loop {
            if let Some(address) = waiting.next() {
                attempts.push(async move { (address, self.attempt(address).await) });
            }
            let has_next = waiting.len() > 0 && attempts.len() < ATTEMPTS_MAX;
            tokio::select! {
                ended = attempts.next() => match ended {
                    Some((_, Ok(stream))) => return Ok(stream),
                    Some((address, Err(error))) if Some(&address) == addresses.first() => {
                        failure = Some(DialError::Connect { address, error });
                    }
                    Some(_) => {}
                    None => return Err(failure),
                },
                () = sleep(HEAD_START), if has_next => {}
            }
        }
    }

    async fn attempt(self, address: SocketAddr) -> io::Result<TcpStream> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        if let Some(local) = self.local {
            socket.bind((local, 0).into())?;
        }
        let stream = self.in_time(socket.connect(address)).await.ok_or(ErrorKind::TimedOut)??;
        // If nobody listens on a local port, the system may pick it as the source, and the socket
        // connects to itself.
        if stream.local_addr()? == address {
            return Err(ErrorKind::ConnectionRefused.into());
        }
        Ok(stream)
    }

    async fn in_time<T>(self, work: impl Future<Output = T>) -> Option<T> {
        match self.timeout {
            Some(limit) => timeout(limit, work).await.ok(),
            None => Some(work.await),
        }
    }
}

/// Interleaves the address families, because often a whole family is unreachable.
fn alternating(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let is_first_ipv4 = addresses.first().is_some_and(SocketAddr::is_ipv4);
    let (first, second): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|it| it.is_ipv4() == is_first_ipv4);
    let turns = 0..first.len().max(second.len());
    turns.flat_map(|turn| [first.get(turn), second.get(turn)]).flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    use socket2::{Domain, Socket, Type};

    use super::*;

    /// Returns a socket on a loopback port of its own, which refuses connections until it listens.
    fn bound() -> (Socket, SocketAddr) {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).unwrap();
        let address = socket.local_addr().unwrap().as_socket().unwrap();
        (socket, address)
    }

    #[tokio::test]
    async fn dialing_skips_addresses_that_hang_or_refuse_the_connection() {
        let [(full, silent), (_closed, refusing), (open, good)] = [(); 3].map(|()| bound());
        // Linux ignores connection attempts while a listener's backlog is full.
        full.listen(0).unwrap();
        let _queued = TcpStream::connect(silent).await.unwrap();
        open.listen(1).unwrap();
        let stream = Dialer::default().race(&[silent, refusing, good]).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), good);
        let hasty = Dialer { timeout: Some(HEAD_START * 2), local: None };
        let error = hasty.race(&[silent, refusing]).await.unwrap_err().unwrap();
        assert_eq!(error.to_string(), format!("dial tcp {silent}: timed out"));
    }

    #[test]
    fn ipv6_and_ipv4_addresses_alternate() {
        let parse = |text: &str| text.split(' ').map(|it| it.parse().unwrap()).collect::<Vec<_>>();
        let ordered = alternating(parse("[::1]:1 [::2]:1 [::3]:1 10.0.0.1:1 10.0.0.2:1"));
        assert_eq!(ordered, parse("[::1]:1 10.0.0.1:1 [::2]:1 10.0.0.2:1 [::3]:1"));
    }
}
