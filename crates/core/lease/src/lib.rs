//! Leases: their TTLs, their attached keys and their expiry.
//!
//! Owns:       [`Table`], which is the same on all members; [`LeaseClock`], [`Deadlines`],
//!             [`Revokes`] and [`Checkpoints`], which a leader has for one term; and the
//!             [`RenewalQueue`] of a client's stream.
//! Uses:       `types`.
//! Never:      reads a clock: [`Table`] has no times, and callers pass the current time to
//!             [`Deadlines`]. Writing to the database and proposing to raft are left to the caller.
//! Invariants: [`Table::check_invariants`]: a key is attached to at most one lease;
//!             [`Deadlines::check_invariants`].
//! Source:     etcd's v3 API, internals/peer-protocol.md.

mod checkpoints;
mod clock;
mod deadlines;
mod renewal_queue;
mod revokes;
mod shared_table;
mod table;

pub use checkpoints::Checkpoints;
pub use clock::{LeaseClock, READ_INTERVAL_MS};
pub use deadlines::{Deadlines, RETRY_MS, Renewal};
pub use renewal_queue::{RENEWALS_MAX, RenewalQueue, retry_backoff_ms};
pub use revokes::{CHECK_INTERVAL_MS, IN_FLIGHT_MAX, Revokes};
pub use shared_table::SharedTable;
pub use table::{Lease, TTL_MAX_SECONDS, Table};
