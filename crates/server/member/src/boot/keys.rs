//! Reads the keys of the database while the log is being opened. These are the two slow parts of
//! startup.
//!
//! Invariants: keys that were read ahead are those of the database with which the member starts.

use std::cell::Cell;
use std::ops::ControlFlow;

use apply::{FatalError, Source};
use backend::View;
use bytes::Bytes;
use mvcc::{HistoryError, Limits, Restorer};
use types::Bucket;
use wal::snap::SnapStore;

use crate::options::Options;
use crate::shared::history::ViewSource;

/// The keys of the database, if they were read while the log was being opened. Restoring the state
/// then does not have to read the bucket `key` again.
#[derive(Default)]
pub(super) struct KeysAhead {
    keys: Cell<Option<(Limits, Result<Restorer, FatalError>)>>,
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

        let limits = options.store;
        let read = || (limits, ViewSource { view, threads }.read_keys(limits));
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("restore".to_owned());
            // If the thread cannot be started, the restore reads the keys itself.
            let reader = thread.spawn_scoped(scope, read).ok();
            let done = work();
            let keys = reader.map(|reader| {
                reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            });
            (Self { keys: Cell::new(keys) }, done)
        })
    }

    /// Returns the source from which the state is restored. It supplies the keys that were read
    /// ahead, and reads everything else from `rest`.
    pub(super) fn with(self, rest: ViewSource<'_>) -> impl Source {
        Joined { ahead: self, rest }
    }
}

struct Joined<'a> {
    ahead: KeysAhead,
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

    fn read_keys(&self, limits: Limits) -> Result<Restorer, FatalError> {
        // The limits decide which values stay in memory, so keys that were read ahead with other
        // limits cannot be used.
        let ahead = self.ahead.keys.take().filter(|(used, _)| *used == limits);
        ahead.map_or_else(|| self.rest.read_keys(limits), |(_, keys)| keys)
    }
}
