//! The outline of a leaf: where its rows are, and their checksums.
//!
//! A leaf of several pages has one checksum, and only its keys tell where a row is. So a lookup
//! would have to read 57 kB for a row of 2 kB. With the outline in memory, it reads only the row.
//!
//! Owns:       nothing.
//! Uses:       `page`.
//! Never:      accesses files.
//! Invariants: an outline is made from a leaf whose own checksum, if it has one, has been verified.
//! Source:     docs/decisions/0050-values-beyond-the-memory-budget.md.

use std::ops::Range;
use std::sync::Arc;

use crate::page::Page;

/// The rows of a leaf. Each takes 8 bytes here; clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Outline {
    /// The position of the first row in the leaf. The others follow without gaps.
    start: usize,
    rows: Arc<[Row]>,
}

#[derive(Clone, Copy, Debug)]
struct Row {
    /// A hash of the key, which tells it from the other keys of the leaf in nearly all cases.
    tag: u16,
    /// The length of the key and the value together.
    len: u16,
    checksum: u32,
}

impl Outline {
    /// Returns `None` if reading single rows would save little, or if the leaf has a row that an
    /// outline cannot describe: one of 64 KiB or more, a nested bucket, or one after a gap.
    pub(crate) fn of(leaf: &Page) -> Option<Self> {
        if leaf.run_len() == 1 || leaf.count() < 2 {
            return None;
        }

        let start = leaf.position(0).ok()?;
        let mut end = start;
        let mut rows = Vec::with_capacity(leaf.count());
        for index in 0..leaf.count() {
            let element = leaf.leaf(index).ok()?;
            if element.flags != 0 || leaf.position(index).ok()? != end {
                return None;
            }

            let len = u16::try_from(element.key.len() + element.value.len()).ok()?;
            let bytes = &leaf.bytes()[end..][..len.into()];
            rows.push(Row { tag: tag(element.key), len, checksum: checksum(element.key, bytes) });
            end += bytes.len();
        }
        Some(Self { start, rows: rows.into() })
    }

    /// Returns the number of rows.
    pub(crate) fn count(&self) -> usize {
        self.rows.len()
    }

    /// Returns the index of the first row that may have `key`, or `None` if the leaf lacks the key.
    pub(crate) fn search(&self, key: &[u8]) -> Option<usize> {
        let wanted = tag(key);
        self.rows.iter().position(|row| row.tag == wanted)
    }

    /// Returns the bytes of the leaf that these rows occupy.
    pub(crate) fn span(&self, rows: Range<usize>) -> Range<usize> {
        let bytes = |rows: &[Row]| rows.iter().map(|row| usize::from(row.len)).sum::<usize>();
        let start = self.start + bytes(&self.rows[..rows.start]);
        start..start + bytes(&self.rows[rows])
    }

    /// Whether `bytes` are the intact row `index`, and that row has `key`.
    pub(crate) fn verify(&self, index: usize, key: &[u8], bytes: &[u8]) -> bool {
        bytes.starts_with(key) && checksum(key, bytes) == self.rows[index].checksum
    }
}

fn tag(key: &[u8]) -> u16 {
    let [low, high, ..] = crc32c::crc32c(key).to_le_bytes();
    u16::from_le_bytes([low, high])
}

/// Covers the length of the key too, because the key of a row may begin with that of another.
fn checksum(key: &[u8], row: &[u8]) -> u32 {
    let key_len = u32::try_from(key.len()).unwrap_or(u32::MAX);
    crc32c::crc32c_append(key_len, row)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_not_taken_for_that_of_a_shorter_key() {
        let row = b"key-and-value";
        let rows = [Row { tag: 0, len: 13, checksum: checksum(b"key-", row) }];
        let outline = Outline { start: 0, rows: rows.into() };

        for (key, is_right) in [(&b"key-"[..], true), (b"key", false), (b"kez-", false)] {
            assert_eq!(outline.verify(0, key, row), is_right, "{key:?}");
        }
    }
}
