//! Everything that a member does between its ports and its disk, divided into *steps*. A step owns
//! its state, receives messages, and does a bounded piece of work each time it is run. It may wait
//! for the disk, but never for another step.
//!
//! A *driver* runs the steps: `runtime` runs them on threads, and `sim` under virtual time.
//!
//! Owns:       the [steps], the [messages](message) between them, and the [state](Shared) that they
//!             share with request handlers.
//! Uses:       the core crates, `wal`, `backend`; a [`Clock`] and a [`Host`] from the driver.
//! Never:      sockets, sleeps or timers; threads, except to restore the state from a database.
//! Invariants: a request is acknowledged only after it was applied, and applied only after a quorum
//!             has stored it durably; a failed write or sync stops the member.
//! Source:     ARCHITECTURE.md; docs/decisions/0046-one-member-two-drivers.md.

pub mod boot;
mod clock;
mod feed;
mod history_mark;
mod host;
mod key_memory;
mod memory_limit;
pub mod message;
mod options;
pub mod readers;
pub mod receipt;
pub mod requests;
pub mod shared;
pub mod steps;
mod tree_json;
pub mod v2_watch;
pub mod waiters;
mod watch;

pub use clock::{Clock, SystemClock};
pub use feed::{Change, Feed};
pub use host::{Host, Observed};
pub use key_memory::KeyMemory;
pub use options::archive::{ArchiveOptions, ArchivePace};
pub use options::memory_budget::MemoryBudget;
pub use options::tuning::Tuning;
pub use options::{CompactionBudget, LeaseCheckpoints, Options, Paths, Policies, Timing};
pub use requests::watch_stream::WatchStream;
pub use shared::Shared;
pub use shared::raft_state::leadership::Leadership;
pub use v2_watch::notice::{V2Delivery, V2EventRow, V2Notice};
pub use watch::{LargeEvents, SharedEvents, WatchItem, WatchStats};
