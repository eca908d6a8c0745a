//! Tells whether two members have the same history, or whether one history was made from the other.
//!
//! The cluster ID alone does not identify a history. `snapshot restore` derives it from the flags, so
//! every restore with the same flags gives the same ID, whatever the snapshot holds. A history is
//! therefore identified by its cluster ID and the fingerprint of the snapshot from which it began.

use types::LogIndex;

use crate::protocol::Running;

impl Running {
    /// Whether both members began from the same data, so that raft can bring them into agreement.
    pub(crate) fn shares_history(&self, other: &Self) -> bool {
        // A member reports no fingerprint if it runs etch 0.5, or has not received its data yet.
        let (ours, theirs) = (self.source_log.fingerprint, other.source_log.fingerprint);
        self.cluster == other.cluster && (ours == theirs || ours == 0 || theirs == 0)
    }

    /// Whether this member's cluster was restored or recovered from the history of `old`.
    pub(crate) fn is_made_from(&self, old: &Self) -> bool {
        // A member that has joined, but has no data yet, knows only the ID of its cluster.
        let has_no_data = old.committed == LogIndex(0);
        self.origin == Some(old.cluster)
            && (self.source_log.source_fingerprint == old.source_log.fingerprint || has_no_data)
    }
}
