//! Reads in progress whose revision a compaction must not delete yet.
//!
//! Owns:       the revisions of the reads in progress.
//! Never:      holds data of a read; decides which revisions a compaction keeps (`mvcc` does that).
//! Invariants: once a readable revision is registered under the state's read lock, all its data
//!             stays available until the guard is dropped or the timeout expires. If a compaction
//!             then deletes the data, the store refuses to continue the read, so a response is
//!             never incomplete.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use types::{EtcdError, Revision, limits};

use crate::clock::Clock;

/// How long a read can delay the deletion of the revision that it reads.
const PROTECTED_MAX: Duration = Duration::from_secs(limits::READ_PROTECTED_MAX_SECONDS);

/// The registered reads of a member.
pub struct Readers {
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    next: u64,
    /// The registered reads. The key is the revision and a number that distinguishes reads of the
    /// same revision. The value is the time at which the read started.
    registered: BTreeMap<(Revision, u64), Instant>,
}

/// Guard that keeps a revision readable until it is dropped.
#[must_use]
pub struct OpenRevision {
    readers: Arc<Readers>,
    key: (Revision, u64),
}

impl fmt::Debug for OpenRevision {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (revision, _) = self.key;
        write!(out, "open revision {revision}")
    }
}

impl Drop for OpenRevision {
    fn drop(&mut self) {
        self.readers.lock().registered.remove(&self.key);
    }
}

impl Readers {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, state: Mutex::default() }
    }

    /// Registers a read of this revision, so that a compaction does not delete its data yet. The
    /// caller must check that the revision is readable and call this method under one and the same
    /// read lock on the replicated state.
    ///
    /// # Errors
    /// `RequestTooManyRequests` when too many reads are registered.
    pub fn open(self: &Arc<Self>, revision: Revision) -> Result<OpenRevision, EtcdError> {
        let mut state = self.lock();
        if state.registered.len() >= limits::READS_PROTECTED_MAX {
            return Err(EtcdError::RequestTooManyRequests);
        }

        state.next += 1;
        let key = (revision, state.next);
        state.registered.insert(key, self.clock.now());
        drop(state);
        Ok(OpenRevision { readers: Arc::clone(self), key })
    }

    /// Returns the number of registered reads.
    pub fn count(&self) -> usize {
        self.lock().registered.len()
    }

    /// Whether a compaction at `at` must wait, because a read that began less than
    /// [`PROTECTED_MAX`] ago needs an older revision.
    pub(crate) fn hold_back(&self, at: Revision, now: Instant) -> bool {
        // Among the reads of older revisions, the one that began last is protected the longest.
        let latest = self.lock().registered.range(..(at, 0)).map(|(_, began)| *began).max();
        let Some(began) = latest else { return false };

        let is_in_time = now < began + PROTECTED_MAX;
        if !is_in_time {
            tracing::warn!(
                revision = at.0,
                "a read has taken too long; compaction continues although the read still needs \
                 its revision"
            );
        }
        is_in_time
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::SystemClock;

    fn readers() -> Arc<Readers> {
        Arc::new(Readers::new(Arc::new(SystemClock)))
    }

    #[test]
    fn only_reads_of_older_revisions_keep_a_compaction_waiting() {
        let (readers, now) = (readers(), Instant::now());
        let at_seven = readers.open(Revision(7)).unwrap();
        assert!(!readers.hold_back(Revision(7), now) && readers.hold_back(Revision(8), now));
        let at_five = readers.open(Revision(5)).unwrap();
        drop(at_seven);
        assert!(!readers.hold_back(Revision(5), now) && readers.hold_back(Revision(6), now));
        drop(at_five);
        assert!(!readers.hold_back(Revision(8), now));
    }

    #[test]
    fn a_stuck_read_stops_blocking_compaction_after_a_timeout() {
        let readers = readers();
        let _stuck = readers.open(Revision(5)).unwrap();
        assert!(!readers.hold_back(Revision(6), Instant::now() + PROTECTED_MAX));
    }

    #[test]
    fn reads_beyond_the_concurrency_limit_get_too_many_requests() {
        let readers = readers();
        let open: Vec<_> =
            (0..limits::READS_PROTECTED_MAX).map(|_| readers.open(Revision(1)).unwrap()).collect();
        assert_eq!(readers.open(Revision(1)).err(), Some(EtcdError::RequestTooManyRequests));
        drop(open);
        assert!(readers.open(Revision(1)).is_ok());
    }
}
