//! Compares a member's history with those of the others. A *rival* is a member with another
//! [history](crate::history), or a member of the same history that knows membership changes or
//! committed entries which this member's side has missed.
//!
//! A *side* is all members that share one history. A side has *forked* if it has continued from an
//! old state of its cluster. A *fenced* member stays out of its cluster; see [`Fence`].
//!
//! Invariants: starting and running members use the same comparison, and it is antisymmetric. So of
//!             two sides that see each other, at most one prevails.
//! Source:     docs/guides/volumes.md, "Two histories".

use std::cmp::Ordering;
use std::collections::BTreeSet;

use types::{NodeId, TermJumps};

use crate::conflict::Conflict;
use crate::protocol::{Fence, Identity, Listed, Running};
use crate::survey::Survey;

/// How a member's cluster compares with the strongest other one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// It may serve, also if there is no other cluster.
    Prevails,
    /// Neither may serve, for as long as they see each other.
    Tied,
    /// It stays out until the operator decides, even if the other cluster stops responding.
    Yields,
}

impl<'a> Survey<'a> {
    /// Compares this member's cluster with every competing cluster; the worst result counts.
    pub(crate) fn standing(&self) -> Standing {
        match self.foreign().map(|other| self.compare(other)).min() {
            None | Some(Ordering::Greater) => Standing::Prevails,
            Some(Ordering::Equal) => Standing::Tied,
            Some(Ordering::Less) => Standing::Yields,
        }
    }

    /// Whether a cluster with a leader has taken the place of this member's, and needs none of its
    /// writes.
    pub(crate) fn is_superseded(&self) -> bool {
        // An operator may rehearse a move with copies, and later replace a copy with the final
        // volume. This member is then a moved volume at the address of one of the new cluster's
        // voters. It must keep its data, which the operator means to use.
        let is_replacement = |other: &Running| self.is_moved() && other.has_voter_at(self.own);
        // If there is a third history, the operator may yet discard the history that has this
        // member's writes.
        let is_undisputed =
            |other: &Running| self.foreign().all(|state| state.shares_history(other));

        let supersedes = |other: &Running| {
            other.leader.is_some()
                && is_undisputed(other)
                && self.covers(other, (self.own.id, self.local))
                && !is_replacement(other)
        };
        !self.is_serving(self.local) && self.foreign().any(supersedes)
    }

    /// Returns the conflict that holds after this round. A recorded rival stays a rival while it is
    /// silent, so that restarting either side decides nothing.
    pub(crate) fn next_conflict(&self, recorded: &Conflict) -> Conflict {
        let mut rivals = recorded.rivals.clone();
        rivals.retain(|name, _| self.is_still_rival(name));

        // No quorum can confirm the membership of a member that has not started raft.
        let is_current = false;
        let has_forked = recorded.has_diverged || self.has_forked(is_current);
        if has_forked || self.standing() == Standing::Yields {
            rivals.extend(self.rivals(has_forked));
        }
        Conflict::new(rivals, recorded.has_diverged)
    }

    /// Whether the side of `member` has a leader, or has the running members to elect one.
    pub(crate) fn is_serving(&self, member: &Running) -> bool {
        // Take the voters from the most advanced member. A member that is being repaired may
        // have an empty list of voters, which says nothing about the quorum.
        let newest = self.side(member).map(|(_, state)| state).max_by_key(|state| state.committed);
        let newest = newest.unwrap_or(member);
        let running_voters: BTreeSet<_> = self
            .side(member)
            .filter(|(id, state)| state.has_started && newest.has_voter(*id))
            .map(|(id, _)| id)
            .collect();

        self.side(member).any(|(_, state)| state.leader.is_some())
            || 2 * running_voters.len() > newest.voters.len()
    }

