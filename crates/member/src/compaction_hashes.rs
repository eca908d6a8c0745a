//! The hashes of the rows that compactions have looked at. Members compare them to find out whether
//! their data differs, at revisions that all of them have.
//!
//! Source:     peer-protocol.md 16.

use std::sync::{Mutex, PoisonError};

use mvcc::{HashReply, HistoryFault};
use types::{Bucket, RevKey};

use crate::history::fault;
use crate::state::State;

/// Number of hashes that are kept, as in etcd.
const KEPT: usize = 10;

/// The hashes of the last compactions of this process.
#[derive(Default)]
pub struct CompactionHashes(Mutex<Vec<HashReply>>);

impl CompactionHashes {
    /// Returns the hashes, the newest first.
    pub fn all(&self) -> Vec<HashReply> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn add(&self, hash: HashReply) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(0, hash);
        all.truncate(KEPT);
    }
}

/// Hashes the rows of a compaction that is about to begin.
pub(crate) fn compute(state: &State, revision: i64) -> Result<Option<HashReply>, HistoryFault> {
    let finished = || {
        let row = state.view().get(Bucket::Meta, b"finishedCompactRev").map_err(|it| fault(&it))?;
        Ok(row.and_then(|row| RevKey::parse(&row)).map_or(-1, |(key, _)| key.main))
    };
    let previous = finished()?;
    let plan = state.read().machine.store().compaction_hash_plan(revision, previous);
    let hash = plan.map(|plan| plan.run(state)).transpose()?;
    // A snapshot may have replaced the database in the meantime.
    Ok(if finished()? == previous { hash } else { None })
}
