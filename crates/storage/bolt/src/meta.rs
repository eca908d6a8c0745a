//! The two meta pages at the beginning of a database. Each one describes the state after one
//! commit.
//!
//! Owns:       nothing.
//! Uses:       `page` for headers and fields.
//! Never:      accesses files.
//! Invariants: a decoded [`Meta`] has the right magic number, version and checksum, and a page size
//!             that is a power of two from 1 KiB to 32 MiB.
//! Source:     docs/format/bolt.md 2; internals/disk-formats.md.

use crate::page::{FLAG_META, HEADER_BYTES, Header, PageId, is_page_size, u32_at, u64_at};

const MAGIC: u32 = 0xed0c_daed;
const VERSION: u32 = 2;
/// Length in bytes of the metadata that follows the page header.
const META_BYTES: usize = 64;
/// Length in bytes of the metadata that the checksum covers.
const SUMMED_BYTES: usize = 56;
/// Value of the field `freelist` if the file contains no list of free pages.
pub(crate) const NO_FREELIST: PageId = u64::MAX;
/// Position of [`Meta::tree_sum`] in the page, after everything that bbolt reads. The next 4 bytes
/// are a CRC over the metadata and `tree_sum`.
const TREE_SUM_AT: usize = HEADER_BYTES + META_BYTES;
/// Length in bytes of the used part of a meta page.
pub(crate) const META_PAGE_BYTES: usize = TREE_SUM_AT + 8;

/// The metadata of the database after one commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Meta {
    pub(crate) page_size: usize,
    /// The root page of the tree that contains all buckets.
    pub(crate) root: PageId,
    pub(crate) sequence: u64,
    /// The first page of the stored list of free pages, or [`NO_FREELIST`].
    pub(crate) freelist: PageId,
    /// The number of pages in the database, including free ones. All page numbers are lower.
    pub(crate) high_water: PageId,
    pub(crate) txid: u64,
    /// The checksums of all pages in use, combined by XOR. If the disk loses a write, the old page
    /// stays in the file and still matches its own checksum. Only this combined checksum reveals
    /// the loss. `None` if the writer of the meta page, such as bbolt, has not stored it.
    pub(crate) tree_sum: Option<u32>,
}

impl Meta {
    /// Decodes a meta page, or returns `None` if it is not valid.
    pub(crate) fn decode(page: &[u8]) -> Option<Meta> {
        let meta = page.get(HEADER_BYTES..META_PAGE_BYTES)?;
        let valid = u32_at(meta, 0)? == MAGIC
            && u32_at(meta, 4)? == VERSION
            && u64_at(meta, SUMMED_BYTES)? == fnv1a_64(&meta[..SUMMED_BYTES]);
        let page_size = usize::try_from(u32_at(meta, 8)?).ok()?;
        if !valid || !is_page_size(page_size) {
            return None;
        }

        // bbolt does not write `tree_sum`, so its bytes may be unset. The CRC after `tree_sum`
        // covers the metadata too. It therefore matches only if the same commit wrote both the
        // metadata and `tree_sum`.
        let has_tree_sum = u32_at(page, TREE_SUM_AT + 4) == Some(tree_sum_crc(page));
        let tree_sum = if has_tree_sum { u32_at(page, TREE_SUM_AT) } else { None };

        Some(Meta {
            page_size,
            root: u64_at(meta, 16)?,
            sequence: u64_at(meta, 24)?,
            freelist: u64_at(meta, 32)?,
            high_water: u64_at(meta, 40)?,
            txid: u64_at(meta, 48)?,
            tree_sum,
        })
    }

    /// Encodes the page header and the metadata for the meta page with number `slot`.
    pub(crate) fn encode(&self, slot: u64) -> [u8; META_PAGE_BYTES] {
        let header = Header { id: slot, flags: FLAG_META, count: 0, overflow: 0 };
        let page_size = u32::try_from(self.page_size).expect("page sizes are at most 32 MiB");
        let mut page = [0; META_PAGE_BYTES];
        page[..HEADER_BYTES].copy_from_slice(&header.encode());

        let meta = &mut page[HEADER_BYTES..TREE_SUM_AT];
        meta[..4].copy_from_slice(&MAGIC.to_le_bytes());
        meta[4..8].copy_from_slice(&VERSION.to_le_bytes());
        meta[8..12].copy_from_slice(&page_size.to_le_bytes());
        let words = [self.root, self.sequence, self.freelist, self.high_water, self.txid];
        for (index, word) in words.into_iter().enumerate() {
            let at = 16 + index * 8;
            meta[at..at + 8].copy_from_slice(&word.to_le_bytes());
        }

        let sum = fnv1a_64(&meta[..SUMMED_BYTES]);
        meta[SUMMED_BYTES..].copy_from_slice(&sum.to_le_bytes());

        if let Some(sum) = self.tree_sum {
            page[TREE_SUM_AT..TREE_SUM_AT + 4].copy_from_slice(&sum.to_le_bytes());
            let crc = tree_sum_crc(&page);
            page[TREE_SUM_AT + 4..].copy_from_slice(&crc.to_le_bytes());
        }
        page
    }
}

/// Returns the CRC over the metadata and [`Meta::tree_sum`]. bbolt leaves zeros at the position of
/// this CRC. The result is never 0, so that a meta page from bbolt cannot match by chance.
fn tree_sum_crc(page: &[u8]) -> u32 {
    crc32c::crc32c(&page[HEADER_BYTES..TREE_SUM_AT + 4]).max(1)
}

fn fnv1a_64(bytes: &[u8]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in bytes {
        hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
    }
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_meta_page_written_by_go_round_trips() {
        // A Go server wrote this meta.
        let words: [u64; 8] = [
            0x0000_0002_ed0c_daed,
            0x0000_0000_0000_1000,
            4,
            0,
            u64::MAX,
            6,
            0x1a,
            0x3de6_4906_90c8_78db,
        ];
        let mut page = Header { id: 0, flags: FLAG_META, count: 0, overflow: 0 }.encode().to_vec();
        page.extend(words.iter().flat_map(|word| word.to_le_bytes()));
        page.resize(META_PAGE_BYTES, 0);
        let meta = Meta::decode(&page).unwrap();
        let expected = Meta {
            page_size: 4096,
            root: 4,
            sequence: 0,
            freelist: NO_FREELIST,
            high_water: 6,
            txid: 26,
            tree_sum: None,
        };
        assert_eq!(meta, expected);
        assert_eq!(meta.encode(0).as_slice(), page.as_slice());
    }

    #[test]
    fn every_changed_bit_is_detected() {
        let meta = Meta {
            page_size: 4096,
            root: 3,
            sequence: 0,
            freelist: NO_FREELIST,
            high_water: 4,
            txid: 1,
            tree_sum: Some(7),
        };
        let page = meta.encode(1);
        for bit in 0..META_BYTES * 8 {
            let mut corrupt = page;
            corrupt[HEADER_BYTES + bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Meta::decode(&corrupt), None, "bit {bit}");
        }
        assert_eq!(Meta::decode(&page[..META_PAGE_BYTES - 1]), None);
    }
}
