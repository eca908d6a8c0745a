//! A slow network path to a simulated member.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::member::Member;

/// One chunk per delay makes 1 Mbit/s.
const CHUNK_BYTES: usize = 5000;
const DELAY: Duration = Duration::from_millis(40);

/// Carries 1 Mbit/s in each direction of each connection.
pub(crate) struct Link {
    pub(crate) url: String,
    pub(crate) member: Member,
    state: watch::Sender<State>,
    _task: JoinSet<()>,
}

#[derive(Default)]
struct State {
    carried_bytes: usize,
    is_cut: bool,
}

impl Link {
    pub(crate) fn to(member: Member) -> Self {
        let socket = TcpSocket::new_v4().expect("a socket");
        // As on a real path, bytes must not be acknowledged long before they are carried.
        socket.set_recv_buffer_size(16 << 10).expect("a small buffer");
        socket.bind(([127, 94, 1, 1], 0).into()).expect("an address of our own");
        let listener = socket.listen(16).expect("listen");
        let url = format!("http://{}", listener.local_addr().expect("it listens"));
        let target = member.url.replace("http://", "");
        let state = watch::Sender::default();
        let shared = state.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut directions = JoinSet::new();
            loop {
                let near = listener.accept().await.expect("a connection").0.into_split();
                let far = TcpStream::connect(&target).await.expect("the member").into_split();
                directions.spawn(carry(near.0, far.1, shared.clone()));
                directions.spawn(carry(far.0, near.1, shared.clone()));
            }
        });
        Self { url, member, state, _task: task }
    }

    /// Waits until the link has carried this many bytes in all.
    pub(crate) async fn carried(&self, bytes: usize) {
        drop(self.state.subscribe().wait_for(|state| state.carried_bytes >= bytes).await);
    }

    /// Stops carrying bytes, but leaves the connections open.
    pub(crate) fn cut(&self) {
        self.state.send_modify(|state| state.is_cut = true);
    }
}

async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, state: watch::Sender<State>) {
    let mut chunk = [0; CHUNK_BYTES];
    let mut pace = tokio::time::interval(DELAY);
    while let Ok(bytes @ 1..) = from.read(&mut chunk).await {
        pace.reset();
        pace.tick().await;
        drop(state.subscribe().wait_for(|state| !state.is_cut).await);
        if to.write_all(&chunk[..bytes]).await.is_err() {
            return;
        }
        state.send_modify(|state| state.carried_bytes += bytes);
    }
}
