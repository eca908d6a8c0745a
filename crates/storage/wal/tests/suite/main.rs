//! Tests of the public interface of the log and the snapshot files.

#![expect(clippy::unwrap_used, reason = "in tests a failed step may panic")]

mod appends;
mod corruption;
mod crash;
mod format;
mod lifecycle;
mod lookup;
mod snap_files;
mod support;
