//! Decides whether a member may start from its data, before it sends any raft message.

use std::collections::BTreeSet;
use std::time::Duration;

use membership::{Member, Membership};
use types::{ClusterId, LogIndex, Term};

use crate::lost_majority::recovery_choices;
use crate::protocol::{Fence, Hello, Identity, Listed, Plan, Reply, Round, Running, Verdict};
use crate::resident::{Action, Conflict, Ending, Precautions, Resident};
use crate::rivals::Survey;

/// How long a start waits for listed members that the data does not know, and for rivals to stop.
const GRACE: Duration = Duration::from_secs(5);
/// How long a start that looks fine waits for a late reply, or a sole voter for an unlisted member.
const LISTEN_TIME: Duration = Duration::from_millis(750);

/// What a member's files say about its cluster.
#[derive(Clone, Debug)]
pub struct Stored {
    /// The last entry that is known to be committed.
    pub position: (Term, LogIndex),
    /// The membership at that entry.
    pub committed: Membership,
    /// The membership at the end of the log.
    pub logged: Membership,
    /// The cluster from which this one was restored or recovered.
    pub origin: Option<ClusterId>,
    /// The last entry of that cluster that this one has.
    pub origin_index: LogIndex,
}

/// Who responds at the URLs that the cluster has for a starting member.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Occupant {
    /// Nobody with that member's ID.
    Nobody,
    /// The starting process.
    Own,
    /// Another process with that ID, at this URL.
    Original(String),
}

/// Explains [`Ending::Copy`]. `remedy` tells how to make a cluster from the copy.
#[must_use]
pub fn copy_reason(url: &str, remedy: &str) -> String {
    format!(
        "this data directory is a copy: its member is running at {url}. To move that member, stop it \
         and restart this one. To make a separate cluster, {remedy}"
    )
}

/// The state of a member that has opened its data.
pub struct StartCheck {
    /// The caller keeps this durable.
    pub conflict: Conflict,
    resident: Resident,
    stored: Stored,
    /// The members that raft would contact, and this one.
    members: Vec<Identity>,
    plan: Option<Plan>,
    is_moved: bool,
    /// The label of the member whose volume this is, if the flags describe another of its cluster.
    owner: Option<String>,
    has_original: bool,
    /// Why it had to wait after the last round.
    reason: Option<String>,
}

impl StartCheck {
    /// The reason of a wait that is part of an ordinary start.
    pub const STARTING: &str = "the member is starting";

    /// Creates the state. `peers` are the members that a joining member knows before its log does.
    #[must_use]
    pub fn new(
        resident: Resident,
        stored: Stored,
        peers: &[Member],
        plan: Option<Plan>,
        conflict: Conflict,
    ) -> Self {
        let members: Vec<_> =
            stored.logged.members.values().chain(peers).map(Identity::of).collect();
        let Resident { own, listed, .. } = &resident;
        let is_learner =
            |it: &Identity| stored.logged.learners().any(|learner| learner.id == it.id);
        let is_at_its_address = |it: &Identity| {
            it.has_url_in(&own.peer_urls)
                || (!is_learner(it) && listed.values().any(|urls| it.has_url_in(urls)))
        };
        let has_flags = |it: &Member| it.name == own.name && own.has_url_in(&it.peer_urls);
        let is_swapped = stored.logged.members.values().any(|it| it.id != own.id && has_flags(it));
        let owner = stored.logged.members.get(&own.id).filter(|_| is_swapped).map(Member::label);
        let has_peers = members.iter().any(|it| it.id != own.id) || !listed.is_empty();
        let is_moved = has_peers && !members.is_empty() && !members.iter().any(is_at_its_address);
        Self {
            conflict,
            has_original: false,
            owner,
            resident,
            stored,
            members,
            plan,
            is_moved,
            reason: None,
        }
    }

    /// Responds to another member.
    pub fn reply(&mut self, hello: &Hello) -> Reply {
        let mut state = self.describe(&self.stored.committed);
        state.verdict = if state.fence.is_some() {
            let name = &self.resident.own.name;
            self.reason.as_ref().map(|reason| Verdict::Pending(format!("{name} reports: {reason}")))
        } else {
            state.removed.contains(&hello.from.id).then_some(Verdict::Removed)
        };
        Reply { plan: self.plan.clone(), ..self.resident.reply(hello, &self.stored.logged, state) }
    }

    /// Returns the next hello, and its receivers.
    pub fn begin_round(&mut self) -> (Hello, Listed) {
        // A member that lists nobody and whose original is gone may have moved alone.
        if self.is_moved
            && self.resident.listed.is_empty()
            && self.reason.is_some()
            && !self.has_original
        {
            self.members.iter().for_each(|it| self.resident.ask_next(it));
        }
        let (hello, listed) = self.resident.begin_round();
        (hello, self.conflict.rivals.clone().into_iter().chain(listed).collect())
    }

