//! Copies the bytes of two TCP connections to each other.

use std::io::{self, ErrorKind};
use std::os::fd::AsFd as _;
use std::time::Duration;

use parking_lot::Mutex;
use platform::Conduit;
use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// Maximum number of unused conduits that are kept for reuse.
const IDLE_CONDUITS_MAX: usize = 16;
/// Backoff while no file descriptor is left for a conduit.
const BACKOFF: Duration = Duration::from_millis(10);

/// Relays any number of connections. Most are idle, so each borrows a conduit only while it has
/// bytes on their way.
pub(crate) struct Relay {
    idle: Mutex<Vec<Conduit>>,
}

impl Relay {
    /// Creates a relay with one conduit, so that it still works when connections have taken all
    /// file descriptors.
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self { idle: Mutex::new(vec![Conduit::new()?]) })
    }

    /// Returns when both sides have closed their connections, or one has failed.
    pub(crate) async fn join(&self, one: &TcpStream, other: &TcpStream) -> io::Result<()> {
        tokio::try_join!(self.forward(one, other), self.forward(other, one)).map(drop)
    }

    async fn forward(&self, from: &TcpStream, to: &TcpStream) -> io::Result<()> {
        loop {
            // `readable` never yields while data keeps coming, which would starve other tasks.
            tokio::task::coop::consume_budget().await;
            from.readable().await?;

            let mut conduit = self.borrow().await;
            let filled = from.try_io(Interest::READABLE, || conduit.fill(from.as_fd()));

            // If sending fails, `?` drops the conduit. It must not be reused, because another
            // connection would get the bytes that are left in it.
            let mut unsent = filled.as_ref().copied().unwrap_or(0);
            while unsent > 0 {
                unsent -= to.async_io(Interest::WRITABLE, || conduit.drain(to.as_fd())).await?;
            }
            self.give_back(conduit);

            match filled {
                Ok(0) => return SockRef::from(to).shutdown(std::net::Shutdown::Write),
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
    }

    async fn borrow(&self) -> Conduit {
        loop {
            let idle = self.idle.lock().pop();
            match idle.map_or_else(Conduit::new, Ok) {
                Ok(conduit) => return conduit,
                Err(_) => tokio::time::sleep(BACKOFF).await,
            }
        }
    }

    fn give_back(&self, conduit: Conduit) {
        let mut idle = self.idle.lock();
        if idle.len() < IDLE_CONDUITS_MAX {
            idle.push(conduit);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    async fn connection() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (near, listener.accept().await.unwrap().0)
    }

    /// Sends `request` through the relay, and closes that direction. The other side then echoes it.
    async fn echo(relay: &Relay, request: &[u8]) -> Vec<u8> {
        let (mut client, front) = connection().await;
        let (back, mut server) = connection().await;
        let ask = async {
            client.write_all(request).await?;
            client.shutdown().await?;
            let mut response = Vec::new();
            client.read_to_end(&mut response).await.map(|_| response)
        };
        let serve = async {
            let mut received = Vec::new();
            server.read_to_end(&mut received).await?;
            server.write_all(&received).await?;
            server.shutdown().await
        };
        tokio::try_join!(ask, serve, relay.join(&front, &back)).unwrap().0
    }

    #[tokio::test]
    async fn each_direction_is_relayed_whole_and_ends_by_itself() {
        let relay = Relay::new().unwrap();
        let large = Vec::from_iter((0..3_000_000_u32).flat_map(u32::to_le_bytes));
        let (first, second, third) =
            tokio::join!(echo(&relay, &large), echo(&relay, b"small"), echo(&relay, b""));
        assert!(first == large && second == b"small" && third.is_empty());
    }

    #[tokio::test]
    async fn the_unsent_bytes_of_a_failed_connection_reach_no_other() {
        let relay = Relay::new().unwrap();
        let (mut client, front) = connection().await;
        let (mut back, _server) = connection().await;
        back.shutdown().await.unwrap();
        client.write_all(b"secret").await.unwrap();

        assert!(relay.join(&front, &back).await.is_err());
        assert_eq!(echo(&relay, b"other").await, b"other");
    }
}
