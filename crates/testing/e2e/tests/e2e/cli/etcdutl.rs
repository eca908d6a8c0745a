//! Tests `etcdutl`, and the commands of `etcdctl` that also work on files. The tests then start
//! servers with the files that these tools wrote.
//!
//! Source:     Go's etcdctl; internals/disk-formats.md.

#[cfg(feature = "real")]
mod file_owners;
mod lock_timeout;
mod output;
mod v2_data;
