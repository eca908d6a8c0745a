//! The reading side of a connection, for HTTP/1 and HTTP/2.

use std::io;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, ReadBuf};

use crate::http1::Http1Input;
use crate::http2::Http2Input;
use crate::request_hook::RequestHook;
use crate::slots::{Busy, ConnectionSlot};

/// Reads from a client and passes the checked bytes to hyper or, for HTTP/2, to h2.
#[derive(Debug)]
pub struct Input {
    request_hook: RequestHook,
    version: Version,
    /// Keeps an HTTP/2 connection from counting as idle, because only HTTP/1 obeys an order to close.
    _busy: Option<Busy>,
}

#[derive(Debug)]
enum Version {
    Http1(Http1Input),
    Http2(Http2Input),
}

impl Input {
    /// Continues reading an HTTP/1 connection; `first` has the bytes that have already been read
    /// from it. A request head must be complete within `head_time` after its first byte has
    /// arrived. Between requests, the connection may be idle until `slot` tells it to close.
    #[must_use]
    pub fn http1(first: Vec<u8>, slot: ConnectionSlot, head_time: Duration) -> Self {
        let request_hook = RequestHook::default();
        let input = Http1Input::new(first, slot, request_hook.clone(), head_time);
        Self { request_hook, version: Version::Http1(input), _busy: None }
    }

    /// Continues reading an HTTP/2 connection; `first` has the bytes that have already been read
    /// from it. The connection keeps `slot` until it ends, and is not closed because too many are
    /// idle.
    #[must_use]
    pub fn http2(first: Vec<u8>, slot: &ConnectionSlot) -> Self {
        let request_hook = RequestHook::default();
        let input = Http2Input::new(first, request_hook.clone());
        Self { request_hook, version: Version::Http2(input), _busy: Some(slot.busy()) }
    }

    /// The hook to which the caller must pass every request of this connection.
    #[must_use]
    pub fn request_hook(&self) -> RequestHook {
        self.request_hook.clone()
    }

    /// Passes all further bytes on unchanged, because an HTTP/1 connection has switched protocols.
    pub fn stop_checking(&mut self) {
        if let Version::Http1(input) = &mut self.version {
            input.stop_checking();
        }
    }

    /// Reads the next checked bytes of the connection. With HTTP/1, it also reports the end of the
    /// stream when a request begins with a TLS handshake or an unfinished, overlong method, or when
    /// the server closes the connection because too many are idle.
    ///
    /// # Errors
    /// Fails if reading from the stream fails, if a request head arrives too slowly, if it is
    /// unknown where the previous request ends, or if rewritten HTTP/2 headers exceed a frame.
    pub fn poll_read<S: AsyncRead + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match &mut self.version {
            Version::Http1(input) => input.poll_read(stream, context, buf),
            Version::Http2(input) => input.poll_read(stream, context, buf),
        }
    }

    /// Buffers received data while hyper does not read, to notice when an HTTP/1 client
    /// disconnects. Ready when the client has closed its sending side, or when `ahead_max` bytes
    /// are buffered.
    pub fn poll_disconnected<S: AsyncRead + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
        ahead_max: usize,
    ) -> Poll<()> {
        match &mut self.version {
            Version::Http1(input) => input.poll_disconnected(stream, context, ahead_max),
            Version::Http2(..) => Poll::Pending,
        }
    }

    /// Ends an HTTP/1 connection: reads and discards data until the client has closed its sending
    /// side. Closing with unread data would reset the connection, and the client could lose the
    /// response. Ready at once if no request is in progress.
    pub fn poll_drained<S: AsyncRead + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        match &mut self.version {
            Version::Http1(input) => input.poll_drained(stream, context),
            Version::Http2(..) => Poll::Ready(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;
    use crate::ConnectionSlots;

    #[test]
    fn an_http2_connection_without_requests_does_not_count_as_idle() {
        let slots = ConnectionSlots::new(1);
        let http1 = slots.take();
        let is_open = || http1.poll_idle(&mut Context::from_waker(Waker::noop())).is_pending();
        assert!(is_open());

        let http2 = slots.take();
        let _input = Input::http2(Vec::new(), &http2);
        let request = http2.busy();
        drop(request);
        assert!(is_open());
    }
}
