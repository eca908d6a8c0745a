//! The byte layout of pages. All reads check that they stay within the page.
//!
//! Owns:       nothing.
//! Uses:       `bytes`.
//! Never:      accesses files; panics, whatever the input.
//! Invariants: a [`Page`] contains at least its header and its element array.
//! Source:     docs/format/bolt.md 1, 3 and 4; internals/disk-formats.md.

use std::ops::Range;

use bytes::Bytes;

/// The number of a page. The page begins in the file at this number times the page size.
pub(crate) type PageId = u64;

/// Length of the page header in bytes.
pub(crate) const HEADER_BYTES: usize = 16;
/// Position of the field `flags` in the page header.
pub(crate) const FLAGS_AT: usize = 8;
/// Position of the field `count` in the page header.
pub(crate) const COUNT_AT: usize = 10;
/// Position of the field `overflow` in the page header.
pub(crate) const OVERFLOW_AT: usize = 12;
/// Length in bytes of an element of a page, without its key and value.
pub(crate) const ELEMENT_BYTES: usize = 16;
/// Length in bytes of the header in the value of a bucket. The header contains the root page and
/// the sequence number of the bucket.
pub(crate) const BUCKET_HEADER_BYTES: usize = 16;
/// Length in bytes of the longest key that bbolt accepts.
pub(crate) const KEY_BYTES_MAX: usize = 32_768;
/// Length in bytes of the longest value that bbolt accepts.
pub(crate) const VALUE_BYTES_MAX: usize = (1 << 31) - 2;
/// The largest number of elements in a page. The format stores the number in 16 bits.
pub(crate) const ELEMENTS_MAX: usize = 0xffff;
/// The supported page sizes, as exponents of two: 1 KiB to 32 MiB.
pub(crate) const PAGE_SIZES: Range<u32> = 10..26;
/// The largest of the [`PAGE_SIZES`], in bytes.
pub(crate) const PAGE_BYTES_MAX: u64 = 1 << (PAGE_SIZES.end - 1);
/// Maximum depth of a tree, including nested buckets. Real trees have 3 to 6 levels; the limit
/// stops endless loops in corrupt files.
pub(crate) const DEPTH_MAX: usize = 64;

/// Value of the header field `flags` for a branch page.
pub(crate) const FLAG_BRANCH: u16 = 1;
/// Value of the header field `flags` for a leaf page.
pub(crate) const FLAG_LEAF: u16 = 2;
/// Value of the header field `flags` for a meta page.
pub(crate) const FLAG_META: u16 = 4;
/// Value of the header field `flags` for a page with the list of free pages.
pub(crate) const FLAG_FREELIST: u16 = 0x10;

/// Value of the field `flags` in an element of a leaf if the value of the element is a bucket.
pub(crate) const ITEM_BUCKET: u32 = 1;

/// Returns whether this size in bytes is one of the [`PAGE_SIZES`].
pub(crate) fn is_page_size(bytes: usize) -> bool {
    bytes.is_power_of_two() && PAGE_SIZES.contains(&bytes.trailing_zeros())
}

/// An error in the bytes of a page. The caller adds the number of the page and the path of the
/// file.
#[derive(Debug)]
pub(crate) struct PageError {
    /// The position of the error in the page, in bytes.
    pub(crate) at: usize,
    /// What a valid page contains at this position.
    pub(crate) expected: String,
    /// What the corrupt page contains at this position.
    pub(crate) found: String,
}

impl PageError {
    pub(crate) fn new(at: usize, expected: impl Into<String>, found: impl ToString) -> PageError {
        PageError { at, expected: expected.into(), found: found.to_string() }
    }
}

/// The fields of a page header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) id: PageId,
    pub(crate) flags: u16,
    pub(crate) count: u16,
    pub(crate) overflow: u32,
}

impl Header {
    pub(crate) fn decode(bytes: &[u8]) -> Option<Header> {
        Some(Header {
            id: u64_at(bytes, 0)?,
            flags: u16_at(bytes, FLAGS_AT)?,
            count: u16_at(bytes, COUNT_AT)?,
            overflow: u32_at(bytes, OVERFLOW_AT)?,
        })
    }

    pub(crate) fn encode(self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..FLAGS_AT].copy_from_slice(&self.id.to_le_bytes());
        bytes[FLAGS_AT..COUNT_AT].copy_from_slice(&self.flags.to_le_bytes());
        bytes[COUNT_AT..OVERFLOW_AT].copy_from_slice(&self.count.to_le_bytes());
        bytes[OVERFLOW_AT..].copy_from_slice(&self.overflow.to_le_bytes());
        bytes
    }
}