    /// Whether this member's side has continued from an old state of its cluster.
    ///
    /// The sign of a fork is a responder that knows a later membership. But this member may merely
    /// lag, so more evidence is needed. `is_current` is such evidence: it tells that a linearizable
    /// read after the round has brought this member up to date with its own side.
    pub(crate) fn has_forked(&self, is_current: bool) -> bool {
        let local = self.local;

        // If a member of the same side already waits because of a conflict, it has found the fork,
        // and this member needs no evidence of its own.
        let has_found_fork = |other: &Running| {
            other.fence == Some(Fence::Conflict)
                && other.has_voter(self.own.id)
                && local.has_voter(self.own.id)
                && !self.is_rival(other)
                && !local.is_ahead_of(other)
        };
        let is_certain = is_current || self.others().any(|(_, state)| has_found_fork(state));

        // The logs can prove a fork in two ways. This member has committed in a later term than
        // `other`, and still lacks a membership change that `other` has. Or the term jumps of
        // `other` show that its log cannot contain this member's last committed entry.
        let contradicts = |other: &Running| {
            // A committed term of 0 means unknown, and proves nothing.
            let is_local_later = (1..local.committed_term.0).contains(&other.committed_term.0);
            let jumps = TermJumps::decode(&other.term_jumps);
            (local.is_applied && is_local_later)
                || jumps.excludes(local.committed, local.committed_term)
        };

        // If each side has membership changes that the other side lacks, each would find that it
        // has forked. The side with a majority of the listed members continues.
        let is_majority = self.is_majority(|state| !self.is_rival(state));
        let continues_despite = |other: &Running| is_majority && local.is_ahead_of(other);

        self.ahead()
            .any(|(_, other)| (is_certain || contradicts(other)) && !continues_despite(other))
    }

    /// Returns the members of other clusters, and after a fork the rivals in this one.
    pub(crate) fn rivals(&self, has_forked: bool) -> Listed {
        self.others()
            .filter(|(_, state)| self.is_rival(state) && (has_forked || !self.is_own(state)))
            .map(|(reply, _)| (reply.from.name.clone(), reply.from.peer_urls.clone()))
            .collect()
    }

    /// Explains a conflict with these members, and both ways out.
    pub(crate) fn choice(&self, rivals: &Listed) -> String {
        let side = |is_rival| {
            let responders = self.others().map(|(reply, _)| &reply.from);
            responders.filter(move |member| rivals.contains_key(&member.name) == is_rival)
        };

        // After a fork, only the voters of this member's own membership are on its side.
        let has_forked = self
            .others()
            .any(|(reply, state)| self.is_own(state) && rivals.contains_key(&reply.from.name));
        let allies = side(false).filter(|member| !has_forked || self.local.has_voter(member.id));
        let (names, ids) = names_and_ids(std::iter::once(self.own).chain(allies));

        // A silent rival has a name, but no known ID.
        let their_names = Vec::from_iter(rivals.keys().cloned()).join(", ");
        let (_, their_ids) = names_and_ids(side(true));
        let discard_theirs = if !their_ids.is_empty() {
            format!("restart with --set-aside={their_ids}")
        } else if self.has_quorum_without(rivals) {
            format!("start {their_names} empty, or drop them from --initial-cluster")
        } else {
            format!(
                "start {their_names} empty or, if they will not return, run `etcdutl recover` on {}",
                self.own.name
            )
        };

        format!(
            "the members have different histories, and each may have acknowledged writes. To keep the data \
             of {their_names}, restart with --set-aside={ids}. To keep that of {names}, {discard_theirs}"
        )
    }

    /// Whether this member's cluster could elect a leader if these members never returned.
    fn has_quorum_without(&self, rivals: &Listed) -> bool {
        let voters = &self.local.voters;
        let is_rival = |voter: &&Identity| rivals.values().any(|urls| voter.has_url_in(urls));
        2 * voters.iter().filter(is_rival).count() < voters.len()
    }

