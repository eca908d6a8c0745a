//! Writes records to the end of a segment, bypassing the page cache where that helps.
//!
//! Owns:       the records not written yet, and a copy of the segment's last, partly filled page.
//! Never:      syncs; changes a byte of an earlier record; lengthens a file to fill a block.
//! Invariants: `buffer[start..]` is what the file contains from `page_at` on, followed by the
//!             queued records. `start` is a multiple of 8, so records are padded as in the file.
//!             Every write starts at a sector boundary. So if a record survives a power loss, the
//!             earlier bytes of its sector survive too. `reader` relies on that.
//! Source:     docs/decisions/0067-write-less.md.

use std::io;
use std::path::Path;
use std::sync::Arc;

use disk::{BlockFile, Disk, OpenMode, WriteProfile};

use super::Options;
use crate::record::SECTOR_BYTES;

/// The largest block size for direct writes, and the alignment of their memory.
const PAGE_BYTES: usize = 4096;
/// The buffer is reused between writes. After a large write it shrinks to this many bytes, so that
/// it does not keep the memory.
const BUFFER_KEPT_MAX_BYTES: usize = 4 << 20;
/// Bytes of zeros to write ahead of the records on a journaled file system. There, the first write
/// to preallocated space makes the next sync commit the file system's journal too. Later records
/// overwrite the zeros, so their syncs avoid that cost.
const JOURNAL_ZEROS_BYTES: usize = 512 << 10;

/// Queues records in memory and writes them to the end of the log's last segment.
pub(super) struct Appender {
    file: Arc<dyn BlockFile>,
    /// A second handle that bypasses the page cache, and the size of its blocks in bytes.
    direct: Option<(Arc<dyn BlockFile>, usize)>,
    /// The preallocated length of the file.
    file_bytes: u64,
    is_journaled: bool,
    /// File offset up to which the preallocated space has been written, with records or with zeros
    /// ahead of them (see [`JOURNAL_ZEROS_BYTES`]). Only a write that tries to add such zeros
    /// updates this offset.
    zeroed: u64,
    buffer: Vec<u8>,
    /// Position in `buffer` at which the content begins. The bytes before it only align the content
    /// in memory for direct writes.
    start: usize,
    /// Offset in the file of the page in which the written records end.
    page_at: u64,
    /// Number of bytes that the written records take up in the page at `page_at`. The buffer keeps
    /// a copy of these bytes.
    in_page: usize,
}

impl Appender {
    /// Opens `file`, currently named `path`, for appending at `offset`. The rest of the file must
    /// be zeros.
    pub(super) fn open(
        disk: &dyn Disk,
        (file, path): (&Arc<dyn BlockFile>, &Path),
        offset: u64,
        options: Options,
    ) -> io::Result<Self> {
        // Each write starts at a sector or block boundary, so it writes the last bytes of the
        // earlier records again. Load the last, partly filled page to have those bytes.
        let in_page = usize::try_from(offset % PAGE_BYTES as u64).expect("less than a page");
        let page_at = offset - in_page as u64;
        let mut buffer = vec![0; in_page];
        file.read_exact_at(page_at, &mut buffer)?;

        // A direct write waits for the device. That wait is wasted if the log is never synced, so
        // `no_sync` selects the default profile, which writes through the page cache.
        let profile = if options.no_sync { WriteProfile::default() } else { file.write_profile() };
        let is_supported = |bytes: &usize| {
            PAGE_BYTES.is_multiple_of(*bytes) && (*bytes as u64).is_multiple_of(SECTOR_BYTES)
        };
        let block_bytes = profile.direct_block_bytes.filter(is_supported);

        // Direct writes are only an optimization, so a failure to open the handle is ignored.
        let direct = block_bytes.and_then(|block_bytes| {
            let handle = disk.open(path, OpenMode::Direct).ok()?;
            Some((handle, block_bytes))
        });

        Ok(Self {
            file: Arc::clone(file),
            direct,
            file_bytes: file.len()?,
            is_journaled: profile.is_journaled,
            zeroed: offset,
            buffer,
            start: 0,
            page_at,
            in_page,
        })
    }

    /// Returns the end of the written records in the file.
    pub(super) fn offset(&self) -> u64 {
        self.page_at + self.in_page as u64
    }

    /// Whether records are waiting to be written.
    pub(super) fn has_queued(&self) -> bool {
        self.buffer.len() > self.start + self.in_page
    }

    /// Panics if the buffer does not line up with the file.
    pub(super) fn check_invariants(&self) {
        let Self { start, page_at, in_page, .. } = *self;
        let len = self.buffer.len();
        assert!(page_at.is_multiple_of(PAGE_BYTES as u64), "last page starts at {page_at}");
        assert!(in_page < PAGE_BYTES, "last page has {in_page} bytes");
        assert!(start + in_page <= len, "buffer {start}..{len} lacks {in_page} written bytes");
        assert!(start.is_multiple_of(8), "buffer starts unaligned, at {start}");
        assert!(in_page.is_multiple_of(8), "written records end unaligned, at {in_page}");
        assert!(len.is_multiple_of(8), "queued records end unaligned, at {len}");
    }

