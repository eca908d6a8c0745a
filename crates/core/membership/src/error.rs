//! Reasons for refusing a membership change, with etcd's error messages.

use types::EtcdError;

/// Why a membership change was refused. Every member refuses the same changes for the same reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the text of each variant describes it")]
pub enum MembershipError {
    #[error("membership: ID removed")]
    IdRemoved,
    #[error("membership: ID exists")]
    IdExists,
    #[error("membership: peerURL exists")]
    PeerUrlExists,
    #[error("membership: too many learner members in cluster")]
    TooManyLearners,
    #[error("membership: ID not found")]
    IdNotFound,
    #[error("membership: can only promote a learner member")]
    NotLearner,
    /// The change would remove the last voter. Two concurrent removals can both pass the checks
    /// made before proposing; Go etcd then crashes on the second one.
    #[error("membership: cannot remove the last voter")]
    LastVoter,
    /// The context of a configuration change cannot be parsed, or names a different member than the
    /// change. No correct member proposes such a change. If one is committed, Go etcd and etch both
    /// stop.
    #[error("membership: malformed conf change context")]
    BadContext,
}

impl MembershipError {
    /// Returns the error for clients of the v3 API.
    #[must_use]
    pub fn to_etcd_error(self) -> EtcdError {
        match self {
            Self::IdRemoved | Self::IdNotFound => EtcdError::MemberNotFound,
            Self::IdExists => EtcdError::MemberExist,
            Self::PeerUrlExists => EtcdError::PeerURLExist,
            Self::TooManyLearners => EtcdError::TooManyLearners,
            Self::NotLearner => EtcdError::MemberNotLearner,
            Self::LastVoter => EtcdError::MemberNotEnoughStarted,
            Self::BadContext => EtcdError::MemberBadURLs,
        }
    }
}
