//! Requests and responses of any method.

use std::iter;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::{Buf as _, Bytes};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt as _, StreamExt as _};
use shares::Grant;
use types::error::GrpcCode;
use types::limits;

use crate::error::{Error, Result};
use crate::large::LargeResponse;

/// Length of the prefix of a gRPC message: the compression flag and a big-endian length.
pub const PREFIX_BYTES: usize = 5;
/// Ready responses of a stream are joined until they are this large.
const BATCH_BYTES: usize = 32 * 1024;

/// The requests or the responses of a streaming call.
pub(crate) type Stream<T> = BoxStream<'static, Result<T>>;

/// Decodes a request; `malformed` is the error message.
pub(crate) fn decode<T: prost::Message + Default>(
    bytes: Bytes,
    malformed: &'static str,
) -> Result<T> {
    T::decode(bytes).map_err(|_| Error::new(GrpcCode::Internal, malformed))
}

/// The encoded requests of a call.
pub enum Requests {
    /// The only request, if it has arrived with the call; `None` once it is read.
    One(Option<Result<Bytes>>),
    /// Requests that are still arriving.
    Many(BoxStream<'static, Result<Bytes>>),
}

impl Requests {
    /// Wraps the requests of a unary call. If the request is there already, nothing is allocated.
    pub fn unary(
        mut requests: impl stream::Stream<Item = Result<Bytes>> + Unpin + Send + 'static,
    ) -> Self {
        match requests.next().now_or_never() {
            Some(first) => Self::One(first),
            None => Self::Many(requests.boxed()),
        }
    }

    /// Waits for the first request, and drops the others. A missing request counts as empty.
    pub(crate) async fn first(&mut self) -> Result<Bytes> {
        if let Self::Many(requests) = self {
            *self = Self::One(requests.next().await);
        }
        let Self::One(first) = self else { return Ok(Bytes::new()) };
        first.take().unwrap_or(Ok(Bytes::new()))
    }

    /// Takes all requests that are not read yet.
    pub(crate) fn take_all(&mut self) -> Stream<Bytes> {
        match std::mem::replace(self, Self::One(None)) {
            Self::One(first) => stream::iter(first).boxed(),
            Self::Many(requests) => requests,
        }
    }
}

/// The response or responses to a call.
pub enum Output {
    /// The response of a unary method.
    One(Batch),
    /// The response of a unary method, if it is large.
    Large(LargeResponse),
    /// The responses of a streaming method.
    Many(Responses),
}

impl Output {
    /// Encodes a small response now. A large one is encoded while the client reads it.
    pub(crate) fn of(response: impl prost::Message + 'static) -> Result<Self> {
        let encoded_len = response.encoded_len();
        if encoded_len > limits::RESPONSE_SMALL_BYTES {
            return Ok(Self::Large(LargeResponse::new(response, encoded_len)?));
        }

        let mut batch = Batch::default();
        batch.push(encoded_len, |out| response.encode_raw(out))?;
        Ok(Self::One(batch))
    }
}

/// Encoded responses in one buffer, each after its gRPC prefix.
#[derive(Debug, Default)]
pub struct Batch {
    framed: Vec<u8>,
    /// The end of the last response, if it is large and other calls send the same bytes.
    tail: Bytes,
    count: usize,
    /// Reserved for a batch that is not small.
    pub(crate) memory: Option<Arc<Grant>>,
}

impl Batch {
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        Self { framed: Vec::with_capacity(bytes), ..Self::default() }
    }

    pub(crate) fn reserve(&mut self, bytes: usize) {
        self.framed.reserve(bytes);
    }

    fn framed_len(&self) -> usize {
        self.framed.len() + self.tail.len()
    }

    /// Returns the buffer to which the next response must be appended. Only the last response can
    /// have a shared tail, so an existing tail is first copied into the buffer.
    #[inline]
    fn end(&mut self) -> &mut Vec<u8> {
        if !self.tail.is_empty() {
            self.framed.extend_from_slice(&std::mem::take(&mut self.tail));
        }
        &mut self.framed
    }

    /// The number of responses.
    #[must_use]
    pub fn count(&self) -> usize {
        self.count
    }