/// The kind of a page in a tree: branch or leaf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Branch,
    Leaf,
}

/// A leaf or branch page with its overflow pages, or a page that is stored inside the value of a
/// small bucket.
#[derive(Clone, Debug)]
pub(crate) struct Page {
    pub(crate) header: Header,
    pub(crate) kind: Kind,
    bytes: Bytes,
}

/// An element of a leaf page, borrowed from the page.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeafElement<'a> {
    pub(crate) flags: u32,
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
}

/// The positions of a key and its value in a page.
struct EntryOffsets {
    key: Range<usize>,
    value: Range<usize>,
}

impl Page {
    /// Parses a page and checks its header and its element array. The elements themselves are
    /// checked when they are read.
    pub(crate) fn parse(bytes: Bytes) -> Result<Page, PageError> {
        let header = Header::decode(&bytes)
            .ok_or_else(|| PageError::new(0, "a page header", format!("{} bytes", bytes.len())))?;
        let kind = match header.flags {
            FLAG_BRANCH => Kind::Branch,
            FLAG_LEAF => Kind::Leaf,
            other => {
                return Err(PageError::new(
                    FLAGS_AT,
                    "a leaf or branch page",
                    format!("{other:#x}"),
                ));
            }
        };

        let array_end = HEADER_BYTES + usize::from(header.count) * ELEMENT_BYTES;
        if array_end > bytes.len() {
            let expected = format!("at most {} bytes of elements", bytes.len());
            return Err(PageError::new(COUNT_AT, expected, array_end));
        }

        // A leaf may be empty, but a search must be able to continue below every branch.
        if kind == Kind::Branch && header.count == 0 {
            return Err(PageError::new(COUNT_AT, "a branch with children", 0));
        }

        Ok(Page { header, kind, bytes })
    }

    /// Returns the number of elements in the page.
    pub(crate) fn count(&self) -> usize {
        usize::from(self.header.count)
    }

    /// Returns the page as it is stored, including overflow pages.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the number of adjacent pages that this page occupies, including overflow pages.
    pub(crate) fn run_len(&self) -> u64 {
        u64::from(self.header.overflow) + 1
    }

    /// Returns the part of this leaf's size, in bytes, that falls to `element`, which must be in the
    /// leaf. The elements share the header and the unused space in proportion to their sizes.
    pub(crate) fn share_of(&self, element: &LeafElement<'_>) -> u64 {
        let element_bytes = ELEMENT_BYTES + element.key.len() + element.value.len();

        // Keys and values follow each other without gaps, so the last value ends the used space.
        // If the last element is corrupt, reading it reports that. `max` keeps a share within the
        // page even then.
        let last = self.span(self.count().saturating_sub(1));
        let end = last.map_or(self.bytes.len(), |(_, span)| span.value.end);
        let used_bytes = end.saturating_sub(HEADER_BYTES).max(element_bytes);

        let share = self.bytes.len() as u128 * element_bytes as u128 / used_bytes as u128;
        u64::try_from(share).unwrap_or(u64::MAX)
    }

    /// Returns the flags of an element, and the positions of its key and value in the page.
    fn span(&self, index: usize) -> Result<(u32, EntryOffsets), PageError> {
        let at = HEADER_BYTES + index * ELEMENT_BYTES;
        let element = self.bytes.get(at..).and_then(<[u8]>::first_chunk::<ELEMENT_BYTES>);
        let element = element.ok_or_else(|| PageError::new(at, "an element", "end of page"))?;
        // An element has exactly four words, so reading one of them cannot fail.
        let word = |number: usize| u32_at(element, 4 * number).unwrap_or(0);
        let (flags, position, key_bytes, value_bytes) = match self.kind {
            Kind::Leaf => (word(0), word(1), word(2), word(3)),
            Kind::Branch => (0, word(0), word(1), 0),
        };

        // The stored position is the distance from the start of the element, not from the start of
        // the page. The additions use 64 bits, so that corrupt lengths cannot overflow.
        let start = at as u64 + u64::from(position);
        let middle = start + u64::from(key_bytes);
        let end = middle + u64::from(value_bytes);
        if end > self.bytes.len() as u64 {
            let expected = format!("an element within {} bytes", self.bytes.len());
            return Err(PageError::new(at, expected, format!("one that ends at {end}")));
        }

        // All three positions are within the page, so they fit into a `usize`.
        let narrow = |position: u64| usize::try_from(position).unwrap_or(usize::MAX);
        let key = narrow(start)..narrow(middle);
        let value = narrow(middle)..narrow(end);
        Ok((flags, EntryOffsets { key, value }))
    }

