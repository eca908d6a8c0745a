//! Replaces the database file with one received from the leader.
//!
//! Invariants: a single rename replaces the file, so after a crash either the old or the received
//!             database is complete. Whatever must survive from the old one is durable in the
//!             received one before that.

use std::path::Path;

use apply::Passwords;
use backend::{EngineError, Rows, UncheckedEngine, View};
use bolt::BoltError;
use disk::OpenMode;

use super::adoption::{Adoption, adoption_op};
use crate::options::Options;
use crate::shared::history::ViewSource;

/// Moves the file `received` over the database `old`, whose users have `passwords`.
pub(crate) fn replace_database(
    options: &Options,
    received: &Path,
    old: &dyn View,
    passwords: Option<&Passwords>,
) -> Result<(), EngineError> {
    let io = |source| BoltError::Io { path: received.to_owned(), source };
    // The engine would create a missing file.
    options.disk.open(received, OpenMode::Read).map_err(io)?;
    match passwords.map(|it| store_password_revisions(options, received, old, it)) {
        Some(Err(error)) if !error.is_damage() => return Err(error),
        // The caller's check reports corruption, under the file name that a repair looks for.
        _ => {}
    }
    options.disk.rename(received, &options.paths.db()).map_err(io)?;
    Ok(options.disk.sync_dir(&options.paths.snap).map_err(io)?)
}

/// Reads the passwords of a database that is not checked yet. Logs a warning if that fails.
pub(super) fn read_passwords(view: &dyn View) -> Option<Passwords> {
    Passwords::read(&ViewSource { view, threads: 1 })
        .inspect_err(|error| tracing::warn!(%error, "cannot compare passwords with a snapshot"))
        .ok()
}

fn store_password_revisions(
    options: &Options,
    received: &Path,
    old: &dyn View,
    before: &Passwords,
) -> Result<(), EngineError> {
    let database = UncheckedEngine::open(options.disk.as_ref(), received, options.no_sync)?;
    let missing = read_passwords(database.view().as_ref()).map(|it| it.missing_rows(before));
    let mut rows = Rows::default();
    missing.into_iter().flatten().for_each(|row| rows.push(row));
    if rows.ops() == 0 {
        return Ok(());
    }
    // Without this row, the others would mark the directory as created by etch.
    rows.push(adoption_op(!matches!(Adoption::look(old), Ok(Adoption::Ours))));
    database.commit_and_close(&rows.to_batch())
}
