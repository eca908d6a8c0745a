//! Reads a database without locking it, while another process may be writing to it.
//!
//! Owns:       nothing.
//! Uses:       `create` for the meta pages, `store`, `view`.
//! Never:      locks, writes, syncs.
//! Invariants: if [`UnlockedReader::is_current`] returns true, everything read before that call
//!             belongs to one commit. This holds because writers of this format do not overwrite
//!             the pages of the last commit before the next commit is complete.
//! Source:     docs/format/bolt.md 6 and 8; bbolt's `ReleasePendingPages` (the pages that a commit
//!             has replaced become reusable only when a later write transaction begins).

use std::path::Path;
use std::sync::Arc;

use disk::{Disk, OpenMode};

use crate::create::{at_path, read_metas};
use crate::engine::require_length;
use crate::error::BoltError;
use crate::meta::Meta;
use crate::store::Store;
use crate::view::View;

/// The state of a database after the last commit at the time of opening. It can be read until the
/// writing process makes further commits.
pub struct UnlockedReader {
    store: Arc<Store>,
    meta: Meta,
}

impl UnlockedReader {
    /// Opens the database as it is after the last commit.
    ///
    /// # Errors
    /// [`BoltError::Io`]; [`BoltError::Corrupt`] if the file is not a database.
    pub fn open(disk: &dyn Disk, path: &Path) -> Result<Self, BoltError> {
        let file = at_path(path, disk.open(path, OpenMode::Read))?;
        let meta = read_metas(&*file)?.newest;
        let store = Store::new(file, meta.page_size);

        let file_bytes = store.io(store.file.len())?;
        require_length(&store, &meta, file_bytes)?;
        Ok(Self { store: Arc::new(store), meta })
    }

    /// Returns a view of the rows, which can also read the whole database file. The data read from
    /// the view is valid only if [`UnlockedReader::is_current`] returns true afterwards.
    #[must_use]
    pub fn view(&self) -> View {
        View::new(Arc::clone(&self.store), self.meta)
    }

    /// Returns whether the writing process has made no commit since this reader was opened.
    ///
    /// # Errors
    /// [`BoltError::Io`]; [`BoltError::Corrupt`] if the meta pages are no longer valid.
    pub fn is_current(&self) -> Result<bool, BoltError> {
        Ok(read_metas(&*self.store.file)?.newest.txid == self.meta.txid)
    }
}
