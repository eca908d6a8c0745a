//! The latest pair of a key as the index holds it: whole, or as a stub whose value is only in the
//! database.
//!
//! ```text
//! stub:  0 | length of the value | sub revision | CRC-32C of the pair | the pair without its value
//! ```
//!
//! Owns:       the layout of a stub, which exists only in memory.
//! Uses:       `kv`; `History` for the values of stubs.
//! Never:      returns the bytes of a stub as if they were a `KeyValue` message.
//! Invariants: the first byte tells a stub from a pair. A stub begins with a zero byte, and no
//!             `KeyValue` message does, because no field has the number 0.
//! Source:     docs/decisions/0050-values-beyond-the-memory-budget.md.

use prost::encoding::encoded_len_varint;
use types::RevKey;

use crate::history::{History, HistoryError};
use crate::kv::{KvView, Pair, leading_key};
use crate::pair_ref::PairRef;

const STUB_MARK: u8 = 0;
const STUB_HEAD_BYTES: usize = 13;

/// The current `KeyValue` message (*pair*) of a key, as the index holds it.
///
/// If the value does not fit into the memory budget, the index holds only a *stub*: all other
/// fields, and the information needed to read the value from the database.
#[derive(Clone, Debug)]
pub struct Latest(Pair);

/// The value of a [`Latest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    /// The whole value.
    InMemory(&'a [u8]),
    /// Only the database has the value; [`Latest::load`] reads it.
    OnDisk {
        /// Its length in bytes.
        len: usize,
    },
}

impl<'a> Value<'a> {
    /// The length of the value in bytes.
    #[must_use]
    pub fn size(self) -> usize {
        match self {
            Self::InMemory(value) => value.len(),
            Self::OnDisk { len } => len,
        }
    }

    /// The value, if it is in memory.
    #[must_use]
    pub fn in_memory(self) -> Option<&'a [u8]> {
        match self {
            Self::InMemory(value) => Some(value),
            Self::OnDisk { .. } => None,
        }
    }
}

struct StubHead {
    value_len: u32,
    sub: u32,
    checksum: u32,
}

/// Equality does not depend on whether the value is in memory. If either side lacks its value, the
/// checksums of the complete messages are compared.
impl PartialEq for Latest {
    fn eq(&self, other: &Self) -> bool {
        match (self.whole(), other.whole()) {
            (Some(pair), Some(other)) => pair == other,
            _ => self.checksum() == other.checksum(),
        }
    }
}

impl Latest {
    /// Holds a whole pair, which must be a well-formed `KeyValue`.
    pub(crate) fn new(pair: Pair) -> Self {
        Self(pair)
    }

    /// Builds the stub for the `KeyValue` message `row`, which the database stores at `revision`. A
    /// stub has all fields except the value, and begins with a header of [`STUB_HEAD_BYTES`].
    ///
    /// Returns `None` if the value is at most as long as that header, because the stub would save
    /// no memory. The exception is a memory limit (`memory_bytes`) below the size of the header,
    /// such as zero: every value that is not empty is then replaced.
    ///
    /// Also returns `None` if a stub could not describe the row. A stub finds its row by the pair's
    /// `mod_revision`, which must therefore equal `revision.main`. And the header has only 32 bits
    /// each for the length of the value and for the sub revision.
    pub(crate) fn stub(row: &[u8], revision: RevKey, memory_bytes: usize) -> Option<Self> {
        let view = KvView::parse(row).ok()?;
        let kept_bytes = if memory_bytes < STUB_HEAD_BYTES { 0 } else { STUB_HEAD_BYTES };
        if view.value.len() <= kept_bytes || view.mod_revision != revision.main {
            return None;
        }
        let (value_len, sub) = (view.value.len().try_into(), revision.sub.try_into());
        let mut stub = Vec::with_capacity(STUB_HEAD_BYTES + row.len() - view.value.len());
        stub.push(STUB_MARK);
        for number in [value_len.ok()?, sub.ok()?, crc32c::crc32c(row)] {
            stub.extend_from_slice(&number.to_le_bytes());
        }
        KvView { value: &[], ..view }.append_to(&mut stub);
        Some(Self(stub.into()))
    }

