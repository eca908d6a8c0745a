//! The socket of a client connection, as hyper and `h2` use it.
//!
//! Owns:       the stream; the order in which its reading side, its writing side and the check of
//!             pings see the bytes.
//! Uses:       `Input` for received data, `output` for sent data; `pings` and `refusals` for the
//!             frames of HTTP/2.
//! Source:     docs/decisions/0041-http2-without-hyper.md.

mod output;
mod probe;

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use self::output::Output;
use super::{Activity, PREFACE, Pings};
use crate::Input;
use crate::disconnects::Disconnect;
use crate::refusals::note_http2_error;

pub use self::probe::{ClientProbe, Duplex, Upgrade};

/// How many bytes the server buffers from a client that sends ahead while its request is still
/// being served. A client that sends more is treated as disconnected: as long as unread data
/// remains, the server cannot see whether the client has closed the connection.
const AHEAD_MAX_BYTES: usize = 16 * 1024;

/// A handle to a socket that hyper or `h2` shares with the server's own code. Nobody ever waits for
/// the lock, because all handles are used in the same task.
pub(crate) struct Socket<S> {
    inner: Arc<Mutex<SocketState<S>>>,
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
        let state = SocketState {
            input,
            preface_left: PREFACE.len(),
            pings,
            remote,
            output: Output::new(activity),
            upgrade: None,
            stream,
        };
        Self { inner: Arc::new(Mutex::new(state)) }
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
        let mut socket = self.inner.lock();
        let mut written = 0;
        for slice in slices {
            // Returning `Pending` or an error would hide the bytes that were already taken. So
            // after the first slice, take only slices that cannot block or fail.
            if written > 0 && !socket.output.can_hold(slice) {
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

/// What the handles of a [`Socket`] share.
struct SocketState<S> {
    input: Input,
    /// Number of bytes still to come of the preface of an HTTP/2 connection.
    preface_left: usize,
    /// Checks the client's pings; `None` for an HTTP/1.1 connection.
    pings: Option<Pings>,
    remote: Option<SocketAddr>,
    output: Output,
    /// Serves the connection after hyper, if a handler has switched protocols.
    upgrade: Option<Upgrade>,
    stream: S,
}

impl<S: AsyncRead + AsyncWrite + Unpin> SocketState<S> {
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // `h2` has no limit for pings. To make `h2` close the connection, report the end of the
        // stream.
        if let Some(pings) = &self.pings
            && pings.are_too_many()
        {
            Disconnect::TooManyPings.log(self.remote);
            if let Some(goaway) = pings.goaway() {
                self.output.try_write_last(&mut self.stream, context, &goaway);
            }
            return Poll::Ready(Ok(()));
        }

        let before = buf.filled().len();
        if let Err(error) = ready!(self.input.poll_read(&mut self.stream, context, buf)) {
            // The operating system also reports `TimedOut` when the client's machine is
            // unreachable, but that error has an error number.
            if error.kind() == io::ErrorKind::TimedOut && error.raw_os_error().is_none() {
                Disconnect::RequestTimeout.log(self.remote);
            }
            return Poll::Ready(Err(error));
        }

        self.inspect_received(&buf.filled()[before..]);
        Poll::Ready(Ok(()))
    }

    /// Shows the frames from an HTTP/2 client to the check of pings.
    fn inspect_received(&mut self, bytes: &[u8]) {
        let Some(pings) = &mut self.pings else { return };

        // The preface is not a frame.
        let preface = self.preface_left.min(bytes.len());
        self.preface_left -= preface;
        pings.received(&bytes[preface..], Instant::now);
    }

    fn poll_disconnected(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.input.poll_disconnected(&mut self.stream, context, AHEAD_MAX_BYTES)
    }

    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<()> {
        // If nothing can be written to the client, do not wait until it closes its side.
        if ready!(self.poll_shutdown(context)).is_err() {
            return Poll::Ready(());
        }
        self.input.poll_drained(&mut self.stream, context)
    }
}

impl<S: AsyncWrite + Unpin> SocketState<S> {
    fn poll_write(&mut self, context: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let count = ready!(self.output.poll_write(&mut self.stream, context, buf))?;
        self.inspect_sent(&buf[..count]);
        Poll::Ready(Ok(count))
    }

    /// Shows the frames for an HTTP/2 client to the check of pings, and counts the refusals among
    /// them.
    fn inspect_sent(&mut self, bytes: &[u8]) {
        let Some(pings) = &mut self.pings else { return };
        pings.sent(bytes, |head| {
            if let Some(code) = head.error_code() {
                note_http2_error(code, self.remote);
            }
        });
    }

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.output.poll_flush(&mut self.stream, context)
    }

    fn poll_shutdown(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_flush(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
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
        let line = socket.probe();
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
        let line = socket.probe();
        std::future::poll_fn(|context| line.poll_disconnected(context)).await;
    }
}
