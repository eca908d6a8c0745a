//! A TCP relay that emulates a distant, slow or pausing peer, on any kernel and without privileges.
//!
//! Owns:       a listener, and four threads per connection, which end with the connection.
//! Never:      uses Tokio's timers, which round up to a millisecond.
//! Invariants: each chunk is delayed from its own arrival, so delays do not add up under load.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::socket::{setsockopt, sockopt};

use crate::numbers::{count, float, per};

const CHUNK_MAX_BYTES: usize = 64 * 1024;
/// Limit for the delayed chunks in one direction; at the limit the relay stops reading.
const CHUNKS_MAX: usize = 256;
/// How far reading may run ahead of the rate, so that late wake-ups do not lower it.
const READ_AHEAD: Duration = Duration::from_millis(20);

/// The network path of each connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Link {
    /// Half of it is added each way.
    pub(super) round_trip: Duration,
    /// The limit for each direction, or 0 for none.
    pub(super) bytes_per_second: u64,
}

/// Accepts connections until it is dropped.
#[derive(Debug)]
pub(super) struct Relay {
    pub(super) address: SocketAddr,
    pause_end: Arc<OnceLock<Instant>>,
    is_dropped: Arc<AtomicBool>,
}

impl Relay {
    /// Forwards connections from `listen` to `target`.
    ///
    /// # Errors
    /// If `listen` cannot be bound.
    pub(super) fn start(listen: SocketAddr, target: SocketAddr, link: Link) -> io::Result<Self> {
        let listener = TcpListener::bind(listen)?;
        let relay = Self {
            address: listener.local_addr()?,
            pause_end: Arc::default(),
            is_dropped: Arc::default(),
        };
        let pause_end = Arc::clone(&relay.pause_end);
        let is_dropped = Arc::clone(&relay.is_dropped);
        thread::spawn(move || {
            let clients = listener.incoming().take_while(|_| !is_dropped.load(Ordering::SeqCst));
            for client in clients.flatten() {
                // If the target is not listening yet, the client sees its connection close.
                let _ = connect(client, target, link, Arc::clone(&pause_end));
            }
        });
        Ok(relay)
    }

    /// Stops reading from the target until `end`. Only the first call has an effect.
    pub(super) fn pause_until(&self, end: Instant) {
        self.pause_end.get_or_init(|| end);
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.is_dropped.store(true, Ordering::SeqCst);
        // The connection wakes the thread that waits in `accept`.
        let _ = TcpStream::connect(self.address);
    }
}

fn connect(
    client: TcpStream,
    target: SocketAddr,
    link: Link,
    pause_end: Arc<OnceLock<Instant>>,
) -> io::Result<()> {
    let server = TcpStream::connect(target)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    // The kernel would grow this buffer to many megabytes, and so hide a slow reader.
    setsockopt(&server, sockopt::RcvBuf, &(2 * CHUNK_MAX_BYTES))?;
    forward(client.try_clone()?, server.try_clone()?, link, Arc::default());
    forward(server, client, link, pause_end);
    Ok(())
}

fn forward(mut from: TcpStream, mut to: TcpStream, link: Link, pause_end: Arc<OnceLock<Instant>>) {
    let (queue, chunks) = mpsc::sync_channel(CHUNKS_MAX);
    thread::spawn(move || {
        let mut buffer = vec![0; CHUNK_MAX_BYTES];
        let mut sent = Instant::now();
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            let now = Instant::now();
            sent = sent.max(now).max(*pause_end.get().unwrap_or(&now));
            sent += Duration::from_secs_f64(per(float(count(length)), link.bytes_per_second));
            if queue.send((sent + link.round_trip / 2, buffer[..length].to_vec())).is_err() {
                break;
            }
            thread::sleep(sent.saturating_duration_since(now + READ_AHEAD));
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
    fn the_relay_delays_traffic_by_its_latency_bandwidth_limit_and_pause() {
        let delay = Duration::from_millis(100);
        assert!(echo(Link { round_trip: delay, ..Link::default() }, Duration::ZERO) >= delay);
        assert!(echo(Link { bytes_per_second: 80, ..Link::default() }, Duration::ZERO) >= delay);
        assert!(echo(Link::default(), delay) >= delay);
    }

    fn echo(link: Link, pause: Duration) -> Duration {
        let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
        let server = TcpListener::bind(any_port).unwrap();
        let relay = Relay::start(any_port, server.local_addr().unwrap(), link).unwrap();
        let mut client = TcpStream::connect(relay.address).unwrap();
        let (accepted, _) = server.accept().unwrap();
        let sent = Instant::now();
        relay.pause_until(sent + pause);
        client.write_all(b"ping").unwrap();
        client.shutdown(Shutdown::Write).unwrap();
        io::copy(&mut &accepted, &mut &accepted).unwrap();
        drop(accepted);
        assert_eq!(io::read_to_string(client).unwrap(), "ping");
        sent.elapsed()
    }
}
