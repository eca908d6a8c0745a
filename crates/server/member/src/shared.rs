//! The state that a member's steps share with the code that serves requests. There is no overall
//! lock: each part synchronizes access to its own fields.

pub(crate) mod applicants;
pub mod archiving;
pub(crate) mod changed_keys;
pub(crate) mod changes;
pub mod compaction_hashes;
pub mod history;
pub mod leasing;
pub mod logins;
pub mod prefix_limits;
pub mod quota;
pub mod raft_state;
pub mod releases;
pub(crate) mod request_id;
pub mod space;
pub mod stamps;
pub mod state;
pub mod stats;
pub mod summary;

use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, OnceLock};

use proto::stamp::{self, Author};
use tokio::sync::watch;
use types::{NodeId, RequestId};

use crate::clock::{Clock, Stopwatch};
use crate::options::Options;
use crate::options::tuning::Tuning;
use crate::readers::Readers;
use crate::shared::archiving::Archiving;
use crate::shared::changed_keys::ChangedKeys;
use crate::shared::changes::Changes;
use crate::shared::compaction_hashes::CompactionHashes;
use crate::shared::leasing::Leasing;
use crate::shared::logins::Logins;
use crate::shared::prefix_limits::PrefixLimits;
use crate::shared::quota::Quota;
use crate::shared::raft_state::RaftState;
use crate::shared::releases::Releases;
use crate::shared::request_id::RequestIds;
use crate::shared::state::State;
use crate::shared::stats::Stats;
use crate::shared::summary::Summary;
use crate::waiters::Waiters;
use crate::watch::{WatchHub, WatchStats};

/// The parts of a member that requests use from any thread. Each step (such as `Raft` or `Apply`)
/// gets only the parts that it needs.
pub struct Shared {
    pub(crate) applicants: Arc<applicants::Applicants>,
    /// ID of this member.
    pub local: NodeId,
    /// The settings from flags.
    pub options: Arc<Options>,
    pub(crate) tuning: Tuning,
    pub(crate) memory_limit_bytes: AtomicUsize,
    pub(crate) proposal_bytes: AtomicUsize,
    pub(crate) clock: Arc<dyn Clock>,
    /// The replicated state and the database.
    pub state: Arc<State>,
    /// The parts of the replicated state that can be read without its lock.
    pub summary: Arc<Summary>,
    /// The role of this member and the commit index.
    pub raft: Arc<RaftState>,
    /// The requests that wait for an outcome.
    pub waiters: Waiters,
    /// The reads in progress, which keep compactions from deleting the rows that they need.
    pub readers: Arc<Readers>,
    /// The hashes of the most recent compactions.
    pub compaction_hashes: Arc<CompactionHashes>,
    /// The deadlines of leases.
    pub leasing: Arc<Leasing>,
    /// The simple tokens of logged-in users, and copies of the users and roles for permission
    /// checks.
    pub logins: Arc<Logins>,
    /// The space that the database uses.
    pub quota: Arc<Quota>,
    /// The limits of prefixes, and their use.
    pub prefix_limits: Arc<PrefixLimits>,
    /// The software releases that the other members run.
    pub releases: Arc<Releases>,
    /// The status and the queues of the continuous backup (*archive*) that `--archive-url` enables.
    pub archiving: Arc<Archiving>,
    /// The values for metrics.
    pub stats: Arc<Stats>,
    /// Whether the cluster version has changed, and the raft snapshot that must follow such a
    /// change is not saved yet. [`apply::Local::LogOutdated`] explains why that snapshot is needed.
    pub owes_snapshot: Arc<AtomicBool>,
    pub(crate) watch: Arc<WatchHub>,
    pub(crate) changes: Arc<Changes>,
    /// Empty unless a [`Feed`](crate::Feed) was opened.
    pub(crate) changed_keys: Arc<OnceLock<Arc<ChangedKeys>>>,
    pub(crate) ids: Arc<RequestIds>,
    pub(crate) closing: watch::Sender<bool>,
}

