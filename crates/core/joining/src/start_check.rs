//! The rounds of a member that has opened its data, before it sends any raft message: whom it asks,
//! and what it remembers between rounds. `situation` has the decision itself.
//!
//! The data may be a copy. Its *original* is then another process with this member's ID.

use std::collections::BTreeSet;
use std::time::Duration;

use membership::{Member, Membership};
use types::{ClusterId, LogIndex, Term};

use crate::address::{Address, Occupant};
use crate::conflict::{Conflict, DataVersion};
use crate::protocol::{Fence, Hello, Identity, Listed, Plan, Reply, Round, Running, Verdict};
use crate::resident::{Action, Resident};
use crate::situation::{self, Findings, LISTEN_TIME, Situation};
use crate::source_log::SourceLog;

/// A member whose data comes from other addresses queries those addresses only once in this many
/// rounds, which is roughly every 5 s. The addresses may belong to a cluster in production, which
/// logs each connection that it rejects.
const LOOKUP_ROUNDS: u64 = 16;

/// What a member's files say about its cluster.
#[derive(Clone, Debug)]
pub struct Stored {
    /// The last entry that is known to be committed.
    pub position: (Term, LogIndex),
    /// An upper bound for the position of the last write in the log, committed or not.
    pub last_write: (Term, LogIndex),
    /// The membership at `position`.
    pub committed: Membership,
    /// The membership at the end of the log.
    pub logged: Membership,
    /// The cluster from which this one was restored or recovered.
    pub origin: Option<ClusterId>,
    /// How much of the log of `origin` went into this cluster.
    pub source_log: SourceLog,
}

/// What a starting member has found out about its own address after a round.
#[derive(Clone, Debug)]
pub struct Lookup {
    /// The peer URLs that the cluster has for this member, according to the member list that was
    /// read from [`StartCheck::peer_urls`].
    pub registered: Vec<String>,
    /// Who responds at those URLs, and at [`StartCheck::own_urls`].
    pub occupant: Occupant,
}

/// The check that a member with data runs before it starts raft. The member sends hellos to the
/// other members in rounds, to find out whether its data was copied, moved or rolled back.
pub struct StartCheck {
    /// The members whose data conflicts with this member's data. The caller must store each change
    /// on disk, so that a restart does not end the conflict.
    pub conflict: Conflict,
    resident: Resident,
    stored: Stored,
    /// The members that raft would contact, and this member.
    members: Vec<Identity>,
    plan: Option<Plan>,
    address: Address,
    /// The number of finished rounds.
    rounds: u64,
    /// Why this member had to wait after the most recent round.
    reason: Option<String>,
}

impl StartCheck {
    /// The reason that a member reports while it waits during an ordinary start, when nothing is
    /// wrong.
    pub const STARTING: &str = situation::STARTING;

