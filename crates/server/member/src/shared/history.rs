//! Implements the traits through which the crates `mvcc` and `apply` read the database.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::sync::Arc;

use backend::{EngineError, Overlay, Reader, View};
use bolt::Cursor;
use bytes::Bytes;
use mvcc::{History, HistoryError, Limits, Restorer};
use types::{Bucket, RevKey, Revision, with_causes};

/// A reader that must not block gives up after this many values, which take about 50 µs.
const NONBLOCKING_VALUES_MAX: usize = 32;

/// Reads values by revision for callers that hold the lock on the replicated state.
pub struct OverlayHistory<'a> {
    /// The applied changes that are held in memory, and that `view` might not have yet.
    pub overlay: &'a Overlay,
    /// A view of the database. Take the view while holding the lock that guards `overlay`. An older
    /// view could lack rows that a commit has since moved from the overlay to the database.
    pub view: &'a Arc<dyn View>,
}

impl History for OverlayHistory<'_> {
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryError> {
        let reader = Reader::new(self.overlay, self.view);
        reader.get(Bucket::Key, &revision.to_live()).map_err(|error| read_error(&error))
    }

    fn scan(
        &self,
        from: RevKey,
        visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        let mut malformed = None;
        let reader = Reader::new(self.overlay, self.view);
        let scanned = reader.scan(Bucket::Key, &from.to_live(), &mut |key, value| {
            let Some((revision, tombstone)) = RevKey::parse(key) else {
                malformed = Some(format!("malformed revision key {key:x?}"));
                return ControlFlow::Break(());
            };
            visit(revision, tombstone, &Bytes::copy_from_slice(value))
        });

        scanned.map_err(|error| read_error(&error))?;
        match malformed {
            Some(message) => Err(HistoryError(message)),
            None => Ok(()),
        }
    }
}

/// Reads many values for one request, from one view of the database and without a lock. The view
/// is a snapshot, so its rows stay readable even if a compaction deletes them meanwhile.
pub struct RowReader<'a> {
    view: Arc<dyn View>,
    cursor: RefCell<Cursor>,
    values_left: Cell<usize>,
    /// The fallback for rows that were written after the view was taken.
    newer: &'a dyn History,
}

impl<'a> RowReader<'a> {
    /// Returns a reader for a thread that may block.
    pub fn new(view: Arc<dyn View>, newer: &'a dyn History) -> Self {
        Self { view, cursor: RefCell::default(), values_left: usize::MAX.into(), newer }
    }

    /// Returns a reader for a thread that must not block. A read fails if it would have to wait for
    /// the disk, or if the reader has already read a few dozen values. So an error does not mean
    /// that the database is broken: the caller must repeat the read on a thread that may block.
    #[must_use]
    pub fn nonblocking(view: Arc<dyn View>, newer: &'a OverlayHistory<'a>) -> Self {
        Self {
            view,
            cursor: Cursor::nonblocking().into(),
            values_left: NONBLOCKING_VALUES_MAX.into(),
            newer,
        }
    }
}

impl History for RowReader<'_> {
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryError> {
        let left = self.values_left.get().checked_sub(1);
        self.values_left.set(left.ok_or_else(|| HistoryError("too many values".to_owned()))?);

        // A row never changes once it is written, so even an old view has the right value if it has
        // the row at all.
        let cursor = &mut *self.cursor.borrow_mut();
        match self.view.get_with(Bucket::Key, &revision.to_live(), cursor) {
            Ok(None) => self.newer.value(revision),
            found => found.map_err(|error| read_error(&error)),
        }
    }

    fn scan(
        &self,
        from: RevKey,
        visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        self.newer.scan(from, visit)
    }

    fn is_compacted(&self, revision: Revision) -> bool {
        self.newer.is_compacted(revision)
    }
}

/// Supplies the rows from which a state machine is restored, out of a view of the database.
pub struct ViewSource<'a> {
    /// The view of the database.
    pub view: &'a dyn View,
    /// Number of threads that share the work on the rows of bucket `key`. With 1, no thread is
    /// started.
    pub threads: usize,
}

