//! Splits a large response into parts, each of which is encoded when the client is ready for it.
//! So a long list is never copied as a whole, and other calls run between its parts.

use std::any::Any;
use std::iter::{from_fn, once, once_with};
use std::mem::take;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, message};
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::{DeleteRangeResponse, RangeResponse, ResponseOp, TxnResponse};
use shares::{Grant, Transfer};
use types::limits::RESPONSE_CHUNK_BYTES;

use crate::error::Result;
use crate::messages::{PREFIX_BYTES, prefix};

/// Smaller parts are sent together, because clients close a connection with too many tiny frames.
const CHUNK_MIN_BYTES: usize = 16 << 10;

/// A part of a response. Parts come in the order of the field numbers.
#[derive(Debug)]
pub enum Part {
    /// Encoded fields of the current message.
    Fields(Vec<u8>),
    /// The number of a repeated field of the current message, and some of its encoded items.
    Items(u32, Vec<u8>),
    /// Begins a nested message, with the number of its field and its length in bytes.
    Open(u32, usize),
    /// Ends the nested message.
    Close,
}

type Parts = Box<dyn Iterator<Item = Part> + Send>;

/// A response that is encoded part by part.
pub struct LargeResponse {
    /// The length in bytes of the protobuf encoding.
    pub encoded_len: usize,
    /// The parts that are not sent yet.
    pub parts: Parts,
    prefix: Option<[u8; PREFIX_BYTES]>,
    pub(crate) memory: Option<Arc<Grant>>,
}

impl LargeResponse {
    pub(crate) fn new(mut response: impl Message + 'static, encoded_len: usize) -> Result<Self> {
        let parts = if encoded_len > RESPONSE_CHUNK_BYTES { split(&mut response) } else { None };
        let parts = parts.unwrap_or_else(|| fields(response));
        Ok(Self { encoded_len, parts, prefix: Some(prefix(encoded_len)?), memory: None })
    }

    /// Returns the next bytes of the response as gRPC sends it.
    pub fn next_framed(&mut self) -> Option<Bytes> {
        if let Some(prefix) = self.prefix.take() {
            return Some(Bytes::copy_from_slice(&prefix));
        }

        let mut chunk = Vec::new();
        while chunk.len() < CHUNK_MIN_BYTES
            && let Some(part) = self.parts.next()
        {
            match part {
                // The first part becomes the chunk, which saves a copy.
                Part::Fields(encoded) | Part::Items(_, encoded) if chunk.is_empty() => {
                    chunk = encoded;
                }
                Part::Fields(encoded) | Part::Items(_, encoded) => chunk.extend(encoded),
                Part::Open(field, length) => {
                    encode_key(field, WireType::LengthDelimited, &mut chunk);
                    encode_varint(length as u64, &mut chunk);
                }
                Part::Close => {}
            }
        }

        // The memory is marked as allocated here and not in the method `chunk`. The JSON gateway
        // calls that method too, but allocates its chunks later.
        if let Some(memory) = &self.memory {
            memory.allocated();
        }

        if chunk.is_empty() {
            return None;
        }
        Some(self.chunk(chunk))
    }

    /// Lets the transport report progress, and learn that it must reset the stream.
    #[must_use]
    pub fn transfer(&self) -> Option<Arc<Transfer>> {
        self.memory.as_ref()?.transfer()
    }

    /// Keeps the response's memory reserved until these bytes have been sent.
    #[must_use]
    pub fn chunk(&self, bytes: Vec<u8>) -> Bytes {
        match &self.memory {
            Some(memory) => memory.attach_encoded(bytes),
            None => bytes.into(),
        }
    }
}

/// Splits a response of one of the types that can hold any number of values, and leaves it empty.
/// Returns `None` for all other types.
fn split(response: &mut dyn Any) -> Option<Parts> {
    if let Some(response) = response.downcast_mut::<RangeResponse>() {
        return Some(range(take(response)));
    }
    if let Some(response) = response.downcast_mut::<DeleteRangeResponse>() {
        return Some(delete(take(response)));
    }
    if let Some(response) = response.downcast_mut::<TxnResponse>() {
        return Some(txn(take(response)));
    }
    None
}

