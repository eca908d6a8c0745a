//! Tells whether two members have the same *history*: whether their data began from the same state,
//! so that raft can keep it in agreement. Also tells whether one history was restored or recovered
//! from the other.
//!
//! The cluster ID alone does not identify a history. `snapshot restore` derives it from the flags,
//! so every restore with the same flags gives the same ID, whatever the snapshot holds. A history
//! is therefore identified by its cluster ID and the fingerprint of the snapshot from which it
//! began.

use types::Term;

use crate::protocol::Running;
use crate::start_check::Stored;

impl Running {
    /// Whether both members began from the same data, so that raft can bring them into agreement.
    pub(crate) fn shares_history(&self, other: &Self) -> bool {
        self.cluster == other.cluster
            && (self.has_no_data() || other.has_no_data() || self.has_same_source(other))
    }

    /// Whether this member's cluster was restored or recovered from the data of `old`'s cluster.
    pub(crate) fn is_made_from(&self, old: &Self) -> bool {
        // Suppose that cluster A was restored from a snapshot, and cluster B was later recovered
        // from A. Then the operator restores the same snapshot again. The new data has A's cluster
        // ID and snapshot fingerprint, so B would seem to be made from the new data, although that
        // data is newer than B. So data that has just been restored never counts as the source.
        let is_source = self.source_log.source_fingerprint == old.source_log.fingerprint
            && !old.is_newly_restored();
        self.origin == Some(old.cluster) && (is_source || old.has_no_data())
    }

    /// Whether the data comes from a snapshot, and no leader has committed an entry after the
    /// restore.
    pub(crate) fn is_newly_restored(&self) -> bool {
        self.origin.is_some() && self.committed_term == Term::BOOTSTRAP
    }

    /// Whether the member has joined a cluster, but has not received the data from the leader yet.
    /// Until then it knows only the cluster's ID.
    fn has_no_data(&self) -> bool {
        self.voters.is_empty()
    }

    fn has_same_source(&self, other: &Self) -> bool {
        let ours = &self.source_log;
        let theirs = &other.source_log;
        match (ours.fingerprint, theirs.fingerprint) {
            // Neither cluster was restored, or both were restored by etch 0.5, which records no
            // fingerprint of the snapshot.
            (0, 0) => true,
            // Only one member has a fingerprint. The other may have been restored from the same
            // snapshot by etch 0.5, so compare the source cluster and the snapshot's index instead.
            (0, _) | (_, 0) => {
                let (_, our_index) = ours.last;
                let (_, their_index) = theirs.last;
                self.origin == other.origin && our_index == their_index
            }
            (ours, theirs) => ours == theirs,
        }
    }
}

impl Stored {
    /// Returns the fingerprint of the snapshot from which the cluster was restored. With automatic
    /// membership, raft messages may be exchanged only between members with the same fingerprint.
    /// It is 0 if the cluster was never restored, and `None` if the data does not tell.
    #[must_use]
    pub fn known_fingerprint(&self) -> Option<u64> {
        match self.source_log.fingerprint {
            // A fingerprint of 0 does not prove "never restored" in two cases: the cluster was made
            // from other data without a recorded fingerprint, as by etch 0.5, or this member has
            // not received the cluster's data yet.
            0 if self.origin.is_some() || self.committed.members.is_empty() => None,
            fingerprint => Some(fingerprint),
        }
    }
}
