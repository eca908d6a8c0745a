//! The data directory with corrupt or missing files, and on full or read-only disks.

#[cfg(feature = "real")]
mod bbolt_files;
#[cfg(feature = "slow")]
mod corruption;
#[cfg(feature = "real")]
mod disk_full;
mod lost_log;
#[cfg(feature = "real")]
mod mount_points;
mod old_database;
#[cfg(feature = "slow")]
mod repair;
mod second_bootstrap;
#[cfg(feature = "real")]
mod wal_dir;
#[cfg(feature = "real")]
mod write_errors;