    /// Returns how much longer the first round waits for other replies, once this reply has confirmed
    /// the stored membership. `None` leaves the usual timeout.
    #[must_use]
    pub fn wait_limit(&self, reply: &Reply) -> Option<Duration> {
        let (local, other) = (self.describe(&self.stored.logged), reply.active()?);
        let agrees = other.cluster == local.cluster && other.voters == local.voters;
        let wait_limit = if other.leader.is_some() { Duration::ZERO } else { LISTEN_TIME };
        (agrees && local.fence.is_none() && self.reason.is_none()).then_some(wait_limit)
    }

    /// Returns the URLs whose [`Occupant`] the decision needs. A copy of a whole cluster asks only
    /// once, in case its old URLs are other names for the new ones.
    #[must_use]
    pub fn own_urls(&self, round: &Round) -> BTreeSet<String> {
        let (id, confirmed) = (self.resident.own.id, self.confirmations(round));
        let is_alone = self.resident.listed.is_empty() && self.members.iter().all(|it| it.id == id);
        if is_alone || (self.is_moved && self.reason.is_some() && confirmed.is_empty()) {
            return BTreeSet::new();
        }
        let own = self.members.iter().filter(|it| it.id == id).chain(confirmed);
        own.flat_map(|it| it.peer_urls.clone()).collect()
    }

    /// Returns the URLs of the stored members that no hello reaches. They may know further URLs of
    /// this member, if a copy has taken an address that its original has left.
    #[must_use]
    pub fn unlisted_urls(&self, round: &Round) -> Vec<String> {
        let Resident { own, listed, .. } = &self.resident;
        let is_led =
            round.values().flatten().filter_map(Reply::active).any(|it| it.leader.is_some());
        let is_unlisted =
            |it: &&Identity| it.id != own.id && !listed.values().any(|urls| it.has_url_in(urls));
        let unlisted =
            self.members.iter().filter(|_| !self.is_moved && !is_led).filter(is_unlisted);
        unlisted.flat_map(|it| it.peer_urls.clone()).collect()
    }

    /// Ends a round. `waited` is the time from the beginning of the first round to that of this one.
    pub fn decide(&mut self, round: &Round, occupant: Occupant, waited: Duration) -> Action {
        self.has_original |= matches!(occupant, Occupant::Original(_));
        self.owner.take_if(|_| occupant == Occupant::Own);
        self.is_moved &= occupant != Occupant::Own && self.confirmations(round).is_empty();
        let local = self.describe(&self.stored.logged);
        let (survey, is_moved) =
            (self.resident.survey(&local, round), local.fence == Some(Fence::Moved));
        // A restore derives the IDs from the flags, so an old `--set-aside` can name it again.
        let is_new_restore = local.origin.is_some() && local.committed_term <= Term(1);
        let is_unopposed =
            survey.others().all(|it| survey.is_own(it.1) && it.1.committed_term <= Term(1));
        if self.resident.discarded().is_some()
            && is_new_restore
            && is_unopposed
            && self.plan.is_none()
        {
            return Action::Wait(
                "--set-aside names this member, which has just been restored; remove that flag"
                    .to_owned(),
            );
        }
        if let Some(ending) = self.resident.discarded().or_else(|| survey.obsolescence()) {
            return Action::End(ending);
        }
        if let Occupant::Original(url) = occupant
            && !is_moved
        {
            return Action::End(Ending::Copy(url));
        }
        self.conflict.rivals.retain(|name, _| is_still_rival(&survey, name));
        let (rank, has_forked) =
            (survey.rank(false), survey.has_forked(false) || self.conflict.has_diverged);
        if rank.is_lt() || has_forked || (is_moved && survey.foreign().next().is_some()) {
            self.conflict.rivals.extend(survey.rivals(has_forked));
        }
        self.conflict.has_diverged &= !self.conflict.rivals.is_empty();
        let action = if !self.conflict.rivals.is_empty() {
            Action::Wait(survey.choice(&self.conflict.rivals))
        } else if rank.is_eq() || survey.has_origin_continued(self.stored.origin_index) {
            Action::Wait(survey.choice(&survey.rivals(false)))
        } else if let Some(owner) = &self.owner {
            self.swapped(&survey, owner)
        } else if self.is_moved {
            self.resident.recover_or_wait(Ending::Recover, &self.moved_reason(&survey))
        } else {
            self.start(&survey, waited)
        };
        self.reason = if let Action::Wait(reason) = &action { Some(reason.clone()) } else { None };
        action
    }

