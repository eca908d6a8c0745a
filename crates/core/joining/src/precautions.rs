//! Works out what raft must know at a start, because the member's data may be an old copy.

use membership::Membership;
use types::{LogIndex, Term};

use crate::history::BOOTSTRAP_TERM;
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

    // Only a voter can bring its entries back, by winning an election.
    let voters = || peers().filter(|(reply, state)| state.has_voter(reply.from.id));
    let committed = voters()
        .filter(|(_, state)| !local.is_ahead_of(state))
        .map(|(_, state)| position(state))
        .fold(position(local), Ord::max);

    // Any member that has not been heard may have later entries. So may the members of a cluster
    // that has grown from a sole voter, whom that voter's old data does not know.
    let is_heard = |id| {
        id == own.id
            || peers().any(|(reply, state)| reply.from.id == id && position(state) <= committed)
    };
    let may_have_grown = local.voters.len() == 1 && local.committed_term > BOOTSTRAP_TERM;
    // The same snapshot may have been restored before, and that cluster has used the first terms.
    let may_be_old = may_have_grown
        || local.is_newly_restored()
        || !membership.members.keys().copied().all(is_heard);

    // Old data can reuse a term only in an election, which takes a quorum that has no leader yet.
    let own_reply = Reply::of(own, local);
    let may_elect = local.has_voter(own.id)
        && local.has_quorum_in(peers().map(|(reply, _)| reply).chain([&own_reply]))
        && voters().all(|(_, state)| state.leader.is_none());

    Precautions { committed, skips_terms: may_be_old && may_elect }
}
