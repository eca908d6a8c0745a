//! One database row, with the stamps of up to 128 consecutive numbers (revisions or v2 indexes).
//! Each author is stored once, and each time is a delta from the previous one, so a stamp usually
//! takes three bytes.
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

/// What the stamps are numbered by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Series {
    /// The indexes of the v2 tree.
    V2 = 2,
    /// The revisions of the v3 store.
    V3 = 3,
}

impl Series {
    /// Returns the key of the row with the stamp of this number.
    #[must_use]
    pub fn row_key(self, number: u64) -> [u8; 9] {
        let mut key = [self as u8; 9];
        key[1..].copy_from_slice(&first_of(number).to_be_bytes());
        key
    }

    /// Returns the first number of a row, if it belongs to this series.
    pub(crate) fn first_in(self, key: &[u8]) -> Option<u64> {
        let number = key.strip_prefix(&[self as u8])?.try_into().ok()?;
        Some(first_of(u64::from_be_bytes(number)))
    }
}

/// Returns the first number of the row that contains `number`.
pub(crate) fn first_of(number: u64) -> u64 {
    number - number % NUMBERS
}

/// A row that is being filled.
#[derive(Clone, Debug)]
pub(crate) struct Block {
    pub(crate) first: u64,
    bytes: Vec<u8>,
    /// The position of each encoded author in `bytes`.
    authors: Vec<Range<usize>>,
    /// The lowest number that may be stamped next.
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

    /// Builds a block from a row, with only the stamps whose numbers `keeps` accepts.
    pub(crate) fn of(first: u64, row: &[u8], keeps: impl Fn(u64) -> bool) -> Self {
        let mut block = Self::new(first);
        for (number, stamp) in stamps(first, row).filter(|(number, _)| keeps(*number)) {
            block.push(number, stamp);
        }
        block
    }

    /// Adds the stamp for a number in this block, unless that number or a later one is already
    /// stamped.
    pub(crate) fn push(&mut self, number: u64, Stamp { unix_ms, author }: Stamp<'_>) {
        if number < self.next {
            return;
        }

        // A stamp begins with its offset in the row and the slot of its author. A row has at most
        // 128 stamps, so each of the two fits into a byte.
        let known = self.authors.iter().rposition(|span| self.bytes[span.clone()] == *author);
        let slot = known.unwrap_or(self.authors.len());
        let offset = number - self.first;
        self.bytes.extend_from_slice(&[offset.to_le_bytes()[0], slot.to_le_bytes()[0]]);

        // Only the first stamp of an author spells the author out.
        if known.is_none() {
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

    /// Returns the change that stores this block, or deletes its row if it is empty.
    pub(crate) fn to_op(&self, series: Series) -> Op {
        let has_stamps = self.next > self.first;
        let value = has_stamps.then(|| Bytes::copy_from_slice(&self.bytes));
        Op { bucket: Bucket::Authors, key: series.row_key(self.first).to_vec().into(), value }
    }
}

/// Returns the stamps of a row in ascending order, up to the first malformed byte.
pub(crate) fn stamps(first: u64, row: &[u8]) -> impl Iterator<Item = (u64, Stamp<'_>)> {
    let mut rest = row.strip_prefix(&[FORMAT]).unwrap_or_default();
    let mut authors = Vec::new();
    let mut unix_ms = 0_u64;
    let mut next_offset = 0;

    std::iter::from_fn(move || {
        let offset = u64::from(*rest.split_off_first()?);
        let slot = *rest.split_off_first()?;

        // The first unused slot introduces a new author, whose length and bytes follow.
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
