//! Applies the log entries of a stopped member that its database does not contain yet, as the server does when it
//! starts.
//!
//! Uses:       `apply`, with the same rules as a member.
//! Never:      handles conf changes. The logs that it replays contain none.
//! Source:     docs/format/engine-rows.md.

use std::sync::Arc;

use apply::Machine;
use bolt::Bolt;
use disk::{Disk, Paths};

use crate::past::Source;
use crate::rows::Rows;
use crate::{BackupError, database, tree};

/// Applies all remaining log entries to the database in a data directory. The changes are durable once the database is
/// opened again.
pub(crate) fn catch_up(disk: &Arc<dyn Disk>, paths: &Paths) -> Result<(), BackupError> {
    let Paths { snap, wal } = paths.clone();
    let past = Source { disk: Arc::clone(disk), snap, wal }.read(None)?;
    let options = bolt::Options { no_sync: true, ..bolt::Options::default() };
    let db = paths.db();
    let mut database = Bolt::create_or_open(disk.as_ref(), &db, options)?;
    let wal::Metadata { node_id, cluster_id } = past.metadata;
    let settings = tree::settings(node_id, cluster_id);
    let (mut machine, restored) =
        Machine::restore(&Rows(database.view()), settings, tree::base(&past)?)?;
    let mut changes = restored.ops;
    for entry in &past.entries {
        // A request may read what the previous request has written, so the changes of each entry
        // are committed to the database before the next entry is applied.
        changes.extend(machine.apply(entry, &Rows(database.view()))?.ops);
        changes.extend(machine.meta_ops());
        database.commit(&database::batch(std::mem::take(&mut changes)))?;
    }
    Ok(())
}
