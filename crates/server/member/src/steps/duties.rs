//! The step that does what no client asks for. Each duty has a file; `asker`, `proposer` and
//! `timer` are their tools.
//!
//! Invariants: a duty has a bounded number of proposals and questions under way, and one that is
//!             off has no timer.
//! Source:     docs/decisions/0058-background-work-in-steps.md.

mod asker;
mod auto_compaction;
mod auto_promotion;
mod cluster;
mod hash_checks;
mod leases;
mod proposer;
mod publish_member;
mod quota_alarm;
mod restored;
mod timer;

use std::sync::Arc;

use consensus::Driver;
use tokio::sync::watch;

use super::{Fault, Next, Step};
use crate::host::Host;
use crate::message::ToDuties;
use crate::shared::Shared;
use asker::Asker;
use auto_compaction::AutoCompaction;
use auto_promotion::AutoPromotion;
use cluster::ClusterDuties;
use hash_checks::HashChecks;
use leases::{LeaseCheckpoints, LeaseExpiry};
use proposer::Proposer;
pub use publish_member::Attributes;
use publish_member::PublishMember;
use quota_alarm::QuotaAlarm;
use restored::Admission;

/// The background work of a member, most of it for the time in which the member leads.
pub struct Duties {
    shared: Arc<Shared>,
    asker: Asker,
    proposer: Proposer,
    admission: Option<Admission>,
    publish: PublishMember,
    expiry: LeaseExpiry,
    checkpoints: Option<LeaseCheckpoints>,
    cluster: ClusterDuties,
    compaction: Option<AutoCompaction>,
    quota: QuotaAlarm,
    promotion: Option<AutoPromotion>,
    hash_checks: HashChecks,
}

impl Duties {
    /// Makes `driver` passive if the member starts from a restored snapshot.
    pub(super) fn new(
        shared: &Arc<Shared>,
        host: Arc<dyn Host>,
        driver: &mut Driver,
        settings: duties::Settings,
        attributes: Attributes,
    ) -> Self {
        let (now, policies) = (shared.clock.now(), shared.options.policies);
        let asker = Asker::new(Arc::clone(&host));
        Self {
            shared: Arc::clone(shared),
            proposer: Proposer::new(shared, host, asker.clone()),
            asker,
            admission: Admission::begin(shared, driver),
            publish: PublishMember::new(attributes, now),
            expiry: LeaseExpiry::new(now),
            checkpoints: policies.checkpoints_leases.then(|| LeaseCheckpoints::new(now)),
            cluster: ClusterDuties::new(settings, now),
            compaction: policies.retention.map(|retention| AutoCompaction::new(retention, now)),
            quota: QuotaAlarm::default(),
            promotion: policies.promotes_learners.then(|| AutoPromotion::new(shared)),
            hash_checks: HashChecks::new(&policies, now),
        }
    }

    /// Returns a channel whose value turns true when this member has published its name and client
    /// URLs through the log.
    #[must_use]
    pub fn published(&self) -> watch::Receiver<bool> {
        self.publish.subscribe()
    }
}

impl Step for Duties {
    type Message = ToDuties;

    fn receive(&mut self, message: ToDuties) {
        match message {
            ToDuties::RoleChanged | ToDuties::Answered => {}
            ToDuties::CheckHashes(passed) => self.hash_checks.begin_initial(passed, &self.asker),
        }
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, Fault> {
        let (shared, proposer, asker) = (&*self.shared, &self.proposer, &self.asker);
        let times = [
            self.admission.as_mut().map_or(Ok(None), |it| it.run(shared, asker, host))?,
            self.publish.run(shared, proposer, asker),
            self.checkpoints.as_mut().and_then(|it| it.run(shared, proposer)),
            Some(self.expiry.run(shared, proposer)),
            Some(self.cluster.run(shared, proposer, asker)),
            self.compaction.as_mut().and_then(|it| it.run(shared, proposer)),
            self.publish.is_done().then(|| self.quota.run(shared, proposer)),
            self.promotion.as_mut().and_then(|it| it.run(shared, proposer, asker)),
            self.hash_checks.run(shared, proposer, asker)?,
        ];
        Ok(times.into_iter().flatten().min().map_or(Next::Idle, Next::At))
    }
}
