//! Restores the cluster version after a downgrade was cancelled through a member that runs Go's
//! etcd.
//!
//! A downgrade lowers the cluster version, for example from 3.6 to 3.5. After a cancellation, Go's
//! etcd expects its leader to raise the cluster version again, to the lowest version that any
//! member announces. But the version that an etch member announces follows the cluster version, so
//! it has dropped to 3.5 too. The cluster version would stay at 3.5, so etch proposes 3.6 itself.

use membership::ClusterVersion;
use proto::etcdserverpb::InternalRaftRequest;
use proto::membershippb::ClusterVersionSetRequest;

use super::proposer::{Pending, Proposer, take_result};
use crate::steps::handles::DutiesHandles;

#[derive(Default)]
pub(super) struct CancelledDowngrade {
    /// The target version of the downgrade that was in progress during the last call of `run`.
    target: Option<ClusterVersion>,
    proposal: Option<Pending>,
}

impl CancelledDowngrade {
    /// Proposes to restore the cluster version if a downgrade was cancelled since the last call.
    ///
    /// Call this only once the member has replayed its log after startup. The replay passes through
    /// downgrades that ended long ago, which must not be acted on.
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

        // The state does not say whether the downgrade was completed or cancelled. But a downgrade
        // completes only when all members run the target version. So if there are Go members, and
        // all of them still run a newer version, the downgrade was cancelled. Members whose release
        // is unknown are ignored. If no member is known to run Go, `oldest_go` is `None`, which is
        // less than any version.
        //
        // If the cluster version is not `ended`, there is nothing to restore: it was not lowered
        // yet, or was raised again.
        let versions = shared.releases.versions(&shared.summary.membership(), shared.local);
        if versions.cluster == Some(ended) && versions.oldest_go > Some(ended) {
            let cluster_version_set =
                Some(ClusterVersionSetRequest { ver: ended.next().to_string() });
            self.proposal = Some(
                proposer.propose(InternalRaftRequest { cluster_version_set, ..Default::default() }),
            );
        }
    }
}
