//! Applied entries that wait in memory for the archive.
//!
//! The archive is written in *rounds*, each of which saves the entries so far in *objects*, the
//! files of the store. An entry is *urgent* if it justifies a new round, which every entry does
//! except a v2 SYNC that expires no key.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use proto::raftpb::Entry;
use types::LogIndex;

use crate::options::archive::ArchivePace;

/// Per-entry overhead in memory and in an object, excluding the data.
const ENTRY_BYTES: usize = 64;

/// Carries entries from the `Apply` step to the `Archive` step. When the queue is full, it drops
/// its entries, and `Archive` reads them from the log's files instead.
pub(crate) struct Queue {
    pace: ArchivePace,
    is_open: AtomicBool,
    waiting: Mutex<Waiting>,
}

/// Applied entries, ascending. There may be gaps.
#[derive(Default)]
struct Waiting {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// Whether an entry that should be archived soon was applied since the last call of
    /// [`Queue::begin_round`]. Without such an entry, the archive is written less often.
    is_urgent: bool,
}

impl Queue {
    pub(super) fn new(pace: ArchivePace) -> Self {
        Self { pace, is_open: AtomicBool::new(false), waiting: Mutex::default() }
    }

    /// Empties the queue. If `is_open` is false, [`Queue::push`] ignores entries from then on.
    pub(super) fn reset(&self, is_open: bool) {
        self.is_open.store(is_open, Ordering::Relaxed);
        *self.waiting.lock() = Waiting::default();
    }

    /// Adds entries that were applied. `is_urgent` tells whether one of them should be archived
    /// soon.
    ///
    /// Returns whether the `Archive` step must be woken: for the first urgent entries since
    /// [`Queue::begin_round`], and when the queued entries reach the size of one file (*object*) of
    /// the archive.
    pub(crate) fn push(&self, entries: &[Entry], is_urgent: impl FnOnce() -> bool) -> bool {
        if !self.is_open.load(Ordering::Relaxed) {
            return false;
        }

        // Apply must not wait for a slow archive, so a full queue is emptied. The dropped entries
        // are read from the log's files.
        let mut waiting = self.waiting.lock();
        if waiting.bytes > self.pace.waiting_bytes {
            *waiting = Waiting { is_urgent: waiting.is_urgent, ..Waiting::default() };
        }

        let before = waiting.bytes;
        waiting.bytes += entries.iter().map(size).sum::<usize>();
        waiting.entries.extend(entries.iter().cloned());

        let becomes_urgent = !waiting.is_urgent && is_urgent();
        waiting.is_urgent |= becomes_urgent;
        // Only the push that crosses the size of an object wakes `Archive`, not each later push.
        let fills_object = (before + 1..=waiting.bytes).contains(&self.pace.object_bytes);
        becomes_urgent || fills_object
    }

    pub(crate) fn fills_an_object(&self) -> bool {
        self.waiting.lock().bytes >= self.pace.object_bytes
    }

    pub(crate) fn is_urgent(&self) -> bool {
        self.waiting.lock().is_urgent
    }

    /// Records that the `Archive` step is about to save all entries applied so far, so that these
    /// entries no longer count as urgent.
    pub(crate) fn begin_round(&self) {
        self.waiting.lock().is_urgent = false;
    }

    /// Removes and returns consecutive entries from `first` up to `last`, but only as many as fill
    /// one file (*object*) of the archive. If the queue lacks the entry `first`, the error is the
    /// index up to which the caller must read the entries from the log's files.
    pub(crate) fn take(&self, first: LogIndex, last: LogIndex) -> Result<Vec<Entry>, LogIndex> {
        let waiting = &mut *self.waiting.lock();
        let mut taken = Vec::new();
        let mut bytes = 0;

        while bytes < self.pace.object_bytes
            && let Some(index) = waiting.entries.front().map(|entry| LogIndex(entry.index))
        {
            // The queue may lack entries, but the result must be consecutive.
            let next_wanted = LogIndex(first.0 + taken.len() as u64);
            let follows_gap = index > next_wanted;
            if follows_gap || index > last {
                break;
            }

            // Entries before `first` are not needed any more, and are dropped. `pop_front` cannot
            // fail, because the loop condition has just seen this entry.
            let Some(entry) = waiting.entries.pop_front() else { break };
            waiting.bytes -= size(&entry);
            if index >= first {
                bytes += size(&entry);
                taken.push(entry);
            }
        }

        // If nothing was taken, the files must supply all entries before the oldest one in memory.
        let last_missing =
            waiting.entries.front().map_or(last, |entry| last.min(LogIndex(entry.index - 1)));
        if taken.is_empty() { Err(last_missing) } else { Ok(taken) }
    }
}

fn size(entry: &Entry) -> usize {
    ENTRY_BYTES + entry.data.len()
}
