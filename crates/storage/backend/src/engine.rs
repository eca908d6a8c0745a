//! The storage engine: the interface to the database file. It writes one sorted batch of rows at a
//! time, and provides read-only views of the database.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use bolt::{Bolt, BoltError, Cursor, Defragmenter, Progress, Scrubber, SortedBatch};
use bytes::Bytes;
use disk::Disk;
use types::Bucket;

/// A storage engine error.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// Access to the database file failed, or the file is corrupt.
    #[error(transparent)]
    Bolt(#[from] BoltError),
    /// A failure of the in-memory storage engine. That engine has no failing operation, so it never
    /// returns this error.
    #[error("memory engine failed")]
    Memory,
}

impl EngineError {
    /// Whether the file was read, but does not contain what was written.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Bolt(BoltError::Corrupt { .. }))
    }
}

/// The size of the database file, and how much of it is in use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sizes {
    /// Size of the database file in bytes.
    pub total_bytes: u64,
    /// Size in bytes of the pages that the database uses.
    pub in_use_bytes: u64,
    /// The part of `in_use_bytes` that holds the stored v2 events.
    pub v2_event_bytes: u64,
}

/// The only writer of the database. Its methods may block, so in a running member only the flusher
/// thread (which writes applied changes to the database) calls them.
pub trait Engine: Send {
    /// Writes a batch of rows. It is durable when this method returns, unless the database was
    /// opened with `no_sync`.
    ///
    /// # Errors
    /// Disk errors or a corrupt file, after which the engine refuses all writes. A batch that
    /// breaks the rules of [`SortedBatch`] is an error too, but leaves the engine usable.
    fn commit(&mut self, batch: &SortedBatch) -> Result<(), EngineError>;

    /// Writes several batches as one atomic commit, with only one batch in memory at a time.
    ///
    /// # Errors
    /// As [`Engine::commit`], but an invalid batch also makes the engine refuse all writes.
    fn commit_parts(
        &mut self,
        parts: &mut dyn Iterator<Item = SortedBatch>,
    ) -> Result<(), EngineError>;

    /// Returns a view of the database after the last commit to it.
    fn view(&self) -> Arc<dyn View>;

    /// Like [`Engine::view`], but [`View::read_image`] returns zeros for unused pages. Those pages
    /// may still hold deleted rows, so use this method whenever the file is copied.
    fn view_for_copy(&self) -> Arc<dyn View> {
        self.view()
    }

    /// Returns the current size of the database.
    fn sizes(&self) -> Sizes;

    /// Runs one step of a defragmentation. The rows stay the same, but the caller must replace its
    /// [`View`] before the next step, because the pages that an older view needs cannot be reused.
    ///
    /// # Errors
    /// As [`Engine::commit`].
    fn defragment(&mut self, at: &mut Defragmenter) -> Result<Progress, EngineError>;
}

/// A callback for reading rows. It gets the key and the value of each row in ascending order, until
/// it returns `ControlFlow::Break`.
pub type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>;

/// Like [`Visit`], with the number of bytes that the row takes in the database as the third
/// argument.
pub(crate) type VisitSized<'a> = &'a mut dyn FnMut(&[u8], &[u8], u64) -> ControlFlow<()>;

/// A callback that gets the key and the value of each row in ascending order.
pub(crate) type VisitAll<'a> = &'a mut dyn FnMut(&[u8], &[u8]);