    fn start(&self, survey: &Survey<'_>, waited: Duration) -> Action {
        assert_eq!(self.fence(), None, "a fenced member starts");
        assert!(!self.conflict.has_diverged, "a member with a diverged log starts");
        let Survey { own, local, listed, round } = *survey;
        if local.has_voter(own.id) {
            // Such data may have continued alone, which raft cannot always detect.
            let ahead = || survey.ahead().map(|it| it.0);
            if ahead().all(|it| !local.has_voter(it.from.id))
                && survey.ahead().any(|it| it.1.has_quorum_in(ahead()))
            {
                return Action::End(Ending::SetAside(
                    "the data is older than all voters that respond",
                ));
            }
            let is_led = survey.active().any(|it| it.1.leader.is_some() && it.1.has_voter(own.id));
            let is_unknown = |name: &String, urls: &[String]| {
                self.members.iter().all(|it| it.name != *name && !it.has_url_in(urls))
            };
            let is_awaited = |(name, urls): &(&String, &Vec<String>)| match round.get(*name) {
                Some(Ok(reply)) => reply.active().is_some_and(|it| it.leader.is_some()),
                _ => is_unknown(name, urls),
            };
            if let Some((name, _)) =
                listed.iter().find(is_awaited).filter(|_| !is_led && waited < GRACE)
            {
                return Action::Wait(format!("checking whether {name} has other data"));
            }
            if local.voters.len() == 1 && waited < LISTEN_TIME {
                return Action::Wait(Self::STARTING.to_owned());
            }
        }
        Action::Run(precautions(survey, &self.stored.logged))
    }

    fn swapped(&self, survey: &Survey<'_>, owner: &str) -> Action {
        let reason = format!(
            "this volume belongs to member {owner}. Give each member its own volume, or restart"
        );
        if survey.active().any(|(it, state)| state.has_voter(it.from.id)) {
            let others = survey.others().filter(|it| it.1.fence == Some(Fence::Moved));
            let others: String = others.map(|it| format!(",{}", it.0.from.id)).collect();
            Action::Wait(format!("{reason} with --set-aside={}{others}", survey.own.id))
        } else {
            self.resident.recover_or_wait(
                Ending::Recover,
                &format!("{reason} one member: {}", moved_choices(survey)),
            )
        }
    }

    fn moved_reason(&self, survey: &Survey<'_>) -> String {
        let urls: BTreeSet<_> = self.members.iter().flat_map(|it| &it.peer_urls).cloned().collect();
        format!(
            "the data belongs to a cluster at other addresses ({}), so it was copied or moved. If it was not, \
             correct --initial-cluster. To continue here as a new cluster, restart one member: {}",
            Vec::from_iter(urls).join(", "),
            moved_choices(survey)
        )
    }

    /// This member's entry in the lists of the active members of its cluster, if they can help
    /// it to a quorum.
    fn confirmations<'a>(&self, round: &'a Round) -> Vec<&'a Identity> {
        let helps = |it: &Running, id| it.has_voter(id) || it.voters.len() == 1;
        let states = round
            .values()
            .flatten()
            .filter_map(|reply| reply.active().filter(|it| helps(it, reply.from.id)));
        let voters = states
            .filter(|it| it.cluster == self.stored.logged.cluster_id)
            .flat_map(|it| &it.voters);
        voters.filter(|it| it.id == self.resident.own.id).collect()
    }

    fn describe(&self, membership: &Membership) -> Running {
        let state = Running::of(membership, self.stored.origin, self.stored.position);
        Running { fence: self.fence(), ..state }
    }

    fn fence(&self) -> Option<Fence> {
        let kind = if self.conflict.has_diverged { Fence::Diverged } else { Fence::Conflict };
        let conflict = (!self.conflict.rivals.is_empty()).then_some(kind);
        (self.is_moved || self.owner.is_some()).then_some(Fence::Moved).or(conflict)
    }
}

fn moved_choices(survey: &Survey<'_>) -> String {
    let own = Reply::of(survey.own, survey.local);
    let others = survey.others().filter(|it| it.1.fence == Some(Fence::Moved));
    recovery_choices(others.map(|it| it.0).chain([&own]))
}

fn precautions(survey: &Survey<'_>, membership: &Membership) -> Precautions {
    let Survey { own, local, .. } = *survey;
    let peers = || {
        survey.active().filter(|it| survey.is_own(it.1) && !local.removed.contains(&it.0.from.id))
    };
    // Only a voter can bring its entries back, by winning an election.
    let voters = || peers().filter(|(it, state)| state.has_voter(it.from.id));
    let position = |it: &Running| (it.committed_term, it.committed);
    let committed = voters()
        .filter(|it| !local.is_ahead_of(it.1))
        .map(|it| position(it.1))
        .fold(position(local), Ord::max);
    let is_covered =
        |id| id == own.id || peers().any(|it| it.0.from.id == id && position(it.1) <= committed);
    let own_reply = Reply::of(own, local);
    let skips_terms = !membership.members.keys().copied().all(is_covered)
        && local.has_voter(own.id)
        && local.has_quorum_in(peers().map(|it| it.0).chain([&own_reply]))
        && voters().all(|it| it.1.leader.is_none());
    Precautions { committed, skips_terms }
}

/// A conflict outlasts a rival's restart or silence. It ends when the rival has other data, or when
/// another member of this cluster has outranked it.
fn is_still_rival(survey: &Survey<'_>, name: &str) -> bool {
    let Some(Ok(reply)) = survey.round.get(name) else { return survey.listed.contains_key(name) };
    let is_outranked = survey.rank(false).is_gt() && survey.active().any(|it| survey.is_own(it.1));
    reply.running().is_some_and(|it| survey.is_rival(it) && (survey.is_own(it) || !is_outranked))
}
