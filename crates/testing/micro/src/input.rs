//! Keys, values and requests for all cases. A key has 64 bytes, a value 256.

use bytes::Bytes;
use prost::Message as _;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest, RangeRequest, RequestHeader};
use types::{Bucket, Op, RevKey, Revision};

/// Size of a value in bytes.
const VALUE_BYTES: usize = 256;
/// Distance between the keys of two consecutive turns. It is a prime, so that all keys are used,
/// and consecutive turns do not use neighbours in the index.
const STRIDE: u64 = 7_919;

/// Returns the key with this number. Every key has 64 bytes.
pub(crate) fn key(number: u64) -> Bytes {
    format!("/registry/pods/default/{number:041}").into()
}

/// Returns the end of a range that contains all keys.
pub(crate) fn keys_end() -> Bytes {
    Bytes::from_static(b"/registry/pods/default0")
}

/// A value that is different for each write.
pub(crate) fn value(number: u64) -> Bytes {
    let mut value = vec![b'v'; VALUE_BYTES];
    value[..8].copy_from_slice(&number.to_be_bytes());
    value.into()
}

/// Returns the number of the key to use in turn number `turn`, if there are `keys` keys.
pub(crate) fn scattered(turn: u64, keys: u64) -> u64 {
    turn.wrapping_mul(STRIDE) % keys
}

/// The bytes of a put, as a client sends it.
pub(crate) fn put(number: u64, turn: u64) -> Bytes {
    let put = PutRequest { key: key(number), value: value(turn), ..PutRequest::default() };
    put.encode_to_vec().into()
}

/// Makes a request that reads one key, as a client sends it.
pub(crate) fn get(number: u64) -> RangeRequest {
    RangeRequest { key: key(number), ..RangeRequest::default() }
}

/// Makes a range request for all keys.
pub(crate) fn everything() -> RangeRequest {
    RangeRequest { key: key(0), range_end: keys_end(), ..RangeRequest::default() }
}

/// Returns the bytes that the log stores for a request.
pub(crate) fn entry(id: u64, mut request: InternalRaftRequest) -> Bytes {
    request.header = Some(RequestHeader { id, ..RequestHeader::default() });
    request.encode_to_vec().into()
}

/// Returns the database row that a put at this revision writes.
pub(crate) fn row(revision: u64, number: u64) -> Op {
    let main = i64::try_from(revision).expect("revisions of cases are small");
    let pair = mvcc::kv::KvView {
        key: &key(number),
        create_revision: Revision(main),
        mod_revision: Revision(main),
        version: 1,
        value: &value(revision),
        lease: 0,
    };
    let key = Bytes::copy_from_slice(&RevKey::new(Revision(main), 0).to_live());
    Op::put(Bucket::Key, key, pair.encode())
}

/// Returns the items of a list one after the other, and starts again after the last item.
pub(crate) struct Cycle<T> {
    items: Vec<T>,
    at: usize,
}

impl<T> Cycle<T> {
    pub(crate) fn of(items: impl IntoIterator<Item = T>) -> Self {
        Self { items: items.into_iter().collect(), at: 0 }
    }

    pub(crate) fn next(&mut self) -> &T {
        self.at = (self.at + 1) % self.items.len();
        &self.items[self.at]
    }
}
