//! Tests settings and data directories as real installations have them.

mod old_database;
mod watching;

#[cfg(feature = "real")]
mod figures;
#[cfg(feature = "real")]
mod mounts;
#[cfg(feature = "real")]
mod restored;
