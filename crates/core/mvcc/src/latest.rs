//! The latest pair of a key as the index holds it: whole, or as a stub whose value is only in the
//! database.
//!
//! ```text
//! stub:  0 | length of the value | sub revision | CRC-32C of the pair | the pair without its value
//! ```
//!
//! Owns:       the layout of a stub, which exists only in memory.
//! Uses:       `kv`; `History` for the values of stubs.
//! Never:      passes a stub off as a pair.
//! Invariants: no `KeyValue` message begins with a zero byte, because no field has the number 0.
//! Source:     docs/decisions/0050-values-beyond-the-memory-budget.md.

use prost::encoding::encoded_len_varint;
use types::RevKey;

use crate::history::{History, HistoryError};
use crate::kv::{KvView, Pair, leading_key};
use crate::pair_ref::PairRef;

const STUB_MARK: u8 = 0;
const STUB_HEAD_BYTES: usize = 13;

/// The latest pair of a key, with or without its value.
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

/// A pair and its stub are equal.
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

    /// Returns the stub for the row at `revision`, or `None` if it would save no memory. With a
    /// `memory_bytes` limit that has no room for any pair, even the shortest values get stubs.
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

    /// All fields of the pair except its value, whether or not the value is in memory.
    #[inline]
    #[must_use]
    pub fn without_value(&self) -> KvView<'_> {
        KvView { value: &[], ..KvView::parse(self.fields()).unwrap_or_default() }
    }

    /// The value, as far as the index knows it.
    #[must_use]
    pub fn value(&self) -> Value<'_> {
        match self.stub_head() {
            Some(head) => Value::OnDisk { len: head.value_len as usize },
            None => Value::InMemory(KvView::parse(&self.0).unwrap_or_default().value),
        }
    }

    /// The whole pair, from memory or else from its row. `None` if the key has changed since, and
    /// a compaction has deleted that row.
    ///
    /// # Errors
    ///
    /// If the row cannot be read.
    pub fn load(&self, history: &dyn History) -> Result<Option<Pair>, HistoryError> {
        self.to_ref().load(history)
    }

    /// The whole pair, or else its row and its size.
    #[inline]
    pub(crate) fn to_ref(&self) -> PairRef {
        let Some(head) = self.stub_head() else { return PairRef::InMemory(self.0.clone()) };
        let revision = RevKey::new(self.without_value().mod_revision, head.sub.into());

        // The value is preceded by its tag and its length.
        let value_bytes = 1 + encoded_len_varint(head.value_len.into()) + head.value_len as usize;
        PairRef::on_disk(revision, self.fields().len() + value_bytes)
    }

    /// Like [`Self::load`], for callers that hold the store's lock. The row must then exist.
    pub(crate) fn load_locked(&self, history: &dyn History) -> Result<Pair, HistoryError> {
        let missing =
            || HistoryError(format!("no row at revision {}", self.without_value().mod_revision));
        self.load(history)?.ok_or_else(missing)
    }

    /// The key, if the pair begins with it.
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
        let [STUB_MARK, numbers @ ..] = *self.0.first_chunk::<STUB_HEAD_BYTES>()? else {
            return None;
        };
        let number = |at: usize| u32::from_le_bytes(std::array::from_fn(|byte| numbers[at + byte]));
        Some(StubHead { value_len: number(0), sub: number(4), checksum: number(8) })
    }
}
