//! The leader's work on leases: it keeps the lease clock running, reports stalls to that clock, and
//! proposes checkpoints. This work must go on while a slow entry holds the state lock. The `Duties`
//! step would wait for that lock, so the work runs in the `Raft` step.
//!
//! A checkpoint records the remaining TTL of a lease in the log, for the next leader. A review is
//! the periodic call that advances the lease clock and reports stalls and committed checkpoints.
//!
//! Invariants: at most one batch of checkpoints is uncommitted.
//! Source:     docs/decisions/0010-lease-expiry.md.

use std::time::{Duration, Instant};

use consensus::{Driver, Input};
use membership::Release;
use proto::etcdserverpb::{InternalRaftRequest, LeaseCheckpoint, LeaseCheckpointRequest};
use types::{LeaseId, LogIndex, RequestId, Term};

use crate::options::LeaseCheckpoints;
use crate::shared::raft_state::logged_leases::LeaseChange;
use crate::steps::handles::RaftHandles;

/// Longest time between two calls of `Leasing::review` while there are leases. That call (a
/// *review*) advances the lease clock, and reports stalls and committed checkpoints.
const REVIEW_INTERVAL: Duration = Duration::from_millis(lease::READ_INTERVAL_MS);
/// The log counts as stalled when it has unapplied entries, and no entry has been applied for this
/// long. The lease clock stops during a stall, because clients may be unable to renew their leases.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Keeps the lease clock running, and proposes *checkpoints*: log entries that record the remaining
/// TTL of leases for the next leader. Each term of leadership has its own keeper.
pub(super) struct LeaseKeeper {
    term: Term,
    reviewed_at: Instant,
    may_have_leases: bool,
    /// Whether `run` should look for new checkpoints to propose. The flag is set periodically while
    /// there are leases, and when a renewal waits for the checkpoint of its lease to be cleared.
    is_batch_wanted: bool,
    uncommitted: Option<Batch>,
    applied: LogIndex,
    /// Since when the entry after `applied` has been waiting.
    waiting_since: Option<Instant>,
}

struct Batch {
    request: RequestId,
    checkpoints: Vec<(LeaseId, i64)>,
    /// The last index of the log right after the batch was appended; `None` until then. Once this
    /// index is committed, so is the batch.
    index: Option<LogIndex>,
}

impl LeaseKeeper {
    pub(super) fn new(term: Term, now: Instant) -> Self {
        Self {
            term,
            reviewed_at: now,
            may_have_leases: true,
            is_batch_wanted: false,
            uncommitted: None,
            applied: LogIndex(0),
            waiting_since: None,
        }
    }

    pub(super) fn want_batch(&mut self) {
        self.is_batch_wanted = true;
    }

    /// Does the periodic work on leases, and returns a proposal if there are checkpoints to write.
    ///
    /// The caller must have drained the effects of `driver`. If it gets a proposal, it must pass
    /// the proposal to `driver`, drain the effects again, and call [`LeaseKeeper::appended`].
    pub(super) fn run(
        &mut self,
        shared: &RaftHandles,
        driver: &Driver,
        now: Instant,
    ) -> Option<Input> {
        self.track_progress(driver, now);

        let is_committed =
            |batch: &mut Batch| batch.index.is_some_and(|index| index <= driver.committed());
        let committed = self.uncommitted.take_if(is_committed);

        // `review` advances the lease clock, and reports stalls and committed checkpoints. It may
        // be called up to half an interval early, so that it can run with a raft tick and needs no
        // wake-up of its own. A committed batch is reported at once, because renewals may be
        // waiting for that commit.
        let earliest_review = self.reviewed_at + REVIEW_INTERVAL / 2;
        if committed.is_some() || now >= earliest_review {
            let is_stalled = self.waiting_since.is_some_and(|since| now >= since + STALL_TIMEOUT);
            let committed = committed.map(|batch| batch.checkpoints).unwrap_or_default();
            self.may_have_leases = shared.leasing.review(is_stalled, &committed);
            self.reviewed_at = now;
            self.is_batch_wanted = self.may_have_leases;
        }

        // Only one batch may be uncommitted. A request for another batch stays pending until that
        // batch is committed or rejected, because the condition clears `is_batch_wanted` only if no
        // batch is uncommitted.
        if self.uncommitted.is_some() || !std::mem::take(&mut self.is_batch_wanted) {
            return None;
        }
        self.next_batch(shared)
    }