impl apply::Source for ViewSource<'_> {
    fn get(&self, bucket: Bucket, key: &[u8]) -> Result<Option<Bytes>, HistoryError> {
        self.view.get(bucket, key).map_err(|error| read_error(&error))
    }

    fn scan(
        &self,
        bucket: Bucket,
        from: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        self.view.scan(bucket, from, visit).map_err(|error| read_error(&error))
    }

    fn read_keys(&self, limits: Limits) -> Result<Restorer, apply::FatalError> {
        self.read_parts(limits, self.threads.max(1))
    }
}

impl ViewSource<'_> {
    /// Reads the first `count` parts of the bucket `key`: the last of them on this thread, and
    /// meanwhile the earlier parts on other threads.
    fn read_parts(&self, limits: Limits, count: usize) -> Result<Restorer, apply::FatalError> {
        let Some(own) = count.checked_sub(1) else { return Ok(Restorer::new(limits)) };
        let parts = self.threads.max(1);
        let scan = |add: &mut dyn FnMut(&[u8], &[u8])| {
            self.view.scan_part(Bucket::Key, (own, parts), add).map_err(|error| read_error(&error))
        };

        let read_earlier = || self.read_parts(limits, own);
        std::thread::scope(|scope| {
            let builder = std::thread::Builder::new().name("restore".to_owned());
            let thread = (own > 0).then(|| builder.spawn_scoped(scope, read_earlier));
            let earlier = || match thread {
                Some(Ok(thread)) => {
                    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
                }
                // There is no earlier part, or its thread could not be started.
                None | Some(Err(_)) => read_earlier(),
            };
            apply::read_key_part(limits, parts, scan, earlier)
        })
    }
}

/// Converts an error of the database, keeping its causes.
#[must_use]
pub fn read_error(error: &EngineError) -> HistoryError {
    HistoryError(with_causes(error))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use apply::Source as _;
    use backend::{BoltEngine, Engine as _};
    use prost::Message as _;
    use types::Op;

    use super::*;

    #[test]
    fn disk_errors_contain_their_cause() {
        let refused = || std::io::Error::from_raw_os_error(5);
        let engine =
            EngineError::Bolt(bolt::BoltError::Io { path: "/db".into(), source: refused() });
        let HistoryError(text) = read_error(&engine);
        assert_eq!(text, format!("access database /db: {}", refused()));
        // Apply reports a database error in this form.
        let error = apply::FatalError::from(HistoryError(text.clone()));
        assert_eq!(error.to_string(), format!("read database: read key history: {text}"));
    }

    #[test]
    fn rows_read_by_several_threads_restore_the_same_store() {
        let disk = simdisk::SimDisk::new(1).disk();
        let mut engine = BoltEngine::open(disk.as_ref(), Path::new("/db"), true).unwrap();
        let mut overlay = Overlay::new();
        overlay.extend((2..5_000).map(|main| {
            let pair = proto::mvccpb::KeyValue {
                key: format!("key-{}", main * 7919 % 1_000).into_bytes().into(),
                create_revision: main,
                mod_revision: main,
                version: 1,
                value: vec![7; 200].into(),
                ..Default::default()
            };
            Op::put(
                Bucket::Key,
                RevKey::new(Revision(main), 0).to_live().to_vec(),
                pair.encode_to_vec(),
            )
        }));
        engine.commit(&overlay.begin_flush().to_batch()).unwrap();
        let view = engine.view();
        let restored = |threads, sort_bytes| {
            let source = ViewSource { view: view.as_ref(), threads };
            let keys = source.read_keys(Limits { sort_bytes, ..Limits::NONE }).unwrap();
            keys.finish(None, None).unwrap()
        };
        let expected = restored(1, usize::MAX);
        for (threads, sort_bytes) in [(4, usize::MAX), (4, 200_000), (1, 200_000)] {
            assert!(expected == restored(threads, sort_bytes), "{threads} with {sort_bytes}");
        }
    }
}
