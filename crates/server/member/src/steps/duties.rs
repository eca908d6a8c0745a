//! The step that proposes what no client asks for.
//!
//! Invariants: an entry is proposed only by the leader of the term in which it became due. It is
//!             never forwarded, and never retried in another term.

mod cluster;
mod leases;
mod proposer;

use std::sync::Arc;

use super::{Fault, Next, Step};
use crate::host::Host;
use crate::message::ToDuties;
use crate::shared::Shared;
use cluster::ClusterDuties;
use leases::{LeaseCheckpoints, LeaseExpiry};
use proposer::Proposer;

/// The periodic work of a leader: it revokes expired leases, records the remaining time of leases,
/// removes expired v2 nodes, and sets the cluster version.
pub struct Duties {
    shared: Arc<Shared>,
    proposer: Proposer,
    expiry: LeaseExpiry,
    checkpoints: LeaseCheckpoints,
    cluster: ClusterDuties,
}

impl Duties {
    pub(super) fn new(
        shared: &Arc<Shared>,
        host: Arc<dyn Host>,
        settings: duties::Settings,
    ) -> Self {
        let now = shared.clock.now();
        Self {
            shared: Arc::clone(shared),
            proposer: Proposer::new(shared, host),
            expiry: LeaseExpiry::new(now),
            checkpoints: LeaseCheckpoints::default(),
            cluster: ClusterDuties::new(settings, now),
        }
    }
}

impl Step for Duties {
    type Message = ToDuties;

    fn receive(&mut self, message: ToDuties) {
        match message {
            ToDuties::RoleChanged | ToDuties::Answered => {}
            ToDuties::Versions(versions) => self.cluster.versions_seen(versions),
            ToDuties::CheckpointLeases { is_safe } => self.checkpoints.request(is_safe),
        }
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, Fault> {
        let (shared, proposer) = (&*self.shared, &self.proposer);
        self.checkpoints.run(shared, proposer);
        let expiry_at = self.expiry.run(shared, proposer);
        Ok(Next::At(expiry_at.min(self.cluster.run(shared, proposer, host))))
    }
}
