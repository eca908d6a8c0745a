//! Requests and responses of any method.

use std::any::Any;
use std::iter;
use std::sync::LazyLock;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use prost_reflect::DescriptorPool;
use proto::etcdserverpb::RangeResponse;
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

/// The parts of an encoded [`Message`].
pub type Chunks = Box<dyn Iterator<Item = Vec<u8>> + Send>;

/// A response that is not encoded yet, so that it can be written directly behind its framing.
pub struct Message {
    fields: Box<dyn Encode>,
    encoded_len: usize,
}

trait Encode: Any + Send + Sync {
    fn append_to(&self, out: &mut Vec<u8>);
}

impl<T: prost::Message + 'static> Encode for T {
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

    /// Returns the protobuf encoding in chunks, each of which is made when it is asked for. The
    /// pairs of a range fill chunks of `chunk_bytes`, plus one pair; other messages are one chunk.
    #[must_use]
    pub fn into_chunks(mut self, chunk_bytes: usize) -> Chunks {
        let fields: &mut dyn Any = &mut *self.fields;
        let Some(range) = fields.downcast_mut::<RangeResponse>().map(std::mem::take) else {
            let mut whole = Vec::with_capacity(self.encoded_len);
            self.encode(&mut whole);
            return Box::new(iter::once(whole));
        };
        // In protobuf, concatenated messages decode as one message with the fields of all.
        let RangeResponse { header, kvs, more, count } = range;
        let head = RangeResponse { header, ..RangeResponse::default() };
        let tail = RangeResponse { more, count, ..RangeResponse::default() };
        let mut pairs = kvs.into_iter();
        let middle = iter::from_fn(move || {
            let (mut part, mut bytes) = (RangeResponse::default(), 0);
            while bytes < chunk_bytes
                && let Some(pair) = pairs.next()
            {
                bytes += pair.0.len();
                part.kvs.push(pair);
            }
            (!part.kvs.is_empty()).then_some(part)
        });
        let parts = iter::once(head).chain(middle).chain([tail]);
        Box::new(parts.map(|part| prost::Message::encode_to_vec(&part)))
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

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use proto::StoredKeyValue;
    use proto::etcdserverpb::{PutResponse, ResponseHeader};

    use super::*;

    #[test]
    fn chunks_are_bounded_and_add_up_to_the_whole_encoding() {
        let header = Some(ResponseHeader { revision: 7, ..ResponseHeader::default() });
        let pair = |bytes: usize| StoredKeyValue(vec![b'x'; bytes].into());
        for sizes in [&[][..], &[0], &[100], &[40; 50], &[1, 99, 100, 1]] {
            let (kvs, count) = (sizes.iter().copied().map(pair).collect(), sizes.len() as i64);
            let range = RangeResponse { header, kvs, more: count > 1, count };
            let chunks: Vec<_> = Message::new(range.clone()).into_chunks(100).collect();
            assert_eq!(chunks.concat(), range.encode_to_vec(), "{sizes:?}");
            assert!(chunks.iter().all(|chunk| chunk.len() < 200), "{sizes:?}");
        }
        let put = PutResponse { header, prev_kv: Some(pair(500)) };
        assert_eq!(
            Vec::from_iter(Message::new(put.clone()).into_chunks(100)),
            [put.encode_to_vec()]
        );
    }
}
