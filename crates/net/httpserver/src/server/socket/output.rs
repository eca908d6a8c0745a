//! The writing side of a connection. hyper and `h2` write a response in several parts, such as the
//! header and the payload of a large frame. Each part would cost a system call, so small writes are
//! held back until a flush or a large write.
//!
//! Owns:       the bytes that are held back.
//! Never:      holds back more than [`HELD_MAX_BYTES`], or anything after a flush.
//! Invariants: bytes are sent in the order in which they were written.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::AsyncWrite;

use crate::server::Activity;

/// Maximum number of written bytes that are held back until a flush. A write that would exceed
/// this number is passed to the operating system at once, together with the bytes held back.
const HELD_MAX_BYTES: usize = 16 * 1024;

/// Joins small writes to a stream, and counts the bytes that the stream has accepted.
pub(super) struct Output {
    activity: Arc<Activity>,
    held: Vec<u8>,
}

impl Output {
    pub(super) fn new(activity: Arc<Activity>) -> Self {
        Self { activity, held: Vec::new() }
    }

    /// Whether a write of `buf` would be held back, and so could neither block nor fail.
    pub(super) fn can_hold(&self, buf: &[u8]) -> bool {
        self.held.len() + buf.len() <= HELD_MAX_BYTES
    }

    /// Returns how many bytes of `buf` were held back or written to `stream`.
    pub(super) fn poll_write<S: AsyncWrite + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.can_hold(buf) {
            self.held.extend_from_slice(buf);
            return Poll::Ready(Ok(buf.len()));
        }

        // The held bytes go first. The caller would take a count of 0 for a closed stream, so
        // continue until some of `buf` is written too.
        loop {
            let held_bytes = self.held.len();
            let stream = Pin::new(&mut *stream);
            let written = if held_bytes == 0 {
                ready!(stream.poll_write(context, buf))?
            } else if stream.is_write_vectored() {
                let slices = [IoSlice::new(&self.held), IoSlice::new(buf)];
                ready!(stream.poll_write_vectored(context, &slices))?
            } else {
                ready!(stream.poll_write(context, &self.held))?
            };
            self.activity.wrote(written);
            self.held.drain(..written.min(held_bytes));

            if written > held_bytes {
                return Poll::Ready(Ok(written - held_bytes));
            }
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
        }
    }

    pub(super) fn poll_flush<S: AsyncWrite + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while !self.held.is_empty() {
            let written = ready!(Pin::new(&mut *stream).poll_write(context, &self.held))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.activity.wrote(written);
            self.held.drain(..written);
        }

        Pin::new(stream).poll_flush(context)
    }

    /// Tries once to write the held bytes and then `last`, for a connection that is about to close.
    /// Whatever the stream does not accept at once is lost.
    pub(super) fn try_write_last<S: AsyncWrite + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
        last: &[u8],
    ) {
        self.held.extend_from_slice(last);
        drop(Pin::new(stream).poll_write(context, &self.held));
        self.held.clear();
    }
}
