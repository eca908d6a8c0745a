//! One validated change of the membership.

use types::NodeId;

use crate::Member;

/// A change that passed [`crate::Membership::validate`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// A new voting member.
    AddVoter(Member),
    /// A new non-voting member.
    AddLearner(Member),
    /// A learner becomes a voter.
    Promote(NodeId),
    /// A member is removed permanently.
    Remove(NodeId),
    /// A member gets new peer URLs.
    UpdatePeerUrls(NodeId, Vec<String>),
    /// A member gets new peer URLs and a new learner flag.
    ///
    /// For `member update`, Go etcd before 3.6 takes both values from the log entry. But a Go
    /// member that proposes the entry omits the flag. So a learner whose URLs change is then listed
    /// as a voter, although raft gives it no vote. etch must record the same flag as the Go
    /// members, because the flag decides whether a later promotion is accepted.
    OverwriteRaftAttributes {
        /// ID of the member.
        id: NodeId,
        /// The new peer URLs of the member.
        peer_urls: Vec<String>,
        /// The learner flag in the log entry.
        is_learner: bool,
    },
    /// No change, because the entry has the member ID 0, which stands for "no member".
    None,
}
