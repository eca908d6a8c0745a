//! Requests and responses of any method.

use std::sync::LazyLock;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use prost_reflect::DescriptorPool;
use types::error::GrpcCode;

use crate::error::{Error, Result};

/// A batch of responses ends with the message that makes it this large.
const BATCH_BYTES: usize = 32 * 1024;

/// The requests or the responses of a streaming call.
pub(crate) type Stream<T> = BoxStream<'static, Result<T>>;

/// Returns the descriptions of all messages and services.
#[must_use]
pub fn descriptors() -> &'static DescriptorPool {
    static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
        DescriptorPool::decode(proto::DESCRIPTORS).expect("the descriptors are generated")
    });
    &POOL
}

/// Decodes a request; `malformed` is the text of the error.
pub(crate) fn decode<T: prost::Message + Default>(
    bytes: Bytes,
    malformed: &'static str,
) -> Result<T> {
    T::decode(bytes).map_err(|_| Error::new(GrpcCode::Internal, malformed))
}

/// A response that is not encoded yet, so that it can be written directly behind its framing.
pub struct Message {
    fields: Box<dyn Encode>,
    encoded_len: usize,
}

trait Encode: Send + Sync {
    fn append_to(&self, out: &mut Vec<u8>);
}

impl<T: prost::Message> Encode for T {
    fn append_to(&self, out: &mut Vec<u8>) {
        self.encode_raw(out);
    }
}

impl Message {
    pub(crate) fn new(fields: impl prost::Message + 'static) -> Self {
        Self { encoded_len: fields.encoded_len(), fields: Box::new(fields) }
    }

    /// The length of the protobuf encoding in bytes.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        self.encoded_len
    }

    /// Appends the protobuf encoding to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.fields.append_to(out);
    }
}

/// The responses of a streaming call. Dropping them cancels the call.
pub struct Responses {
    /// The messages, and a future that completes when the server must end the call. `None` after
    /// the end.
    open: Option<(Stream<Message>, BoxFuture<'static, Error>)>,
    /// The error that follows the last batch.
    error: Option<Error>,
}

impl Responses {
    pub(crate) fn new(messages: Stream<Message>, interrupt: BoxFuture<'static, Error>) -> Self {
        Self { open: Some((messages, interrupt)), error: None }
    }

    /// Returns the messages that are ready, at least one. Nothing follows an error.
    pub fn poll_batch(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Vec<Message>>>> {
        if let Some((_, interrupt)) = &mut self.open
            && let Poll::Ready(error) = interrupt.as_mut().poll(context)
        {
            (self.open, self.error) = (None, Some(error));
        }
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while bytes < BATCH_BYTES
            && let Some((messages, _)) = &mut self.open
        {
            match messages.poll_next_unpin(context) {
                Poll::Ready(Some(Ok(message))) => {
                    bytes += message.encoded_len;
                    batch.push(message);
                }
                Poll::Ready(end) => (self.open, self.error) = (None, end.and_then(Result::err)),
                Poll::Pending if batch.is_empty() => return Poll::Pending,
                Poll::Pending => break,
            }
        }
        Poll::Ready(if batch.is_empty() { self.error.take().map(Err) } else { Some(Ok(batch)) })
    }
}
