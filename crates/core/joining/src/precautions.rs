//! Works out what raft must know at a start, because the member's data may be an old copy.

use membership::Membership;
use types::{LogIndex, Term};

use crate::protocol::{Reply, Running};
use crate::survey::Survey;

/// What raft must know at a start, because the member's data may be an old copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Precautions {
    /// A committed entry, which any leader must have.
    pub committed: (Term, LogIndex),
    /// Whether raft must skip terms, because the next election could otherwise reuse a term.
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

    // Find the latest committed entry that a voter reports. Raft will refuse candidates that lack
    // it. Learners do not count: a learner cannot become leader, so an entry that only a learner
    // has would block every election.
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
    // A sole voter's data may date from before its cluster grew, and then names nobody to ask.
    let may_have_grown = local.voters.len() == 1 && local.committed_term > Term::BOOTSTRAP;
    // The same snapshot may have been restored before, and that cluster has used the first terms.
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