    /// Records the last index of the log after the proposal from [`LeaseKeeper::run`] was appended.
    /// The batch of checkpoints counts as committed once that index is committed.
    pub(super) fn appended(&mut self, last: LogIndex) {
        self.uncommitted.iter_mut().for_each(|batch| batch.index = Some(last));
    }

    /// Forgets the uncommitted batch of checkpoints if it is among the `requests` that raft has
    /// rejected, so that a later call of [`LeaseKeeper::run`] can propose a new batch.
    pub(super) fn rejected(&mut self, requests: &[RequestId]) {
        if self.uncommitted.as_ref().is_some_and(|batch| requests.contains(&batch.request)) {
            self.uncommitted = None;
        }
    }

    /// Returns when [`LeaseKeeper::run`] must be called again.
    pub(super) fn next_run(&self) -> Option<Instant> {
        self.may_have_leases.then(|| self.reviewed_at + REVIEW_INTERVAL)
    }

    fn track_progress(&mut self, driver: &Driver, now: Instant) {
        if self.applied != driver.applied_index() {
            self.applied = driver.applied_index();
            self.waiting_since = None;
            // The applied entries may have granted a lease.
            self.may_have_leases = true;
        }

        if self.applied < driver.last_index() {
            self.waiting_since.get_or_insert(now);
        }
    }

    fn next_batch(&mut self, shared: &RaftHandles) -> Option<Input> {
        // Remaining TTLs are written only while all members run etch. Otherwise a batch can only
        // clear earlier checkpoints. A Go member that has checkpoints turned off still obeys a
        // checkpoint in Go's format, but does not clear it on a renewal. If that member became the
        // leader, it would renew the lease only by the TTL that remained at the checkpoint. A
        // checkpoint in the `HiddenFromGo` format would be harmless, but useless, because Go
        // ignores it.
        let is_all_etch = shared.summary.membership().members.keys().all(|id| {
            *id == shared.local || matches!(shared.releases.of(*id), Some(Release::Etch(_)))
        });
        let form = shared.options.policies.lease_checkpoints;
        let are_wanted = form != LeaseCheckpoints::Off && is_all_etch;
        let mut checkpoints = shared.leasing.next_checkpoints(are_wanted);

        // If a lease's revocation is already in the log, a new lease may get the same ID before the
        // checkpoint is applied, and would inherit the old remaining TTL. So such checkpoints are
        // dropped. A remaining TTL of 0 only clears a checkpoint, and is harmless.
        let is_revoked = |id| shared.raft.leases.is_pending(LeaseChange::Revoke(id), self.applied);
        checkpoints.retain(|(id, remaining)| *remaining == 0 || !is_revoked(*id));
        if checkpoints.is_empty() {
            return None;
        }

        let request = shared.ids.next();
        let data = shared.logins.encode_own(request, entry(&checkpoints, form));
        self.uncommitted = Some(Batch { request, checkpoints, index: None });
        Some(Input::ProposeAsLeader { term: self.term, requests: vec![(request, data)] })
    }
}

fn entry(checkpoints: &[(LeaseId, i64)], form: LeaseCheckpoints) -> InternalRaftRequest {
    let sign = if form == LeaseCheckpoints::HiddenFromGo { -1 } else { 1 };
    let checkpoint =
        |&(LeaseId(id), seconds): &(_, i64)| LeaseCheckpoint { id, remaining_ttl: sign * seconds };
    let checkpoints = checkpoints.iter().map(checkpoint).collect();
    let lease_checkpoint = Some(LeaseCheckpointRequest { checkpoints });
    InternalRaftRequest { lease_checkpoint, ..InternalRaftRequest::default() }
}
