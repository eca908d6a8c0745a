//! A member with data: whom it asks, and what it concludes while it runs.

use membership::Membership;
use serde::{Deserialize, Serialize};
use types::{LogIndex, NodeId, Term};

use crate::lost_majority::LostMajority;
use crate::newcomer::UNLISTED_MAX;
use crate::protocol::{Hello, Identity, Listed, Reply, Round, Running, Verdict};
use crate::rivals::Survey;

/// The operator's decisions. Following one changes the ID that it names, so each acts once.
#[derive(Clone, Debug, Default)]
pub struct Orders {
    /// `--recover-from`.
    pub recover_from: Option<NodeId>,
    /// `--set-aside`.
    pub set_aside: Vec<NodeId>,
}

/// What a member with data does after a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Take part in the cluster.
    Run(Precautions),
    /// Report this reason, and start another round.
    Wait(String),
    /// Stop.
    End(Ending),
}

/// What raft must know at a start, because the member's data may be an old copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Precautions {
    /// A committed entry, which any leader must have.
    pub committed: (Term, LogIndex),
    /// Whether the next election may use a term that another member has already seen.
    pub skips_terms: bool,
}

/// Why a member stops, and what it does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The cluster has removed it.
    Removed,
    /// It sets its data aside for this reason, and starts again empty.
    SetAside(&'static str),
    /// It makes a new cluster from its data.
    Recover,
    /// The same with corrupt data, of which only the database may be readable.
    Salvage,
    /// It stores its rivals, and starts again to wait until they are gone.
    Conflict(Conflict),
    /// Another process at this URL has its ID. It does nothing more.
    Copy(String),
}

/// A recorded conflict of histories. The member does not start while `rivals` has entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Conflict {
    /// The members with another history.
    pub rivals: Listed,
    /// Whether raft has found that a leader's log contradicts this member's.
    pub has_diverged: bool,
}

/// The state of a member with data.
#[derive(Clone)]
pub struct Resident {
    /// Its identity.
    pub own: Identity,
    /// `--initial-cluster`, without this member.
    pub(crate) listed: Listed,
    pub(crate) orders: Orders,
    /// Unknown members that have said hello since the last round.
    unlisted: Listed,
}

impl Resident {
    /// Creates the state.
    #[must_use]
    pub fn new(own: Identity, mut listed: Listed, orders: Orders) -> Self {
        listed.retain(|name, urls| *name != own.name && !own.has_url_in(urls));
        Self { own, listed, orders, unlisted: Listed::new() }
    }

    /// Responds with `state`. Notes the sender, because `--initial-cluster` can be as old as the data.
    pub fn reply(
        &mut self,
        Hello { from, is_empty }: &Hello,
        membership: &Membership,
        state: Running,
    ) -> Reply {
        // Raft itself hears from voters, and a member's ID at another address is a copy.
        let is_known = membership
            .members
            .get(&from.id)
            .is_some_and(|it| !it.is_learner || !from.has_url_in(&it.peer_urls));
        if !is_empty && !is_known {
            self.ask_next(from);
        }
        let is_listed = self.listed.contains_key(&from.name)
            || self.listed.values().any(|urls| from.has_url_in(urls));
        Reply::of(&self.own, &Running { is_sender_unlisted: !is_listed, ..state })
    }

    /// Adds a member to the next round.
    pub(crate) fn ask_next(&mut self, member: &Identity) {
        if member.name != self.own.name
            && !self.listed.contains_key(&member.name)
            && self.unlisted.len() < UNLISTED_MAX
        {
            self.unlisted.insert(member.name.clone(), member.peer_urls.clone());
        }
    }

    /// Whether a member that has a leader and these raft connections still has anybody to ask.
    #[must_use]
    pub fn has_doubts(&self, membership: &Membership, connected: &[NodeId]) -> bool {
        let peers = || connected.iter().filter_map(|id| membership.members.get(id));
        !self.unlisted.is_empty()
            || self.listed.keys().any(|name| peers().all(|it| it.name != *name))
    }

    /// Returns the next hello, and its receivers.
    pub fn begin_round(&mut self) -> (Hello, Listed) {
        let mut receivers = std::mem::take(&mut self.unlisted);
        receivers.extend(self.listed.clone());
        (Hello { from: self.own.clone(), is_empty: false }, receivers)
    }

    /// Whether a linearizable read must precede [`Resident::diagnose`].
    #[must_use]
    pub fn seems_behind(&self, local: &Running, round: &Round) -> bool {
        local.leader.is_some() && self.survey(local, round).ahead().next().is_some()
    }

    /// Ends a round of a running member. `is_current` tells that a linearizable read has succeeded
    /// after the round and before `local` was taken.
    #[must_use]
    pub fn diagnose(&self, local: &Running, round: &Round, is_current: bool) -> Action {
        let survey = self.survey(local, round);
        if let Some(ending) = survey.obsolescence() {
            return Action::End(ending);
        }
        let (rank, has_forked) = (survey.rank(true), survey.has_forked(is_current));
        if has_forked || rank.is_lt() || (rank.is_eq() && local.leader.is_some()) {
            let rivals = survey.rivals(has_forked);
            assert!(!rivals.is_empty(), "a conflict without rivals would not fence the next start");
            return Action::End(Ending::Conflict(Conflict { rivals, has_diverged: false }));
        }
        if rank.is_eq() {
            return Action::Wait(survey.choice(&survey.rivals(false)));
        }
        if let Some(lost) = LostMajority::find(&Reply::of(&self.own, local), round) {
            return self.recover_or_wait(Ending::Recover, &lost.to_string());
        }
        match survey.others().find_map(|it| it.1.fence.and(it.1.verdict.clone())) {
            Some(Verdict::Pending(reason)) if local.leader.is_none() => Action::Wait(reason),
            _ => Action::Run(Precautions::default()),
        }
    }

    pub(crate) fn survey<'a>(&'a self, local: &'a Running, round: &'a Round) -> Survey<'a> {
        Survey { own: &self.own, local, listed: &self.listed, round }
    }

    pub(crate) fn discarded(&self) -> Option<Ending> {
        let is_named = self.orders.set_aside.contains(&self.own.id);
        is_named.then_some(Ending::SetAside("--set-aside names this member"))
    }

    pub(crate) fn recover_or_wait(&self, recovery: Ending, reason: &str) -> Action {
        match self.orders.recover_from {
            Some(id) if id == self.own.id => Action::End(recovery),
            Some(id) => Action::Wait(format!("{reason}. The given ID {id} is not this member's")),
            None => Action::Wait(reason.to_owned()),
        }
    }
}
