//! Writes an HTTP/1 response directly to its connection, one chunk at a time.
//!
//! Owns:       the connection and its write buffer.
//! Never:      knows about messages; waits for the socket.
//! Source:     RFC 9112 6.3, 7.1.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::dial::BoxedIo;
use crate::limits;

/// Room for the line before a chunk: its size in up to 16 hex digits, and the line's end.
const SIZE_LINE_BYTES: usize = 18;
const LAST_CHUNK: &[u8] = b"0\r\n\r\n";

/// How the body of the response is delimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Framing {
    Chunked,
    /// By the end of the connection.
    Plain,
}

pub(super) struct BodyWriter {
    io: BoxedIo,
    framing: Framing,
    buffer: Vec<u8>,
    /// Offset in `buffer` of the first byte not yet written to the connection.
    written: usize,
    /// Whether `buffer` was filled since the connection was last flushed.
    needs_flush: bool,
}

impl BodyWriter {
    /// Creates a writer whose buffer holds the `head` of the response.
    pub(super) fn new(io: BoxedIo, framing: Framing, head: Vec<u8>) -> Self {
        Self { io, framing, buffer: head, written: 0, needs_flush: true }
    }

    /// Starts a chunk in the buffer, which must be empty. The caller appends the chunk's data to the
    /// returned buffer, and then calls [`BodyWriter::finish_chunk`].
    pub(super) fn begin_chunk(&mut self) -> &mut Vec<u8> {
        // The size of the chunk is not known yet, so leave room for the longest size line.
        self.buffer.resize(SIZE_LINE_BYTES, 0);
        &mut self.buffer
    }

    /// Frames the current chunk, which must have data. Returns the size of that data.
    pub(super) fn finish_chunk(&mut self) -> usize {
        let bytes = self.buffer.len() - SIZE_LINE_BYTES;
        self.needs_flush = true;

        // The reserved room counts as written, so the part of it that stays unused is never sent.
        self.written = SIZE_LINE_BYTES;
        if self.framing == Framing::Chunked {
            self.prepend_size_line(bytes);
            self.buffer.extend_from_slice(b"\r\n");
        }
        bytes
    }

    /// Fills the reserved room backwards from its end, so that the data need not be moved.
    fn prepend_size_line(&mut self, bytes: usize) {
        self.written -= 2;
        self.buffer[self.written..SIZE_LINE_BYTES].copy_from_slice(b"\r\n");

        let mut rest = bytes;
        while rest > 0 {
            self.written -= 1;
            self.buffer[self.written] = b"0123456789abcdef"[rest % 16];
            rest /= 16;
        }
    }

    /// Adds the end of the body to the buffer, if the framing has a mark for it.
    pub(super) fn end_body(&mut self) {
        if self.framing == Framing::Chunked {
            self.buffer.extend_from_slice(LAST_CHUNK);
            self.needs_flush = true;
        }
    }

    /// Returns the offset in the buffer up to which the connection has taken the bytes.
    pub(super) fn written(&self) -> usize {
        self.written
    }

    /// Ready when the socket has taken the whole buffer, which is then empty.
    pub(super) fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.written < self.buffer.len() {
            match ready!(Pin::new(&mut self.io).poll_write(cx, &self.buffer[self.written..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.written += count,
            }
        }

        // TLS may still hold records for which the socket had no room.
        if self.needs_flush {
            ready!(Pin::new(&mut self.io).poll_flush(cx))?;
            self.needs_flush = false;
        }

        self.buffer.clear();
        self.written = 0;
        Poll::Ready(Ok(()))
    }

    pub(super) fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }

    /// Fails if the peer has closed the connection. The peer should send nothing after its request,
    /// so any data from it is dropped.
    pub(super) fn check_open(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let mut bytes = [0; 256];
        let mut received = ReadBuf::new(&mut bytes);
        let read = Pin::new(&mut self.io).poll_read(cx, &mut received)?;
        if read.is_pending() {
            return Ok(());
        }
        if received.filled().is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }

        // Only a pending read registers the waker, so the task must read again.
        cx.waker().wake_by_ref();
        Ok(())
    }

    /// Frees the part of the buffer that only heavy traffic needs.
    pub(super) fn shrink(&mut self) {
        self.buffer.shrink_to(limits::STREAM_BUFFER_KEPT_BYTES);
    }
}
