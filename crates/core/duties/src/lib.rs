//! The log entries that a member proposes without a request from a client. Most of them are the
//! leader's task.
//!
//! Owns:       the timers of the leader: when to ask members for their versions, to propose a
//!             cluster version, and to propose a SYNC entry, which removes expired v2 nodes.
//! Uses:       `types`, `proto` for the proposals, `membership` for versions.
//! Never:      I/O, clocks (time is an input), replicated state. All state of this crate may be
//!             lost at any time, because the next leader starts without it.
//! Invariants: a member that is not the leader proposes only its own name and client URLs, and
//!             compactions to stay under its own quota; each entry has a format that all members
//!             can apply.
//! Source:     internals/peer-protocol.md; etcd 3.4's v2 API.

mod auto_compaction;
pub mod duties;
mod history_budget;
pub mod style;

pub use auto_compaction::{AutoCompaction, Retention};
pub use duties::{Action, Duties, Input, Settings};
pub use history_budget::{HistoryBudget, Space};
pub use style::{Proposal, Versions, publish_attributes, set_cluster_version};
