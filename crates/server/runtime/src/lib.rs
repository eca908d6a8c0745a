//! A running member: the steps of `member` as tasks and on threads, connected to peers and clients.
//!
//! Owns:       the executor, the threads and the queues; timeouts, retries and forwarding of
//!             requests.
//! Uses:       `member`, `executor`, `peers`.
//! Never:      HTTP for clients, gRPC, flags; the order in which data becomes durable.
//! Invariants: a fatal error in any step stops the member, and all waiting requests get an error.
//! Source:     ARCHITECTURE.md.

mod certificates;
mod handle;
mod node;
mod peer_api;
mod pools;
mod queries;
mod requests;
mod sync_readings;
mod threads;

pub use authors::{Authorship, Series};
pub use certificates::{Certificate, Certificates};
pub use handle::{Handle, LoadCounter, Status};
pub use member::V2Delivery;
pub use member::message::Defragmented;
pub use member::requests::access;
pub use member::requests::events::Touched;
pub use member::shared::archiving::ArchiveStatus;
pub use member::shared::history::{OverlayHistory, ViewSource};
pub use member::shared::prefix_limits::{Claim, Pass, PrefixUsage, Write};
pub use member::shared::space::{Grouping, Space, key_text, writer_name};
pub use member::shared::stats::{self, Stats};
pub use member::v2_watch::key_changes::V2Change;
pub use member::v2_watch::{V2Events, V2Next, V2Watch, V2Watchers};
pub use member::{ArchiveOptions, ArchivePace, Change, Feed};
pub use member::{
    CompactionBudget, Leadership, LeaseCheckpoints, MemoryBudget, Options, Paths, Policies, Timing,
    Tuning, boot,
};
pub use member::{LargeEvents, SharedEvents, WatchItem, WatchStats, WatchStream};
pub use membership::Release;
pub use mvcc::Limits as StoreLimits;
pub use node::{Node, Start};
pub use peer_api::status::{ArchiveProgress, MemberStats, PeerStatus, Silence};
pub use peer_api::{hello, version_json};
pub use requests::leases::LeaseTtl;
pub use requests::prefix_limits::LimitError;
pub use requests::proposals::ProposeReply;
pub use requests::range_stream::{RangeChunk, RangeStream};
pub use requests::rows::PinnedRows;
pub use requests::trail::{Sample, Stages, Trail};
pub use threads::before_abort;
pub use threads::memory_guard::guard_memory;
pub use threads::panics::{count_panic, panic_count};
pub use threads::stop::StopReason;
pub use v2store::HistoryLimits;
