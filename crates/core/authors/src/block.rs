//! One database row, with the stamps of up to 128 consecutive numbers (revisions or v2 indexes).
//! Each author is stored once, and a time is stored as its difference from the previous time, so a
//! stamp usually takes three bytes.
//!
//! A *stamp* is the time and author of a change. An author's *slot* is its index among the authors
//! of the row.

use std::ops::Range;

use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};
use proto::stamp::Stamp;
use types::{Bucket, Op};

/// How many revisions or v2 indexes share a row.
pub(crate) const NUMBERS: u64 = 128;
/// Version of the row format, and the first byte of each row.
const FORMAT: u8 = 1;
/// Bytes reserved for a new block: enough for 128 stamps of three bytes and a few authors.
const BLOCK_CAPACITY_BYTES: usize = 512;

/// One of the two sequences of changes for which a time and an author (a *stamp*) are stored. A
/// change is identified by its *number* in the sequence: a v2 index or a v3 revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Series {
    /// The indexes of the v2 tree.
    V2 = 2,
    /// The revisions of the v3 store.
    V3 = 3,
}

impl Series {
    /// Returns the key of the database row that holds the time and author of the change with this
    /// revision or v2 index.
    #[must_use]
    pub fn row_key(self, number: u64) -> [u8; 9] {
        let mut key = [self as u8; 9];
        key[1..].copy_from_slice(&first_of(number).to_be_bytes());
        key
    }

    /// Returns the first revision or v2 index that the row with this key covers. Returns `None` if
    /// the key does not belong to this series.
    pub(crate) fn first_in(self, key: &[u8]) -> Option<u64> {
        let number = key.strip_prefix(&[self as u8])?.try_into().ok()?;
        Some(first_of(u64::from_be_bytes(number)))
    }
}

/// Rounds a revision or v2 index down to the first of the [`NUMBERS`] values that share its row.
pub(crate) fn first_of(number: u64) -> u64 {
    number - number % NUMBERS
}

/// Builds the value of one database row, which holds the *stamps* (time and author) of up to
/// [`NUMBERS`] consecutive revisions or v2 indexes.
#[derive(Clone, Debug)]
pub(crate) struct Block {
    pub(crate) first: u64,
    bytes: Vec<u8>,
    /// The position of each encoded author in `bytes`.
    authors: Vec<Range<usize>>,
    /// The lowest revision or v2 index that [`Block::push`] still accepts.
    next: u64,
    /// The time of the last stamp.
    unix_ms: u64,
}

impl Block {
    pub(crate) fn new(number: u64) -> Self {
        let first = first_of(number);
        let mut bytes = Vec::with_capacity(BLOCK_CAPACITY_BYTES);
        bytes.push(FORMAT);
        Self { first, bytes, authors: Vec::new(), next: first, unix_ms: 0 }
    }

    /// Rebuilds a block from a stored row that starts at the revision or v2 index `first`. A stamp
    /// is copied only if `keeps` returns true for its revision or index.
    pub(crate) fn of(first: u64, row: &[u8], keeps: impl Fn(u64) -> bool) -> Self {
        let mut block = Self::new(first);
        for (number, stamp) in stamps(first, row).filter(|(number, _)| keeps(*number)) {
            block.push(number, stamp);
        }
        block
    }

    /// Appends the time and author for `number`, a revision or v2 index that this block covers.
    /// Does nothing if the block already has a stamp for `number` or for a higher number.
    pub(crate) fn push(&mut self, number: u64, Stamp { unix_ms, author }: Stamp<'_>) {
        if number < self.next {
            return;
        }

        // An encoded stamp begins with `number - self.first` and the author's *slot*, which is the
        // author's index in `self.authors`. A row has at most 128 stamps, so both fit into a byte.
        let known = self.authors.iter().rposition(|span| self.bytes[span.clone()] == *author);
        let slot = known.unwrap_or(self.authors.len());
        let offset = number - self.first;
        self.bytes.extend_from_slice(&[offset.to_le_bytes()[0], slot.to_le_bytes()[0]]);

        // An author's bytes are stored only once per row. Later stamps refer to them by the slot.
        if known.is_none() {
            // The length fits into a byte: an author has at most `proto::stamp::AUTHOR_MAX_BYTES`.
            self.bytes.push(author.len().to_le_bytes()[0]);
            self.authors.push(self.bytes.len()..self.bytes.len() + author.len());
            self.bytes.extend_from_slice(author);
        }

        // The times come from the clocks of different members and may run backwards. Zigzag
        // encoding keeps a small negative difference as short as a small positive difference.
        let step = unix_ms.wrapping_sub(self.unix_ms).cast_signed();
        encode_varint(((step << 1) ^ (step >> 63)).cast_unsigned(), &mut self.bytes);

        self.next = number + 1;
        self.unix_ms = unix_ms;
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the database write that stores this block, or a delete of its row if the block has
    /// no stamps.
    pub(crate) fn to_op(&self, series: Series) -> Op {
        let has_stamps = self.next > self.first;
        let value = has_stamps.then(|| Bytes::copy_from_slice(&self.bytes));
        Op { bucket: Bucket::Authors, key: series.row_key(self.first).to_vec().into(), value }
    }
}

/// Decodes a row that starts at the revision or v2 index `first`. Yields each revision or index
/// with its time and author, in ascending order, and stops at the first malformed byte.
pub(crate) fn stamps(first: u64, row: &[u8]) -> impl Iterator<Item = (u64, Stamp<'_>)> {
    // An empty row, or a row in an unknown format, yields no stamps.
    let mut rest = row.strip_prefix(&[FORMAT]).unwrap_or_default();
    let mut authors = Vec::new();
    let mut unix_ms = 0_u64;
    let mut next_offset = 0;

    std::iter::from_fn(move || {
        let offset = u64::from(*rest.split_off_first()?);
        let slot = *rest.split_off_first()?;

        // `slot` is an index into the authors decoded so far. An index just past the last of them
        // introduces a new author, whose length and bytes follow.
        if usize::from(slot) == authors.len() {
            let length = *rest.split_off_first()?;
            authors.push(rest.split_off(..usize::from(length))?);
        }

        // The time is the zigzag-encoded difference from the previous stamp.
        let step = decode_varint(&mut rest).ok()?;
        unix_ms = unix_ms.wrapping_add((step >> 1) ^ (step & 1).wrapping_neg());

        // Offsets must ascend and stay within the row; otherwise the row is corrupt.
        let is_in_order = (next_offset..NUMBERS).contains(&offset);
        next_offset = offset + 1;
        let stamp = Stamp { unix_ms, author: authors.get(usize::from(slot))? };
        is_in_order.then(|| (first + offset, stamp))
    })
    .fuse()
}
