//! What the step `Raft` publishes for requests and for the other steps.

pub(crate) mod leadership;
pub(crate) mod logged_leases;
pub(crate) mod sole_member;
pub(crate) mod stall_detector;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use consensus::{Driver, Status};
use parking_lot::Mutex;
use tokio::sync::watch;
use types::{LogIndex, NodeId, Term};

use crate::clock::Clock;
use crate::shared::raft_state::leadership::Leadership;
use crate::shared::raft_state::logged_leases::LoggedLeases;
use crate::shared::raft_state::sole_member::SoleMember;
use crate::shared::raft_state::stall_detector::StallDetector;

/// Maximum number of leader changes whose times are kept. The oldest are dropped first.
const LEADER_CHANGES_MAX: usize = 1_000;

/// The term and its leader, as this member knows them.
#[derive(Clone, Copy, Debug, Default)]
pub struct RaftView {
    /// The current term.
    pub term: Term,
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// Whether this member leads.
    pub is_leader: bool,
}

impl RaftView {
    /// Returns the term if this member leads it.
    pub(crate) fn led_term(&self) -> Option<Term> {
        self.is_leader.then_some(self.term)
    }
}

/// The state that the `Raft` step has published after its last run, for use by other threads.
pub struct RaftState {
    view: watch::Sender<RaftView>,
    commit: AtomicU64,
    log_bytes: AtomicU64,
    disk_lagged: AtomicBool,
    details: Mutex<Details>,
    /// Whether a leader has contradicted committed entries, which stops the member.
    has_diverged: AtomicBool,
    /// The members that have sent a message from another history, and until when that counts.
    rivals: Mutex<BTreeMap<NodeId, Instant>>,
    pub(crate) leases: LoggedLeases,
    pub(crate) sole_member: SoleMember,
    pub(crate) stall_detector: StallDetector,
}

struct Details {
    status: Option<Status>,
    leader_elected: Option<Instant>,
    /// The elections after the first one that this member has seen, newest first.
    leader_changes: VecDeque<Instant>,
    leaderless_since: Option<Instant>,
    leadership: Leadership,
}

impl RaftState {
    pub(crate) fn new(clock: &dyn Clock) -> Self {
        let leadership = Leadership::of(None, clock);
        let details = Details {
            status: None,
            leader_elected: None,
            leader_changes: VecDeque::new(),
            leaderless_since: None,
            leadership,
        };
        Self {
            view: watch::Sender::default(),
            commit: AtomicU64::default(),
            log_bytes: AtomicU64::default(),
            disk_lagged: AtomicBool::default(),
            details: Mutex::new(details),
            has_diverged: AtomicBool::default(),
            rivals: Mutex::default(),
            leases: LoggedLeases::default(),
            sole_member: SoleMember::default(),
            stall_detector: StallDetector::new(clock.now()),
        }
    }

    pub(crate) fn set_diverged(&self) {
        self.has_diverged.store(true, Ordering::Release);
    }

    pub(crate) fn has_diverged(&self) -> bool {
        self.has_diverged.load(Ordering::Acquire)
    }

    /// Returns whether `peer` has never been a rival before.
    pub(crate) fn note_rival(&self, peer: NodeId, until: Instant) -> bool {
        self.rivals.lock().insert(peer, until).is_none()
    }

    /// Returns the members that have recently sent a raft message from another history.
    pub fn rivals(&self, now: Instant) -> BTreeSet<NodeId> {
        self.rivals.lock().iter().filter(|(_, until)| now < **until).map(|(id, _)| *id).collect()
    }

    /// Returns the term and its leader.
    #[inline]
    pub fn view(&self) -> RaftView {
        *self.view.borrow()
    }

    /// Returns a channel that reports changes of the term, the leader and the role.
    pub fn subscribe(&self) -> watch::Receiver<RaftView> {
        self.view.subscribe()
    }

    /// Returns the commit index.
    #[inline]
    pub fn committed(&self) -> LogIndex {
        LogIndex(self.commit.load(Ordering::Acquire))
    }

    /// Returns raft's status; `None` before its first run.
    pub fn status(&self) -> Option<Status> {
        self.details.lock().status.clone()
    }

    /// Returns the time at which this member learned of the latest election.
    pub fn leader_elected(&self) -> Option<Instant> {
        self.details.lock().leader_elected
    }

    /// Returns the number of leader changes within `window` before `now`. Only the latest 1,000
    /// changes are counted.
    pub fn leader_changes(&self, now: Instant, window: Duration) -> usize {
        self.details.lock().leader_changes.partition_point(|at| *at + window > now)
    }

    /// Returns the time at which this member last lost a leader without knowing the next leader.
    pub fn leaderless_since(&self) -> Option<Instant> {
        self.details.lock().leaderless_since
    }

    /// Returns the last known leader, and when this member learned of it.
    pub fn leadership(&self) -> Leadership {
        self.details.lock().leadership
    }

    /// Returns the first entry that a follower may need from the log's files.
    pub(crate) fn first_index(&self) -> LogIndex {
        self.details.lock().status.as_ref().map_or(LogIndex(0), |status| status.first_index)
    }

    /// Returns the size in bytes of the entries that raft's log compaction has not dropped yet.
    pub(crate) fn log_bytes(&self) -> u64 {
        self.log_bytes.load(Ordering::Acquire)
    }

    /// Returns whether a log write has been slow since the last call. A member with a slow disk
    /// must not request the leadership because of its leader priority.
    pub(crate) fn take_disk_lagged(&self) -> bool {
        self.disk_lagged.swap(false, Ordering::AcqRel)
    }

    pub(crate) fn set_disk_lagged(&self) {
        self.disk_lagged.store(true, Ordering::Release);
    }

    /// Publishes a new view, and returns the previous view.
    pub(crate) fn replace_view(&self, view: RaftView, now: Instant) -> RaftView {
        // The time at which the leader was lost is stored before the view is published, so that a
        // thread that sees the view without a leader also sees that time.
        if view.leader.is_none() && self.view().leader.is_some() {
            self.details.lock().leaderless_since = Some(now);
        }
        self.view.send_replace(view)
    }

    pub(crate) fn set_committed(&self, LogIndex(index): LogIndex) {
        self.commit.store(index, Ordering::Release);
    }

    pub(crate) fn set_status(&self, driver: &Driver) {
        self.log_bytes.store(driver.log_bytes(), Ordering::Release);
        let status = &mut self.details.lock().status;
        *status = Some(driver.status_replacing(status.take()));
    }

    pub(crate) fn leader_found(&self, leader: NodeId, clock: &dyn Clock) {
        let mut details = self.details.lock();
        let now = clock.now();

        // The first leader that this member sees is not a change. `replace` stores the time of this
        // election in either case.
        if details.leader_elected.replace(now).is_some() {
            details.leader_changes.push_front(now);
            details.leader_changes.truncate(LEADER_CHANGES_MAX);
        }

        // If the same member is elected again, its leadership counts as uninterrupted.
        if details.leadership.leader != Some(leader) {
            details.leadership = Leadership::of(Some(leader), clock);
        }
    }
}