    /// Returns the buffer to whose end records are added.
    pub(super) fn queue(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    /// Writes the queued records in one write, and returns their size in bytes. After an error,
    /// the appender must not be used again.
    pub(super) fn write(&mut self) -> io::Result<usize> {
        let filled = self.buffer.len() - self.start;
        let records = filled - self.in_page;
        if records == 0 {
            return Ok(0);
        }
        self.check_invariants();

        // On a journaled file system, the first write to preallocated space makes the next sync
        // commit the journal too. So zeros are written ahead of the records, and the syncs of later
        // records in that space need no journal commit. A large write gets no zeros: the zeroed
        // space would hold at most one more write of that size, and so would save little.
        let end = self.page_at + filled as u64;
        let mut len = filled;
        let fits_twice = records <= JOURNAL_ZEROS_BYTES / 2;
        let passes_zeros = end > self.zeroed;
        if self.is_journaled && passes_zeros && fits_twice {
            let ahead = (end + JOURNAL_ZEROS_BYTES as u64).next_multiple_of(PAGE_BYTES as u64);
            // The zeros must not lengthen the file. If the records themselves end beyond the
            // preallocated length, no zeros are written. Either way there are at most about
            // `JOURNAL_ZEROS_BYTES` of zeros, so the conversion cannot fail.
            self.zeroed = ahead.min(self.file_bytes).max(end);
            len += usize::try_from(self.zeroed - end).unwrap_or(0);
        }

        if !self.write_directly(len)? {
            // `write_directly` may have padded the buffer to whole blocks.
            self.buffer.resize(self.start + len, 0);
            self.write_from(&*self.file, self.offset() - self.offset() % SECTOR_BYTES)?;
        }

        self.keep_last_page(filled);
        Ok(records)
    }

    /// Writes the first `len` bytes of the buffer's content with direct I/O, leaving out the
    /// leading blocks that are already in the file. Returns `false` if direct I/O is not possible;
    /// the caller must then write through the page cache instead.
    fn write_directly(&mut self, len: usize) -> io::Result<bool> {
        let Some((_, block_bytes)) = self.direct else { return Ok(false) };

        // A direct write needs aligned memory, and is padded with zeros to whole blocks. It is not
        // used if the padding would extend the file beyond its preallocated length, or if the
        // buffer cannot be aligned. The call of `align` is what pads and moves the buffer's
        // content.
        let to = len.next_multiple_of(block_bytes);
        if self.page_at + to as u64 > self.file_bytes || !self.align(to) {
            return Ok(false);
        }

        // `direct` is still set. It is read again only because `align` had to borrow all of `self`.
        let Some((file, _)) = &self.direct else { return Ok(false) };
        match self.write_from(&**file, self.offset() - self.offset() % block_bytes as u64) {
            // The file system rejected the write, because it needs a larger alignment than the
            // device's sector size. This segment is written through the page cache from here on.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
                self.direct = None;
                Ok(false)
            }
            written => written.map(|()| true),
        }
    }

    /// Writes the buffer from the file offset `from` on, which is in the last page.
    fn write_from(&self, file: &dyn BlockFile, from: u64) -> io::Result<()> {
        assert!(from.is_multiple_of(SECTOR_BYTES), "write starts inside a sector, at {from}");
        let skipped = usize::try_from(from - self.page_at).expect("less than a page");
        file.write_at(from, &self.buffer[self.start + skipped..])
    }

    /// Pads the content to `len` bytes with zeros, and moves it to a page-aligned address unless it
    /// is at one already. Returns whether the content is aligned.
    fn align(&mut self, len: usize) -> bool {
        self.buffer.resize(self.start + len, 0);
        if self.buffer.as_ptr().align_offset(PAGE_BYTES) == self.start {
            return true;
        }

        // A `Vec` cannot be allocated with page alignment, so the content moves to the first
        // aligned address inside it. The buffer grows first, because growing may change its
        // address.
        self.buffer.resize(PAGE_BYTES + len, 0);
        let aligned = self.buffer.as_ptr().align_offset(PAGE_BYTES);
        // `align_offset` is allowed to give up and return `usize::MAX`. And a `Vec<u8>` need not be
        // aligned to 8 bytes, whereas `start` must stay a multiple of 8 for the padding of records.
        let is_possible = aligned < PAGE_BYTES && aligned.is_multiple_of(8);
        if is_possible {
            self.buffer.copy_within(self.start..self.start + len, aligned);
            self.start = aligned;
        }
        self.buffer.truncate(self.start + len);
        is_possible
    }

    /// Trims the buffer after a write, whose records end `filled` bytes into the content. Only the
    /// records in the last, partly filled page are kept, because the next write may repeat them.
    fn keep_last_page(&mut self, filled: usize) {
        self.in_page = filled % PAGE_BYTES;
        let whole = filled - self.in_page;
        if whole > 0 {
            self.buffer.copy_within(self.start + whole..self.start + filled, self.start);
            self.page_at += whole as u64;
        }

        self.buffer.truncate(self.start + self.in_page);
        self.buffer.shrink_to(BUFFER_KEPT_MAX_BYTES);
    }
}
