//! The socket of a client connection, as hyper and `h2` use it.
//!
//! Owns:       small writes, which are held back until a flush or a large write.
//! Uses:       `Input` for received data; `pings` and `refusals` for the frames of HTTP/2.
//! Never:      holds back more than [`HELD_MAX_BYTES`], or anything after a flush.
//! Invariants: bytes are sent in the order in which they were written.
//! Source:     docs/decisions/0041-http2-without-hyper.md.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{Activity, PREFACE, Pings};
use crate::Input;
use crate::disconnects::Disconnect;
use crate::refusals::note_http2_error;

/// How many bytes the server buffers from a client that sends ahead while its request is still
/// being served. A client that sends more is treated as disconnected: as long as unread data
/// remains, the server cannot see whether the client has closed the connection.
const AHEAD_MAX_BYTES: usize = 16 * 1024;
/// Maximum number of written bytes that are held back until a flush. A write that would exceed
/// this number is passed to the operating system at once, together with the bytes held back.
const HELD_MAX_BYTES: usize = 16 * 1024;

/// A connection after it has switched from HTTP to another protocol.
pub trait Duplex: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Duplex for Socket<S> {}

/// The function that serves a connection after it has switched protocols.
pub type Upgrade = Box<dyn FnOnce(Box<dyn Duplex>) -> BoxFuture<'static, ()> + Send>;

/// A socket shared by hyper and by code that checks whether the client is connected. Nobody ever
/// waits for the lock, because hyper and that code run in the same task.
pub(crate) struct Socket<S> {
    inner: Arc<Mutex<Buffered<S>>>,
}

impl<S> Clone for Socket<S> {
    fn clone(&self) -> Self {
        Self { inner: Arc::clone(&self.inner) }
    }
}

impl<S> Socket<S> {
    /// Creates a socket that receives through `input` and sends to `stream`. For an HTTP/2
    /// connection, `pings` checks the client's pings.
    pub(super) fn new(
        input: Input,
        pings: Option<Pings>,
        remote: Option<SocketAddr>,
        stream: S,
        activity: Arc<Activity>,
    ) -> Self {
        let (preface_left, held) = (PREFACE.len(), Vec::new());
        let buffered =
            Buffered { input, preface_left, pings, remote, activity, held, upgrade: None, stream };
        Self { inner: Arc::new(Mutex::new(buffered)) }
    }

    /// The client's address, if it has one.
    pub(super) fn remote(&self) -> Option<SocketAddr> {
        self.inner.lock().remote
    }