    /// The length in bytes of the responses without their prefixes.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        self.framed_len() - self.count * PREFIX_BYTES
    }

    /// The memory reservation for the responses. Hold it as long as any converted copy exists.
    #[must_use]
    pub fn memory(&self) -> Option<Arc<Grant>> {
        self.memory.clone()
    }

    /// Returns the responses as gRPC sends them, in one chunk or two.
    #[must_use]
    pub fn into_framed(self) -> (Bytes, Option<Bytes>) {
        let tail = if self.tail.is_empty() { None } else { Some(self.tail) };
        let Some(memory) = self.memory else { return (self.framed.into(), tail) };

        // The chunks keep the memory reserved until the transport drops them.
        memory.allocated();
        (memory.attach_encoded(self.framed), tail.map(|tail| memory.attach_encoded(tail)))
    }

    /// Returns the protobuf encoding of each response.
    pub fn into_messages(mut self) -> impl Iterator<Item = Bytes> {
        let mut rest = Bytes::from(std::mem::take(self.end()));
        iter::from_fn(move || {
            let &[_, length @ ..] = rest.first_chunk::<PREFIX_BYTES>()?;
            rest.advance(PREFIX_BYTES);
            Some(rest.split_to(u32::from_be_bytes(length) as usize))
        })
    }

    /// Adds a response. `encode` must append exactly `encoded_len` bytes.
    #[inline]
    pub(crate) fn push(
        &mut self,
        encoded_len: usize,
        encode: impl FnOnce(&mut Vec<u8>),
    ) -> Result<()> {
        let prefix = prefix(encoded_len)?;
        self.end().reserve(PREFIX_BYTES + encoded_len);
        self.framed.extend_from_slice(&prefix);

        let end = self.framed.len() + encoded_len;
        encode(&mut self.framed);
        debug_assert_eq!(self.framed.len(), end);
        self.count += 1;
        Ok(())
    }

    /// Adds a response of `encoded_len` bytes that ends with `shared`, after what `encode` appends.
    #[inline]
    pub(crate) fn push_shared(
        &mut self,
        encoded_len: usize,
        shared: &Bytes,
        encode: impl FnOnce(&mut Vec<u8>),
    ) -> Result<()> {
        // Copying a few bytes is cheaper than sending them in a frame of their own.
        if shared.len() < BATCH_BYTES {
            return self.push(encoded_len, |out| {
                encode(out);
                out.extend_from_slice(shared);
            });
        }

        self.end().extend_from_slice(&prefix(encoded_len)?);
        encode(&mut self.framed);
        self.tail = shared.clone();
        self.count += 1;
        Ok(())
    }

    /// Adds a response whose length is known only after `encode` has appended it. The outer error is
    /// that of `encode`. After any error, the batch must be dropped.
    pub(crate) fn push_unmeasured<E>(
        &mut self,
        encode: impl FnOnce(&mut Vec<u8>) -> std::result::Result<(), E>,
    ) -> std::result::Result<Result<()>, E> {
        let start = self.end().len();
        self.framed.extend_from_slice(&[0; PREFIX_BYTES]);
        encode(&mut self.framed)?;
        self.count += 1;

        let (placeholder, message) = self.framed[start..].split_at_mut(PREFIX_BYTES);
        Ok(prefix(message.len()).map(|prefix| placeholder.copy_from_slice(&prefix)))
    }

    pub(crate) fn push_message(&mut self, response: &impl prost::Message) -> Result<()> {
        self.push(response.encoded_len(), |out| response.encode_raw(out))
    }

    /// Adds the responses of a later batch, and takes over its memory reservation. This batch must
    /// have no reservation of its own, which would be dropped.
    pub(crate) fn append(&mut self, later: Self) {
        if self.count == 0 {
            *self = later;
        } else {
            self.end().extend_from_slice(&later.framed);
            self.tail = later.tail;
            self.count += later.count;
            self.memory = later.memory;
        }
    }
}

/// What the handler of a streaming method yields: a response, or several that it has encoded.
pub(crate) trait IntoBatch {
    fn into_batch(self) -> Result<Batch>;
}

impl IntoBatch for Batch {
    fn into_batch(self) -> Result<Batch> {
        Ok(self)
    }
}

