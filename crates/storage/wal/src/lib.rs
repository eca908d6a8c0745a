//! etcd's write-ahead log and raft snapshot files, in exactly etcd's format.
//!
//! Owns:       `member/wal` and the `.snap` files of `member/snap`, through the `disk` traits.
//! Uses:       `disk`, `proto::raftpb`, `crc32c`.
//! Never:      starts threads, reads clocks or emits log messages; decides when to sync (the caller
//!             does) or what an entry means; retries a failed write or sync.
//! Invariants: after `flush(true)` returned `Ok`, `Wal::open` finds everything written so far, in
//!             order and without gaps. Corruption is reported as an error with file and offset,
//!             except for an incompletely written end of the log, which etcd repairs too.
//! Source:     internals/disk-formats.md; docs/format/wal.md and docs/format/snap.md.

mod clean_stop;
mod error;
mod lookup;
mod names;
mod purge;
mod reader;
mod record;
mod replay;
mod salvage;
mod scrub;
pub mod snap;
mod spill;
mod writer;

pub use clean_stop::CleanStop;
pub use error::WalError;
pub use lookup::{Lookup, segments_from};
pub use purge::{drop_cached, purge, purge_snaps, remove};
pub use record::{Metadata, WalSnapshot};
pub use replay::Replay;
pub use salvage::Salvage;
pub use scrub::Scrubber;
pub use writer::{Options, Wal};
