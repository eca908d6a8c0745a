//! Gives the commands that read a member's database file the writes that are only in its WAL.

use std::path::{Path, PathBuf};

use cli::{Stop, hint, note};
use datadir::{BackupError, Lag, Tail};

use crate::{Scratch, failed};

/// A database file to read. If the given file lacks writes of its WAL, this is a temporary copy
/// that has them.
pub struct CompleteFile {
    path: PathBuf,
    _scratch: Option<Scratch>,
}

impl CompleteFile {
    /// Completes `file` from its WAL, or warns that it has none.
    ///
    /// # Errors
    /// The member's files cannot be read, or the copy cannot be written.
    pub fn new(file: &Path) -> Result<Self, Stop> {
        let lag = lag_of(file)?;
        warn_of_missing_wal(file, &lag);
        let Lag::Behind(tail) = &lag else { return Ok(Self { path: file.into(), _scratch: None }) };

        let scratch = Scratch::new()?;
        let path = scratch.path("db");
        tail.complete(file, &path).map_err(failed)?;
        note_tail(file, tail);
        Ok(Self { path, _scratch: Some(scratch) })
    }

    /// Returns the file to read.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Compares a database file with the WAL next to it.
///
/// # Errors
/// The file is corrupt, or has a WAL that cannot be read.
pub fn lag_of(file: &Path) -> Result<Lag, Stop> {
    Lag::of(file).map_err(|error| match error {
        BackupError::UnusableWal { .. } => failed(error)
            .with_hint("etcdutl recover can get them from the data directory of another member")
            .with_hint(
                "to go on without them, copy the file to another directory and use the copy",
            ),
        BackupError::DoubtfulWal { .. } => failed(error)
            .with_hint("if it is the member's own file, use etcdutl recover DATA_DIR, which includes the WAL")
            .with_hint("if it is a backup, copy it to another directory and use the copy"),
        error => failed(error),
    })
}

/// Warns if it is unknown whether `file` has all writes of its member.
pub fn warn_of_missing_wal(file: &Path, lag: &Lag) {
    if matches!(lag, Lag::NoWal) {
        let file = file.display();
        note(&format!(
            "warning: {file} may lack recent writes, unless its member was stopped cleanly"
        ));
        hint("if you have the member's WAL, use etcdutl recover DATA_DIR[=WAL_DIR] instead");
    }
}

/// Says what the WAL has added to `file`.
pub(crate) fn note_tail(file: &Path, Tail { requests, unconfirmed, .. }: &Tail) {
    let noun = if *requests == 1 { "request" } else { "requests" };
    note(&format!("included {requests} {noun} from the WAL next to {}", file.display()));
    if let Some(unconfirmed) = unconfirmed {
        note(&format!("warning: these may have failed for their clients: {unconfirmed}"));
    }
}
