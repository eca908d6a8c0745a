//! Lets the leader promote learners automatically. A learner qualifies if it is less than an
//! election timeout behind, and is connected to every voter that the leader is connected to.

use std::task::Poll;
use std::time::Instant;

use joining::Presence;
use proto::raftpb::ConfChangeType;
use types::{EtcdError, LogIndex, NodeId};

use super::proposer::{Pending, Proposer};
use super::timer::Timer;
use crate::message::Query;
use crate::requests::promotion;
use crate::steps::asker::{Asked, Asker, Round};
use crate::steps::handles::DutiesHandles;

pub(super) struct AutoPromotion {
    timer: Timer,
    /// The commit index when the timer was started.
    committed: LogIndex,
    /// The learners that had reached `committed` when the timer fired, and are not yet examined.
    caught_up: Vec<NodeId>,
    stage: Stage,
    /// The learners for which this leader has already logged that they lack a connection to a
    /// voter.
    reported: Vec<NodeId>,
}

enum Stage {
    /// This member does not lead, or there is no learner.
    Rest,
    /// The learners get an election timeout to reach `committed`.
    Pause,
    /// Takes the next learner from `caught_up`, and sends the queries that decide on its promotion.
    Next,
    /// Waits for the local transport to report whether this member is connected to the learner.
    Asked(NodeId, Asked<bool>, Round<Presence>),
    /// Waits for the learner and this member to report to which members they are connected.
    Connected(NodeId, Round<Presence>),
    Proposed(NodeId, Pending),
}

impl AutoPromotion {
    pub(super) fn new(shared: &DutiesHandles) -> Self {
        let timer = Timer::start(shared.options.timing.election_timeout(), shared.clock.now());
        let committed = shared.raft.committed();
        Self { timer, committed, caught_up: Vec::new(), stage: Stage::Rest, reported: Vec::new() }
    }

    /// Returns the time of the next check, unless a promotion is under way or none is possible.
    pub(super) fn run(
        &mut self,
        shared: &DutiesHandles,
        proposer: &Proposer,
        asker: &Asker,
    ) -> Option<Instant> {
        let now = shared.clock.now();
        loop {
            self.stage = match &mut self.stage {
                Stage::Rest if !leads_learners(shared) => return None,
                // Under load, a learner would never match the leader's latest index. So note the
                // current commit index: a learner counts as caught up if it reaches that index
                // within an election timeout.
                Stage::Rest => {
                    self.timer.restart(now);
                    self.committed = shared.raft.committed();
                    Stage::Pause
                }
                Stage::Pause if now < self.timer.ends() => return Some(self.timer.ends()),
                Stage::Pause => {
                    self.caught_up = learners_with(shared, self.committed);
                    Stage::Next
                }
                Stage::Next => match self.caught_up.pop() {
                    Some(id) => {
                        // A learner that has been removed meanwhile is not asked. Without its
                        // response, `should_vote` refuses the promotion.
                        let membership = shared.summary.membership();
                        let both =
                            [id, shared.local].map(|id| membership.members.get(&id).cloned());
                        let is_connected = asker.ask(|to| Query::IsConnected(id, to));
                        Stage::Asked(
                            id,
                            is_connected,
                            asker.ask_presence(shared, both.into_iter().flatten()),
                        )
                    }
                    None => Stage::Rest,
                },
                Stage::Asked(id, is_connected, round) => match is_connected.poll() {
                    Poll::Pending => return None,
                    Poll::Ready(Some(true)) => Stage::Connected(*id, std::mem::take(round)),
                    // The learner is not connected, or the query was dropped without a response.
                    Poll::Ready(_) => Stage::Next,
                },
                Stage::Connected(id, round) => {
                    let id = *id;
                    let responses = round.take_responses()?;
                    if self.should_vote(shared, id, &responses) {
                        propose(shared, proposer, id)
                    } else {
                        Stage::Next
                    }
                }
                Stage::Proposed(id, pending) => end(shared, *id, pending.result()?),
            };
        }
    }

    fn should_vote(
        &mut self,
        shared: &DutiesHandles,
        id: NodeId,
        responses: &[(NodeId, Option<Presence>)],
    ) -> bool {
        let of = |id| {
            let (_, presence) = responses.iter().find(|(member, _)| *member == id)?;
            presence.as_ref()
        };
        // If the learner or this member has not responded, their connections cannot be compared.
        // The learner is examined again after the next pause.
        let Some((learner, own)) = of(id).zip(of(shared.local)) else { return false };

        let is_wanted = learner.is_automatic || shared.options.policies.promotes_learners;
        if !is_wanted || learner.is_standby || learner.is_stopping {
            return false;
        }

        // Promoting the learner may raise the number of votes needed for a quorum. If the learner
        // is not connected to the other voters and this leader fails, those voters may be unable to
        // elect a new leader without the learner's vote.
        let membership = shared.summary.membership();
        let unreached =
            membership.voters().find(|voter| own.reaches(voter.id) && !learner.reaches(voter.id));
        let Some(voter) = unreached else { return true };

        // The check repeats every election timeout. To avoid flooding the server log, the message
        // is logged only the first time for each learner.
        self.reported.retain(|id| membership.members.contains_key(id));
        if !self.reported.contains(&id) {
            self.reported.push(id);
            tracing::info!(member = %id, voter = %voter.id, "not promoting a learner until it is connected to this voter");
        }
        false
    }
}

fn leads_learners(shared: &DutiesHandles) -> bool {
    shared.raft.view().is_leader
        && shared.state.read().machine.membership().members.values().any(|it| it.is_learner)
}

/// Returns the learners that this leader knows to have a given entry.
fn learners_with(shared: &DutiesHandles, index: LogIndex) -> Vec<NodeId> {
    // There is no status before raft's first run, and `progress` is empty if this member has lost
    // its leadership meanwhile. No learner is returned in either case.
    let progress = shared.raft.status().map(|status| status.progress).unwrap_or_default();
    progress
        .iter()
        .filter(|(_, progress)| progress.matched >= index)
        .map(|(id, _)| *id)
        .filter(|id| promotion::check_learner(&shared.summary, *id).is_ok())
        .collect()
}

fn propose(shared: &DutiesHandles, proposer: &Proposer, id: NodeId) -> Stage {
    let term = shared.raft.view().term;
    match promotion::prepare(&shared.raft, &shared.summary, &shared.options, id) {
        Ok(context) => {
            Stage::Proposed(id, proposer.propose_change(term, ConfChangeType::AddNode, id, context))
        }
        Err(error) => end(shared, id, Err(error)),
    }
}

fn end(shared: &DutiesHandles, id: NodeId, result: Result<(), EtcdError>) -> Stage {
    promotion::count(&shared.stats, result.err());
    if result.is_ok() {
        tracing::info!(member = %id, "promoted a learner that has caught up");
    }
    Stage::Next
}
