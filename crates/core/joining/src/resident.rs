//! A member that has data (a *resident*): which members it sends hellos to, and what it concludes
//! from their replies while it runs.

use membership::Membership;
use types::NodeId;

use crate::conflict::Conflict;
use crate::newcomer::UNLISTED_MAX;
use crate::precautions::Precautions;
use crate::protocol::{Hello, Identity, Listed, Reply, Round, Running, Verdict};
use crate::recovery::{LostMajority, Offer};
use crate::rivals::Standing;
use crate::survey::Survey;

/// The flags with which the operator tells a waiting member what to do with its data. Each flag
/// names member IDs, and a member that obeys a flag gets a new ID. So a flag acts only once, even
/// if it stays set.
#[derive(Clone, Debug, Default)]
pub struct Orders {
    /// `--recover-from`: the member from whose data a new cluster is made.
    pub recover_from: Option<NodeId>,
    /// `--set-aside`: the members that must move their data to a backup directory and start empty.
    pub set_aside: Vec<NodeId>,
}

/// What a member with data does after it has sent a [`Hello`] to the others and collected their
/// replies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Take part in the cluster.
    Run(Precautions),
    /// Report this reason, and start another round.
    Wait(String),
    /// Like `Wait`, with a reason that names the choices for `--recover-from`. The caller also
    /// stores the [`Offer`], which records these choices.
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
    /// It moves its data to a backup directory for this reason, and starts again empty.
    SetAside(&'static str),
    /// It makes a new cluster from its data.
    Recover,
    /// Like `Recover`, but from corrupt data, of which only the database may be readable.
    Salvage,
    /// It stores which members have data that conflicts with its own. Then it restarts, and waits
    /// until the conflict is resolved.
    Conflict(Conflict),
    /// Its data is a copy: another process at this URL has the same member ID. This member does
    /// nothing more until the operator restarts it.
    Copy(String),
}

impl Ending {
    pub(crate) const DISCARDED: Self = Self::SetAside("--set-aside names this member");
    pub(crate) const SUPERSEDED: Self =
        Self::SetAside("the cluster was restored or recovered without this member");
}

/// What a member with data needs to exchange hellos with the other members, both before and after
/// it starts raft.
#[derive(Clone)]
pub struct Resident {
    /// Its identity.
    pub own: Identity,
    /// `--initial-cluster`, without this member.
    pub(crate) listed: Listed,
    orders: Orders,
    /// If the cluster was recovered from this member: the choices for `--recover-from` that this
    /// member had shown to the operator.
    accepted_offer: Option<Offer>,
    /// Members that `--initial-cluster` lacks, and to which the next round sends a hello too.
    /// Most of them are here because they have sent a hello after the previous round began.
    unlisted: Listed,
}

impl Resident {
    /// Creates the state. `listed` is `--initial-cluster`. `accepted_offer` is the [`Offer`] that
    /// was stored on disk when a cluster was last recovered from this member.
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
        // The next round also sends a hello to the sender, with two exceptions. A known voter needs
        // none, because it exchanges raft messages with this member anyway. And a process that has
        // a member's ID but another address runs on a copy of that member's data.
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

    /// Whether a member that has a leader must still send hellos, to look for members with
    /// conflicting data. It must send them as long as a member from `--initial-cluster` is not
    /// among the `connected` members, and after a member outside that list has sent a hello.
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
    /// may merely be lagging, so the caller must try a linearizable read before
    /// [`Resident::diagnose`].
    #[must_use]
    pub fn seems_behind(&self, local: &Running, round: &Round) -> bool {
        local.leader.is_some() && self.survey(local, round).ahead().next().is_some()
    }

    /// Decides what a running member does after the replies to one hello. `local` is the member's
    /// own state. `is_current` tells that a linearizable read has succeeded after the replies
    /// arrived and before `local` was read, so that the member cannot merely be lagging.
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
            // Neither of two conflicting clusters takes precedence, so neither may serve. This
            // member must stop if its cluster has a leader or could elect one. Otherwise it only
            // has to wait.
            Standing::Tied => survey.is_serving(local),
            Standing::Yields => true,
        };
        if must_stop || has_forked {
            let rivals = survey.rivals(has_forked);
            // This member stops only because of a member of another cluster, or a member with a
            // later membership. `rivals` returns both kinds, so the list cannot be empty.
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
            // This member has a leader, or no member that stays out has given a reason.
            _ => Action::Run(Precautions::default()),
        }
    }

    pub(crate) fn survey<'a>(&'a self, local: &'a Running, round: &'a Round) -> Survey<'a> {
        Survey { own: &self.own, local, listed: &self.listed, round }
    }

    /// If the cluster was recovered from this member, fills in [`Running::waived`]: the writes of
    /// other members that the operator gave up by choosing this member.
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

    /// Returns [`Action::End`] with `recovery` if `--recover-from` names this member. Otherwise the
    /// member waits and reports `reason`, which lists the choices for that flag.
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