impl Shared {
    pub(crate) fn new(
        local: NodeId,
        state: State,
        waiters: Waiters,
        options: Options,
        tuning: Tuning,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let raft = RaftState::new(clock.as_ref());
        let stopwatch = || Stopwatch::start(Arc::clone(&clock));

        // These parts keep copies of the replicated state, and start from the restored state.
        let published = state.read();
        let machine = &published.machine;
        let logins = Logins::new(machine, options.policies.token_ttl, stopwatch());
        let watch = WatchHub::new(machine.store().current_revision(), tuning);
        let quota = Quota::new(local, options.quota_bytes);
        quota.measure(state.sizes());
        let prefix_limits = PrefixLimits::new(machine, Arc::clone(&clock));
        let leasing = Leasing::new(raft.subscribe(), stopwatch());
        leasing.restored(&machine.leases());
        let releases = Releases::restore(state.view().as_ref(), machine.membership());
        let summary = Arc::new(Summary::of(machine));
        drop(published);

        let pace = options.archive.as_ref().map(|archive| archive.pace).unwrap_or_default();
        Self {
            archiving: Arc::new(Archiving::new(pace, Arc::clone(&clock))),
            waiters,
            readers: Arc::new(Readers::new(Arc::clone(&clock))),
            leasing: Arc::new(leasing),
            summary,
            applicants: Arc::default(),
            compaction_hashes: Arc::default(),
            stats: Arc::default(),
            owes_snapshot: Arc::default(),
            changes: Arc::default(),
            changed_keys: Arc::default(),
            ids: Arc::new(RequestIds::new(local, clock.since_epoch())),
            closing: watch::Sender::new(false),
            local,
            options: Arc::new(options),
            memory_limit_bytes: tuning.memory.total_bytes.into(),
            proposal_bytes: tuning.memory.proposal_bytes().into(),
            tuning,
            clock,
            state: Arc::new(state),
            raft: Arc::new(raft),
            logins: Arc::new(logins),
            quota: Arc::new(quota),
            prefix_limits: Arc::new(prefix_limits),
            releases: Arc::new(releases),
            watch: Arc::new(watch),
        }
    }

    /// Returns a new ID for a proposal.
    #[inline]
    pub fn next_id(&self) -> RequestId {
        self.ids.next()
    }

    /// Appends the time and the author to an encoded request, unless authors are not recorded.
    /// Returns the number of bytes added.
    #[inline]
    pub fn stamp(&self, request: &mut Vec<u8>, author: &Author<'_>) -> usize {
        let before = request.len();
        if self.options.policies.records_authors {
            stamp::append(request, self.clock.unix_ms(), author);
        }
        request.len() - before
    }

    /// Whether this member is alone in its cluster and has applied every write that was ever
    /// acknowledged. A linearizable read then needs no read index from raft.
    #[inline]
    pub fn is_up_to_date(&self) -> bool {
        self.raft.sole_member.is_up_to_date(self.state.applied())
    }

    /// Returns the version that this member reports to peers. Clients may be told another version:
    /// see [`Options::client_version`].
    pub fn announced_version(&self) -> String {
        let cluster = self.summary.membership().version;
        membership::announced_version(&self.options.server_version, cluster)
    }

    /// Returns statistics about watch streams and their watchers.
    pub fn watch_stats(&self) -> WatchStats {
        self.watch.stats()
    }

    /// Checks the tables of watchers and of lease deadlines, in time linear in their size.
    ///
    /// # Panics
    /// If one of them is inconsistent.
    pub fn check_invariants(&self) {
        self.watch.lock_table().watchers.check_invariants();
        self.leasing.check_invariants();
    }

    /// Ends all streams to clients.
    pub fn close_streams(&self) {
        self.closing.send_replace(true);
    }

    /// Returns a channel whose value turns true when streams to clients must end.
    pub fn closing(&self) -> watch::Receiver<bool> {
        self.closing.subscribe()
    }
}
