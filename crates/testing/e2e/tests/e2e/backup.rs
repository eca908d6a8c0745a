//! Snapshots, the continuous archive, and restoring a cluster from either.

mod archive;
mod database_file;
#[cfg(feature = "real")]
mod go_snapshots;
mod recover;
mod restore_at_startup;
pub(crate) mod snapshot_restore;
mod snapshot_save;
#[cfg(feature = "real")]
mod timed;
mod v2_backup;

use e2e::Etcd;

/// A restore increases the revision of the store by this number, unless a flag says otherwise.
pub(crate) const RAISED_BY: i64 = 1_000_000_000;

/// The current revision of a server, and the number of its v3 keys.
#[track_caller]
pub(crate) fn keys(etcd: &Etcd) -> (i64, i64) {
    let client = etcd.connect();
    (client.revision(), client.count("").expect("count"))
}
