//! Measures the write-ahead log in real files.

use proto::raftpb::{Entry, HardState};

use crate::case::Run;
use crate::directory::Directory;
use crate::input;
use crate::member::{self, Sync};

/// Number of log entries in a batch.
pub(super) const BATCH: u64 = 64;

pub(super) fn append() -> Run {
    appending(1, Sync::Never)
}

/// Appends one entry with the sync that every put waits for. Only its time matters: the instruction
/// count is the same as without the sync.
pub(super) fn append_sync() -> Run {
    appending(1, Sync::Always)
}

/// Appends a batch, as a member does with the entries that arrive during the previous sync.
pub(super) fn append_batch() -> Run {
    appending(BATCH, Sync::Never)
}

fn appending(entries: u64, sync: Sync) -> Run {
    let directory = Directory::new();
    let mut wal = member::log(&directory, sync);
    let data = input::put(1, 1);
    let mut index = 0;
    Box::new(move || {
        // The closure uses the directory, so that the directory exists as long as the closure.
        let _ = directory.path();
        let group: Vec<Entry> = (1..=entries)
            .map(|number| Entry {
                term: 2,
                index: index + number,
                data: data.clone(),
                ..Entry::default()
            })
            .collect();
        index += entries;
        let hard_state = HardState { term: 2, vote: 1, commit: index };
        wal.append(&group, Some(&hard_state)).expect("append to log");
        wal.flush(sync == Sync::Always).expect("write log");
    })
}
