//! A member with data: whom it asks, and what it concludes while it runs.

use membership::Membership;
use types::NodeId;

use crate::conflict::Conflict;
use crate::newcomer::UNLISTED_MAX;
use crate::precautions::Precautions;
use crate::protocol::{Hello, Identity, Listed, Reply, Round, Running, Verdict};
use crate::recovery::{LostMajority, Offer};
use crate::rivals::Standing;
use crate::survey::Survey;

/// The operator's decisions. Each flag names member IDs, and a member that obeys gets a new ID. So
/// a flag acts only once, even if it stays set.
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
    /// Store the offer, and wait for this reason, which names the choices for `--recover-from`.
    Offer(String, Offer),
    /// Stop.
    End(Ending),
}

impl Action {
    /// Returns why the member waits, if it does.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::Wait(reason) | Self::Offer(reason, _) => Some(reason),
            Self::Run(_) | Self::End(_) => None,
        }
    }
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
    /// Like `Recover`, but from corrupt data, of which only the database may be readable.
    Salvage,
    /// It stores its rivals, and starts again to wait until they are gone.
    Conflict(Conflict),
    /// Another process at this URL has its ID. It does nothing more.
    Copy(String),
}

impl Ending {
    pub(crate) const DISCARDED: Self = Self::SetAside("--set-aside names this member");
    pub(crate) const SUPERSEDED: Self =
        Self::SetAside("the cluster was restored or recovered without this member");
}

/// The state of a member with data.
#[derive(Clone)]
pub struct Resident {
    /// Its identity.
    pub own: Identity,
    /// `--initial-cluster`, without this member.
    pub(crate) listed: Listed,
    orders: Orders,
    /// The offer from which the operator chose this member for a recovery.
    accepted_offer: Option<Offer>,
    /// Unknown members that have said hello since the last round.
    unlisted: Listed,
}

impl Resident {
    /// Creates the state. `accepted_offer` is what the volume had stored at its last recovery.
    #[must_use]
    pub fn new(
        own: Identity,
        mut listed: Listed,
        orders: Orders,
        accepted_offer: Option<Offer>,
    ) -> Self {
        listed.retain(|name, urls| *name != own.name && !own.has_url_in(urls));
        Self { own, listed, orders, accepted_offer, unlisted: Listed::new() }
    }

