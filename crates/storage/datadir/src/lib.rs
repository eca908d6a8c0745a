//! Works on the files of members without a server: makes backups, restores saved databases, and
//! recovers a cluster that lost its majority.
//!
//! Owns:       the rules for what a new directory inherits from a log, a snapshot and a database.
//! Uses:       `wal`, `bolt` and `backend` for the formats, `apply` to replay a log.
//! Never:      changes the files that it copies from; uses a crate in `crates/server`; prints.
//! Invariants: a copy of a data directory holds every write that its member had acknowledged,
//!             except that a backup has v3 data only with `--with-v3`. The files of a copy appear
//!             only when it is complete, so that a server never starts from a half-written copy.
//! Source:     etcdctl 3.4; internals/disk-formats.md; decision 0035.
//!
//! Reading order: `rows` (reads a database), `past` (reads snapshot and log), `replay` (applies
//! entries), `tree` (builds the v2 tree), `staging` (writes a new directory), `owner`; then the
//! commands `restore`, `v2` (backup), `recover`, `defrag`, `storage_version`, `inspect`,
//! `from_archive`, `saved`, `lag`.

mod database;
pub mod defrag;
mod error;
pub mod from_archive;
mod inspect;
mod lag;
mod owner;
mod past;
pub mod recover;
mod replay;
pub mod restore;
mod rows;
mod saved;
mod snapshot_file;
mod staging;
pub mod storage_version;
mod tree;
pub mod v2;

pub use error::{BackupError, reason_of};
pub use inspect::{Inspection, inspect};
pub use lag::{Lag, Tail};
pub use owner::{disk_for_copy, disk_for_member};
pub use past::Past;
pub use rows::{hash_kv, is_v3_auth_on};
pub use saved::Saved;
pub use snapshot_file::SnapshotSummary;
pub use tree::{Owner, V2State};
