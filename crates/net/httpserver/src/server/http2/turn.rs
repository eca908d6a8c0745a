//! Limits how much is read from an HTTP/2 connection before its calls run, and keeps the
//! responses of one turn together.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

/// Number of bytes that the server reads from a connection before it pauses, so that
/// the connection's calls can run. A frame with a message has at least ten bytes, so at most a few
/// thousand frames wait in `h2`.
pub(super) const TURN_BYTES: usize = 64 << 10;

/// Counts the bytes that a connection has read and written since its task last started to run. This
/// period is called a turn.
#[derive(Debug)]
pub(super) struct Turn {
    read_bytes: AtomicUsize,
    written_bytes: AtomicUsize,
    origin: Instant,
    /// Time from `origin` until data last arrived from the client, in nanoseconds.
    last_received_ns: AtomicU64,
}

impl Default for Turn {
    fn default() -> Self {
        Self {
            read_bytes: AtomicUsize::new(0),
            written_bytes: AtomicUsize::new(0),
            origin: Instant::now(),
            last_received_ns: AtomicU64::new(0),
        }
    }
}

impl Turn {
    /// Starts a new turn. Must be called each time the task of the connection runs.
    pub(super) fn begin(&self) {
        self.read_bytes.store(0, Ordering::Relaxed);
        self.written_bytes.store(0, Ordering::Relaxed);
    }

    /// Whether the turn has moved so much data that it took as long as many small requests.
    pub(super) fn is_long(&self) -> bool {
        self.read_bytes() + self.written_bytes.load(Ordering::Relaxed) >= TURN_BYTES
    }

    pub(super) fn read_bytes(&self) -> usize {
        self.read_bytes.load(Ordering::Relaxed)
    }

    /// The time at which data last arrived from the client.
    pub(super) fn last_received(&self) -> Instant {
        self.origin + Duration::from_nanos(self.last_received_ns.load(Ordering::Relaxed))
    }

    fn count_read(&self, bytes: usize) {
        self.read_bytes.fetch_add(bytes, Ordering::Relaxed);
        let last_received_ns = u64::try_from(self.origin.elapsed().as_nanos()).unwrap_or(u64::MAX);
        self.last_received_ns.store(last_received_ns, Ordering::Relaxed);
    }

    fn count_written(&self, bytes: usize) {
        self.written_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn is_over(&self) -> bool {
        self.read_bytes() >= TURN_BYTES
    }
}

/// A socket that stops reading when [`TURN_BYTES`] have been read in one turn. It ignores
/// flushes: `h2` asks for one after each large frame, which would send the trailers of a response in
/// a packet of their own. The connection flushes at the end of its turn.
pub(super) struct TurnSocket<S> {
    socket: S,
    turn: Arc<Turn>,
}

impl<S> TurnSocket<S> {
    pub(super) fn new(socket: S, turn: Arc<Turn>) -> Self {
        Self { socket, turn }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for TurnSocket<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.turn.is_over() {
            // This runs the connection's task again, after all tasks that are ready to run.
            context.waker().wake_by_ref();
            return Poll::Pending;
        }

        let before = buf.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(context, buf))?;
        self.turn.count_read(buf.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for TurnSocket<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.socket).poll_write(context, buf))?;
        self.turn.count_written(written);
        Poll::Ready(Ok(written))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.socket).poll_write_vectored(context, bufs))?;
        self.turn.count_written(written);
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
