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
