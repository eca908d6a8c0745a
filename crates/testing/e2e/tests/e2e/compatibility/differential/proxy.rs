//! A proxy that changes one byte near a given text in the data that a server sends.
//!
//! The proxy searches each read from the server separately for the text, because small replies
//! arrive in one read. A change never alters the length of a reply.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use e2e::Addresses;
use parking_lot::Mutex;

/// Size of the read buffer, larger than any reply in the scenarios.
const READ_BYTES: usize = 1 << 16;

/// A change of one byte in the data that the server sends.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mutation {
    /// The name of the change in messages of the test.
    pub(super) name: &'static str,
    /// The proxy changes a byte near this text.
    pub(super) near: &'static [u8],
    /// The position of the changed byte relative to the start of the text.
    pub(super) at: isize,
    /// The bits of the byte that the proxy inverts.
    pub(super) bits: u8,
}

#[derive(Default)]
struct State {
    mutation: Mutex<Option<Mutation>>,
    hits: AtomicUsize,
    is_over: AtomicBool,
}

/// A proxy for one server, with its own address.
pub(super) struct Proxy {
    pub(super) address: SocketAddr,
    state: Arc<State>,
    _addresses: Addresses,
}

impl Proxy {
    /// Starts a proxy for `server`. It changes nothing until [`Proxy::mutate`] is called.
    pub(super) fn start(server: SocketAddr) -> Self {
        let addresses = Addresses::new();
        let address = SocketAddr::from((addresses.claim(), server.port()));
        let listener = TcpListener::bind(address).expect("listen");
        let state = Arc::new(State::default());
        let shared = Arc::clone(&state);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if shared.is_over.load(Ordering::Relaxed) {
                    return;
                }
                serve(client, server, &shared);
            }
        });
        Self { address, state, _addresses: addresses }
    }

    /// Sets the change that the proxy makes from now on. With `None`, it changes nothing.
    pub(super) fn mutate(&self, mutation: Option<Mutation>) {
        *self.state.mutation.lock() = mutation;
        self.state.hits.store(0, Ordering::Relaxed);
    }

    /// The number of changes made since [`Proxy::mutate`] was called.
    pub(super) fn hits(&self) -> usize {
        self.state.hits.load(Ordering::Relaxed)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.state.is_over.store(true, Ordering::Relaxed);
        // This connection wakes the thread that waits for connections. The thread then ends.
        let _ = TcpStream::connect(self.address);
    }
}

fn serve(client: TcpStream, server: SocketAddr, state: &Arc<State>) {
    let Ok(server) = TcpStream::connect(server) else { return };
    let (Ok(from_client), Ok(to_server)) = (client.try_clone(), server.try_clone()) else { return };
    thread::spawn(move || copy(from_client, to_server, |_| ()));
    let state = Arc::clone(state);
    thread::spawn(move || copy(server, client, |chunk| state.change(chunk)));
}

fn copy(mut from: TcpStream, mut to: TcpStream, change: impl Fn(&mut [u8])) {
    let mut buffer = vec![0; READ_BYTES];
    while let Ok(size @ 1..) = from.read(&mut buffer) {
        change(&mut buffer[..size]);
        if to.write_all(&buffer[..size]).is_err() {
            break;
        }
    }
    // Shutting down fails if the connection in this direction is already closed.
    let _ = to.shutdown(Shutdown::Write);
}

impl State {
    fn change(&self, chunk: &mut [u8]) {
        let Some(mutation) = *self.mutation.lock() else { return };
        let starts = 0..chunk.len();
        let found: Vec<usize> =
            starts.filter(|start| chunk[*start..].starts_with(mutation.near)).collect();
        for start in found {
            let byte = start.checked_add_signed(mutation.at).and_then(|at| chunk.get_mut(at));
            if let Some(byte) = byte {
                *byte ^= mutation.bits;
                self.hits.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
}