    /// Returns the position of an element's key in the page. Its value follows the key.
    pub(crate) fn position(&self, index: usize) -> Result<usize, PageError> {
        let (_, span) = self.span(index)?;
        Ok(span.key.start)
    }

    /// Returns the key of an element in a leaf or branch.
    pub(crate) fn key(&self, index: usize) -> Result<&[u8], PageError> {
        let (_, span) = self.span(index)?;
        Ok(&self.bytes[span.key])
    }

    /// Returns the key of an element as a slice that shares the memory of the page.
    pub(crate) fn key_bytes(&self, index: usize) -> Result<Bytes, PageError> {
        let (_, span) = self.span(index)?;
        Ok(self.bytes.slice(span.key))
    }

    /// Returns an element of a leaf, borrowed from the page.
    pub(crate) fn leaf(&self, index: usize) -> Result<LeafElement<'_>, PageError> {
        let (flags, span) = self.span(index)?;
        Ok(LeafElement { flags, key: &self.bytes[span.key], value: &self.bytes[span.value] })
    }

    /// Returns flags, key and value of an element in a leaf. Key and value share the memory of the
    /// page.
    pub(crate) fn leaf_bytes(&self, index: usize) -> Result<(u32, Bytes, Bytes), PageError> {
        let (flags, span) = self.span(index)?;
        Ok((flags, self.bytes.slice(span.key), self.bytes.slice(span.value)))
    }

    /// Returns the child page to which an element of a branch refers.
    pub(crate) fn child(&self, index: usize) -> Result<PageId, PageError> {
        let at = HEADER_BYTES + index * ELEMENT_BYTES + 8;
        u64_at(&self.bytes, at).ok_or_else(|| PageError::new(at, "a child", "end of page"))
    }

    /// Returns the number of elements whose key is less than `key`. The keys in the page must
    /// ascend.
    pub(crate) fn lower_bound(&self, key: &[u8]) -> Result<usize, PageError> {
        let mut low = 0;
        let mut high = self.count();
        while low < high {
            let middle = low.midpoint(high);
            if self.key(middle)? < key {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(low)
    }

    /// Returns the index of the element in a branch whose subtree may contain `key`: the last
    /// element whose key is not greater than `key`, or else the first one.
    pub(crate) fn child_index(&self, key: &[u8]) -> Result<usize, PageError> {
        let index = self.lower_bound(key)?;
        let equal = index < self.count() && self.key(index)? == key;
        Ok(if equal { index } else { index.saturating_sub(1) })
    }
}

pub(crate) fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_le_bytes(bytes.get(at..at.checked_add(2)?)?.try_into().ok()?))
}

pub(crate) fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(bytes.get(at..at.checked_add(4)?)?.try_into().ok()?))
}

pub(crate) fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.get(at..at.checked_add(8)?)?.try_into().ok()?))
}

/// The decoded value of a bucket. It tells where the items of the bucket are.
#[derive(Clone, Debug)]
pub(crate) enum BucketRoot {
    /// The items are in a tree with its own pages.
    Tree { root: PageId, sequence: u64 },
    /// The items are in a leaf page inside the value itself.
    Inline { page: Page, sequence: u64 },
}

impl BucketRoot {
    pub(crate) fn parse(value: &Bytes) -> Result<BucketRoot, PageError> {
        let missing = || PageError::new(0, "a bucket header", format!("{} bytes", value.len()));
        let root = u64_at(value, 0).ok_or_else(missing)?;
        let sequence = u64_at(value, 8).ok_or_else(missing)?;
        if root != 0 {
            return Ok(BucketRoot::Tree { root, sequence });
        }

        // Page 0 is a meta page and never a root. So the root 0 means that the bucket is *inline*:
        // its only leaf follows the header inside this value.
        let page = Page::parse(value.slice(BUCKET_HEADER_BYTES..))?;
        if page.kind != Kind::Leaf {
            return Err(PageError::new(FLAGS_AT, "an inline leaf page", "a branch"));
        }
        Ok(BucketRoot::Inline { page, sequence })
    }

    pub(crate) fn sequence(&self) -> u64 {
        match self {
            BucketRoot::Tree { sequence, .. } | BucketRoot::Inline { sequence, .. } => *sequence,
        }
    }
}

/// Encodes the header in the value of a bucket, which contains the root page and the sequence
/// number.
pub(crate) fn bucket_header(root: PageId, sequence: u64) -> [u8; BUCKET_HEADER_BYTES] {
    let mut bytes = [0; BUCKET_HEADER_BYTES];
    bytes[..8].copy_from_slice(&root.to_le_bytes());
    bytes[8..].copy_from_slice(&sequence.to_le_bytes());
    bytes
}
