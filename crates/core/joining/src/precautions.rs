//! Works out the restrictions under which raft starts, because the member's data may be an old
//! copy.

use membership::Membership;
use types::{LogIndex, Term};

use crate::protocol::{Reply, Running};
use crate::survey::Survey;

/// Restrictions under which raft starts. A member's data may be an old copy, for example after the
/// operator has rolled its disk back. Raft cannot detect an old copy by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Precautions {
    /// The term and index of an entry that is known to be committed. The member votes for no
    /// candidate that lacks this entry, and does not campaign without it.
    pub committed: (Term, LogIndex),
    /// Whether the member must raise its term by a random amount. With old data, it could otherwise
    /// hold an election in a term that the cluster has already used.
    pub skips_terms: bool,
}

pub(crate) fn precautions(survey: &Survey<'_>, membership: &Membership) -> Precautions {
    let Survey { own, local, .. } = *survey;
    let position = |state: &Running| (state.committed_term, state.committed);
    let peers = || {
        let active = survey.active();
        active.filter(|(reply, state)| {
            survey.is_own(state) && !local.removed.contains(&reply.from.id)
        })
    };

    // Find the latest committed entry that a voter reports. This member will refuse its vote to
    // candidates that lack the entry. Learners do not count: a learner cannot become leader, so an
    // entry that only a learner has would block every election.
    let voters = || peers().filter(|(reply, state)| state.has_voter(reply.from.id));
    let committed = voters()
        .filter(|(_, state)| !local.is_ahead_of(state))
        .map(|(_, state)| position(state))
        .fold(position(local), Ord::max);

    // This member's data may be old if another member has not replied, or reports a committed
    // entry beyond `committed`.
    let is_heard = |id| {
        id == own.id
            || peers().any(|(reply, state)| reply.from.id == id && position(state) <= committed)
    };
    // Data with a single voter may date from before the cluster grew. It does not name the members
    // that were added later, so their replies cannot be awaited.
    let may_have_grown = local.voters.len() == 1 && local.committed_term > Term::BOOTSTRAP;
    // Newly restored data counts as old too. The same snapshot may have been restored before, and
    // the cluster from that earlier restore has already used the first terms.
    let may_be_old = may_have_grown
        || local.is_newly_restored()
        || !membership.members.keys().copied().all(is_heard);

    // Only an election can reuse a term. This member expects one if it forms a quorum with the
    // responders, and none of the voters among them has a leader.
    let own_reply = Reply::of(own, local);
    let may_elect = local.has_voter(own.id)
        && local.has_quorum_in(peers().map(|(reply, _)| reply).chain([&own_reply]))
        && voters().all(|(_, state)| state.leader.is_none());

    Precautions { committed, skips_terms: may_be_old && may_elect }
}
