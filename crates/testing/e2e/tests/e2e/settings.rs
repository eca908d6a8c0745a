//! Tests settings and data directories as real installations have them.

mod monitoring;
mod old_database;

#[cfg(feature = "real")]
mod metrics;
#[cfg(feature = "real")]
mod mounts;
#[cfg(feature = "real")]
mod wal_dir;
