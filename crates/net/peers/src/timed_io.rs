//! A connection that returns an error when a write, or optionally a read, is blocked for too long.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

/// A byte stream with a time limit for each direction.
pub struct TimedIo<T> {
    inner: T,
    reads: TimeLimit,
    writes: TimeLimit,
}

impl<T> TimedIo<T> {
    /// Creates a stream that limits only the time of writes. The code that reads has its own time
    /// limits.
    pub(crate) fn new(inner: T, stall: Duration) -> Self {
        Self::with_limits(inner, None, Some(stall))
    }

    /// Sets the limits for both directions; `None` means no limit.
    pub fn with_limits(inner: T, read: Option<Duration>, write: Option<Duration>) -> Self {
        Self { inner, reads: TimeLimit::new(read), writes: TimeLimit::new(write) }
    }

    pub(crate) fn into_inner(self) -> T {
        self.inner
    }
}

/// The time limit of one direction.
struct TimeLimit {
    limit: Option<Duration>,
    /// Set while a call is blocked.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl TimeLimit {
    fn new(limit: Option<Duration>) -> Self {
        Self { limit, deadline: None }
    }

    /// Returns the `result` of an I/O call, or a timeout error if calls have been blocked for the
    /// whole limit.
    fn watch<R>(
        &mut self,
        cx: &mut Context<'_>,
        result: Poll<io::Result<R>>,
    ) -> Poll<io::Result<R>> {
        let Some(limit) = self.limit else { return result };
        if result.is_ready() {
            self.deadline = None;
            return result;
        }

        // The time counts from the first blocked call, so a later call keeps the deadline.
        let deadline = self.deadline.get_or_insert_with(|| Box::pin(tokio::time::sleep(limit)));
        match deadline.as_mut().poll(cx) {
            Poll::Ready(()) => Poll::Ready(Err(io::ErrorKind::TimedOut.into())),
            Poll::Pending => Poll::Pending,
        }
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for TimedIo<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.inner).poll_read(cx, buf);
        self.reads.watch(cx, result)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for TimedIo<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.inner).poll_write(cx, buf);
        self.writes.watch(cx, result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.inner).poll_write_vectored(cx, bufs);
        self.writes.watch(cx, result)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.inner).poll_flush(cx);
        self.writes.watch(cx, result)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.inner).poll_shutdown(cx);
        self.writes.watch(cx, result)
    }
}
