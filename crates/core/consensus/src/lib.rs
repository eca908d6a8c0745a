//! The raft state machine of one member, as inputs and effects.
//!
//! Owns:       the raft state, the newest log entries in memory, the pending linearizable reads and
//!             the order of effects.
//! Uses:       raft-rs 0.7 for the algorithm, `proto::raftpb` for the wire types, `membership` for
//!             the context of configuration changes.
//! Never:      I/O, clocks, threads, randomness from the system (raft-rs uses some; `jitter`
//!             replaces it), the wire format of raft-rs.
//! Invariants: acknowledgements and votes are sent only after the log is durable; each committed
//!             entry is passed to apply once and in order; the same options and inputs give the
//!             same effects.
//! Source:     raft thesis 3, 4.2.1, 6.4, 9.6, 10.2.1; etcd `server/etcdserver/raft.go`.

pub mod contract;

mod driver;

mod node;
mod reads;

mod admit;
mod log;
mod translate;

mod jitter;

pub mod bootstrap;

pub use bootstrap::{ForcedCluster, force_new_cluster, new_cluster};
pub use contract::{
    ByteLimits, Effect, Fetch, Input, Options, ProgressState, ProgressStatus, Recovered,
    RejectReason, Role, StartError, Status,
};
pub use driver::Driver;
