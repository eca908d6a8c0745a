//! The step that does background work, such as expiring leases and compacting automatically. Each
//! such task is a *duty* and has its own module. `proposer`, `survey` and `timer` are their helpers.
//!
//! Invariants: a duty has a bounded number of proposals and queries in flight, and has no timer
//!             while it is off or only waits for a state change. Each duty returns its next
//!             deadline given the current state, and all run again within [`REVIEW_INTERVAL`] of a
//!             change.
//! Source:     docs/decisions/0046-one-member-two-drivers.md.

mod auto_compaction;
mod auto_promotion;
mod cancelled_downgrade;
mod cluster;
mod hash_checks;
mod joins;
mod leader_priority;
mod leases;
mod proposer;
mod publish_member;
mod quota_alarm;
mod quota_cause;
mod quota_compaction;
mod restored;
mod survey;
mod timer;

use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus::Driver;
use tokio::sync::watch;

use super::asker::Asker;
use super::{FatalError, Next, Step};
use crate::host::Host;
use crate::message::{Message, ToDuties};
use crate::steps::handles::DutiesHandles;
use auto_compaction::AutoCompaction;
use auto_promotion::AutoPromotion;
use cancelled_downgrade::CancelledDowngrade;
use cluster::ClusterDuties;
use hash_checks::HashChecks;
use joins::Joins;
use leader_priority::LeaderPriority;
use leases::LeaseExpiry;
use proposer::Proposer;
pub use publish_member::Attributes;
use publish_member::PublishMember;
use quota_alarm::QuotaAlarm;
use quota_cause::QuotaCause;
use quota_compaction::QuotaCompaction;
use restored::Admission;

/// Waking the duties for each state change would be wasteful under load. So while the state keeps
/// changing, or a proposal is in flight, they run at this interval instead. It is also the longest
/// time for which a duty may leave a change unnoticed.
const REVIEW_INTERVAL: Duration = Duration::from_millis(500);

/// A member's background work. Most of it runs only on the leader.
pub struct Duties {
    shared: Arc<DutiesHandles>,
    asker: Asker,
    proposer: Proposer,
    admission: Option<Admission>,
    downgrade: CancelledDowngrade,
    publish: PublishMember,
    expiry: LeaseExpiry,
    cluster: ClusterDuties,
    compaction: Option<AutoCompaction>,
    quota: QuotaAlarm,
    quota_cause: QuotaCause,
    quota_compaction: Option<QuotaCompaction>,
    promotion: Option<AutoPromotion>,
    joins: Joins,
    priority: Option<LeaderPriority>,
    hash_checks: HashChecks,
    /// [`REVIEW_INTERVAL`] after the last change that the duties have seen. They run again then.
    review_at: Instant,
}

impl Duties {
    /// Creates the duties. If the member starts from a restored snapshot, this also keeps `driver`
    /// from taking part in raft until a peer has confirmed that joining is safe.
    pub(super) fn new(
        shared: &Arc<DutiesHandles>,
        host: Arc<dyn Host>,
        driver: &mut Driver,
        settings: duties::Settings,
        attributes: Attributes,
    ) -> Self {
        let now = shared.clock.now();
        let policies = shared.options.policies;
        let asker = Asker::new(Arc::clone(&host), || Message::Duties(ToDuties::Responded));
        Self {
            shared: Arc::clone(shared),
            proposer: Proposer::new(shared, host, asker.clone()),
            asker,
            admission: Admission::begin(shared, driver),
            downgrade: CancelledDowngrade::default(),
            publish: PublishMember::new(attributes, now),
            expiry: LeaseExpiry::new(now),
            cluster: ClusterDuties::new(settings, now),
            compaction: policies.retention.map(|retention| AutoCompaction::new(retention, now)),
            quota: QuotaAlarm::default(),
            quota_cause: QuotaCause::default(),
            quota_compaction: policies.compacts_before_quota.then(|| QuotaCompaction::new(now)),
            promotion: (policies.promotes_learners || policies.is_automatic)
                .then(|| AutoPromotion::new(shared)),
            joins: Joins::Idle,
            priority: (policies.leader_priority > 0).then(|| LeaderPriority::new(shared)),
            hash_checks: HashChecks::new(&policies, now),
            review_at: now,
        }
    }

    /// Returns a channel whose value turns true when this member has published its name and client
    /// URLs through the log.
    #[must_use]
    pub fn published(&self) -> watch::Receiver<bool> {
        self.publish.subscribe()
    }
}

impl Drop for Duties {
    fn drop(&mut self) {
        // Drop the waker to break a reference cycle: it holds the host, which holds the shared
        // state.
        self.shared.changes.take();
    }
}

impl Step for Duties {
    type Message = ToDuties;

    fn receive(&mut self, message: ToDuties) {
        match message {
            ToDuties::RoleChanged => self.review_at = self.shared.clock.now() + REVIEW_INTERVAL,
            ToDuties::Responded | ToDuties::CheckSpace => {}
            ToDuties::CheckHashes(passed) => self.hash_checks.begin_initial(passed, &self.asker),
        }
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        let shared = &*self.shared;
        let proposer = &self.proposer;
        let asker = &self.asker;
        let now = shared.clock.now();
        if shared.changes.take() {
            self.review_at = now + REVIEW_INTERVAL;
        }

        // While a member replays its log after a start, its state passes through downgrades and
        // alarms that ended long ago, and it must not act on them. After each start, it proposes an
        // entry with its name and client URLs. Once that entry is applied (`is_done`), the replay
        // is over.
        if self.publish.is_done() {
            self.downgrade.run(shared, proposer);
        }
        self.joins.run(shared, proposer, asker);

        // Each duty does what is due, and returns when it must run again.
        let times = [
            match &mut self.admission {
                Some(admission) => admission.run(shared, asker, host)?,
                None => None,
            },
            self.publish.run(shared, proposer, asker),
            self.expiry.run(shared, proposer),
            self.cluster.run(shared, proposer, asker),
            self.compaction.as_mut().and_then(|duty| duty.run(shared, proposer)),
            if self.publish.is_done() { self.quota.run(shared, proposer) } else { None },
            if self.publish.is_done() { self.quota_cause.run(shared) } else { None },
            match &mut self.quota_compaction {
                Some(duty) => duty
                    .run(shared, proposer, host)
                    .map_err(FatalError::during("survey history"))?,
                None => None,
            },
            self.promotion.as_mut().and_then(|duty| duty.run(shared, proposer, asker)),
            self.priority.as_mut().and_then(|duty| duty.run(shared, asker, host)),
            self.hash_checks.run(shared, proposer, asker)?,
            // No message announces that a proposal has timed out, so pending proposals are polled.
            proposer.has_pending().then(|| now + REVIEW_INTERVAL),
            (now < self.review_at).then_some(self.review_at),
        ];

        // Under load, waking for each state change would be wasteful. If `review_at` is in the
        // future, this step runs then anyway, and sees all changes up to that time. Otherwise it
        // asks to be woken by the next change.
        if now >= self.review_at {
            shared.changes.wait(asker.waker());
        }
        Ok(times.into_iter().flatten().min().map_or(Next::Idle, Next::At))
    }
}

#[cfg(test)]
mod tests;