    /// Responds with `state`. A sender with data may also be added to the next round, because this
    /// member's `--initial-cluster` can be as outdated as its data.
    pub fn reply(
        &mut self,
        Hello { from, is_empty, .. }: &Hello,
        membership: &Membership,
        state: Running,
    ) -> Reply {
        // Two kinds of sender are not asked back: a known voter, which raft hears from anyway, and
        // a process with a member's ID at another address, which runs on a copy of that member.
        let is_known = membership
            .members
            .get(&from.id)
            .is_some_and(|member| !member.is_learner || !from.has_url_in(&member.peer_urls));
        if !is_empty && !is_known {
            self.ask_next(from);
        }

        // The sender's `--initial-cluster` may be outdated, and name this member although the two
        // are in unrelated clusters. To detect that, the sender needs to know whether this member
        // lists it too; see `Survey::others`.
        let is_listed = self.listed.contains_key(&from.name)
            || self.listed.values().any(|urls| from.has_url_in(urls));
        Reply::of(&self.own, &Running { is_sender_unlisted: !is_listed, ..self.with_offer(state) })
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

    /// Whether a member that has a leader must still send hellos: while a listed member is not
    /// `connected`, or after an unknown one has said hello.
    #[must_use]
    pub fn has_doubts(&self, membership: &Membership, connected: &[NodeId]) -> bool {
        let peers = || connected.iter().filter_map(|id| membership.members.get(id));
        let is_connected = self.listed.keys().all(|name| peers().any(|peer| peer.name == *name));
        !self.unlisted.is_empty() || !is_connected
    }

    /// Returns the next hello, and its receivers.
    pub fn begin_round(&mut self) -> (Hello, Listed) {
        let mut receivers = std::mem::take(&mut self.unlisted);
        receivers.extend(self.listed.clone());
        (Hello::with_data(self.own.clone()), receivers)
    }

    /// Whether a responder knows a later membership although this member has a leader. This member
    /// may just lag, so the caller must try a linearizable read before [`Resident::diagnose`].
    #[must_use]
    pub fn seems_behind(&self, local: &Running, round: &Round) -> bool {
        local.leader.is_some() && self.survey(local, round).ahead().next().is_some()
    }

    /// Ends a round of a running member. `is_current` tells that a linearizable read has succeeded
    /// after the round and before `local` was taken.
    #[must_use]
    pub fn diagnose(&self, local: &Running, round: &Round, is_current: bool) -> Action {
        let local = &self.with_offer(local.clone());
        let survey = self.survey(local, round);

        if survey.is_removed() {
            return Action::End(Ending::Removed);
        }
        if survey.is_superseded() {
            return Action::End(Ending::SUPERSEDED);
        }

        let standing = survey.standing();
        let has_forked = survey.has_forked(is_current);
        let must_stop = match standing {
            Standing::Prevails => false,
            // In a tie neither side may serve. A side that is not serving only has to wait.
            Standing::Tied => survey.is_serving(local),
            Standing::Yields => true,
        };
        if must_stop || has_forked {
            let rivals = survey.rivals(has_forked);
            assert!(!rivals.is_empty(), "a conflict without rivals would not fence the next start");
            let has_diverged = false;
            return Action::End(Ending::Conflict(Conflict::new(rivals, has_diverged)));
        }

        if standing == Standing::Tied {
            return Action::Wait(survey.choice(&survey.rivals(has_forked)));
        }

        if let Some(lost) = LostMajority::find(&Reply::of(&self.own, local), round) {
            return self.recover_or_wait(
                Ending::Recover,
                &lost.to_string(),
                lost.survivors.offer(),
            );
        }

        // The cluster may lack a leader because other members refuse to take part. Report their
        // reason here too, because it tells the operator what to do.
        match survey.others().find_map(|(_, state)| state.fence.and(state.verdict.clone())) {
            Some(Verdict::Pending(reason)) if local.leader.is_none() => Action::Wait(reason),
            _ => Action::Run(Precautions::default()),
        }
    }

    pub(crate) fn survey<'a>(&'a self, local: &'a Running, round: &'a Round) -> Survey<'a> {
        Survey { own: &self.own, local, listed: &self.listed, round }
    }

    /// Adds to this member's state the writes that the operator gave up by recovering from it.
    pub(crate) fn with_offer(&self, mut state: Running) -> Running {
        if let Some(offer) = &self.accepted_offer
            && state.origin == Some(offer.cluster)
        {
            state.waived.clone_from(&offer.last_writes);
        }
        state
    }

    /// Whether `--set-aside` names this member.
    pub(crate) fn is_discarded(&self) -> bool {
        self.discards(self.own.id)
    }

    /// Whether `--set-aside` has this ID.
    pub(crate) fn discards(&self, id: NodeId) -> bool {
        self.orders.set_aside.contains(&id)
    }

    /// Ends with `recovery` if `--recover-from` names this member. Otherwise waits, for a `reason`
    /// that lists the choices.
    pub(crate) fn recover_or_wait(
        &self,
        recovery: Ending,
        reason: &str,
        offer: Option<Offer>,
    ) -> Action {
        let reason = match self.orders.recover_from {
            Some(id) if id == self.own.id => return Action::End(recovery),
            Some(id) => format!("{reason}. The given ID {id} is not this member's"),
            None => reason.to_owned(),
        };
        match offer {
            Some(offer) => Action::Offer(reason, offer),
            None => Action::Wait(reason),
        }
    }
}
