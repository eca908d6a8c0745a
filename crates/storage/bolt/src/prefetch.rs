//! Has the kernel read ahead of a long scan.
//!
//! The kernel's own read-ahead is off, because it doubles the disk reads of single lookups.

use std::ops::Range;

use crate::page::{Kind, Page, PageId};
use crate::store::Store;

/// The size of one request. Linux cuts a longer request to the device's limit, which can be this
/// low.
const REQUEST_BYTES: u64 = 128 << 10;
/// How far ahead of the reader the file is prefetched, at most. WAL syncs queue behind these reads.
const AHEAD_BYTES: u64 = 2 << 20;
/// A read continues a sequence if it skips less than this.
const GAP_BYTES: u64 = 256 << 10;

/// The sequence of nearly adjacent leaves that a scan is reading.
#[derive(Default)]
pub(crate) struct Prefetcher {
    /// The end of the last leaf.
    position: u64,
    /// The size of the leaves in the sequence.
    read_bytes: u64,
    /// The end of the last request.
    requested: u64,
}

impl Prefetcher {
    /// Notes that a page was read, and prefetches the bytes after it. After 1 MiB of nearly
    /// adjacent leaves, about 1 MiB is prefetched, so short and scattered scans waste little.
    pub(crate) fn after(&mut self, store: &Store, id: PageId, page: &Page) {
        if page.kind == Kind::Leaf {
            request(store, self.advance(store.offset(id), page.bytes().len() as u64));
        }
    }

    /// Notes a read of `len` bytes at `offset`. Returns the range of the file to prefetch.
    fn advance(&mut self, offset: u64, len: u64) -> Range<u64> {
        // A jump starts a new sequence, which has not earned any prefetching yet.
        if offset.abs_diff(self.position) >= GAP_BYTES {
            *self = Self::default();
        }
        self.position = offset + len;

        let start = self.requested.max(self.position);
        let wanted = (self.position + self.read_bytes.min(AHEAD_BYTES)).saturating_sub(start);
        self.read_bytes += len;

        // Only whole requests are made, so most leaves cause no system call.
        self.requested = start + wanted / REQUEST_BYTES * REQUEST_BYTES;
        start..self.requested
    }
}

/// Prefetches for a sequential reader of the whole file, which is about to read the range `read`.
pub(crate) fn ahead_of(store: &Store, read: Range<u64>) {
    let ahead = |offset: u64| offset.next_multiple_of(REQUEST_BYTES) + AHEAD_BYTES;

    // Each read continues where the previous read's prefetching ended. The first read has no
    // predecessor, so it prefetches from the beginning.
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
