//! Reads and writes the messages of a gRPC call on HTTP bodies.
//!
//! tonic does the same, but keeps a buffer as large as the largest message for as long as the call
//! lasts. Here, a call holds memory only while a message is in transit.
//!
//! Source:     gRPC over HTTP/2, "Length-Prefixed-Message".

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use http::HeaderMap;
use http_body::{Body as _, Frame};
use tonic::body::Body;
use tonic::{Code, Status};

/// Each message begins with a flag for compression, and its length in four bytes.
const PREFIX_BYTES: usize = 5;
/// Messages that are ready together are joined up to this size, so that one frame carries them.
const BATCH_MAX_BYTES: usize = 32 << 10;

/// The messages in the body of a request or a response.
pub(crate) struct Incoming {
    body: Body,
    message_max_bytes: usize,
    /// What is left of the last frame.
    unread: Bytes,
    /// The received part of the next prefix, or of the message once its length is known.
    partial: Vec<u8>,
    message_bytes: Option<usize>,
    /// The status in the trailers of a response, once they have arrived.
    pub(crate) status: Option<Status>,
}

impl Incoming {
    pub(crate) fn new(body: Body, message_max_bytes: usize) -> Self {
        let (unread, partial) = Default::default();
        Self { body, message_max_bytes, unread, partial, message_bytes: None, status: None }
    }

    /// Returns the next message, or `None` at the end. Nothing is lost if the future is dropped.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        poll_fn(|context| self.poll_next(context)).await
    }

    pub(crate) fn poll_next(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Result<Option<Bytes>, Status>> {
        loop {
            if let Some(message) = self.take_message()? {
                return Poll::Ready(Ok(Some(message)));
            }

            let Some(frame) = ready!(Pin::new(&mut self.body).poll_frame(context)) else {
                let is_cut = self.message_bytes.is_some() || !self.partial.is_empty();
                let has_failed = self.status.as_ref().is_some_and(|it| it.code() != Code::Ok);
                if is_cut && !has_failed {
                    return Poll::Ready(Err(Status::internal("the call ended within a message")));
                }
                return Poll::Ready(Ok(None));
            };
            match frame?.into_data() {
                Ok(data) => self.unread = data,
                Err(frame) => self.status = frame.trailers_ref().and_then(Status::from_header_map),
            }
        }
    }

    /// Consumes `unread` up to the end of the next message.
    fn take_message(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            let wanted = self.message_bytes.unwrap_or(PREFIX_BYTES);
            let count = self.unread.len().min(wanted - self.partial.len());
            self.partial.extend_from_slice(&self.unread[..count]);
            self.unread.advance(count);
            if self.unread.is_empty() {
                // Even an empty slice keeps its receive buffer in memory.
                self.unread = Bytes::new();
            }
            if self.partial.len() < wanted {
                return Ok(None);
            }

            let complete = std::mem::take(&mut self.partial);
            if self.message_bytes.take().is_some() {
                return Ok(Some(complete.into()));
            }
            let length = self.length_in(&complete)?;
            (self.message_bytes, self.partial) = (Some(length), Vec::with_capacity(length));
        }
    }

    fn length_in(&self, mut prefix: &[u8]) -> Result<usize, Status> {
        if prefix.get_u8() != 0 {
            return Err(Status::internal(
                "grpc: compressed flag set with identity or empty encoding",
            ));
        }
        let length = prefix.get_u32() as usize;
        check_size(length, self.message_max_bytes).map(|()| length)
    }
}

/// Rejects a received message that exceeds a limit, as grpc-go does.
pub(crate) fn check_size(bytes: usize, limit: usize) -> Result<(), Status> {
    if bytes > limit {
        let text = format!("grpc: received message larger than max ({bytes} vs. {limit})");
        return Err(Status::resource_exhausted(text));
    }
    Ok(())
}

/// A body with the messages of a stream.
pub(crate) struct Outgoing {
    /// `None` after its end.
    messages: Option<BoxStream<'static, Result<Bytes, Status>>>,
    /// A message that is too large to copy. Its prefix has been sent.
    large: Option<Bytes>,
    /// The status for the trailers. A request has none.
    status: Option<Status>,
}

impl Outgoing {
    pub(crate) fn request(messages: BoxStream<'static, Bytes>) -> Body {
        Body::new(Self { messages: Some(messages.map(Ok).boxed()), large: None, status: None })
    }

    /// The first error ends the call, and becomes its status.
    pub(crate) fn response(messages: BoxStream<'static, Result<Bytes, Status>>) -> Body {
        Body::new(Self { messages: Some(messages), large: None, status: Some(Status::ok("")) })
    }

    /// Joins the messages that are ready.
    fn next_batch(&mut self, context: &mut Context<'_>) -> Vec<u8> {
        let mut batch = Vec::new();
        while batch.len() < BATCH_MAX_BYTES
            && self.large.is_none()
            && let Some(messages) = &mut self.messages
            && let Poll::Ready(next) = messages.poll_next_unpin(context)
        {
            let prefixed = next.map(|message| message.and_then(with_length));
            match prefixed {
                Some(Ok((length, message))) => {
                    batch.push(0);
                    batch.extend(length.to_be_bytes());
                    if message.len() > BATCH_MAX_BYTES {
                        self.large = Some(message);
                    } else {
                        batch.extend_from_slice(&message);
                    }
                }
                Some(Err(status)) => {
                    self.messages = None;
                    self.status = self.status.is_some().then_some(status);
                }
                None => self.messages = None,
            }
        }
        batch
    }
}

fn with_length(message: Bytes) -> Result<(u32, Bytes), Status> {
    let too_large = |_| Status::resource_exhausted("grpc: message too large");
    Ok((u32::try_from(message.len()).map_err(too_large)?, message))
}

impl http_body::Body for Outgoing {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let data = self.large.take().unwrap_or_else(|| self.next_batch(context).into());
        if !data.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(data))));
        }
        if self.messages.is_some() {
            return Poll::Pending;
        }

        Poll::Ready(self.status.take().map(|status| {
            let mut trailers = HeaderMap::new();
            status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.messages.is_none() && self.large.is_none() && self.status.is_none()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt as _, stream};
    use http_body_util::{BodyExt as _, StreamBody};

    use super::*;

    fn read(bytes: &Bytes, frame_bytes: usize, limit: usize) -> Result<Vec<Bytes>, Code> {
        let frames =
            bytes.chunks(frame_bytes).map(|it| Ok::<_, Status>(Frame::data(bytes.slice_ref(it))));
        let body = Body::new(StreamBody::new(stream::iter(Vec::from_iter(frames))));
        let mut incoming = Incoming::new(body, limit);
        let next = || incoming.next().now_or_never().unwrap().map_err(|it| it.code()).transpose();
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn messages_survive_any_division_into_frames() {
        let sizes = [0, 1, 0, BATCH_MAX_BYTES, BATCH_MAX_BYTES + 1, 7, 0];
        let messages = sizes.map(|size| Bytes::from_iter((0..=250).cycle().take(size))).to_vec();
        let body = Outgoing::request(stream::iter(messages.clone()).boxed());
        let bytes = body.collect().now_or_never().unwrap().unwrap().to_bytes();

        for frame_bytes in [1, 4, 5, 6, 16_384, usize::MAX] {
            assert_eq!(read(&bytes, frame_bytes, usize::MAX), Ok(messages.clone()));
        }
        assert_eq!(read(&bytes, 100, BATCH_MAX_BYTES), Err(Code::ResourceExhausted));
        assert_eq!(read(&bytes.slice(..bytes.len() - 1), 100, usize::MAX), Err(Code::Internal));
    }
}
