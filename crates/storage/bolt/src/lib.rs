//! A small storage engine for bbolt database files (etcd's `member/snap/db`).
//!
//! Owns:       the database file while it is open; which of its pages are free.
//! Uses:       `disk` for bytes, `bytes` for shared slices.
//! Never:      uses memory maps, long write transactions or threads. No data in a file can
//!             cause a panic.
//! Invariants: after every commit, both meta pages refer to complete trees. A view of the database
//!             does not change, whatever is committed later.
//! Source:     docs/format/bolt.md; internals/disk-formats.md; decision 0004.
//!
//! Reading order: `page`, `checksum` and `meta` (byte layout), `node` (items in memory), `store`
//! (file access), `walk` (validation), `freeset` and `space` (free pages), `merge` (applies a
//! sorted batch to a tree), `engine` (commit), `shrink`, `pack`, `erase` and `defragment` (giving
//! space back), `view`, `lookup` (with `cache` and `outline`), `unlocked`, `bulk`.

mod batch;
pub mod bulk;
mod cache;
mod check;
mod checksum;
mod create;
mod defragment;
mod engine;
mod erase;
mod error;
mod freeset;
mod lookup;
mod merge;
mod meta;
mod node;
mod outline;
mod pack;
mod page;
mod pageset;
mod parts;
mod prefetch;
mod scrub;
mod shrink;
mod space;
mod store;
mod unlocked;
mod view;
mod walk;

pub use crate::batch::{Ops, SortedBatch};
pub use crate::check::{CheckReport, check};
pub use crate::defragment::{Defragmenter, Progress};
pub use crate::engine::{Bolt, Options, Sizes, Unchecked};
pub use crate::error::BoltError;
pub use crate::lookup::Cursor;
pub use crate::scrub::Scrubber;
pub use crate::unlocked::UnlockedReader;
pub use crate::view::View;
