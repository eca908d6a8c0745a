//! The request body of a call, passed from `h2` to its reader.
//!
//! ```text
//!   h2 ──▶ call ──▶ buffer ──▶ reader, in the call or in another task
//!                               └──▶ credit for the client
//! ```
//!
//! A body of one frame that has arrived with its headers needs no buffer, and counts as read.
//!
//! Owns:       payload that was taken out of `h2` and that the reader has not read yet.
//! Never:      holds more payload than the window of the stream; grants flow-control credit for
//!             data that nobody has read.
//! Invariants: `h2` wakes the call, and the call wakes the reader; the bytes stay in
//!             order.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::{Bytes, BytesMut};
use h2::RecvStream;
use http::{Request, header};
use http_body::{Body, Frame, SizeHint};
use parking_lot::{Mutex, MutexGuard};

/// Maximum size of a chunk of buffered payload that the reader gets, enough for a few hundred short
/// messages. Readers allocate a buffer of the size of the largest chunk and keep it for the life of
/// the stream.
const CHUNK_BYTES: usize = 4 << 10;

/// The body of an HTTP/2 request, as its reader sees it.
pub(crate) struct Received(Source);

enum Source {
    /// The unread part of a body that was complete when the call began.
    Whole(Bytes),
    Arriving {
        buffer: Buffer,
        /// Number of bytes still to come, if the client has announced the length of the body.
        announced: Option<u64>,
    },
}

/// The call's end of the buffer, if there is one.
pub(super) struct Unread(Option<Buffer>);

/// Received payload that is not read yet, shared by the call and the reader of the request body.
#[derive(Clone)]
struct Buffer(Arc<Mutex<State>>);

struct State {
    /// The stream from which `h2` returns the payload, or `None` once nobody reads the body any
    /// more.
    stream: Option<RecvStream>,
    /// The first frame, until it is read or the call waits.
    first: Bytes,
    /// The joined payload of the frames that were taken out of `h2` while the call waited.
    kept: BytesMut,
    /// Whether `h2` has reported the end of the body or an error.
    is_over: bool,
    /// Wakes the call; `h2` uses it when payload arrives.
    call: Option<Waker>,
    /// Wakes the reader of the body, if it is waiting.
    reader: Option<Waker>,
}

/// Splits a received call into the request for its handler and the buffer of unread payload for the
/// call.
pub(super) fn receive(request: Request<RecvStream>) -> (Request<Received>, Unread) {
    let (parts, mut stream) = request.into_parts();
    let first = match stream.poll_data(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(Some(Ok(data))) => data,
        // `h2` reports an error again on the next read.
        Poll::Ready(Some(Err(_)) | None) | Poll::Pending => Bytes::new(),
    };

    // A body that is already complete needs no buffer.
    if stream.is_end_stream() {
        release(&mut stream, &first);
        return (Request::from_parts(parts, Received(Source::Whole(first))), Unread(None));
    }

    let length = parts.headers.get(header::CONTENT_LENGTH);
    let announced = length.and_then(|length| length.to_str().ok()?.parse().ok());
    let state = State {
        stream: Some(stream),
        first,
        kept: BytesMut::new(),
        is_over: false,
        call: None,
        reader: None,
    };
    let buffer = Buffer(Arc::new(Mutex::new(state)));

    let received = Received(Source::Arriving { buffer: buffer.clone(), announced });
    (Request::from_parts(parts, received), Unread(Some(buffer)))
}

/// Gives the client new credit for payload. This cannot fail, because the payload was received and
/// its credit has not been returned yet.
fn release(stream: &mut RecvStream, data: &Bytes) {
    drop(stream.flow_control().release_capacity(data.len()));
}

impl Unread {
    /// Moves received payload from `h2` to the buffer, although the reader has not asked for it.
    /// The call must do this each time before it waits.
    pub(super) fn keep(&self, context: &mut Context<'_>) {
        let Some(buffer) = &self.0 else { return };
        let reader = buffer.lock().keep(context);
        if let Some(reader) = reader {
            reader.wake();
        }
    }
}