    /// The stored pair, if its value is in memory.
    #[inline]
    #[must_use]
    pub fn whole(&self) -> Option<&Pair> {
        (self.0.first() != Some(&STUB_MARK)).then_some(&self.0)
    }

    /// Whether the value is in memory, and so long that a stub would take less memory.
    pub(crate) fn has_long_value(&self) -> bool {
        self.whole().is_some() && self.value().size() > STUB_HEAD_BYTES
    }

    /// All fields of the pair except its value, whether or not the value is in memory.
    #[inline]
    #[must_use]
    pub fn without_value(&self) -> KvView<'_> {
        // Parsing cannot fail: the pair was encoded by this crate, or parsed during the restore.
        KvView { value: &[], ..KvView::parse(self.fields()).unwrap_or_default() }
    }

    /// The size of the stored pair, whether or not its value is in memory.
    #[must_use]
    pub fn pair_bytes(&self) -> usize {
        self.to_ref().size()
    }

    /// The value if it is in memory, or else only its length.
    #[must_use]
    pub fn value(&self) -> Value<'_> {
        match self.stub_head() {
            Some(head) => Value::OnDisk { len: head.value_len as usize },
            // As in `without_value`, parsing cannot fail.
            None => Value::InMemory(KvView::parse(&self.0).unwrap_or_default().value),
        }
    }

    /// Returns the complete `KeyValue` message, and reads it from the database if the value is not
    /// in memory. Returns `None` if the database no longer has the message: after `self` was taken
    /// from the index, the key was changed and a compaction deleted the old revision.
    ///
    /// # Errors
    ///
    /// If the row cannot be read.
    pub fn load(&self, history: &dyn History) -> Result<Option<Pair>, HistoryError> {
        self.to_ref().load(history)
    }

    /// Returns the pair if its value is in memory. Otherwise returns the revision under which the
    /// database stores the pair, and the pair's size. Reads nothing from the database.
    #[inline]
    pub(crate) fn to_ref(&self) -> PairRef {
        let Some(head) = self.stub_head() else { return PairRef::InMemory(self.0.clone()) };
        let revision = RevKey::new(self.without_value().mod_revision, head.sub.into());

        // The size of the pair must include the missing value, which protobuf encodes as a one-byte
        // tag, the length and the bytes.
        let value_bytes = 1 + encoded_len_varint(head.value_len.into()) + head.value_len as usize;
        PairRef::on_disk(revision, self.fields().len() + value_bytes)
    }

    /// Like [`Self::load`], for callers that hold the store's lock. The key cannot change under the
    /// lock, and no compaction deletes a key's latest pair, so a missing row is an error.
    pub(crate) fn load_locked(&self, history: &dyn History) -> Result<Pair, HistoryError> {
        self.load(history)?.ok_or_else(|| HistoryError::lost_row(self.without_value().mod_revision))
    }

    /// The user key, if it is the first field of the encoded message, as in all messages that etcd
    /// and this server write.
    #[inline]
    pub(crate) fn leading_key(&self) -> Option<&[u8]> {
        leading_key(&self.0).or_else(|| self.key_of_stub())
    }

    #[cold]
    fn key_of_stub(&self) -> Option<&[u8]> {
        leading_key(self.fields())
    }

    /// The memory used, excluding allocator overhead.
    pub(crate) fn bytes(&self) -> usize {
        self.0.len()
    }

    /// CRC-32C of the whole pair.
    pub(crate) fn checksum(&self) -> u32 {
        self.stub_head().map_or_else(|| crc32c::crc32c(&self.0), |head| head.checksum)
    }

    #[inline]
    fn fields(&self) -> &[u8] {
        &self.0[if self.whole().is_some() { 0 } else { STUB_HEAD_BYTES }..]
    }

    fn stub_head(&self) -> Option<StubHead> {
        // A whole pair is either shorter than the header, or begins with another byte.
        let [STUB_MARK, numbers @ ..] = *self.0.first_chunk::<STUB_HEAD_BYTES>()? else {
            return None;
        };
        let number = |at: usize| u32::from_le_bytes(std::array::from_fn(|byte| numbers[at + byte]));
        Some(StubHead { value_len: number(0), sub: number(4), checksum: number(8) })
    }
}