    /// When an HTTP/2 client first acknowledged the settings of the server.
    pub(super) fn acknowledged_at(&self) -> Option<Instant> {
        self.inner.lock().pings.as_ref()?.acknowledged_at
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Socket<S> {
    /// Returns a handle that tells whether the client is still connected.
    pub(crate) fn line(&self) -> ClientProbe {
        ClientProbe(Arc::clone(&self.inner) as Arc<dyn Client>)
    }
}

/// Tells whether the client of an HTTP/1.1 connection is still connected while hyper does not read.
#[derive(Clone)]
pub struct ClientProbe(Arc<dyn Client>);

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

trait Client: Send + Sync {
    fn upgrade(&self, upgrade: Upgrade);
    fn upgraded(self: Arc<Self>) -> Option<BoxFuture<'static, ()>>;
    fn poll_disconnected(&self, context: &mut Context<'_>) -> Poll<()>;
    fn poll_close(&self, context: &mut Context<'_>) -> Poll<()>;
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Client for Mutex<Buffered<S>> {
    fn upgrade(&self, upgrade: Upgrade) {
        let mut buffered = self.lock();
        buffered.input.stop_checking();
        buffered.upgrade = Some(upgrade);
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

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Socket<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.inner.lock().poll_read(context, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Socket<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.inner.lock().poll_write(context, buf)
    }

    /// hyper passes the head and the body of an HTTP/1 response separately.
    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let (mut socket, mut written) = (self.inner.lock(), 0);
        for slice in slices {
            // After the first slice, take only those that cannot block or fail.
            if written > 0 && socket.held.len() + slice.len() > HELD_MAX_BYTES {
                break;
            }
            let count = ready!(socket.poll_write(context, slice))?;
            written += count;
            if count < slice.len() {
                break;
            }
        }
        Poll::Ready(Ok(written))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner.lock().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner.lock().poll_shutdown(context)
    }

    /// Returns false, so that `h2` copies small frames into one buffer. This saves a system call
    /// per response.
    fn is_write_vectored(&self) -> bool {
        false
    }
}

/// A stream whose small writes are held back until a flush or a large write, because `h2` writes
/// the header and the payload of a large frame separately.
struct Buffered<S> {
    input: Input,
    /// Number of bytes still to come of the preface of an HTTP/2 connection.
    preface_left: usize,
    /// Checks the client's pings; `None` for an HTTP/1.1 connection.
    pings: Option<Pings>,
    remote: Option<SocketAddr>,
    activity: Arc<Activity>,
    held: Vec<u8>,
    upgrade: Option<Upgrade>,
    stream: S,
}

impl<S> Buffered<S> {
    fn received(&mut self, bytes: &[u8]) {
        if let Some(pings) = &mut self.pings {
            let preface = self.preface_left.min(bytes.len());
            self.preface_left -= preface;
            pings.received(&bytes[preface..], Instant::now);
        }
    }

    fn took(&mut self, bytes: &[u8]) {
        if let Some(pings) = &mut self.pings {
            pings.sent(bytes, |head| {
                if let Some(code) = head.error_code() {
                    note_http2_error(code, self.remote);
                }
            });
        }
    }
}

impl<S: AsyncWrite + Unpin> Buffered<S> {
    /// Returns whether the client has pinged too often and must be disconnected. If so, the client
    /// gets a GOAWAY frame, provided that the frame can be written at once.
    fn cut_off(&mut self, context: &mut Context<'_>) -> bool {
        let Some(pings) = self.pings.as_ref().filter(|pings| pings.are_too_many()) else {
            return false;
        };
        Disconnect::TooManyPings.log(self.remote);
        if let Some(goaway) = pings.goaway() {
            self.held.extend_from_slice(&goaway);
            let told = Pin::new(&mut self.stream).poll_write(context, &self.held);
            self.held.clear();
            drop(told);
        }
        true
    }

    fn poll_write(&mut self, context: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        if self.held.len() + buf.len() <= HELD_MAX_BYTES {
            self.held.extend_from_slice(buf);
            self.took(buf);
            return Poll::Ready(Ok(buf.len()));
        }
        loop {
            let held = self.held.len();
            let slices = [IoSlice::new(&self.held), IoSlice::new(buf)];
            let stream = Pin::new(&mut self.stream);
            let written = if held > 0 && stream.is_write_vectored() {
                ready!(stream.poll_write_vectored(context, &slices))?
            } else {
                let first = if held > 0 { &self.held } else { buf };
                ready!(stream.poll_write(context, first))?
            };
            self.activity.wrote(written);
            self.held.drain(..written.min(held));
            if written > held {
                self.took(&buf[..written - held]);
                return Poll::Ready(Ok(written - held));
            }
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
        }
    }

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.held.is_empty() {
            let written = ready!(Pin::new(&mut self.stream).poll_write(context, &self.held))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.activity.wrote(written);
            self.held.drain(..written);
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_flush(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl<S: AsyncRead + Unpin> Buffered<S> {
    fn poll_disconnected(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.input.poll_disconnected(&mut self.stream, context, AHEAD_MAX_BYTES)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Buffered<S> {
    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<()> {
        // If nothing can be written to the client, do not wait until it closes its side.
        if ready!(self.poll_shutdown(context)).is_err() {
            return Poll::Ready(());
        }
        self.input.poll_drained(&mut self.stream, context)
    }

    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.cut_off(context) {
            return Poll::Ready(Ok(()));
        }
        let before = buf.filled().len();
        ready!(self.input.poll_read(&mut self.stream, context, buf)).inspect_err(|error| {
            // The system reports a lost machine with the same kind, but with an error number.
            if error.kind() == io::ErrorKind::TimedOut && error.raw_os_error().is_none() {
                Disconnect::RequestTimeout.log(self.remote);
            }
        })?;
        self.received(&buf.filled()[before..]);
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

    use super::*;
    use crate::{ConnectionSlot, Limits, RequestHook};

    fn socket(first: &[u8]) -> (Socket<DuplexStream>, DuplexStream, RequestHook) {
        let (ours, theirs) = tokio::io::duplex(64 * 1024);
        let input = Input::http1(
            first.to_vec(),
            ConnectionSlot::unlimited(),
            Limits::default().start_timeout,
        );
        let request_hook = input.request_hook();
        (Socket::new(input, None, None, ours, Arc::default()), theirs, request_hook)
    }

    #[tokio::test]
    async fn writes_of_mixed_sizes_arrive_in_order() {
        for sizes in [&[9, 16_000, 9, 5000][..], &[4096, 4096, 4096, 4096, 1], &[5000], &[1, 2, 3]]
        {
            let (mut socket, mut theirs, _) = socket(b"");
            let (mut next, mut expected) = (0_u8, Vec::new());
            for size in sizes {
                let bytes: Vec<u8> = (0..*size)
                    .map(|_| {
                        next = next.wrapping_add(7);
                        next
                    })
                    .collect();
                socket.write_all(&bytes).await.unwrap();
                expected.extend_from_slice(&bytes);
            }
            socket.flush().await.unwrap();
            let mut got = vec![0; expected.len()];
            theirs.read_exact(&mut got).await.unwrap();
            assert!(got == expected, "{sizes:?}");
        }
    }

    #[tokio::test]
    async fn a_disconnect_is_noticed_and_received_data_is_kept() {
        let (mut socket, mut theirs, request_hook) = socket(b"GET / HTTP/1.1\r\n\r\n");
        let line = socket.line();
        let left =
            |context: &mut Context<'_>| Poll::Ready(line.poll_disconnected(context).is_ready());
        assert!(!std::future::poll_fn(left).await, "unread bytes");
        let mut bytes = [0; 100];
        assert_eq!(socket.read(&mut bytes).await.unwrap(), 18);
        let mut request = http::Request::new(http_body_util::Empty::<bytes::Bytes>::new());
        request_hook.receive(&mut request);
        theirs.write_all(b"GET /next").await.unwrap();
        assert!(!std::future::poll_fn(left).await, "it speaks");
        theirs.write_all(b" HTTP/1.1\r\n\r\n").await.unwrap();
        assert!(!std::future::poll_fn(left).await, "still connected");
        drop(theirs);
        std::future::poll_fn(|context| line.poll_disconnected(context)).await;
        let read = socket.read(&mut bytes).await.unwrap();
        assert_eq!(&bytes[..read], b"GET /next HTTP/1.1\r\n\r\n");
    }

    #[tokio::test]
    async fn a_client_that_fills_the_read_ahead_buffer_counts_as_disconnected() {
        let (socket, mut theirs, _) = socket(b"");
        theirs.write_all(&[b'x'; AHEAD_MAX_BYTES]).await.unwrap();
        let line = socket.line();
        std::future::poll_fn(|context| line.poll_disconnected(context)).await;
    }
}