impl<T: prost::Message> IntoBatch for T {
    fn into_batch(self) -> Result<Batch> {
        let mut batch = Batch::default();
        batch.push_message(&self)?;
        Ok(batch)
    }
}

/// Returns the gRPC prefix of an uncompressed message.
#[inline]
pub(crate) fn prefix(encoded_len: usize) -> Result<[u8; PREFIX_BYTES]> {
    let length = u32::try_from(encoded_len).map_err(|_| {
        let text = format!("grpc: message too large ({encoded_len} bytes)");
        Error::new(GrpcCode::ResourceExhausted, text)
    })?;
    let [a, b, c, d] = length.to_be_bytes();
    Ok([0, a, b, c, d])
}

/// The responses of a streaming call. Dropping them cancels the call.
pub struct Responses {
    /// The responses, and a future that completes when the server must end the call. `None` after
    /// the end.
    open: Option<(Stream<Batch>, BoxFuture<'static, Error>)>,
    /// The error that follows the last batch.
    error: Option<Error>,
    /// Called with the size of each batch.
    sent: Box<dyn Fn(usize) + Send>,
}

impl Responses {
    pub(crate) fn new(
        batches: Stream<Batch>,
        interrupt: BoxFuture<'static, Error>,
        sent: Box<dyn Fn(usize) + Send>,
    ) -> Self {
        Self { open: Some((batches, interrupt)), error: None, sent }
    }

    /// Returns the responses that are ready, at least one. Nothing follows an error.
    pub fn poll_batch(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Batch>>> {
        // The interruption is polled first, so that it also ends a stream that is always ready.
        if let Some((_, interrupt)) = &mut self.open
            && let Poll::Ready(error) = interrupt.as_mut().poll(context)
        {
            self.close(Some(error));
        }

        // A batch can hold only one memory reservation, so a batch that has one takes no more
        // responses.
        let mut batch = Batch::default();
        while batch.framed_len() < BATCH_BYTES
            && batch.memory.is_none()
            && let Some((batches, _)) = &mut self.open
        {
            match batches.poll_next_unpin(context) {
                Poll::Ready(Some(Ok(more))) => batch.append(more),
                Poll::Ready(Some(Err(error))) => self.close(Some(error)),
                Poll::Ready(None) => self.close(None),
                Poll::Pending if batch.count == 0 => return Poll::Pending,
                Poll::Pending => break,
            }
        }
        (self.sent)(batch.encoded_len());

        // If the call has ended after some responses, its error waits for the next poll.
        if batch.count > 0 {
            return Poll::Ready(Some(Ok(batch)));
        }
        Poll::Ready(self.error.take().map(Err))
    }

    fn close(&mut self, error: Option<Error>) {
        self.open = None;
        self.error = error;
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use proto::StoredKeyValue;
    use proto::etcdserverpb::PutResponse;

    use super::*;

    fn pair(bytes: usize) -> StoredKeyValue {
        StoredKeyValue(vec![b'x'; bytes].into())
    }

    fn put(bytes: usize) -> PutResponse {
        PutResponse { header: None, prev_kv: (bytes > 0).then(|| pair(bytes)) }
    }

    #[test]
    fn ready_responses_are_batched_and_delivered_before_a_later_error() {
        let sizes = [3, 0, BATCH_BYTES, 1];
        let failure = Err(Error::new(GrpcCode::Internal, "end"));
        let batches = sizes.map(|bytes| put(bytes).into_batch()).into_iter();
        let batches = batches.chain([Ok(Batch::default()), failure]);
        let mut responses = Responses::new(
            stream::iter(batches).boxed(),
            std::future::pending().boxed(),
            Box::new(drop),
        );
        let mut next = || std::future::poll_fn(|it| responses.poll_batch(it)).now_or_never();
        for expected in [&sizes[..3], &sizes[3..]] {
            let expected: Vec<_> = expected.iter().map(|it| put(*it).encode_to_vec()).collect();
            let batch = next().flatten().unwrap().unwrap();
            assert_eq!(batch.encoded_len(), expected.concat().len());
            assert_eq!(Vec::from_iter(batch.into_messages()), expected);
        }
        assert_eq!(next().flatten().unwrap().unwrap_err().message, "end");
        assert!(matches!(next(), Some(None)));
    }
}
