//! The reading side of an HTTP/1 connection.

mod chunks;
mod requests;

use std::future::Future;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Instant, Sleep};

use self::requests::{Requests, Step};
use crate::request_hook::RequestHook;
use crate::slots::ConnectionSlot;

/// Maximum number of bytes per read. hyper doubles its buffer of 8 KiB whenever a read fills it, and
/// keeps that memory for as long as the connection lasts.
const READ_BYTES: usize = 8000;
/// If the receive buffer has grown beyond this size, its memory is freed when it is empty.
const KEPT_BYTES: usize = 8192;

/// Reads from a client and passes the checked bytes to hyper.
#[derive(Debug)]
pub(crate) struct Http1Input {
    /// Bytes received from the client. Those from index `at` on have not been passed to hyper yet.
    held: Vec<u8>,
    at: usize,
    /// Number of bytes in `held`, counted from index `at`, that hyper may get unchanged.
    cleared: usize,
    /// A corrected request line. Its bytes from index `rewritten_at` on go to hyper before those in
    /// `held`.
    rewritten: Vec<u8>,
    rewritten_at: usize,
    requests: Requests,
    request_hook: RequestHook,
    slot: ConnectionSlot,
    head_time: Duration,
    /// The deadline for the rest of a partly received request head.
    head_due: Option<Pin<Box<Sleep>>>,
}

impl Http1Input {
    /// Continues reading a connection; `first` has the bytes that have already been read from it. A
    /// request head must be complete within `head_time` after its first byte has arrived.
    pub(crate) fn new(
        first: Vec<u8>,
        slot: ConnectionSlot,
        request_hook: RequestHook,
        head_time: Duration,
    ) -> Self {
        Self {
            held: first,
            at: 0,
            cleared: 0,
            rewritten: Vec::new(),
            rewritten_at: 0,
            requests: Requests::default(),
            request_hook,
            slot,
            head_time,
            head_due: None,
        }
    }

    /// Treats the rest of the connection like a body without an end.
    pub(crate) fn stop_checking(&mut self) {
        self.requests = Requests::Sized(u64::MAX);
    }

