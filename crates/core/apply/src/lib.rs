//! The replicated state machine. Committed entries have the same results on every member.
//!
//! Owns:       [`Machine`]: the key-value store, leases, users, alarms, v2 tree, members, cluster
//!             version, and the index of the last entry applied to the database.
//! Uses:       `mvcc`, `lease`, `v2store`, `membership`, `proto` (decoding of entries), `types`,
//!             `auth`, `authors`, `gojson`.
//! Never:      I/O, clocks, randomness, threads; changed rows are returned as values, and old
//!             values are read through `mvcc::History`.
//! Invariants: the same entries give the same replicated state on every member; no entry is applied
//!             twice; a failure is either an error reply, after which all members still have the
//!             same state, or a [`FatalError`] that stops this member before its state can differ.
//! Source:     internals/peer-protocol.md; internals/disk-formats.md; docs/format/engine-rows.md.

mod contract;
mod key_memory;
mod kind;
mod machine;
mod request;

mod alarms;
mod cluster;
mod position;
mod v2;

mod conf_change;
mod kv;
mod large_delete;
mod leases;
mod restore;
mod stamps;
mod state_hash;
mod system;
mod users;

pub use alarms::{Alarms, lease_cost, put_cost, txn_cost};
pub use contract::{
    Applied, ConfDecision, FatalError, Frozen, Local, Reply, Response, Restored, Settings,
    SnapshotBase, Source,
};
pub use key_memory::Addition;
pub use kind::RequestKind;
pub use large_delete::Continued;
pub use machine::Machine;
pub use position::V2Position;
pub use request::{is_known_entry, may_hold_write, summarize_requests};
pub use restore::{V2_ROWS_DIFFER, read_key_part, read_term_jumps};
pub use stamps::StampRows;
pub use users::Passwords;
pub use v2::has_v2_data;

#[cfg(test)]
mod tests;
