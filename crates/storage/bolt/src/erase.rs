//! Overwrites unused pages with zeros, so that deleted rows leave the file.
//!
//! Owns:       how far one pass over the file has got.
//! Uses:       `engine` (commits), `space`.
//! Never:      writes a page that a meta page or a view refers to, so a crash needs no recovery.
//! Invariants: when a pass ends, the file holds no row that was deleted or replaced before the
//!             pass began.
//! Source:     docs/format/bolt.md 9.

use std::io::ErrorKind;
use std::ops::Range;

use crate::defragment::Progress;
use crate::engine::Bolt;
use crate::error::BoltError;
use crate::page::PageId;
use crate::store::FIRST_PAGE;

/// The size of one read and of one write.
const CHUNK_BYTES: u64 = 128 << 10;

/// One pass over the file that overwrites its unused pages with zeros. Other commits may run
/// between its steps.
#[derive(Debug)]
pub(crate) struct Eraser {
    /// The newest transaction when the pass began. The pages that this transaction or an earlier
    /// transaction has freed must be erased.
    txid: u64,
    next: PageId,
}

impl Eraser {
    pub(crate) fn new(bolt: &Bolt) -> Self {
        Self { txid: bolt.meta.txid, next: FIRST_PAGE }
    }

    /// Erases about `pages_max` pages.
    pub(crate) fn step(&mut self, bolt: &mut Bolt, pages_max: u64) -> Result<Progress, BoltError> {
        bolt.begin()?;
        if bolt.older_txid < self.txid {
            // The older of the two meta pages still refers to pages that must be erased. A commit
            // without changes overwrites that meta page.
            return bolt.commit_nothing().map(|()| Progress::Made);
        }

        // Neither meta page refers to the pages that must be erased. So if some of those pages are
        // still not free, a view of an earlier commit needs them.
        if bolt.space.has_pending_up_to(self.txid) {
            return Ok(Progress::Blocked);
        }

        let mut pages_left = pages_max;
        while pages_left > 0 {
            let Some(unused) = bolt.next_unused(self.next) else {
                return bolt.sync().map(|()| Progress::Done);
            };

            let chunk_pages = (CHUNK_BYTES / bolt.store.page_size as u64).max(1);
            let count = (unused.end - unused.start).min(chunk_pages);
            match bolt.erase(unused.start, count) {
                // No page in use was touched, so the database stays usable.
                Err(error) if error.is_disk_full() => return Ok(Progress::NoRoomToErase),
                erased => erased?,
            }

            self.next = unused.start + count;
            pages_left = pages_left.saturating_sub(count);
        }

        bolt.sync().map(|()| Progress::Made)
    }
}

impl Bolt {
    /// Overwrites all unused pages with zeros. If a view of an earlier commit still needs a freed
    /// page, this method returns without erasing anything.
    ///
    /// # Errors
    /// Like [`Bolt::commit`]. This includes a disk that is too full to overwrite a page, as can
    /// happen on a copy-on-write file system.
    pub fn erase_unused(&mut self) -> Result<(), BoltError> {
        self.require_usable()?;
        self.attempt(|bolt| {
            let mut eraser = Eraser::new(bolt);
            loop {
                match eraser.step(bolt, u64::MAX)? {
                    Progress::Made => {}
                    Progress::Blocked | Progress::Done => return Ok(()),
                    Progress::NoRoomToErase => {
                        return bolt.store.io(Err(ErrorKind::StorageFull.into()));
                    }
                }
            }
        })
    }

    /// Returns the first run of pages, from page `from` on, that may be overwritten. The file can
    /// be longer than the database. The pages after the database's end are included, because they
    /// may still contain old rows.
    fn next_unused(&self, from: PageId) -> Option<Range<PageId>> {
        let file_pages = self.file_bytes / self.store.page_size as u64;
        let rest = from.max(self.space.high_water)..file_pages;
        self.space.free().run_from(from).or((!rest.is_empty()).then_some(rest))
    }

    fn erase(&self, first: PageId, count: u64) -> Result<(), BoltError> {
        // Most pages after the database's end were never written and are zeros already. Writing
        // them would only wear the device.
        let mut bytes = self.store.read(first, self.store.bytes_of(count)?)?;
        if bytes.iter().all(|byte| *byte == 0) {
            return Ok(());
        }

        bytes.fill(0);
        self.store.cache.write().forget(first..first + count);
        self.store.io(self.store.file.write_at(self.store.offset(first), &bytes))
    }
}
