//! Moves the data of replayed entries to temporary files, if there is too much for the memory.
//!
//! A start holds all entries since the last snapshot while it loads the keys. If the member was
//! killed during a slow snapshot, or had more memory before, both together exceed its limit, and
//! would do so at every start.
//!
//! Never:      maps the segments themselves. A purge truncates them, and raft may still hold their
//!             entries.
//! Source:     docs/decisions/0066-old-entries-in-the-files.md.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use disk::{Disk, Spool};
use proto::raftpb::Entry;

/// A start removes every file `N.tmp` that a crash has left. Segments are prepared as 0 and 1.
const FILE_NAME: &str = "2.tmp";

/// Tracks how much data of a growing list of entries is in memory.
#[derive(Clone)]
pub(crate) struct Spill {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    memory_bytes_max: usize,
    /// The position in the list from which on the data is in memory.
    first_in_memory: usize,
    memory_bytes: usize,
}

impl Spill {
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: &Path, memory_bytes_max: usize) -> Self {
        let path = dir.join(FILE_NAME);
        Self { disk, path, memory_bytes_max, first_in_memory: 0, memory_bytes: 0 }
    }

    /// Counts the last of `entries`, which was just added, and moves data to a file if necessary.
    pub(crate) fn added(&mut self, entries: &mut [Entry]) {
        // The new entry may have replaced others. Their bytes still count, which only moves the
        // data earlier than necessary.
        let last = entries.len() - 1;
        self.first_in_memory = self.first_in_memory.min(last);
        self.memory_bytes += entries[last].data.len();
        if self.memory_bytes <= self.memory_bytes_max {
            return;
        }

        self.move_to_file(&mut entries[self.first_in_memory..]);
        self.first_in_memory = entries.len();
        self.memory_bytes = 0;
    }

    fn move_to_file(&self, entries: &mut [Entry]) {
        let mut spool = Spool::new(Arc::clone(&self.disk), self.path.clone(), 0);
        for entry in &*entries {
            spool.write(&entry.data);
        }

        // A member must start on a full disk, so that its operator can free space. The entries then
        // stay in memory, where they may well fit.
        let Ok(mut mapped) = spool.finish() else { return };
        for entry in entries {
            entry.data = mapped.split_to(entry.data.len());
        }
    }
}
