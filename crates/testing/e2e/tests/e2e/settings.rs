//! Tests settings and data directories as real installations have them.

#[cfg(feature = "real")]
mod metrics;
mod monitoring;
#[cfg(feature = "real")]
mod mounts;
mod old_database;
#[cfg(feature = "real")]
mod wal_dir;
