//! A running member: the steps of `member` on threads, connected to peers and clients.
//!
//! Owns:       the threads and their queues; time limits, retries and forwarding of requests.
//! Uses:       `member`, `peers`.
//! Never:      HTTP for clients, gRPC, flags; the order in which data becomes durable.
//! Invariants: a fault of any step stops the member, and all waiting requests get an error.
//! Source:     ARCHITECTURE.md.

mod inbox;
mod log_thread;
mod mailbox;
mod node;
mod queues;
mod removal;
mod router;
mod step_thread;
mod stop;
mod threads;

mod batcher;
mod handle;
mod leases;
mod maintenance;
mod member_changes;
mod promotion;
mod proposal_timeout;
mod proposals;
mod quota;
mod read_threads;
mod reads;
mod trail;

mod auto_compaction;
mod background;
mod hash_checks;
mod restored;

mod cluster_peer;
mod hash_peer;
mod lease_peer;
mod peer_api;
mod pinned_body;
mod status_peer;
mod timed_sink;

pub use handle::{Handle, Status};
pub use leases::LeaseTtl;
pub use member::access;
pub use member::counters::{self, Counters};
pub use member::history::{OverlayHistory, ViewSource};
pub use member::v2_watch::{V2Events, V2Next, V2Watch, V2Watchers};
pub use member::{CompactionBudget, Leadership, Options, Paths, Policies, Timing, Tuning, boot};
pub use member::{SharedEvents, WatchCharge, WatchFigures, WatchItem, WatchStream};
pub use membership::Release;
pub use mvcc::Limits as StoreLimits;
pub use node::{Node, Start};
pub use peer_api::version_json;
pub use proposals::ProposeReply;
pub use reads::{RangeChunk, RangeStream};
pub use status_peer::{PeerFigures, PeerStatus};
pub use stop::StopReason;
pub use threads::before_abort;
pub use trail::{Stages, Trail};
pub use v2store::HistoryLimits;
