//! Reads the keys of the database while the log is being opened. These are the two slow parts of
//! startup.
//!
//! Invariants: keys that were read ahead are those of the database with which the member starts.

use std::cell::Cell;
use std::ops::ControlFlow;

use apply::{FatalError, Source};
use backend::View;
use bytes::Bytes;
use mvcc::{HistoryError, Run};
use types::Bucket;
use wal::snap::SnapStore;

use crate::options::Options;
use crate::shared::history::ViewSource;

/// The keys of the database, if they were read while the log was being opened. Restoring the state
/// then does not have to read the bucket `key` again.
#[derive(Default)]
pub(super) struct KeysAhead {
    runs: Cell<Option<Result<Vec<Run>, FatalError>>>,
    /// The memory limit for values, in bytes, with which `runs` were read.
    bytes_max: usize,
}

impl KeysAhead {
    /// Reads the keys of `view` on other threads while `work` runs. Reads nothing if the options
    /// allow no threads, or if a database received from the leader may still replace the database
    /// of `view`.
    pub(super) fn read_during<T>(
        options: &Options,
        snaps: &SnapStore,
        view: &dyn View,
        work: impl FnOnce() -> T,
    ) -> (Self, T) {
        let threads = options.start_threads;
        // If the directory cannot be listed, it may hold a received database, so nothing is read
        // ahead in that case either.
        if threads <= 1 || snaps.has_snap_dbs().unwrap_or(true) {
            return (Self::default(), work());
        }

        let bytes_max = options.store.bulk_bytes();
        let read = || ViewSource { view, threads }.key_runs(bytes_max);
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("restore".to_owned());
            // If the thread cannot be started, the restore reads the keys itself.
            let reader = thread.spawn_scoped(scope, read).ok();
            let done = work();
            let runs = reader.map(|reader| {
                reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            });
            (Self { runs: Cell::new(runs), bytes_max }, done)
        })
    }

    /// Returns the source from which the state is restored. It supplies the keys that were read
    /// ahead, and reads everything else from `rest`.
    pub(super) fn with(self, rest: ViewSource<'_>) -> impl Source {
        Joined { keys: self, rest }
    }
}

struct Joined<'a> {
    keys: KeysAhead,
    rest: ViewSource<'a>,
}

impl Source for Joined<'_> {
    fn get(&self, bucket: Bucket, key: &[u8]) -> Result<Option<Bytes>, HistoryError> {
        self.rest.get(bucket, key)
    }

    fn scan(
        &self,
        bucket: Bucket,
        from: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        self.rest.scan(bucket, from, visit)
    }

    fn key_runs(&self, bytes_max: usize) -> Result<Vec<Run>, FatalError> {
        // `bytes_max` decides which values stay in memory, so keys that were read ahead with
        // another limit cannot be used.
        if let Some(runs) = self.keys.runs.take()
            && self.keys.bytes_max == bytes_max
        {
            return runs;
        }
        self.rest.key_runs(bytes_max)
    }
}
