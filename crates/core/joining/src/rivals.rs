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

/// Whether a member's cluster may serve, if members of other clusters respond too. For example, `b`
/// and `c` were restored from a backup while `a` kept its old data. At most one of the two clusters
/// may serve, or clients would get different results from different endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The member's cluster may serve: it takes precedence, or there is no other cluster.
    Prevails,
    /// Neither cluster takes precedence, so neither may serve for as long as they reach each other.
    Tied,
    /// Another cluster takes precedence. The member stays out until the operator decides, even if
    /// the other cluster stops responding.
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

    /// Whether this member can give up its data and join another cluster. That cluster must have a
    /// leader, must have been restored or recovered from this member's cluster, and must need none
    /// of this member's writes. This member's own cluster must be unable to serve.
    pub(crate) fn is_superseded(&self) -> bool {
        // Suppose that an operator rehearses a move to new machines with copies of the data, and
        // later replaces one of the copies with the final data. This member's data then comes from
        // other addresses, and the member runs at the address of a voter of the rehearsal's
        // cluster. It must not give up its data for that cluster, because the operator means to use
        // the final data.
        let is_replacement = |other: &Running| self.is_moved() && other.has_voter_at(self.own);
        // If a third cluster competes too, the operator may yet keep the third cluster and discard
        // `other`, and with it the copy of this member's writes. So this member keeps its data.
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

    /// Updates the `recorded` conflict with the replies of this round. A *rival*, a member whose
    /// data conflicts with this member's data, stays in the record while it does not respond.
    /// Otherwise restarting the members of either cluster would end the conflict.
    pub(crate) fn next_conflict(&self, recorded: &Conflict) -> Conflict {
        let mut rivals = recorded.rivals.clone();
        rivals.retain(|name, _| self.is_still_rival(name));

        // This member has not started raft, so it cannot do the linearizable read that would show
        // that its membership is up to date.
        let is_current = false;
        let has_forked = recorded.has_diverged || self.has_forked(is_current);
        if has_forked || self.standing() == Standing::Yields {
            rivals.extend(self.rivals(has_forked));
        }
        Conflict::new(rivals, recorded.has_diverged)
    }

    /// Whether the cluster of `member` has a leader, or has enough running voters to elect a
    /// leader. Only members that began from the same data as `member` count; see [`Survey::side`].
    pub(crate) fn is_serving(&self, member: &Running) -> bool {
        // Take the voters from the most advanced member. A member that is being repaired may
        // have an empty list of voters, which says nothing about the quorum.
        let newest = self.side(member).map(|(_, state)| state).max_by_key(|state| state.committed);
        // The side is never empty: `member` is this member or a responder, and so is on its own
        // side.
        let newest = newest.unwrap_or(member);
        let running_voters: BTreeSet<_> = self
            .side(member)
            .filter(|(id, state)| state.has_started && newest.has_voter(*id))
            .map(|(id, _)| id)
            .collect();

        self.side(member).any(|(_, state)| state.leader.is_some())
            || 2 * running_voters.len() > newest.voters.len()
    }

    /// Whether this member and the members that it works with (its *side*) have *forked*: they have
    /// continued from an old state of their cluster. For example, a cluster grows from one voter to
    /// three, and then the first voter gets its old data back and elects itself.
    ///
    /// The sign of a fork is a responder that knows a later membership. But this member may merely
    /// lag, so more evidence is needed. `is_current` provides it: a linearizable read has succeeded
    /// after the replies arrived, so this member has all that its own side has committed.
    pub(crate) fn has_forked(&self, is_current: bool) -> bool {
        let local = self.local;

        // Another member may have the same outdated membership as this member, and may already be
        // waiting because of a conflict. That member has found the fork, so this member needs no
        // evidence of its own.
        let has_found_fork = |other: &Running| {
            other.fence == Some(Fence::Conflict)
                && other.has_voter(self.own.id)
                && local.has_voter(self.own.id)
                && !self.is_rival(other)
                && !local.is_ahead_of(other)
        };
        let is_certain = is_current || self.others().any(|(_, state)| has_found_fork(state));

        // The logs can prove a fork in two ways. First, this member has committed an entry in a
        // later term than `other`, and still lacks a membership change that `other` has. Second,
        // the positions at which the log of `other` skips terms (its `TermJumps`) show that the log
        // of `other` cannot contain this member's last committed entry.
        let contradicts = |other: &Running| {
            // A committed term of 0 means unknown, and proves nothing.
            let is_local_later = (1..local.committed_term.0).contains(&other.committed_term.0);
            let jumps = TermJumps::decode(&other.term_jumps);
            (local.is_applied && is_local_later)
                || jumps.excludes(local.committed, local.committed_term)
        };

        // If this member and `other` each have membership changes that the other one lacks, both
        // would find that they have forked, and both would stop. So this member continues if a
        // majority of the members in `--initial-cluster` is on its side.
        let is_majority = self.is_majority(|state| !self.is_rival(state));
        let continues_despite = |other: &Running| is_majority && local.is_ahead_of(other);

        self.ahead()
            .any(|(_, other)| (is_certain || contradicts(other)) && !continues_despite(other))
    }

    /// Returns the responders whose data conflicts with this member's data. Members of other
    /// clusters always count. Members of this member's own cluster count only if this member has
    /// continued from an old state of that cluster (`has_forked`); see [`Self::is_rival`].
    pub(crate) fn rivals(&self, has_forked: bool) -> Listed {
        self.others()
            .filter(|(_, state)| self.is_rival(state) && (has_forked || !self.is_own(state)))
            .map(|(reply, _)| (reply.from.name.clone(), reply.from.peer_urls.clone()))
            .collect()
    }

    /// Returns the message that tells the operator of a conflict with `rivals`. It says how to keep
    /// the rivals' data, and how to keep this member's data instead.
    pub(crate) fn choice(&self, rivals: &Listed) -> String {
        let side = |is_rival| {
            let responders = self.others().map(|(reply, _)| &reply.from);
            responders.filter(move |member| rivals.contains_key(&member.name) == is_rival)
        };

        // If a rival belongs to this member's own cluster, that cluster has split. Then only the
        // voters in this member's own membership are named as having this member's data.
        let has_forked = self
            .others()
            .any(|(reply, state)| self.is_own(state) && rivals.contains_key(&reply.from.name));
        let allies = side(false).filter(|member| !has_forked || self.local.has_voter(member.id));
        let (names, ids) = names_and_ids(std::iter::once(self.own).chain(allies));

        // The ID of a rival is known only from its reply, so `--set-aside` cannot name a rival that
        // does not respond.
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

    /// Returns the members of other clusters that compete with this member's cluster.
    ///
    /// A member that is kept out of its cluster by a [`Fence`] does not compete: it has already
    /// lost a conflict, or its data was put at its address by mistake. The exception is a member
    /// with moved data of the cluster from which this member's cluster was restored or recovered,
    /// because that data may have later writes.
    fn foreign(&self) -> impl Iterator<Item = &'a Running> {
        let is_moved_origin =
            |state: &Running| state.fence == Some(Fence::Moved) && self.local.is_made_from(state);
        let others = self.others().map(|(_, state)| state).filter(|state| !self.is_own(state));
        others.filter(move |state| state.fence.is_none() || is_moved_origin(state))
    }

    /// Decides whether this member's cluster or the cluster of `other` takes precedence. `Greater`
    /// means this member's cluster. Each cluster, with the members that respond for it, is a
    /// *side*.
    fn compare(&self, other: &Running) -> Ordering {
        let local = self.local;
        // A member whose data comes from other addresses, or belongs to another member, always
        // loses; see "Two histories" in docs/guides/volumes.md.
        if self.is_moved() {
            return Ordering::Less;
        }

        match (self.is_serving(local), self.is_serving(other)) {
            (true, false) => Ordering::Greater,
            (false, true) => Ordering::Less,
            (true, true) => {
                // Both sides have a leader, or can elect one. A side wins if it was made from the
                // other side and has served at the other side's addresses. Otherwise the side with
                // a majority of the members in `--initial-cluster` wins. The two sides may have
                // different lists in that flag, so each side may have a majority of its own list.
                let strength = |side: &Running, rival: &Running| {
                    let has_most = self.is_majority(|state| state.shares_history(side));
                    (has_replaced(side, rival), has_most)
                };
                strength(local, other).cmp(&strength(other, local))
            }
            (false, false) => {
                // Neither side can elect a leader. A side wins if it was made from the other side,
                // and needs none of that side's writes.
                //
                // Otherwise a side with a majority of the members in `--initial-cluster` wins, but
                // only if it was restored later, because a majority may also consist of members
                // with outdated data.
                //
                // A majority does not win against moved data of the cluster from which it was made
                // (the only rival with a `fence` that gets here). The majority may be left over
                // from the rehearsal of a move, and the moved data may be the final data.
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

    /// Whether the cluster of `successor` was restored or recovered from the cluster of `member`,
    /// and needs none of that member's writes: it either has them, or the operator has knowingly
    /// given them up.
    fn covers(&self, successor: &Running, (id, member): (NodeId, &Running)) -> bool {
        // The position is only an upper bound, so the result may be false although no write is
        // missing.
        let last_write = member.last_write();
        self.side(successor).any(|(_, state)| {
            let is_waived = state.waived.get(&id).is_some_and(|waived| last_write <= *waived);
            state.is_made_from(member)
                && (is_waived || state.source_log.has_writes_up_to(last_write))
        })
    }

    /// Whether the data of `other` conflicts with this member's data. It does if `other` began from
    /// different data, or knows a later membership. It also does if this member's log has diverged
    /// from its leader's log, and the log of `other` has not.
    pub(crate) fn is_rival(&self, other: &Running) -> bool {
        let has_diverged = |state: &Running| state.fence == Some(Fence::Diverged);
        !self.is_own(other)
            || other.is_ahead_of(self.local)
            || (has_diverged(self.local) && !has_diverged(other))
    }

    /// Whether the recorded conflict with the member `name` continues. It ends when that member's
    /// data no longer conflicts. If `--initial-cluster` does not name that member, the conflict
    /// ends when the member is silent or belongs to an unrelated cluster. The conflict also ends
    /// when this member's cluster takes precedence, provided that another member of this cluster
    /// responds and is not kept out by a [`Fence`].
    fn is_still_rival(&self, name: &str) -> bool {
        // If the rival does not respond, the conflict continues, unless the operator has dropped
        // the rival from `--initial-cluster`.
        let Some(Ok(reply)) = self.round.get(name) else { return self.listed.contains_key(name) };
        // The rival no longer has usable data: it is empty, or it cannot open its files.
        let Some(state) = reply.running() else { return false };
        // The rival responds, but `--initial-cluster` no longer names it, and `Survey::others`
        // ignores it as unrelated to this member.
        if !self.listed.contains_key(name)
            && self.others().all(|(other, _)| other.from != reply.from)
        {
            return false;
        }

        // If this member's cluster takes precedence, that ends only conflicts with other clusters.
        // A rival in this member's own cluster stays a rival, for example if this member has
        // continued from an old state of the cluster.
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

/// Whether `new` was made from `old`, and has served at the address of one of the voters of `old`.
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
