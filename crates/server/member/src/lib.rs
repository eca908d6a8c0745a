//! Everything that a member does between its ports and its disk, as steps that never wait. `runtime`
//! runs the steps on threads; `sim` runs the same steps under virtual time.
//!
//! Owns:       the [steps], the [messages](message) between them, and what they [publish](Shared)
//!             for requests.
//! Uses:       the core crates, `wal`, `backend`; a [`Clock`] and a [`Host`] from the driver.
//! Never:      sockets, sleeps or timers; threads, except to read the database at a start.
//! Invariants: a request is acknowledged only after it was applied, and applied only after a quorum
//!             has stored it durably; a failed write or sync stops the member.
//! Source:     ARCHITECTURE.md; docs/decisions/0046-one-member-two-drivers.md.

mod clock;
mod host;
pub mod message;
mod options;
pub mod steps;
mod tuning;

pub mod boot;
pub mod lost_log;
mod memory_budget;
mod purge;
mod snap_file;

pub mod compaction_hashes;
pub mod counters;
pub mod history;
mod leadership;
pub mod leasing;
pub mod logins;
pub mod quota;
pub mod raft_state;
pub mod readers;
pub mod releases;
mod request_id;
mod shared;
mod sole_member;
mod stall_detector;
pub mod state;
pub mod waiters;

pub mod access;
pub mod profile;
pub mod requests;
pub mod v2_history;
mod v2_notice;
pub mod v2_watch;
mod waker;
mod watch;
mod watch_stream;

pub use clock::{Clock, SystemClock};
pub use host::{Host, Observed};
pub use leadership::Leadership;
pub use memory_budget::MemoryBudget;
pub use options::{CompactionBudget, Options, Paths, Policies, Timing};
pub use shared::Shared;
pub use tuning::Tuning;
pub use v2_notice::V2Notice;
pub use watch::{SharedEvents, WatchCharge, WatchFigures, WatchItem};
pub use watch_stream::WatchStream;
