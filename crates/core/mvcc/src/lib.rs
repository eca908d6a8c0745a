//! The multi-version key-value store: key index, revisions, ranges, transactions, compaction, hash.
//!
//! A *row* is an entry of the database's `key` bucket: one put or tombstone, stored under its
//! revision. A *pair* is an encoded `KeyValue` message, which is what the row of a put contains.
//!
//! Owns:       the key index (each key with its revisions and its latest pair) and the store's
//!             revisions.
//! Uses:       `types`, the request messages of `proto`, `prost`'s varints, `crc32c`.
//! Never:      uses I/O, clocks, randomness or threads. Values that are not in memory are read
//!             through [`History`], and leases through [`LeaseView`]. Changes to leases are returned
//!             to the caller.
//! Invariants: [`Store::check_invariants`]. A revision is in the index exactly if its row is in
//!             the `key` bucket and has a key. A failed request changes nothing.
//! Source:     etcd's v3 API, internals/peer-protocol.md, internals/disk-formats.md.

mod history;
pub mod kv;
pub mod lock_queue;

mod changes;
mod deleted_key;
mod key_entry;
mod latest;
mod limits;
mod pair_ref;
mod store;
mod tree;

mod compare;
mod deletion;
mod eviction;
mod range;
mod read_txn;
mod scan;
mod txn;
mod unread;
mod writer;

mod check;
mod compact;
mod hash;
mod restore;

pub mod watch;

pub use check::{check_delete, check_put, check_range, check_txn};
pub use deleted_key::DeletedKey;
pub use hash::{CompactionHash, HashPlan, HashReply};
pub use history::{History, HistoryError, LeaseView, NoHistory};
pub use latest::{Latest, Value};
pub use limits::Limits;
pub use pair_ref::PairRef;
pub use range::{CursorStep, RangeCursor, RangeReply, ReplyMemory, Room, Unlimited};
pub use read_txn::{ReadBranch, ReadTxn, is_read_only, is_serializable};
pub use restore::{Restored, Restorer, Run};
pub use scan::KeyChange;
pub use store::{NEVER_COMPACTED, Store};
pub use txn::{DeleteReply, Event, EventKind, OpReply, Outcome, PutReply, TxnReply};
pub use unread::{Unread, UnreadReply};
