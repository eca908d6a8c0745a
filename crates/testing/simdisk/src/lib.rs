//! A deterministic file system in memory that simulates power losses.
//!
//! Owns:       the simulated directory tree: the state that programs see, the durable state, and
//!             the changes that are not durable yet.
//! Uses:       `disk` (traits), `rand` (decisions at a crash, from a seed).
//! Never:      uses a real file, a clock or the system's random numbers. The same seed and the same
//!             calls give exactly the same tree after a crash.
//! Invariants: synced bytes and names survive every crash. Each unsynced write survives completely,
//!             in part (by sectors of 512 bytes) or not at all, independently of the others. If a
//!             directory has unsynced name changes, a crash keeps the first few in the order in
//!             which they were made, and loses all later ones.
//! Source:     the model is a journaling file system on a disk with atomic sectors of 512 bytes.

mod content;
mod file;
mod fs;
#[cfg(test)]
mod tests;
mod tree;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use disk::{Disk, WriteProfile};
use parking_lot::{Mutex, MutexGuard};
use rand::SeedableRng;
use rand::rngs::SmallRng;

use crate::fs::SimFs;
use crate::tree::State;

/// The properties in which real file systems differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileSystem {
    /// The alignment that direct writes need, a power of two; `None` if they are unsupported.
    pub logical_sector_bytes: Option<u64>,
    /// What [`disk::BlockFile::write_profile`] reports.
    pub profile: WriteProfile,
}

impl Default for FileSystem {
    fn default() -> Self {
        let profile = WriteProfile { direct_block_bytes: Some(512), is_journaled: true };
        Self { logical_sector_bytes: Some(512), profile }
    }
}

/// An operation that [`SimDisk::intercepted`] announces before it happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Lists a directory.
    List,
    /// Reads from a file.
    Read,
    /// Syncs a file.
    Sync,
    /// Removes a directory.
    RemoveDirectory,
}

type Hook = Arc<dyn Fn(Access, &Path) -> io::Result<()> + Send + Sync>;

/// A simulated disk. Clones share the same files; [`SimDisk::fork`] creates an independent copy.
#[derive(Clone)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
}

impl SimDisk {
    /// Creates an empty disk. `seed` decides what survives a crash.
    #[must_use]
    pub fn new(seed: u64) -> SimDisk {
        SimDisk { state: Arc::new(Mutex::new(State::new(seed))) }
    }

    /// Returns the interface through which programs use the simulated disk.
    #[must_use]
    pub fn disk(&self) -> Arc<dyn Disk> {
        self.intercepted(|_, _| Ok(()))
    }

    /// Like [`SimDisk::disk`], but calls `hook` before each [`Access`]. If the hook returns an
    /// error, the access fails with that error. The hook may also change files, as another process
    /// could do at that moment.
    #[must_use]
    pub fn intercepted(
        &self,
        hook: impl Fn(Access, &Path) -> io::Result<()> + Send + Sync + 'static,
    ) -> Arc<dyn Disk> {
        Arc::new(SimFs { state: Arc::clone(&self.state), hook: Arc::new(hook) })
    }

    /// Changes how the disk behaves from now on.
    pub fn set_file_system(&self, kind: FileSystem) {
        self.lock().kind = kind;
    }

    /// Returns how many bytes were passed to writes so far.
    #[must_use]
    pub fn written_bytes(&self) -> u64 {
        self.lock().written_bytes
    }

    /// Simulates a power loss and a restart. Depending on the seed, unsynced changes are kept,
    /// partly kept or lost. Locks are released, and files that were opened before return errors
    /// from now on. Injected faults are removed, except for the space limit.
    pub fn crash(&self) {
        self.lock().crash();
    }

    /// Lets the next `count` writes succeed, and later ones fail with "no space left". Changing the
    /// length of a file and allocating space count as writes. `u64::MAX` removes the fault.
    pub fn fail_after_writes(&self, count: u64) {
        self.lock().writes_left = count;
    }

    /// Limits the total length of all files in bytes. A write beyond the limit stores the part that
    /// fits, and then fails with "no space left". `u64::MAX` removes the limit.
    pub fn set_space_limit(&self, bytes: u64) {
        self.lock().space_limit_bytes = bytes;
    }

    /// Makes every sync of files and directories fail while `fail` is true. As on Linux, changes
    /// that were pending at a failed sync never become durable, even if later syncs succeed.
    pub fn fail_sync(&self, fail: bool) {
        self.lock().fail_sync = fail;
    }

    /// Lets the next `count` syncs succeed and the one after them fail. As with
    /// [`SimDisk::fail_sync`], changes that were pending at the failed sync never become durable.
    pub fn fail_sync_once_after(&self, count: u64) {
        self.lock().fail_sync_after = Some(count);
    }

    /// Until the next crash, syncs of files succeed without making anything durable.
    pub fn let_syncs_lie(&self) {
        self.lock().syncs_lie = true;
    }

    /// Lets the write after the next `count` ones go to another sector of its file. Programs see
    /// the page cache, and so notice nothing before the next crash.
    pub fn misdirect_write_after(&self, count: u64) {
        self.lock().misdirect_after = Some(count);
    }

    /// Returns how many operations at which a crash can happen were executed so far: writes, length
    /// changes, allocations, syncs and name changes.
    #[must_use]
    pub fn write_count(&self) -> u64 {
        self.lock().boundaries
    }

    /// Simulates a power loss during operation `n`, counted from 1 as by [`SimDisk::write_count`].
    /// This operation fails and its change stays unsynced. All later operations fail until
    /// [`SimDisk::crash`] is called.
    pub fn crash_at_write(&self, n: u64) {
        self.lock().crash_at = Some(n);
    }

    /// Replaces the seed that decides what survives later crashes. This allows trying several
    /// outcomes from one state.
    pub fn reseed(&self, seed: u64) {
        self.lock().rng = SmallRng::seed_from_u64(seed);
    }

    /// Returns the content of every file, as programs see it.
    #[must_use]
    pub fn snapshot_files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        self.lock().snapshot_files()
    }

    /// Returns an independent copy of the disk with its unsynced changes and random state, but
    /// without open files, locks and injected faults.
    #[must_use]
    pub fn fork(&self) -> SimDisk {
        SimDisk { state: Arc::new(Mutex::new(self.lock().fork())) }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}
