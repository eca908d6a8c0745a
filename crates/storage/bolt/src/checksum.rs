//! Checksums of pages. bbolt's format has no field for them. So the checksum is stored in a *gap*
//! between a page's array of element headers and its first key. bbolt skips the gap when it reads
//! the page.
//!
//! Invariants: bbolt never writes a gap, so a page with a gap must have a correct checksum.
//! Source:     docs/format/bolt.md 11.

use crate::page::{
    COUNT_AT, ELEMENT_BYTES, FLAG_LEAF, FLAGS_AT, HEADER_BYTES, PageError, u16_at, u32_at,
};

const MARK: &[u8] = b"cs";
/// Length in bytes of the gap between a page's element headers and its first key. The gap holds
/// [`MARK`] and the checksum.
///
/// A page without a gap is accepted unchecked, so corruption must not make the gap disappear. With
/// 6 bytes (binary 110), at least two bits of the first key's position would have to flip to hide
/// the gap.
pub(crate) const GAP_BYTES: usize = 6;

/// Writes the checksum into an encoded page, in the gap before its first key. A page without
/// elements gets no checksum.
pub(crate) fn seal(page: &mut [u8]) {
    let at = elements_end(page);
    if at > HEADER_BYTES {
        let gap = gap(page, at);
        page[at..at + GAP_BYTES].copy_from_slice(&gap);
    }
}

/// Returns the checksum that a valid page contains, or 0 if it has none.
pub(crate) fn stored(page: &[u8]) -> u32 {
    if has_gap(page) { u32_at(page, elements_end(page) + MARK.len()).unwrap_or(0) } else { 0 }
}

/// Compares a leaf or branch page, including its overflow pages, with its checksum.
pub(crate) fn verify(page: &[u8]) -> Result<(), PageError> {
    let at = elements_end(page);

    // Pages that bbolt wrote have no checksum, and are accepted. If a corrupt element count leaves
    // no room for the gap in the page, `get` fails, and that counts as a mismatch.
    if !has_gap(page) || page.get(at..at + GAP_BYTES).is_some_and(|found| found == gap(page, at)) {
        return Ok(());
    }
    Err(PageError::new(0, "a page that matches its checksum", "changed bytes"))
}

fn has_gap(page: &[u8]) -> bool {
    // The first element stores the position of the first key. In a leaf, the element has 4 bytes of
    // flags before that field.
    let is_leaf = u16_at(page, FLAGS_AT) == Some(FLAG_LEAF);
    let field = HEADER_BYTES + if is_leaf { 4 } else { 0 };
    let first_key = HEADER_BYTES + u32_at(page, field).unwrap_or(0) as usize;

    match elements_end(page) {
        // The element count in the header is 0: the page is empty, or the count is corrupt. If the
        // count is corrupt, `MARK` is still found before the first key. The page then counts as
        // having a gap, so that `verify` compares the checksum and reports the corruption.
        HEADER_BYTES => page.get(first_key - GAP_BYTES..).is_some_and(|gap| gap.starts_with(MARK)),
        end => first_key != end,
    }
}

fn elements_end(page: &[u8]) -> usize {
    HEADER_BYTES + usize::from(u16_at(page, COUNT_AT).unwrap_or(0)) * ELEMENT_BYTES
}

/// Returns the bytes that belong at offset `at`, after the element headers: [`MARK`], and the
/// checksum of all other bytes of the page.
fn gap(page: &[u8], at: usize) -> [u8; GAP_BYTES] {
    let sum = crc32c::crc32c_append(crc32c::crc32c(&page[..at]), &page[at + GAP_BYTES..]);
    let [a, b, c, d] = sum.to_le_bytes();
    [MARK[0], MARK[1], a, b, c, d]
}