    /// Gives hyper the next bytes of the connection. hyper also sees the end of the stream when the
    /// client sends something that cannot be a request, or when the server closes the connection
    /// because too many are idle.
    ///
    /// # Errors
    /// Fails if reading from the stream fails, if a request head arrives too slowly, or if it is
    /// unknown where the previous request ends.
    pub(crate) fn poll_read<S: AsyncRead + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            if self.pass_on(buf) || buf.remaining() == 0 {
                return Poll::Ready(Ok(()));
            }
            let request_hook = &self.request_hook;
            let step = self.requests.next(&self.held[self.at..], || request_hook.body_size());
            match step.map_err(|lost| io::Error::new(io::ErrorKind::InvalidData, lost))? {
                Step::Pass(count) => {
                    self.cleared = count;
                    if matches!(self.requests, Requests::Head) {
                        self.head_due = None;
                    }
                }
                Step::Skip(count) => self.at += count,
                Step::Replace(count, line) => {
                    self.at += count;
                    (self.rewritten, self.rewritten_at) = (line, 0);
                }
                Step::End => return Poll::Ready(Ok(())),
                Step::More => {
                    if let Some(left) = self.requests.body_left() {
                        let read = ready!(read_at_most(left, stream, context, buf))?;
                        self.requests.took(read);
                        return Poll::Ready(Ok(()));
                    }
                    if ready!(self.poll_more(stream, context))? == 0 {
                        return Poll::Ready(Ok(()));
                    }
                }
            }
        }
    }

    /// Buffers received data while hyper does not read, to notice when the client disconnects.
    /// Ready when the client has closed its sending side, or when `ahead_max` bytes are buffered.
    pub(crate) fn poll_disconnected<S: AsyncRead + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
        ahead_max: usize,
    ) -> Poll<()> {
        while self.held.len() - self.at < ahead_max {
            match ready!(self.poll_buffered(stream, context)) {
                Ok(1..) => {}
                Ok(0) | Err(_) => break,
            }
        }
        Poll::Ready(())
    }

    /// Reads and discards data until the client closes its sending side. Ready at once if no
    /// request is in progress.
    pub(crate) fn poll_drained<S: AsyncRead + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        // hyper may have reported the length of the last request body after it last read from the
        // connection, so take that length into account first.
        let request_hook = &self.request_hook;
        let step = self.requests.next(&self.held[self.at..], || request_hook.body_size());
        if step == Ok(Step::More) && self.requests.is_between(&self.held[self.at..]) {
            return Poll::Ready(());
        }
        loop {
            self.at = self.held.len();
            match ready!(self.poll_buffered(stream, context)) {
                Ok(1..) => {}
                Ok(0) | Err(_) => return Poll::Ready(()),
            }
        }
    }

    /// Copies checked bytes to hyper's buffer `buf`; returns whether there were any.
    fn pass_on(&mut self, buf: &mut ReadBuf<'_>) -> bool {
        let before = buf.remaining();
        let rewritten = &self.rewritten[self.rewritten_at..];
        if !rewritten.is_empty() {
            let count = rewritten.len().min(buf.remaining());
            buf.put_slice(&rewritten[..count]);
            self.rewritten_at += count;
            if self.rewritten_at == self.rewritten.len() {
                (self.rewritten, self.rewritten_at) = (Vec::new(), 0);
            }
        }
        let count = self.cleared.min(buf.remaining());
        buf.put_slice(&self.held[self.at..self.at + count]);
        self.at += count;
        self.cleared -= count;
        buf.remaining() < before
    }

    /// Reads more of a request head or a chunked body. Returns 0 at the end of the stream, or when
    /// the connection must close because too many are idle.
    fn poll_more<S: AsyncRead + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        if let Poll::Ready(read) = self.poll_buffered(stream, context) {
            self.slot.set_busy();
            return Poll::Ready(read);
        }
        let held = &self.held[self.at..];
        if self.requests.is_between(held) {
            self.head_due = None;
            ready!(self.slot.poll_idle(context));
            return Poll::Ready(Ok(0));
        }
        if self.requests.is_within_head(held) {
            let due = Instant::now() + self.head_time;
            let due = self.head_due.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(due)));
            ready!(due.as_mut().poll(context));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        self.head_due = None;
        Poll::Pending
    }

    fn poll_buffered<S: AsyncRead + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        if self.at < self.held.len() {
            self.held.drain(..self.at);
        } else if self.held.capacity() > KEPT_BYTES {
            self.held = Vec::new();
        } else {
            self.held.clear();
        }
        self.at = 0;
        let mut bytes = [MaybeUninit::uninit(); READ_BYTES];
        let mut read = ReadBuf::uninit(&mut bytes);
        ready!(Pin::new(stream).poll_read(context, &mut read))?;
        self.held.extend_from_slice(read.filled());
        Poll::Ready(Ok(read.filled().len()))
    }
}

/// Reads from the client directly into hyper's buffer `buf`, but not beyond the end of the request
/// body, of which `bytes` are still to come.
fn read_at_most<S: AsyncRead + Unpin>(
    bytes: u64,
    stream: &mut S,
    context: &mut Context<'_>,
    buf: &mut ReadBuf<'_>,
) -> Poll<io::Result<usize>> {
    let room = usize::try_from(bytes).unwrap_or(usize::MAX).min(buf.remaining()).min(READ_BYTES);
    let mut inner = ReadBuf::new(buf.initialize_unfilled_to(room));
    ready!(Pin::new(stream).poll_read(context, &mut inner))?;
    let read = inner.filled().len();
    buf.advance(read);
    Poll::Ready(Ok(read))
}

#[cfg(test)]
mod tests;
