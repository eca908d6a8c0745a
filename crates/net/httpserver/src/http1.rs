//! The reading side of an HTTP/1 connection.

mod buffer;
mod chunks;
mod requests;

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Instant, Sleep};

use self::buffer::ReceiveBuffer;
use self::requests::{Requests, Step, UnknownStartError};
use crate::request_hook::RequestHook;
use crate::slots::ConnectionSlot;

/// Maximum number of bytes per read. hyper doubles its buffer of 8 KiB whenever a read fills it, and
/// keeps that memory for as long as the connection lasts.
const READ_BYTES: usize = 8000;

/// Reads from a client and passes the checked bytes to hyper.
#[derive(Debug)]
pub(crate) struct Http1Input {
    buffer: ReceiveBuffer,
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
            buffer: ReceiveBuffer::new(first),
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

    /// Gives hyper the next bytes of the connection. hyper also sees the end of the stream when a
    /// request begins with a TLS handshake or an unfinished, overlong method, or when the server
    /// closes the connection because too many are idle.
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
            let has_passed_bytes = self.buffer.pass_on(buf);
            if has_passed_bytes || buf.remaining() == 0 {
                return Poll::Ready(Ok(()));
            }

            let step = self.next_step();
            match step.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))? {
                Step::Pass(count) => {
                    self.buffer.approve(count);
                    // The head is complete, and the next head gets a deadline of its own.
                    if matches!(self.requests, Requests::Head) {
                        self.head_due = None;
                    }
                }
                Step::Skip(count) => self.buffer.discard(count),
                Step::Replace(count, line) => self.buffer.replace(count, line),
                // hyper takes a read without bytes for the end of the stream.
                Step::End => return Poll::Ready(Ok(())),
                Step::More => {
                    // A body of known length needs no checks, so it bypasses the buffer.
                    if let Some(left) = self.requests.body_left() {
                        let read = ready!(read_at_most(left, stream, context, buf))?;
                        self.requests.took(read);
                        return Poll::Ready(Ok(()));
                    }

                    let read = ready!(self.poll_more(stream, context))?;
                    if read == 0 {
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
        while self.buffer.unread().len() < ahead_max {
            match ready!(self.buffer.poll_fill(stream, context)) {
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
        let step = self.next_step();
        if step == Ok(Step::More) && self.requests.is_between(self.buffer.unread()) {
            return Poll::Ready(());
        }

        loop {
            self.buffer.discard_all();
            match ready!(self.buffer.poll_fill(stream, context)) {
                Ok(1..) => {}
                Ok(0) | Err(_) => return Poll::Ready(()),
            }
        }
    }

    /// Parses the next unread bytes, and returns what to do with them.
    fn next_step(&mut self) -> Result<Step, UnknownStartError> {
        self.requests.next(self.buffer.unread(), || self.request_hook.take_body_size())
    }

    /// Reads more of a request head or a chunked body. Returns 0 at the end of the stream, or when
    /// the connection must close because too many are idle.
    fn poll_more<S: AsyncRead + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        if let Poll::Ready(read) = self.buffer.poll_fill(stream, context) {
            self.slot.set_busy();
            return Poll::Ready(read);
        }

        // Nothing has arrived. Between requests, the client may stay idle until too many
        // connections are idle.
        let unread = self.buffer.unread();
        if self.requests.is_between(unread) {
            self.head_due = None;
            ready!(self.slot.poll_idle(context));
            return Poll::Ready(Ok(0));
        }

        // A head has one deadline, which later bytes do not extend. Its timer is created only here,
        // because most heads arrive in one read.
        if self.requests.is_within_head(unread) {
            let due = Instant::now() + self.head_time;
            let due = self.head_due.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(due)));
            ready!(due.as_mut().poll(context));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }

        // A body has no time limit here. The request's handler must limit that time.
        self.head_due = None;
        Poll::Pending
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
