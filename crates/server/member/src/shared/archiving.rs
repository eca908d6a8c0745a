//! What the steps of the archive share with `Apply`, with each other, and with requests.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use archive::{BaseId, HistoryId, Mark, StoreError};
use proto::raftpb::Entry;

use crate::options::archive::ArchivePace;

/// What an entry takes in memory and in an object besides its data.
const ENTRY_BYTES: usize = 64;

/// The state of this member's archive.
pub struct Archiving {
    pace: ArchivePace,
    /// Whether this member writes the archive, so that `Apply` must pass on its entries.
    is_fed: AtomicBool,
    waiting: Mutex<Waiting>,
    status: Mutex<ArchiveStatus>,
    /// The size of all archived entries since the start, before compression.
    pub(crate) entry_bytes: AtomicU64,
}

/// Applied entries, ascending. There may be gaps.
#[derive(Default)]
struct Waiting {
    entries: VecDeque<Entry>,
    bytes: usize,
}

/// How far this member has come with the archive.
#[derive(Clone, Debug, Default)]
pub struct ArchiveStatus {
    /// Whether it is this member's turn to write.
    pub is_writer: bool,
    /// The history that it writes.
    pub history: Option<HistoryId>,
    /// The newest complete base of that history.
    pub base: Option<BaseId>,
    /// How far the segments and marks of that history reach.
    pub(crate) written: Mark,
    /// The newest state that this member has known to be restorable, in any history.
    pub safe: Mark,
    /// Why the last write of a segment has failed, and the last work on bases.
    pub errors: [Option<StoreError>; 2],
    /// The number of failures since the start.
    pub failures: u64,
    /// The size of all objects that were written since the start.
    pub stored_bytes: u64,
}

/// The two kinds of work on the store, which fail and recover separately.
#[derive(Clone, Copy)]
pub(crate) enum Work {
    Entries,
    Bases,
}

impl Archiving {
    pub(crate) fn new(pace: ArchivePace) -> Self {
        let (is_fed, waiting, status, entry_bytes) = Default::default();
        Self { pace, is_fed, waiting, status, entry_bytes }
    }

    /// Returns how far this member has come.
    pub fn status(&self) -> ArchiveStatus {
        lock(&self.status).clone()
    }

    /// Takes entries that were applied. Returns whether the step `Archive` must hear of that: for
    /// the first ones, and when they fill an object.
    pub(crate) fn applied(&self, entries: &[Entry]) -> bool {
        if !self.is_fed.load(Ordering::Relaxed) {
            return false;
        }
        let mut waiting = lock(&self.waiting);
        if waiting.bytes > self.pace.waiting_bytes {
            *waiting = Waiting::default();
        }
        let before = waiting.bytes;
        waiting.bytes += entries.iter().map(size).sum::<usize>();
        waiting.entries.extend(entries.iter().cloned());
        before == 0 || (before + 1..=waiting.bytes).contains(&self.pace.object_bytes)
    }

    pub(crate) fn waiting_bytes(&self) -> usize {
        lock(&self.waiting).bytes
    }

    /// Takes the entries from `first` up to `last`, until they fill an object. If `first` is not in
    /// memory, returns the last index that must be read from the files.
    pub(crate) fn take(&self, first: u64, last: u64) -> Result<Vec<Entry>, u64> {
        let (waiting, mut taken, mut bytes) = (&mut *lock(&self.waiting), Vec::new(), 0);
        while bytes < self.pace.object_bytes
            && let Some(index) = waiting.entries.front().map(|entry| entry.index)
            && index <= last.min(first + taken.len() as u64)
            && let Some(entry) = waiting.entries.pop_front()
        {
            waiting.bytes -= size(&entry);
            if index >= first {
                bytes += size(&entry);
                taken.push(entry);
            }
        }
        let missing = waiting.entries.front().map_or(last, |entry| last.min(entry.index - 1));
        if taken.is_empty() { Err(missing) } else { Ok(taken) }
    }

    pub(crate) fn set_writer(&self, is_writer: bool) {
        self.is_fed.store(is_writer, Ordering::Relaxed);
        *lock(&self.waiting) = Waiting::default();
        self.change(|status| {
            (status.is_writer, status.history, status.errors) =
                (is_writer, None, Default::default());
            status.base = None;
        });
    }

    /// Changes the status. What is written is safe once its history has a base.
    pub(crate) fn change(&self, change: impl FnOnce(&mut ArchiveStatus)) {
        let status = &mut *lock(&self.status);
        change(status);
        if status.base.is_some_and(|base| base.unix_ms <= status.written.until_ms) {
            status.safe = status.written;
        }
    }

    /// Records the outcome of work on the store. Only the start and the end of trouble are logged.
    pub(crate) fn report(&self, work: Work, error: Option<StoreError>) {
        let status = &mut *lock(&self.status);
        status.failures += u64::from(error.is_some());
        match (&status.errors[work as usize], &error) {
            (None, Some(error)) => {
                tracing::warn!(%error, "failed to write the archive; trying again")
            }
            (Some(_), None) => tracing::info!("the archive works again"),
            _ => {}
        }
        status.errors[work as usize] = error;
    }
}

fn size(entry: &Entry) -> usize {
    ENTRY_BYTES + entry.data.len()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
