//! Holds the bytes of an HTTP/1 connection between their arrival and hyper's read.
//!
//! Never:      looks at the bytes; the caller says which of them hyper may get.
//! Invariants: hyper gets a replacement before any bytes that follow the replaced ones.

use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf};

use super::READ_BYTES;

/// If the buffer has grown beyond this size, its memory is freed when it is empty.
const KEPT_BYTES: usize = 8192;

/// Received bytes, and the corrections that hyper gets in place of some of them.
#[derive(Debug)]
pub(super) struct ReceiveBuffer {
    /// Bytes received from the client. Those before index `start` were passed on or discarded.
    received: Vec<u8>,
    start: usize,
    /// Number of bytes, counted from index `start`, that hyper may get unchanged.
    approved: usize,
    /// A corrected request line. hyper already has the bytes before index `replacement_start`.
    replacement: Vec<u8>,
    replacement_start: usize,
}

impl ReceiveBuffer {
    pub(super) fn new(received: Vec<u8>) -> Self {
        Self { received, start: 0, approved: 0, replacement: Vec::new(), replacement_start: 0 }
    }

    /// The received bytes that were neither passed to hyper nor discarded.
    pub(super) fn unread(&self) -> &[u8] {
        &self.received[self.start..]
    }

    /// Lets hyper get the next `count` bytes unchanged.
    pub(super) fn approve(&mut self, count: usize) {
        self.approved = count;
    }

    pub(super) fn discard(&mut self, count: usize) {
        self.start += count;
    }

    pub(super) fn discard_all(&mut self) {
        self.start = self.received.len();
    }

    /// Lets hyper get `replacement` in place of the next `count` bytes.
    pub(super) fn replace(&mut self, count: usize, replacement: Vec<u8>) {
        self.discard(count);
        self.replacement = replacement;
        self.replacement_start = 0;
    }

    /// Copies what hyper may get to its buffer `buf`; returns whether anything was copied.
    pub(super) fn pass_on(&mut self, buf: &mut ReadBuf<'_>) -> bool {
        let room_before = buf.remaining();

        let replacement = &self.replacement[self.replacement_start..];
        if !replacement.is_empty() {
            let count = replacement.len().min(buf.remaining());
            buf.put_slice(&replacement[..count]);
            self.replacement_start += count;
            if self.replacement_start == self.replacement.len() {
                self.replacement = Vec::new();
                self.replacement_start = 0;
            }
        }

        // If some of the replacement is left, `buf` is full, and nothing is copied here.
        let count = self.approved.min(buf.remaining());
        buf.put_slice(&self.received[self.start..self.start + count]);
        self.start += count;
        self.approved -= count;

        buf.remaining() < room_before
    }

    /// Appends one read of `stream`. Returns its size, which is 0 at the end of the stream.
    pub(super) fn poll_fill<S: AsyncRead + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        // Remove the bytes that are no longer needed.
        if self.start < self.received.len() {
            self.received.drain(..self.start);
        } else if self.received.capacity() > KEPT_BYTES {
            self.received = Vec::new();
        } else {
            self.received.clear();
        }
        self.start = 0;

        // Read to the stack, so that the buffer grows only by what has arrived.
        let mut bytes = [MaybeUninit::uninit(); READ_BYTES];
        let mut read = ReadBuf::uninit(&mut bytes);
        ready!(Pin::new(stream).poll_read(context, &mut read))?;
        self.received.extend_from_slice(read.filled());
        Poll::Ready(Ok(read.filled().len()))
    }
}