/// Once the call has ended, even if only because its connection closed, `h2` wakes the reader
/// directly.
impl Drop for Unread {
    fn drop(&mut self) {
        let Some(buffer) = &self.0 else { return };
        let mut state = buffer.lock();
        state.call = None;
        let reader = state.reader.take();
        drop(state);

        // A waiting reader must poll again, to register its own waker with `h2`.
        if let Some(reader) = reader {
            reader.wake();
        }
    }
}

impl Buffer {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl State {
    /// Moves received payload from `h2` to the buffer. If there was any, returns the waker of the
    /// waiting reader.
    fn keep(&mut self, context: &mut Context<'_>) -> Option<Waker> {
        let stream = self.stream.as_mut()?;
        if self.is_over {
            return None;
        }

        // `poll_next` needs the call's waker too.
        if !self.call.as_ref().is_some_and(|call| call.will_wake(context.waker())) {
            self.call = Some(context.waker().clone());
        }

        // Join the frames, because a short message costs much more as a frame than as plain bytes.
        self.kept.extend_from_slice(&std::mem::take(&mut self.first));
        let mut has_news = false;
        while let Poll::Ready(data) = stream.poll_data(context) {
            has_news = true;
            let Some(Ok(data)) = data else {
                // The reader learns of the end or the error later, because `h2` reports it again on
                // the next read.
                self.is_over = true;
                break;
            };
            self.kept.extend_from_slice(&data);
        }

        if has_news { self.reader.take() } else { None }
    }

    /// Returns the next chunk for the reader, and gives the client credit for it.
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, h2::Error>>> {
        let Some(stream) = &mut self.stream else { return Poll::Ready(None) };

        let data = if !self.first.is_empty() {
            std::mem::take(&mut self.first)
        } else if self.kept.is_empty() {
            // `h2` remembers only one waker. That waker must be the call's, because the call takes
            // frames out of `h2` even if the reader does not come back.
            let waker = self.call.as_ref().unwrap_or(context.waker());
            match stream.poll_data(&mut Context::from_waker(waker)) {
                Poll::Ready(Some(Ok(data))) => data,
                Poll::Ready(end) => return Poll::Ready(end),
                Poll::Pending => {
                    self.reader = Some(context.waker().clone());
                    return Poll::Pending;
                }
            }
        } else if self.kept.len() <= CHUNK_BYTES {
            // The reader gets the whole buffer, so that an idle stream holds no memory.
            std::mem::take(&mut self.kept).freeze()
        } else {
            self.kept.split_to(CHUNK_BYTES).freeze()
        };

        release(stream, &data);
        Poll::Ready(Some(Ok(data)))
    }
}

impl Body for Received {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let next = match &mut self.0 {
            Source::Whole(data) if data.is_empty() => None,
            Source::Whole(data) => Some(Ok(std::mem::take(data))),
            Source::Arriving { buffer, announced } => {
                let next = ready!(buffer.lock().poll_next(context));
                if let (Some(announced), Some(Ok(data))) = (announced, &next) {
                    *announced = announced.saturating_sub(data.len() as u64);
                }
                next
            }
        };
        Poll::Ready(next.map(|data| data.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        match &self.0 {
            Source::Whole(data) => data.is_empty(),
            Source::Arriving { buffer, .. } => {
                let State { first, kept, stream, .. } = &*buffer.lock();
                let has_ended = stream.as_ref().is_none_or(RecvStream::is_end_stream);
                first.is_empty() && kept.is_empty() && has_ended
            }
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            Source::Whole(data) => SizeHint::with_exact(data.len() as u64),
            Source::Arriving { announced, .. } => {
                announced.map_or_else(SizeHint::default, SizeHint::with_exact)
            }
        }
    }
}

/// When the request body is dropped, `h2` discards the data that still arrives. The client then
/// gets new flow-control credit for the connection, but none for the stream.
impl Drop for Received {
    fn drop(&mut self) {
        let Source::Arriving { buffer, .. } = &self.0 else { return };

        // The call still holds the buffer, so its contents must be freed here.
        let mut state = buffer.lock();
        let stream = state.stream.take();
        state.first = Bytes::new();
        state.kept = BytesMut::new();
        state.reader = None;
        drop(state);
        drop(stream);
    }
}
