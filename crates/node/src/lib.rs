//! A running member: its threads, the consensus core and the replicated state.
//!
//! Owns:       the raft, wal, apply and flusher threads, their queues, request IDs and waiters.
//! Uses:       the core crates, `wal`, `backend`, `transport`.
//! Never:      HTTP, gRPC, flags.
//! Invariants: a request is acknowledged only after it was applied, and applied only after a quorum
//!             has stored it durably; a failed write or sync stops the member.
//! Source:     raft-library.md 3.

mod auto_compaction;
mod batcher;
pub mod boot;
mod checkpoint;
mod cluster_peer;
pub mod counters;
mod duties_task;
mod expiry_task;
mod handle;
mod hash_peer;
mod inbox;
mod leadership;
mod lease_checkpoints;
mod lease_peer;
mod leases;
mod leasing;
mod log_keeper;
mod logins;
mod lost_log;
mod mailbox;
mod maintenance;
mod node;
mod options;
mod peer_api;
mod profile;
mod promotion;
mod proposal_timeout;
mod quota;
mod read_threads;
mod readers;
mod reads;
mod releases;
mod removal;
mod request_id;
mod shared;
mod slow_log;
mod sole_member;
mod threads;
mod timed_sink;
mod waiters;

mod apply_thread;
mod compactor;
mod flusher;
mod housekeeping;
mod raft_thread;
mod stall_detector;
mod v2_history;
mod v2_watch;
mod wal_thread;
mod watch;

pub use checkpoint::{Capture, raft_snapshot};
pub use compactor::CompactionBudget;
pub use counters::Counters;
pub use duties::Retention;
pub use handle::{Handle, ProposeReply, Status};
pub use leadership::Leadership;
pub use leases::LeaseTtl;
pub use node::{Node, Start};
pub use options::{Options, Paths, Policies, Timing};
pub use peer_api::version_json;
pub use reads::{RangeChunk, RangeStream};
pub use releases::Release;
pub use shared::{OverlayHistory, StopReason, ViewSource};
pub use threads::before_abort;
pub use v2_history::EventRows;
pub use v2_watch::{V2Events, V2Leave, V2Next, V2Notice, V2Registered, V2Watch, V2Watchers};
pub use v2store::HistoryLimits;
pub use watch::{WatchCharge, WatchFigures, WatchItem, WatchStream};