    /// Creates the state. The log of a member that has just joined does not name the other members
    /// yet, so `peers` supplies them.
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
        let address = Address::of(&resident, &stored.logged, &members);
        let conflict = conflict.concerning(DataVersion::of(resident.own.id, &stored));
        Self { conflict, resident, stored, members, plan, address, rounds: 0, reason: None }
    }

    /// Responds to another member.
    pub fn reply(&mut self, hello: &Hello) -> Reply {
        let mut state = self.describe(&self.stored.committed);
        // A member that is kept out of its cluster passes its reason on, so that the sender can
        // show the remedy to the operator too.
        state.verdict = if state.fence.is_some() {
            let name = &self.resident.own.name;
            // `reason` is `None` until the first round has ended.
            self.reason.as_ref().map(|reason| Verdict::Pending(format!("{name} reports: {reason}")))
        } else {
            state.removed.contains(&hello.from.id).then_some(Verdict::Removed)
        };

        Reply { plan: self.plan.clone(), ..self.resident.reply(hello, &self.stored.logged, state) }
    }

    /// Returns the next hello, and its receivers.
    pub fn begin_round(&mut self) -> (Hello, Listed) {
        // If the data comes from another address and `--initial-cluster` names only this member,
        // the member may have been moved while the rest of its cluster stayed. So it sends hellos
        // to the peers in its data. But the data could also be a copy of a member that is still
        // running, and a copy must not send hellos to the peers of its original. So those peers are
        // skipped in the first round, which looks for another process with this member's ID.
        let may_have_moved_alone = self.address == Address::New && self.resident.listed.is_empty();
        if may_have_moved_alone && self.rounds > 0 {
            for member in &self.members {
                self.resident.ask_next(member);
            }
        }

        // Also ask the members in the recorded conflict, because their replies can end the
        // conflict.
        let (hello, listed) = self.resident.begin_round();
        (hello, self.conflict.rivals.clone().into_iter().chain(listed).collect())
    }

    /// Shortens an ordinary start, so that a member that is down does not delay it. If `reply`
    /// confirms the stored voters, this returns how much longer the round waits for the remaining
    /// replies. `None` means that the usual timeout applies.
    #[must_use]
    pub fn wait_limit(&self, reply: &Reply) -> Option<Duration> {
        let local = self.describe(&self.stored.logged);
        let other = reply.active()?;

        let agrees = other.shares_history(&local) && other.voters == local.voters;
        let is_ordinary_start = local.fence.is_none() && self.reason.is_none();
        if !agrees || !is_ordinary_start {
            return None;
        }

        // Without a leader, a member that replies late may still have newer data.
        Some(if other.leader.is_some() { Duration::ZERO } else { LISTEN_TIME })
    }

    /// Returns the URLs of peers from which the caller must read the member list. The list tells at
    /// which address the cluster expects this member, for example after `member update`.
    #[must_use]
    pub fn peer_urls(&self, round: &Round) -> Vec<String> {
        if !self.is_lookup_due() {
            return Vec::new();
        }

        // A reply from a cluster with a leader names the voters, which is enough to confirm a
        // voter. But a reply does not name the learners, so a learner at a new address must still
        // read the member list.
        let mut active =
            round.values().flatten().filter_map(|reply| Some((reply, reply.active()?)));
        if let Some((reply, state)) = active.find(|(_, state)| state.leader.is_some()) {
            let is_own = state.cluster == self.stored.logged.cluster_id;
            let needs_list = self.has_new_address() && !state.has_voter(self.resident.own.id);
            return if is_own && needs_list { reply.from.peer_urls.clone() } else { Vec::new() };
        }

        // No responder has a leader. Ask the members in the data that `--initial-cluster` lacks,
        // because the hellos do not reach them.
        let Resident { own, listed, .. } = &self.resident;
        let is_unlisted = |member: &&Identity| {
            member.id != own.id && !listed.values().any(|urls| member.has_url_in(urls))
        };
        self.members
            .iter()
            .filter(is_unlisted)
            .flat_map(|member| member.peer_urls.clone())
            .collect()
    }

    /// Returns the URLs at which the caller must look for another process with this member's ID,
    /// which would show that the data is a copy. These are this member's URLs according to its data
    /// and to the replies.
    #[must_use]
    pub fn own_urls(&self, round: &Round) -> BTreeSet<String> {
        let id = self.resident.own.id;
        let confirmed = self.confirmations(round);

        // The only member of a cluster may start anywhere, even on a copy of its data while the
        // original process still runs.
        let is_alone =
            self.resident.listed.is_empty() && self.members.iter().all(|member| member.id == id);
        if is_alone || (confirmed.is_empty() && !self.is_lookup_due()) {
            return BTreeSet::new();
        }

        let own = self.members.iter().filter(|member| member.id == id).chain(confirmed);
        own.flat_map(|member| member.peer_urls.clone()).collect()
    }

    /// Decides what to do after the replies to one hello. `waited` is the time from the start of
    /// the first round to the start of this round.
    pub fn decide(&mut self, round: &Round, lookup: &Lookup, waited: Duration) -> Action {
        // Update the address first, because it decides how this member describes itself below.
        let is_confirmed = self.resident.own.has_url_in(&lookup.registered)
            || !self.confirmations(round).is_empty();
        self.address = self.address.after(&lookup.occupant, is_confirmed);
        self.rounds += 1;

        let local = self.resident.with_offer(self.describe(&self.stored.logged));
        let survey = self.resident.survey(&local, round);
        let data = DataVersion::of(self.resident.own.id, &self.stored);
        self.conflict = survey.next_conflict(&self.conflict).concerning(data);

        let findings = Findings {
            resident: &self.resident,
            survey: &survey,
            membership: &self.stored.logged,
            members: &self.members,
            is_planned: self.plan.is_some(),
            address: &self.address,
            occupant: &lookup.occupant,
            conflict: &self.conflict,
            waited,
        };
        let action = Situation::classify(&findings).action(&findings);
        self.reason = action.reason().map(str::to_owned);
        action
    }

    /// Whether this round may query the addresses in the member's data. It always may, unless the
    /// member runs at a new address; see [`LOOKUP_ROUNDS`].
    fn is_lookup_due(&self) -> bool {
        !self.has_new_address() || self.rounds.is_multiple_of(LOOKUP_ROUNDS)
    }

    fn has_new_address(&self) -> bool {
        matches!(self.address, Address::New | Address::Copied)
    }

    /// Returns this member's entries in the voter lists that active members of its cluster have
    /// sent. Such an entry confirms that the cluster counts on this member.
    fn confirmations<'a>(&self, round: &'a Round) -> Vec<&'a Identity> {
        // Only a voter's reply counts, because this member cannot form a quorum with a learner. The
        // exception is a learner that names this member as the only voter: this member is then a
        // quorum by itself, and no other voter exists to confirm it.
        let helping_state = |reply: &'a Reply| {
            reply.active().filter(|state| state.has_voter(reply.from.id) || state.voters.len() == 1)
        };
        let states = round.values().flatten().filter_map(helping_state);
        states
            .filter(|state| state.cluster == self.stored.logged.cluster_id)
            .flat_map(|state| &state.voters)
            .filter(|voter| voter.id == self.resident.own.id)
            .collect()
    }

    fn describe(&self, membership: &Membership) -> Running {
        let Stored { position, last_write, origin, .. } = self.stored;
        Running {
            source_log: self.stored.source_log.clone(),
            last_write: Some(last_write),
            fence: self.fence(),
            ..Running::of(membership, origin, position)
        }
    }

    fn fence(&self) -> Option<Fence> {
        if self.address != Address::Known {
            Some(Fence::Moved)
        } else if self.conflict.rivals.is_empty() {
            None
        } else if self.conflict.has_diverged {
            Some(Fence::Diverged)
        } else {
            Some(Fence::Conflict)
        }
    }
}
