//! The parts of [`Shared`] that each step gets. A step cannot reach any other part.

use std::sync::{Arc, OnceLock};

use crate::shared::{self, Shared};

/// Defines structs with the named fields of [`Shared`].
macro_rules! handles {
    ($($(#[$doc:meta])* $name:ident: $($field:ident),+;)+) => {$(
        $(#[$doc])*
        #[derive(Clone)]
        pub(super) struct $name {
            $(pub(super) $field: type_of!($field),)+
        }

        impl From<&Shared> for $name {
            fn from(shared: &Shared) -> Self {
                Self { $($field: Clone::clone(&shared.$field),)+ }
            }
        }
    )+};
}

#[rustfmt::skip]
macro_rules! type_of {
    (applicants) => { Arc<shared::applicants::Applicants> };
    (owes_snapshot) => { Arc<std::sync::atomic::AtomicBool> };
    (archiving) => { Arc<shared::archiving::Archiving> };
    (changed_keys) => { Arc<OnceLock<Arc<shared::changed_keys::ChangedKeys>>> };
    (changes) => { Arc<shared::changes::Changes> };
    (clock) => { Arc<dyn crate::Clock> };
    (closing) => { tokio::sync::watch::Sender<bool> };
    (compaction_hashes) => { Arc<shared::compaction_hashes::CompactionHashes> };
    (ids) => { Arc<shared::request_id::RequestIds> };
    (leasing) => { Arc<shared::leasing::Leasing> };
    (local) => { types::NodeId };
    (logins) => { Arc<shared::logins::Logins> };
    (options) => { Arc<crate::Options> };
    (prefix_limits) => { Arc<shared::prefix_limits::PrefixLimits> };
    (quota) => { Arc<shared::quota::Quota> };
    (raft) => { Arc<shared::raft_state::RaftState> };
    (readers) => { Arc<crate::readers::Readers> };
    (releases) => { Arc<shared::releases::Releases> };
    (state) => { Arc<shared::state::State> };
    (stats) => { Arc<shared::stats::Stats> };
    (summary) => { Arc<shared::summary::Summary> };
    (tuning) => { crate::Tuning };
    (waiters) => { crate::waiters::Waiters };
    (watch) => { Arc<crate::watch::WatchHub> };
}

handles! {
    /// Must not include `state`: `Apply` holds the state lock during a slow entry, and waiting for
    /// that lock would delay heartbeats.
    RaftHandles: local, options, tuning, clock, stats, raft, releases, summary, leasing, logins,
        ids, quota;
    /// Must not include `state`: applying a slow entry would delay the acknowledgements to the
    /// leader.
    LogHandles: clock, stats, raft;
    FetchHandles: options;
    ApplyHandles: local, options, tuning, clock, stats, state, summary, raft, releases, quota,
        leasing, logins, ids, watch, archiving, changes, changed_keys, closing, readers,
        owes_snapshot, prefix_limits;
    FlushHandles: options, tuning, clock, stats, state, releases, quota, changes;
    SnapshotsHandles: options, tuning, clock, stats, raft;
    CompactHandles: options, clock, stats, state, readers, compaction_hashes, watch;
    DutiesHandles: local, options, clock, stats, state, summary, raft, releases, quota, leasing,
        logins, ids, waiters, changes, compaction_hashes, applicants, watch;
    PublishHandles: watch;
    CatchUpHandles: state, watch;
    V2SearchHandles: state;
    ScrubHandles: options, clock, stats, state;
    ArchiveHandles: local, options, clock, state, raft, releases, waiters, archiving;
    BasesHandles: local, options, clock, state, archiving;
}
