//! Reads the rest of a request body after an early response.
//!
//! Source:     Go `net/http` (`transferWriter`, `registerOnHitEOF`): the server reads up to 256 KiB
//!             of what a handler has left unread.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Buf;
use http::{HeaderMap, header};
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt;

/// Maximum number of bytes that are read and discarded when a request body is not used. If more
/// arrive, the client is asked to stop sending, or the connection closes.
const DRAINED_MAX_BYTES: usize = 256 * 1024;
/// Timeout for reading and discarding the rest of an unused request body.
const DRAIN_TIME: Duration = Duration::from_secs(10);

/// The body of a request. If it is dropped before its end, the rest is read and discarded, because
/// many clients report an error when a response arrives while they are still sending.
pub struct DrainedBody<B: Body + Send + Unpin + 'static> {
    /// The wrapped body, or `None` after its end.
    body: Option<B>,
    /// Whether the client waits for `100 Continue` before it sends the body.
    is_held_back: bool,
}

impl<B: Body + Send + Unpin + 'static> DrainedBody<B> {
    /// Wraps the body of a request that has these headers.
    pub fn new(body: B, headers: &HeaderMap) -> Self {
        let body = if body.is_end_stream() { None } else { Some(body) };
        let is_held_back = body.is_some() && headers.contains_key(header::EXPECT);
        Self { body, is_held_back }
    }
}

impl<B: Body + Send + Unpin + 'static> Body for DrainedBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        let Some(body) = &mut self.body else { return Poll::Ready(None) };
        let polled = Pin::new(body).poll_frame(context);
        match &polled {
            Poll::Ready(None | Some(Err(_))) => self.body = None,
            Poll::Ready(Some(Ok(_))) => self.is_held_back = false,
            Poll::Pending => {}
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map_or_else(|| SizeHint::with_exact(0), Body::size_hint)
    }
}

impl<B: Body + Send + Unpin + 'static> Drop for DrainedBody<B> {
    fn drop(&mut self) {
        // A client that waits for `100 Continue` is not sending, and reading the body would tell
        // that client to start.
        let Some(body) = self.body.take() else { return };
        if body.is_end_stream() || self.is_held_back {
            return;
        }

        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            drop(runtime.spawn(tokio::time::timeout(DRAIN_TIME, drain(body))));
        }
    }
}

/// Reads and discards a body, up to [`DRAINED_MAX_BYTES`].
async fn drain<B: Body + Unpin>(mut body: B) {
    let mut left = DRAINED_MAX_BYTES;
    while let Some(Ok(frame)) = body.frame().await {
        let size = frame.data_ref().map_or(0, Buf::remaining);
        match left.checked_sub(size) {
            Some(rest) => left = rest,
            None => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use bytes::Bytes;
    use http::HeaderValue;

    use super::*;

    /// A test body that delivers chunks of 1 KiB, counts the chunks that were read, and ends only
    /// when it is dropped.
    struct Counted {
        left: usize,
        read: Arc<AtomicUsize>,
        _gone: tokio::sync::mpsc::Sender<()>,
    }

    impl Body for Counted {
        type Data = Bytes;
        type Error = std::io::Error;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, std::io::Error>>> {
            let Some(left) = self.left.checked_sub(1) else { return Poll::Ready(None) };
            self.left = left;
            self.read.fetch_add(1, Ordering::Relaxed);
            Poll::Ready(Some(Ok(Frame::data(Bytes::from_static(&[0; 1024])))))
        }
    }

    async fn read_after_drop(kib: usize, headers: &HeaderMap) -> usize {
        let read = Arc::<AtomicUsize>::default();
        let (gone, mut wait) = tokio::sync::mpsc::channel(1);
        let body = Counted { left: kib, read: Arc::clone(&read), _gone: gone };
        drop(DrainedBody::new(body, headers));
        assert!(wait.recv().await.is_none());
        read.load(Ordering::Relaxed)
    }

    #[tokio::test]
    async fn the_rest_of_a_dropped_body_is_read_up_to_a_limit() {
        let headers = HeaderMap::new();
        assert_eq!(read_after_drop(3, &headers).await, 3);
        assert_eq!(read_after_drop(256, &headers).await, 256);
        assert_eq!(read_after_drop(10_000, &headers).await, 257);
        let value = HeaderValue::from_static("100-continue");
        let expecting = HeaderMap::from_iter([(header::EXPECT, value)]);
        assert_eq!(read_after_drop(3, &expecting).await, 0);
    }
}
