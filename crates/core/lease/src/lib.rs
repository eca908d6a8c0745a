//! Leases: their TTLs, their attached keys and their expiry.
//!
//! Owns:       [`Table`], which is the same on all members; [`Deadlines`] and [`Revokes`], which
//!             only the leader has and which may be lost at any time.
//! Uses:       `types`.
//! Never:      reads a clock: [`Table`] has no times, and callers pass the current time to
//!             [`Deadlines`]. Writing to the database and proposing to raft are left to the caller.
//! Invariants: [`Table::check_invariants`]: a key is attached to at most one lease;
//!             [`Deadlines::check_invariants`].
//! Source:     etcd's v3 API, internals/peer-protocol.md.

mod checkpoints;
mod deadlines;
mod revokes;
mod shared_table;
mod table;

pub use checkpoints::Checkpoints;
pub use deadlines::{Deadlines, Election, RETRY_MS, Renewal};
pub use revokes::{CHECK_INTERVAL_MS, IN_FLIGHT_MAX, Revokes};
pub use shared_table::SharedTable;
pub use table::{Lease, TTL_MAX_SECONDS, Table};
