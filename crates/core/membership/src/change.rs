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
    /// A member gets new peer URLs and a new learner flag. Go etcd before 3.6 takes both from the
    /// log entry, but the members that propose such entries omit the flag: a learner whose URLs
    /// change then counts as a voter, although raft gives it no vote. Every member must agree on
    /// this, because later promotions depend on it.
    OverwriteRaftAttributes {
        /// ID of the member.
        id: NodeId,
        /// The new peer URLs of the member.
        peer_urls: Vec<String>,
        /// The learner flag in the log entry.
        is_learner: bool,
    },
    /// No change, because the entry contains no member.
    None,
}
