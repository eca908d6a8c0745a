//! Asks the kernel to load the parts of the file that a long scan will probably read next.
//!
//! The engine turns the kernel's own read-ahead off, because it doubles the disk reads of single
//! lookups.

use std::ops::Range;

use crate::page::{Kind, Page, PageId};
use crate::store::Store;

/// The size of one prefetch request. Linux shortens a request that exceeds the device's limit, and
/// that limit can be as low as 128 KiB.
const REQUEST_BYTES: u64 = 128 << 10;
/// How far ahead of the reader the file is prefetched, at most. The limit is small because a sync
/// of the WAL has to wait for prefetch reads that are queued on the same disk.
const AHEAD_BYTES: u64 = 2 << 20;
/// A read counts as sequential if it starts less than this many bytes from the end of the previous
/// read.
const GAP_BYTES: u64 = 256 << 10;

/// Detects that a scan reads leaves that are nearly adjacent in the file, and prefetches further
/// ahead the longer this sequence of leaves gets.
#[derive(Default)]
pub(crate) struct Prefetcher {
    /// The file offset at which the most recently read leaf ends.
    position: u64,
    /// The total size of the leaves read in the current sequence. It decides how far to prefetch.
    read_bytes: u64,
    /// The file offset up to which no further prefetch request is needed.
    requested: u64,
}

impl Prefetcher {
    /// Notes that a page was read. If it is a leaf, may prefetch the bytes after it. After 1 MiB of
    /// nearly adjacent leaves, about 1 MiB is prefetched, so short and scattered scans waste
    /// little.
    pub(crate) fn after(&mut self, store: &Store, id: PageId, page: &Page) {
        if page.kind == Kind::Leaf {
            request(store, self.advance(store.offset(id), page.bytes().len() as u64));
        }
    }

    /// Notes a read of `len` bytes at `offset`. Returns the range of the file to prefetch.
    fn advance(&mut self, offset: u64, len: u64) -> Range<u64> {
        // A read far from the previous read starts a new sequence. Nothing shows yet that the
        // following reads will be sequential, so the prefetch distance starts again at zero.
        if offset.abs_diff(self.position) >= GAP_BYTES {
            *self = Self::default();
        }
        self.position = offset + len;

        let start = self.requested.max(self.position);
        let wanted = (self.position + self.read_bytes.min(AHEAD_BYTES)).saturating_sub(start);
        self.read_bytes += len;

        // The range is rounded down to a multiple of `REQUEST_BYTES`. For most leaves it is
        // therefore empty and causes no system call.
        self.requested = start + wanted / REQUEST_BYTES * REQUEST_BYTES;
        start..self.requested
    }
}

/// Prefetches for a sequential reader of the whole file, which is about to read the range `read`.
pub(crate) fn ahead_of(store: &Store, read: Range<u64>) {
    let ahead = |offset: u64| offset.next_multiple_of(REQUEST_BYTES) + AHEAD_BYTES;

    // The prefetching for each read continues where the prefetching for the previous read ended.
    // The first read has no predecessor, so it prefetches from the beginning.
    let start = if read.start == 0 { 0 } else { ahead(read.start) };
    request(store, start..ahead(read.end));
}

fn request(store: &Store, mut bytes: Range<u64>) {
    while !bytes.is_empty() {
        store.file.prefetch(bytes.start, REQUEST_BYTES);
        bytes.start += REQUEST_BYTES;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_sequential_scan_is_prefetched() {
        for (pages, stride, expected_mib) in [(10, 1, 0), (2_560, 100, 0), (2_560, 1, 12)] {
            let mut scan = Prefetcher::default();
            let requests = (0..pages).map(|page| scan.advance(page * stride * 4096, 4096));
            let bytes: u64 = requests.map(|it| it.end - it.start).sum();
            assert_eq!(bytes.div_ceil(1 << 20), expected_mib, "{pages} pages, {stride} apart");
        }
    }
}
