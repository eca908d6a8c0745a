//! Gives access to the socket of an HTTP/1.1 connection, bypassing hyper: to notice a disconnect,
//! to switch protocols, and to close the connection.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};

use super::{Socket, SocketState};

/// A connection after it has switched from HTTP to another protocol.
pub trait Duplex: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Duplex for Socket<S> {}

/// The function that serves a connection after it has switched protocols.
pub type Upgrade = Box<dyn FnOnce(Box<dyn Duplex>) -> BoxFuture<'static, ()> + Send>;

/// Tells whether the client of an HTTP/1.1 connection is still connected while hyper does not read.
#[derive(Clone)]
pub struct ClientProbe(Arc<dyn AnySocket>);

impl ClientProbe {
    /// Ready when the client has closed its sending side, even if some of its data is still unread.
    pub fn poll_disconnected(&self, context: &mut Context<'_>) -> Poll<()> {
        self.0.poll_disconnected(context)
    }

    /// Switches protocols. The caller must respond to the current request with status 101.
    pub fn upgrade(&self, upgrade: Upgrade) {
        self.0.upgrade(upgrade);
    }

    /// Returns the future that serves the connection after hyper, if it has switched protocols.
    pub(crate) fn upgraded(&self) -> Option<BoxFuture<'static, ()>> {
        Arc::clone(&self.0).upgraded()
    }

    /// Closes the connection after hyper has finished. If the client is still sending, this waits
    /// until the client has closed its sending side.
    pub(crate) async fn close(&self) {
        std::future::poll_fn(|context| self.0.poll_close(context)).await;
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Socket<S> {
    /// Returns a probe for this socket.
    pub(crate) fn probe(&self) -> ClientProbe {
        ClientProbe(Arc::clone(&self.inner) as Arc<dyn AnySocket>)
    }
}

/// Hides the type of the stream, so that handlers need not be generic over it.
trait AnySocket: Send + Sync {
    fn upgrade(&self, upgrade: Upgrade);
    fn upgraded(self: Arc<Self>) -> Option<BoxFuture<'static, ()>>;
    fn poll_disconnected(&self, context: &mut Context<'_>) -> Poll<()>;
    fn poll_close(&self, context: &mut Context<'_>) -> Poll<()>;
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> AnySocket for Mutex<SocketState<S>> {
    fn upgrade(&self, upgrade: Upgrade) {
        let mut state = self.lock();
        state.input.stop_checking();
        state.upgrade = Some(upgrade);
    }

    fn upgraded(self: Arc<Self>) -> Option<BoxFuture<'static, ()>> {
        let upgrade = self.lock().upgrade.take()?;
        Some(upgrade(Box::new(Socket { inner: self })))
    }

    fn poll_disconnected(&self, context: &mut Context<'_>) -> Poll<()> {
        self.lock().poll_disconnected(context)
    }

    fn poll_close(&self, context: &mut Context<'_>) -> Poll<()> {
        self.lock().poll_close(context)
    }
}
