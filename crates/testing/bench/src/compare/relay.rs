//! A TCP relay that emulates network latency, on any kernel and without privileges.
//!
//! Owns:       a listener, and four threads per connection, which end with the connection.
//! Never:      uses Tokio's timers, which round up to a millisecond.
//! Invariants: each chunk is delayed from its own arrival, so delays do not add up under load.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

const CHUNK_MAX_BYTES: usize = 64 * 1024;
/// Limit for the delayed chunks in one direction; at the limit the relay stops reading.
const CHUNKS_MAX: usize = 256;

/// Accepts connections until it is dropped.
#[derive(Debug)]
pub(super) struct Relay {
    address: SocketAddr,
    is_dropped: Arc<AtomicBool>,
}

impl Relay {
    /// Forwards connections from `listen` to `target`, adding half of `round_trip` each way.
    ///
    /// # Errors
    /// If `listen` cannot be bound.
    pub(super) fn start(
        listen: SocketAddr,
        target: SocketAddr,
        round_trip: Duration,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(listen)?;
        let relay = Self { address: listener.local_addr()?, is_dropped: Arc::default() };
        let is_dropped = Arc::clone(&relay.is_dropped);
        thread::spawn(move || {
            let clients = listener.incoming().take_while(|_| !is_dropped.load(Ordering::SeqCst));
            for client in clients.flatten() {
                // If the target is not listening yet, the client sees its connection close.
                let _ = connect(client, target, round_trip / 2);
            }
        });
        Ok(relay)
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.is_dropped.store(true, Ordering::SeqCst);
        // The connection wakes the thread that waits in `accept`.
        let _ = TcpStream::connect(self.address);
    }
}

fn connect(client: TcpStream, target: SocketAddr, delay: Duration) -> io::Result<()> {
    let server = TcpStream::connect(target)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    forward(client.try_clone()?, server.try_clone()?, delay);
    forward(server, client, delay);
    Ok(())
}

fn forward(mut from: TcpStream, mut to: TcpStream, delay: Duration) {
    let (queue, chunks) = mpsc::sync_channel(CHUNKS_MAX);
    thread::spawn(move || {
        let mut buffer = vec![0; CHUNK_MAX_BYTES];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            if queue.send((Instant::now() + delay, buffer[..length].to_vec())).is_err() {
                break;
            }
        }
    });
    thread::spawn(move || {
        for (due, chunk) in chunks {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&chunk).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Write);
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_echo_takes_the_round_trip() {
        let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
        let server = TcpListener::bind(any_port).unwrap();
        let round_trip = Duration::from_millis(100);
        let relay = Relay::start(any_port, server.local_addr().unwrap(), round_trip).unwrap();
        let mut client = TcpStream::connect(relay.address).unwrap();
        let (accepted, _) = server.accept().unwrap();
        let sent = Instant::now();
        client.write_all(b"ping").unwrap();
        client.shutdown(Shutdown::Write).unwrap();
        io::copy(&mut &accepted, &mut &accepted).unwrap();
        drop(accepted);
        assert_eq!(io::read_to_string(client).unwrap(), "ping");
        assert!(sent.elapsed() >= round_trip);
    }
}