    /// Returns the members of other clusters that compete with this member's.
    ///
    /// A fenced member does not compete: it has yielded, or its volume was put here by mistake. The
    /// exception is a moved volume of the cluster from which this member's cluster was made,
    /// because that volume may have later writes.
    fn foreign(&self) -> impl Iterator<Item = &'a Running> {
        let is_moved_origin =
            |state: &Running| state.fence == Some(Fence::Moved) && self.local.is_made_from(state);
        let others = self.others().map(|(_, state)| state).filter(|state| !self.is_own(state));
        others.filter(move |state| state.fence.is_none() || is_moved_origin(state))
    }

    /// Compares this member's side with that of `other`. The greater one prevails.
    fn compare(&self, other: &Running) -> Ordering {
        let local = self.local;
        // A moved or swapped volume always loses; see the guide named in the header.
        if self.is_moved() {
            return Ordering::Less;
        }

        match (self.is_serving(local), self.is_serving(other)) {
            (true, false) => Ordering::Greater,
            (false, true) => Ordering::Less,
            (true, true) => {
                // Both sides serve. A side that has replaced the other prevails, or else the side
                // with most listed members. The sides may have different lists, so that each has
                // a majority of its own list.
                let strength = |side: &Running, rival: &Running| {
                    let has_most = self.is_majority(|state| state.shares_history(side));
                    (has_replaced(side, rival), has_most)
                };
                strength(local, other).cmp(&strength(other, local))
            }
            (false, false) => {
                // Neither side serves. A side that has all writes of the other side prevails.
                //
                // Otherwise a side with a majority of the listed members prevails, but only if it
                // was restored later, because a majority may also consist of outdated volumes. It
                // does not prevail over a moved volume of the cluster from which it was made (the
                // only fenced rival that gets here). That volume may hold the final data after a
                // rehearsed move.
                let strength = |side: &Running, rival: &Running| {
                    let covers_all = self.side(rival).all(|member| self.covers(side, member));
                    let has_most = self.is_majority(|state| state.shares_history(side));
                    let is_later_majority =
                        has_most && is_restored_later(side, rival) && rival.fence.is_none();
                    (covers_all, is_later_majority)
                };
                strength(local, other).cmp(&strength(other, local))
            }
        }
    }

    /// Whether the cluster of `successor` was made from the cluster of `member`, and needs none of
    /// that member's writes.
    fn covers(&self, successor: &Running, (id, member): (NodeId, &Running)) -> bool {
        let last_write = member.last_write();
        self.side(successor).any(|(_, state)| {
            let is_waived = state.waived.get(&id).is_some_and(|waived| last_write <= *waived);
            state.is_made_from(member)
                && (is_waived || state.source_log.has_writes_up_to(last_write))
        })
    }

    /// Whether `other` has another history, knows a later membership, or is on the leader's side
    /// after this member's log has diverged from the leader's.
    pub(crate) fn is_rival(&self, other: &Running) -> bool {
        let has_diverged = |state: &Running| state.fence == Some(Fence::Diverged);
        !self.is_own(other)
            || other.is_ahead_of(self.local)
            || (has_diverged(self.local) && !has_diverged(other))
    }

    /// Whether the recorded conflict with the member `name` continues. It ends when that member has
    /// other data, or is no longer listed. It also ends when this member's cluster prevails, and
    /// another member of that cluster responds and is not fenced.
    fn is_still_rival(&self, name: &str) -> bool {
        // Silence does not end a conflict; only dropping the rival from the list does.
        let Some(Ok(reply)) = self.round.get(name) else { return self.listed.contains_key(name) };
        // The rival no longer has usable data.
        let Some(state) = reply.running() else { return false };
        // The rival responds, but is no longer listed and no longer concerns this member.
        if !self.listed.contains_key(name)
            && self.others().all(|(other, _)| other.from != reply.from)
        {
            return false;
        }

        // Prevailing settles only a conflict with another history. A rival with this member's own
        // history, as after a fork, stays a rival.
        let has_prevailed = self.standing() == Standing::Prevails
            && self.active().any(|(_, ally)| self.is_own(ally));
        self.is_rival(state) && (self.is_own(state) || !has_prevailed)
    }
}

/// Whether `new` was made from `old`, or was restored from another source and has not served yet.
fn is_restored_later(new: &Running, old: &Running) -> bool {
    let is_unused = new.origin.is_some() && !new.is_established;
    new.is_made_from(old) || (is_unused && !old.is_made_from(new))
}

/// Whether `new` was made from `old`, and has served at the address of one of its voters.
fn has_replaced(new: &Running, old: &Running) -> bool {
    new.is_made_from(old)
        && new.is_established
        && new.voters.iter().any(|voter| old.has_voter_at(voter))
}

fn names_and_ids<'a>(members: impl Iterator<Item = &'a Identity>) -> (String, String) {
    let (names, ids): (Vec<_>, Vec<_>) =
        members.map(|member| (&*member.name, member.id.to_string())).unzip();
    (names.join(", "), ids.join(","))
}
