//! Replaces the database file with one received from the leader.
//!
//! Invariants: a single rename replaces the file, so after a crash either the old or the received
//!             database is complete. Whatever must survive from the old database is durable in the
//!             received database before the rename.

use std::path::Path;

use apply::Passwords;
use backend::{EngineError, Rows, UncheckedEngine, View};
use bolt::BoltError;
use disk::OpenMode;

use super::adoption::{Adoption, adoption_op};
use crate::options::Options;
use crate::shared::history::ViewSource;

/// Replaces the database file with the file `received`. `old` is a view of the database that is
/// replaced, and `passwords` are the passwords of its users, if they were readable.
pub(crate) fn replace_database(
    options: &Options,
    received: &Path,
    old: &dyn View,
    passwords: Option<&Passwords>,
) -> Result<(), EngineError> {
    let io = |source| BoltError::Io { path: received.to_owned(), source };

    // Fail here if the file is missing. Opening it as a database below would create an empty one,
    // which would then replace the real database.
    options.disk.open(received, OpenMode::Read).map_err(io)?;

    // A JWT is refused if it is older than its user's password. A snapshot from a Go member does
    // not record at which auth revision each password was set, so revoked JWTs would be valid
    // again. Those revisions are derived from the old database, and stored before the rename
    // replaces that database.
    match passwords.map(|before| store_password_revisions(options, received, old, before)) {
        Some(Err(error)) if !error.is_damage() => return Err(error),
        // A corrupt file is renamed all the same. The caller then checks it and reports the
        // corruption for the file `db`, which is the name that a repair looks for.
        Some(Err(_)) => {}
        // The revisions are stored, or the old database had no readable passwords to compare.
        Some(Ok(())) | None => {}
    }

    options.disk.rename(received, &options.paths.db()).map_err(io)?;
    Ok(options.disk.sync_dir(&options.paths.snap).map_err(io)?)
}

/// Reads the passwords of the database at `path`, which has not been checked for corruption.
///
/// Returns `None` if corruption makes the passwords unreadable. A corrupt old database must not
/// block its own replacement, and a corrupt received database is reported by a later check. Any
/// other failure is an error: the passwords are needed to keep refusing JWTs from before a password
/// change (see [`replace_database`]).
pub(super) fn read_passwords(
    view: &dyn View,
    path: &Path,
) -> Result<Option<Passwords>, EngineError> {
    match Passwords::read(&ViewSource { view, threads: 1 }) {
        Ok(passwords) => Ok(Some(passwords)),
        Err(error) if view.check().is_err_and(|check_error| check_error.is_damage()) => {
            tracing::warn!(%error, "cannot compare passwords with a snapshot");
            Ok(None)
        }
        Err(error) => {
            let source = std::io::Error::other(error);
            Err(BoltError::Io { path: path.to_owned(), source }.into())
        }
    }
}

fn store_password_revisions(
    options: &Options,
    received: &Path,
    old: &dyn View,
    before: &Passwords,
) -> Result<(), EngineError> {
    let database = UncheckedEngine::open(options.disk.as_ref(), received, options.no_sync)?;
    let passwords = read_passwords(&*database.view(), received)?;
    // `passwords` is `None` if corruption makes them unreadable. No rows are written then.
    let missing = passwords.map(|passwords| passwords.missing_rows(before));
    let mut rows = Rows::default();
    missing.into_iter().flatten().for_each(|row| rows.push(row));
    if rows.ops() == 0 {
        return Ok(());
    }

    // The password rows go into the bucket `etchV2Meta`, and any row there makes `Adoption::look`
    // conclude that etch created the directory. If another etcd implementation created it, the row
    // that says so must therefore be written together with the password rows. If the old database
    // cannot be read, the directory counts as created by another implementation, so that the error
    // cannot switch the v2 API on by default.
    let is_adopted = !matches!(Adoption::look(old), Ok(Adoption::Ours));
    rows.push(adoption_op(is_adopted));
    database.commit_and_close(&rows.to_batch())
}

#[cfg(test)]
mod tests {
    use backend::{Engine as _, MemoryEngine};
    use types::{Bucket, Op};

    use super::*;

    #[test]
    fn unreadable_passwords_in_an_intact_file_are_an_error() {
        let (mut engine, mut rows) = (MemoryEngine::new(), Rows::default());
        rows.push(Op::put(Bucket::AuthUsers, "ann", "not a user"));
        engine.commit(&rows.to_batch()).unwrap();
        assert!(read_passwords(&engine, Path::new("db")).is_err());
    }
}
