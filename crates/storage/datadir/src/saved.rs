//! Reads keys and their changes from a saved database.
//!
//! Never:      writes, or locks the file; keeps values in memory.

use std::path::Path;

use apply::{FatalError, StampRows};
use authors::{Selection, Series};
use mvcc::{RangeReply, Store};
use osdisk::OsDisk;
use proto::etcdserverpb::RangeRequest;
use proto::etch::{ChangesRequest, ChangesResponse, MomentResponse};
use types::Revision;
use v2store::{NodeView, path};

use crate::BackupError;
use crate::rows::Rows;

/// The keys of a snapshot file, or of the database of a stopped member.
pub struct Saved {
    rows: Rows,
    store: Store,
}

impl Saved {
    /// Opens a file, and checks it against the checksum at its end, if it has one.
    ///
    /// # Errors
    /// The file is missing, corrupt, or not a database.
    pub fn open(path: &Path) -> Result<Self, BackupError> {
        std::fs::metadata(path).map_err(BackupError::io("stat", path))?;
        let rows = Rows::open(&OsDisk, path)?;
        crate::snapshot_file::check_hash(&OsDisk, path)?;
        Ok(Self { store: rows.store()?, rows })
    }

    /// Returns the newest revision in the file.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.store.current_revision()
    }

    /// Reads a range.
    ///
    /// # Errors
    /// The file does not have the revision, or cannot be read.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeReply, BackupError> {
        let reply = self.store.range(request, &self.rows).map_err(FatalError::from)?;
        reply.map_err(BackupError::Revision)
    }

    /// Returns the v2 node at `user_path`, followed by all nodes under it, including hidden nodes.
    /// `user_path` and the returned paths are as clients see them, without the internal prefix
    /// `/1`. `None` if the file has no v2 tree, or if its tree is outdated because Go's etcd has
    /// written to the database without updating the tree.
    ///
    /// # Errors
    /// The file cannot be read, or its v2 rows are corrupt.
    pub fn v2_nodes(&self, user_path: &str) -> Result<Option<Vec<NodeView>>, BackupError> {
        let Some(tree) = crate::tree::of_rows(&self.rows)? else { return Ok(None) };

        let mut nodes = tree.nodes(&format!("{}{}", path::KEYS, path::clean(user_path)));
        for node in &mut nodes {
            node.key = node.key[path::KEYS.len()..].into();
        }
        Ok(Some(nodes))
    }

    /// Lists the changes of keys that `request` selects, as the RPC `Changes` does on a running
    /// member.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn changes(&self, request: &ChangesRequest) -> Result<ChangesResponse, BackupError> {
        let mut selection = Selection::new(request, self.revision());
        while selection.step(&self.store, &|_| true) {
            selection.read_rows(&self.rows).map_err(FatalError::from)?;
        }
        Ok(selection.finish(&self.rows, &StampRows(&self.rows)).map_err(FatalError::from)?)
    }

    /// Finds the revision that was current at the time `unix_ms`, as the RPC `Moment` does on a
    /// running member.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn moment(&self, unix_ms: u64) -> Result<MomentResponse, BackupError> {
        // A key space that was never compacted has a negative compacted revision, so 0 is used.
        let [oldest, newest] = [self.store.compacted_revision(), self.revision()]
            .map(|revision| revision.0.max(0).cast_unsigned());
        let empty_revision = 1;
        let found = authors::find_moment(
            &StampRows(&self.rows),
            Series::V3,
            (oldest..=newest, empty_revision),
            unix_ms,
        );
        Ok(found.map_err(FatalError::from)?)
    }
}