/// A read-only view of the database after one commit to it. Sharing a view is cheap, but drop it
/// soon: while it exists, the pages that it needs cannot be reused.
pub trait View: Send + Sync {
    /// Returns the value of a row, or `None` if the row does not exist.
    ///
    /// # Errors
    /// Read errors.
    fn get(&self, bucket: Bucket, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// Like [`View::get`], for a series of lookups that share a cursor, so that neighbouring keys
    /// need only one read; see [`bolt::View::get_with`].
    ///
    /// # Errors
    /// Read errors, or a [non-blocking](Cursor::nonblocking) cursor would have to wait.
    fn get_with(
        &self,
        bucket: Bucket,
        key: &[u8],
        _: &mut Cursor,
    ) -> Result<Option<Bytes>, EngineError> {
        self.get(bucket, key)
    }

    /// Calls `visit` for the rows of a bucket from key `from` on, in ascending order, until `visit`
    /// returns `ControlFlow::Break`.
    ///
    /// # Errors
    /// Read errors.
    fn scan(&self, bucket: Bucket, from: &[u8], visit: Visit<'_>) -> Result<(), EngineError>;

    /// Like [`View::scan`], but also tells `visit` how many bytes of the database each row takes,
    /// including its share of unused space; see [`bolt::View::scan_sized`].
    ///
    /// # Errors
    /// Read errors.
    fn scan_sized(
        &self,
        bucket: Bucket,
        from: &[u8],
        visit: VisitSized<'_>,
    ) -> Result<(), EngineError> {
        // By default there are no pages, and so no unused space.
        self.scan(bucket, from, &mut |key, value| {
            visit(key, value, (key.len() + value.len()) as u64)
        })
    }

    /// Divides a bucket into `count` consecutive parts, and calls `visit` for the rows of part
    /// `index`; see [`bolt::View::scan_part`].
    ///
    /// # Errors
    /// Read errors, or corruption.
    fn scan_part(
        &self,
        bucket: Bucket,
        (index, _count): (usize, usize),
        visit: VisitAll<'_>,
    ) -> Result<(), EngineError> {
        // By default a bucket is not split: the first part has all rows.
        if index > 0 {
            return Ok(());
        }
        self.scan(bucket, b"", &mut |key, value| {
            visit(key, value);
            ControlFlow::Continue(())
        })
    }

    /// Validates every page of this view.
    ///
    /// # Errors
    /// Read errors, or corruption.
    fn check(&self) -> Result<(), EngineError> {
        Ok(())
    }

    /// Continues a gradual check of the database's pages by about `budget_bytes`. Returns the size
    /// of the checked rows, or `None` if the check has ended; see [`Scrubber::advance`].
    ///
    /// # Errors
    /// Read errors, or corruption.
    fn scrub(&self, _: &mut Scrubber, _budget_bytes: u64) -> Result<Option<u64>, EngineError> {
        Ok(None)
    }

    /// Returns the length in bytes of the database file that [`View::read_image`] reads.
    fn image_len(&self) -> u64;

    /// Reads bytes at `offset` from this view's *image*: a complete database file that contains
    /// exactly the rows of this view. Returns the number of bytes read.
    ///
    /// # Errors
    /// Read errors.
    fn read_image(&self, offset: u64, buf: &mut [u8]) -> Result<usize, EngineError>;
}

/// The storage engine of the server: a database file in bbolt's format.
pub struct BoltEngine {
    bolt: Bolt,
}

impl BoltEngine {
    /// Opens the database file and checks all its pages. Creates the file if it is missing.
    ///
    /// # Errors
    /// [`BoltError::Locked`] if another process uses the file, disk errors, or a corrupt file.
    pub fn open(disk: &dyn Disk, path: &Path, no_sync: bool) -> Result<Self, EngineError> {
        UncheckedEngine::open(disk, path, no_sync)?.check()
    }
}

/// A database file that was opened but not checked yet.
pub struct UncheckedEngine {
    bolt: bolt::Unchecked,
}

impl UncheckedEngine {
    /// Opens the database file without checking all its pages. Creates the file if it is missing.
    ///
    /// # Errors
    /// [`BoltError::Locked`] if another process uses the file, disk errors, or corruption in the
    /// first pages.
    pub fn open(disk: &dyn Disk, path: &Path, no_sync: bool) -> Result<Self, EngineError> {
        let options = bolt::Options { no_sync, ..bolt::Options::default() };
        Ok(Self { bolt: bolt::Unchecked::create_or_open(disk, path, options)? })
    }

    /// Returns a view of the database after the last commit to it.
    #[must_use]
    pub fn view(&self) -> Arc<dyn View> {
        Arc::new(BoltView(self.bolt.view()))
    }

    /// Commits a few rows without checking the whole file.
    ///
    /// # Errors
    /// As [`Engine::commit`].
    pub fn commit_and_close(self, batch: &SortedBatch) -> Result<(), EngineError> {
        Ok(self.bolt.trust().commit(batch)?)
    }

    /// Checks every page of the database file, and then allows writing to it.
    ///
    /// # Errors
    /// Disk errors, or a corrupt file.
    pub fn check(self) -> Result<BoltEngine, EngineError> {
        Ok(BoltEngine { bolt: self.bolt.check()? })
    }
}

impl Engine for BoltEngine {
    fn commit(&mut self, batch: &SortedBatch) -> Result<(), EngineError> {
        Ok(self.bolt.commit(batch)?)
    }

    fn commit_parts(
        &mut self,
        parts: &mut dyn Iterator<Item = SortedBatch>,
    ) -> Result<(), EngineError> {
        Ok(self.bolt.commit_parts(parts)?)
    }

    fn view(&self) -> Arc<dyn View> {
        Arc::new(BoltView(self.bolt.view()))
    }

    fn view_for_copy(&self) -> Arc<dyn View> {
        Arc::new(BoltView(self.bolt.view_for_copy()))
    }

    fn sizes(&self) -> Sizes {
        let sizes = self.bolt.sizes();
        Sizes {
            total_bytes: sizes.total_bytes,
            in_use_bytes: sizes.in_use_bytes,
            v2_event_bytes: self.bolt.bucket_bytes(Bucket::V2Events.name()),
        }
    }

    fn defragment(&mut self, at: &mut Defragmenter) -> Result<Progress, EngineError> {
        Ok(at.advance(&mut self.bolt)?)
    }
}

struct BoltView(bolt::View);

impl View for BoltView {
    fn get(&self, bucket: Bucket, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.0.get(bucket.name(), key)?)
    }

    fn get_with(
        &self,
        bucket: Bucket,
        key: &[u8],
        cursor: &mut Cursor,
    ) -> Result<Option<Bytes>, EngineError> {
        Ok(self.0.get_with(bucket.name(), key, cursor)?)
    }

    fn scan(&self, bucket: Bucket, from: &[u8], visit: Visit<'_>) -> Result<(), EngineError> {
        Ok(self.0.scan(bucket.name(), from, visit)?)
    }

    fn scan_sized(
        &self,
        bucket: Bucket,
        from: &[u8],
        visit: VisitSized<'_>,
    ) -> Result<(), EngineError> {
        Ok(self.0.scan_sized(bucket.name(), from, visit)?)
    }

    fn scan_part(
        &self,
        bucket: Bucket,
        part: (usize, usize),
        visit: VisitAll<'_>,
    ) -> Result<(), EngineError> {
        Ok(self.0.scan_part(bucket.name(), part, visit)?)
    }

    fn check(&self) -> Result<(), EngineError> {
        Ok(self.0.check()?)
    }

    fn scrub(&self, at: &mut Scrubber, budget_bytes: u64) -> Result<Option<u64>, EngineError> {
        Ok(at.advance(&self.0, budget_bytes)?)
    }

    fn image_len(&self) -> u64 {
        self.0.len()
    }

    fn read_image(&self, offset: u64, buf: &mut [u8]) -> Result<usize, EngineError> {
        Ok(self.0.read_image(offset, buf)?)
    }
}
