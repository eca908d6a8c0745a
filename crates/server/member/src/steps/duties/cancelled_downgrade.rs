//! Restores the cluster version after a downgrade was cancelled through a member of Go's etcd.
//!
//! Go's etcd expects its leader to raise the cluster version again, to the lowest version that any
//! member announces. But an etch member follows the cluster version, and so announces the lowered
//! version. The version would stay low, so etch proposes the earlier version itself.

use membership::ClusterVersion;
use proto::etcdserverpb::InternalRaftRequest;
use proto::membershippb::ClusterVersionSetRequest;

use super::proposer::{Pending, Proposer, take_result};
use crate::steps::handles::DutiesHandles;

#[derive(Default)]
pub(super) struct CancelledDowngrade {
    /// The target of the downgrade that was in progress at the last run.
    target: Option<ClusterVersion>,
    proposal: Option<Pending>,
}

impl CancelledDowngrade {
    /// Call this only once the member has caught up with the log.
    pub(super) fn run(&mut self, shared: &DutiesHandles, proposer: &Proposer) {
        if let Some(Err(error)) = take_result(&mut self.proposal) {
            tracing::warn!(%error, "failed to restore the cluster version; run `etcdctl upgrade`");
        }

        // There is work only if a downgrade has ended since the last run.
        let running = shared.state.read().machine.downgrade_target();
        let previous = std::mem::replace(&mut self.target, running);
        if running.is_some() {
            return;
        }
        let Some(ended) = previous else { return };

        // A downgrade ends by itself only when all members have reached its target. If the Go
        // members are all still newer, it was cancelled.
        let versions = shared.releases.versions(&shared.summary.membership());
        if versions.cluster == Some(ended) && versions.oldest_go > Some(ended) {
            let cluster_version_set =
                Some(ClusterVersionSetRequest { ver: ended.next().to_string() });
            self.proposal = Some(
                proposer.propose(InternalRaftRequest { cluster_version_set, ..Default::default() }),
            );
        }
    }
}