/// Here and below, the numbers are those of the protobuf fields. `kvs` lies between the header and
/// the other fields, so a range has three sections.
fn range(mut response: RangeResponse) -> Parts {
    let head = RangeResponse { header: response.header.take(), ..RangeResponse::default() };
    Box::new(fields(head).chain(items(2, take(&mut response.kvs))).chain(fields(response)))
}

fn delete(mut response: DeleteRangeResponse) -> Parts {
    let pairs = take(&mut response.prev_kvs);
    Box::new(fields(response).chain(items(3, pairs)))
}

fn txn(mut response: TxnResponse) -> Parts {
    let responses = take(&mut response.responses).into_iter();
    Box::new(fields(response).chain(responses.flat_map(|op| nested(3, op, operation))))
}

fn operation(op: ResponseOp) -> Parts {
    match op.response {
        Some(Response::ResponseRange(response)) => nested(1, response, range),
        Some(Response::ResponseDeleteRange(response)) => nested(3, response, delete),
        Some(Response::ResponseTxn(response)) => nested(4, response, txn),
        Some(Response::ResponsePut(_)) | None => fields(op),
    }
}

fn nested<M: Message>(field: u32, inner: M, split: fn(M) -> Parts) -> Parts {
    Box::new(once(Part::Open(field, inner.encoded_len())).chain(split(inner)).chain([Part::Close]))
}

fn fields(whole: impl Message + 'static) -> Parts {
    Box::new(once_with(move || Part::Fields(whole.encode_to_vec())))
}

/// Encodes a repeated field in parts of about [`RESPONSE_CHUNK_BYTES`].
fn items(field: u32, items: Vec<impl Message>) -> impl Iterator<Item = Part> {
    let mut items = items.into_iter();
    from_fn(move || {
        // Measure the part first, so that its buffer never has to grow.
        let mut count = 0;
        let mut bytes = 0;
        while bytes < RESPONSE_CHUNK_BYTES
            && let Some(item) = items.as_slice().get(count)
        {
            count += 1;
            bytes += message::encoded_len(field, item);
        }
        if count == 0 {
            return None;
        }

        let mut encoded = Vec::with_capacity(bytes);
        for item in items.by_ref().take(count) {
            message::encode(field, &item, &mut encoded);
        }
        Some(Part::Items(field, encoded))
    })
}

#[cfg(test)]
mod tests {
    use proto::StoredKeyValue;
    use proto::etcdserverpb::{PutResponse, ResponseHeader};

    use super::*;

    fn check(response: &(impl Message + Clone + 'static)) {
        let mut large = LargeResponse::new(response.clone(), response.encoded_len()).unwrap();
        let chunks: Vec<Bytes> = from_fn(|| large.next_framed()).collect();
        assert!(chunks[1..].concat() == response.encode_to_vec());
        assert!(chunks.iter().all(|chunk| chunk.len() < 2 * RESPONSE_CHUNK_BYTES));
        assert!(chunks[1..].iter().rev().skip(1).all(|chunk| chunk.len() >= CHUNK_MIN_BYTES));
    }

    #[test]
    fn large_responses_split_into_bounded_chunks_without_changing_the_encoding() {
        let header = Some(ResponseHeader { revision: 7, ..ResponseHeader::default() });
        for sizes in [&[][..], &[0], &[RESPONSE_CHUNK_BYTES], &[40_000; 20]] {
            let kvs: Vec<_> = sizes.iter().map(|it| StoredKeyValue(vec![1; *it].into())).collect();
            let range = RangeResponse { header, kvs: kvs.clone(), more: true, count: 9 };
            let delete = DeleteRangeResponse { header, deleted: 9, prev_kvs: kvs };
            check(&range);
            check(&delete);
            let op = |response| ResponseOp { response: Some(response) };
            let responses = vec![
                op(Response::ResponseRange(range)),
                op(Response::ResponsePut(PutResponse::default())),
                op(Response::ResponseDeleteRange(delete)),
            ];
            let mut txn = TxnResponse { header, succeeded: true, responses };
            txn.responses.push(op(Response::ResponseTxn(txn.clone())));
            check(&txn);
        }
    }
}
