//! What the index keeps of a deleted key, in one allocation.
//!
//! ```text
//! row of the tombstone | numbers, as varints | padding
//! ```
//!
//! Owns:       that layout, which exists only in memory.
//! Uses:       `kv`.
//! Invariants: the bytes begin with the row: a `KeyValue` message that has only the key.
//! Source:     docs/decisions/0051-large-deletes-in-steps.md.

use std::sync::Arc;

use prost::encoding::{decode_varint, encode_varint, encoded_len_varint};

use crate::kv::{KEY_TAG, leading_key};

/// The most padding that is added. It is enough to reach the size of a stub.
const PADDING_MAX_BYTES: usize = 48;

/// A deleted key, with some numbers about its history. Clones share the bytes, so a large delete
/// needs no second copy of its keys while its rows wait for a commit.
#[derive(Clone, Debug)]
pub struct DeletedKey(Arc<[u8]>);

impl DeletedKey {
    /// Encodes a key and its numbers. `replaced_bytes` is the size of the key's last pair, which
    /// is about to be freed, or 0.
    pub(crate) fn new(key: &[u8], numbers: &[u64], replaced_bytes: usize) -> Self {
        let mut bytes = Vec::with_capacity(key.len() + PADDING_MAX_BYTES);
        bytes.push(KEY_TAG);
        encode_varint(key.len() as u64, &mut bytes);
        bytes.extend_from_slice(key);
        for number in numbers {
            encode_varint(*number, &mut bytes);
        }

        // An allocator reuses a freed block only for one of the same size, and keys that are
        // neighbours in the index are scattered in memory. Without the padding, a large delete
        // would need new memory for every key, and release the old memory only at its end.
        if (bytes.len()..=bytes.len() + PADDING_MAX_BYTES).contains(&replaced_bytes) {
            bytes.resize(replaced_bytes, 0);
        }
        Self(bytes.into())
    }

    /// The user key.
    #[must_use]
    pub fn key(&self) -> &[u8] {
        leading_key(&self.0).expect("the bytes begin with the key")
    }

    /// The row of the key's tombstone in the bucket `key`.
    #[must_use]
    pub fn row(&self) -> &[u8] {
        let key_bytes = self.key().len();
        &self.0[..size_of_val(&KEY_TAG) + encoded_len_varint(key_bytes as u64) + key_bytes]
    }

    /// The first `N` of the numbers that [`DeletedKey::new`] was given.
    pub(crate) fn numbers<const N: usize>(&self) -> [u64; N] {
        let mut rest = &self.0[self.row().len()..];
        std::array::from_fn(|_| decode_varint(&mut rest).expect("the number was encoded"))
    }

    /// The memory used, excluding allocator overhead.
    pub(crate) fn bytes(&self) -> usize {
        self.0.len()
    }
}

impl From<&[u8]> for DeletedKey {
    fn from(key: &[u8]) -> Self {
        Self::new(key, &[], 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::KvView;

    #[test]
    fn padding_changes_neither_the_row_nor_the_numbers() {
        for key in [vec![b'k'], vec![b'k'; 200]] {
            let row = KvView { key: &key, ..KvView::default() }.encode();
            let exact = DeletedKey::new(&key, &[7, u64::MAX], 0).bytes();
            for (replaced, expected) in [(1, exact), (exact + 20, exact + 20), (5000, exact)] {
                let deleted = DeletedKey::new(&key, &[7, u64::MAX], replaced);
                assert_eq!(deleted.bytes(), expected);
                assert_eq!((deleted.key(), deleted.row()), (&key[..], &row[..]));
                assert_eq!(deleted.numbers(), [7, u64::MAX]);
            }
        }
    }
}
