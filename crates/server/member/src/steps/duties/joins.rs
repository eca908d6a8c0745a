//! Lets the leader admit members that start without data, one membership change at a time. Each
//! attempt depends only on the current membership, so any later leader can continue the admission.

use bytes::Bytes;
use joining::Presence;
use joining::admission::{self, Change};
use membership::{Membership, json};
use proto::raftpb::ConfChangeType;
use types::NodeId;

use super::proposer::{Pending, Proposer};
use crate::shared::applicants::Applicant;
use crate::steps::asker::{Asker, Round};
use crate::steps::handles::DutiesHandles;

pub(super) enum Joins {
    Idle,
    /// Waits for the servers at the URLs of all members and of the applicant (the member that asks
    /// to join) to identify themselves. Holds the membership at the time of the queries, because a
    /// member added later was not asked, and would wrongly look unreachable.
    Asking(Applicant, Membership, Round<Presence>),
    Proposed(NodeId, Pending),
}

impl Joins {
    pub(super) fn run(&mut self, shared: &DutiesHandles, proposer: &Proposer, asker: &Asker) {
        while let Some(next) = self.advance(shared, proposer, asker) {
            *self = next;
        }
    }

    fn advance(
        &mut self,
        shared: &DutiesHandles,
        proposer: &Proposer,
        asker: &Asker,
    ) -> Option<Self> {
        Some(match self {
            Self::Idle => {
                let applicant = shared.applicants.next()?;
                let membership = Membership::clone(&shared.summary.membership());
                // The applicant is a member already, so there is nothing to do for it. `next` has
                // marked its request as handled, so the loop in `run` goes on to another applicant.
                if membership.members.contains_key(&applicant.identity.id) {
                    return Some(Self::Idle);
                }

                // The decision depends on who listens at the URLs of the members and the applicant.
                let all =
                    membership.members.values().cloned().chain([applicant.identity.to_member()]);
                let round = asker.ask_presence(shared, all);
                Self::Asking(applicant, membership, round)
            }
            Self::Asking(applicant, membership, round) => {
                let responses = round.take_responses()?;
                let present: Vec<_> =
                    responses.into_iter().filter_map(|(_, presence)| presence).collect();
                match attempt(shared, proposer, applicant, membership, &present) {
                    Some(pending) => Self::Proposed(applicant.identity.id, pending),
                    None => Self::Idle,
                }
            }
            Self::Proposed(id, pending) => {
                let failure = pending
                    .result()?
                    .err()
                    .map(|error| format!("the leader failed to change the membership: {error}"));
                shared.applicants.report(*id, failure, None);
                Self::Idle
            }
        })
    }
}

fn attempt(
    shared: &DutiesHandles,
    proposer: &Proposer,
    Applicant { identity, silent_since, .. }: &Applicant,
    membership: &Membership,
    present: &[Presence],
) -> Option<Pending> {
    // This member may have lost its leadership since the applicant asked.
    let term = shared.raft.view().led_term()?;
    let now = shared.clock.now();
    let name = &identity.name;
    let since = silent_since.unwrap_or(now);

    let is_promote = false;
    match admission::next_change(membership, identity, present, now - since) {
        Ok(Change::Remove(old)) => {
            tracing::warn!(name, %old, new = %identity.id, "replacing a member that has lost its data");
            Some(proposer.propose_change(term, ConfChangeType::RemoveNode, old, Bytes::new()))
        }
        Ok(Change::Add(learner)) if learner.is_learner => {
            tracing::info!(name, member = %learner.id, "adding an empty member as a learner");
            let context = json::conf_change_context(&learner, is_promote);
            Some(proposer.propose_change(term, ConfChangeType::AddLearnerNode, learner.id, context))
        }
        // Whether it is safe to add a voter depends on the number of voters. If the membership has
        // changed since the queries were sent, the decision may be outdated, so nothing is
        // proposed.
        Ok(Change::Add(_)) if *shared.summary.membership() != *membership => None,
        Ok(Change::Add(voter)) => {
            tracing::info!(name, member = %voter.id, "adding an empty member as a voter, because --max-learners is reached");
            let context = json::conf_change_context(&voter, is_promote);
            Some(proposer.propose_change(term, ConfChangeType::AddNode, voter.id, context))
        }
        Err(obstacle) => {
            // Some obstacles block the applicant only for a limited time. For example, an
            // unreachable member with the applicant's name may just be restarting, and is replaced
            // only after a timeout. Keep the start of the wait, so that the next attempt knows how
            // long it has lasted.
            let since = obstacle.is_timed().then_some(since);
            shared.applicants.report(identity.id, Some(obstacle.to_string()), since);
            None
        }
    }
}
