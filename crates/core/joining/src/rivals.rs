//! Compares a member's history with those of the others. A *rival* has another one: it is in another
//! cluster, or in a later state of this cluster that this member's side has left out.

use std::cmp::Ordering;

use types::LogIndex;

use crate::protocol::{Fence, Identity, Listed, Reply, Round, Running, Verdict};
use crate::resident::Ending;

/// One round, as a member with data sees it.
pub(crate) struct Survey<'a> {
    pub(crate) own: &'a Identity,
    pub(crate) local: &'a Running,
    /// `--initial-cluster`, without this member.
    pub(crate) listed: &'a Listed,
    pub(crate) round: &'a Round,
}

impl<'a> Survey<'a> {
    /// The responders with data that concern this member. An outdated list may name members of a
    /// cluster that has nothing to do with it.
    pub(crate) fn others(&self) -> impl Iterator<Item = (&'a Reply, &'a Running)> {
        self.round.iter().filter_map(|(name, reply)| {
            let reply = reply.as_ref().ok()?;
            let state = reply.running()?;
            let claims_this = self.is_own(state) || state.has_voter_at(self.own);
            let counts = if self.listed.contains_key(name) {
                claims_this || !state.is_sender_unlisted || self.local.has_voter_at(&reply.from)
            } else {
                claims_this && self.local.fence != Some(Fence::Moved)
            };
            counts.then_some((reply, state))
        })
    }

    pub(crate) fn active(&self) -> impl Iterator<Item = (&'a Reply, &'a Running)> {
        self.others().filter(|it| it.1.fence.is_none())
    }

    pub(crate) fn is_own(&self, state: &Running) -> bool {
        state.cluster == self.local.cluster
    }

    /// The active members that know a later membership.
    pub(crate) fn ahead(&self) -> impl Iterator<Item = (&'a Reply, &'a Running)> {
        self.active().filter(|it| it.1.is_ahead_of(self.local))
    }

    /// Returns how this member ends if the others have continued without it.
    pub(crate) fn obsolescence(&self) -> Option<Ending> {
        let is_removed = self.active().any(|(_, it)| {
            if self.is_own(it) {
                it.verdict == Some(Verdict::Removed)
            } else {
                it.leader.is_some() && self.local.removed.contains(&self.own.id)
            }
        });
        let supersedes = |other: &Running| {
            other.origin == Some(self.local.cluster)
                && other.leader.is_some()
                && (self.local.fence == Some(Fence::Moved)
                    || (self.has_majority(other)
                        && (overlaps(other, self.local) || !self.local.has_voter(self.own.id))))
        };
        let is_superseded = self.local.leader.is_none() && self.foreign().any(supersedes);
        let reason = "the cluster was restored or recovered without this member";
        is_removed.then_some(Ending::Removed).or(is_superseded.then_some(Ending::SetAside(reason)))
    }

    /// Ranks this member's cluster against the strongest other one. `Less` means that it must stop.
    pub(crate) fn rank(&self, is_running: bool) -> Ordering {
        let rank = |other: &'a Running| {
            if has_replaced(other, self.local) {
                return Ordering::Less;
            }
            // A running majority may just be electing a leader.
            if has_replaced(self.local, other) || (is_running && self.has_majority(self.local)) {
                return Ordering::Greater;
            }
            let descends = |it: &Running, from: &Running| it.origin == Some(from.cluster);
            let by_descent = descends(self.local, other).cmp(&descends(other, self.local));
            // If both have served here and neither does now, the majority may be the older one.
            let is_contested = overlaps(self.local, other) && overlaps(other, self.local);
            let strength = |it| {
                (
                    self.has_leader(it),
                    self.has_majority(it) && (self.has_leader(it) || !is_contested),
                )
            };
            strength(self.local).cmp(&strength(other)).then(by_descent)
        };
        self.foreign().map(rank).min().unwrap_or(Ordering::Greater)
    }

    /// Whether this cluster has no leader, and the one that it replaced has entries after `index`.
    /// The operator may then have gone back to that one.
    pub(crate) fn has_origin_continued(&self, index: LogIndex) -> bool {
        !self.has_leader(self.local)
            && self.others().any(|(_, it)| has_replaced(self.local, it) && it.committed > index)
    }

    /// Whether this member's side has continued from an old state. `is_current` tells that a quorum
    /// of that side has confirmed its membership after the round; if not, it may merely lag.
    pub(crate) fn has_forked(&self, is_current: bool) -> bool {
        let is_fenced_ally = |it: &Running| {
            it.fence == Some(Fence::Conflict)
                && it.has_voter(self.own.id)
                && self.local.has_voter(self.own.id)
                && !self.is_rival(it)
                && !self.local.is_ahead_of(it)
        };
        // If each side has changes of its own, the one with most listed members continues.
        let is_majority = self.is_majority(|it| !self.is_rival(it));
        // Without a fork, whoever has committed in a later term has all earlier membership changes.
        let has_passed = |it: &Running| {
            self.local.is_applied && (1..self.local.committed_term.0).contains(&it.committed_term.0)
        };
        let is_certain = is_current || self.others().any(|it| is_fenced_ally(it.1));
        self.ahead().any(|(_, it)| {
            (is_certain || has_passed(it)) && !(is_majority && self.local.is_ahead_of(it))
        })
    }

    pub(crate) fn is_rival(&self, other: &Running) -> bool {
        let has_diverged = |it: &Running| it.fence == Some(Fence::Diverged);
        !self.is_own(other)
            || other.is_ahead_of(self.local)
            || (has_diverged(self.local) && !has_diverged(other))
    }

    /// The members of other clusters, and after a fork the rivals in this one.
    pub(crate) fn rivals(&self, has_forked: bool) -> Listed {
        let rivals =
            self.others().filter(|it| self.is_rival(it.1) && (has_forked || !self.is_own(it.1)));
        rivals.map(|(it, _)| (it.from.name.clone(), it.from.peer_urls.clone())).collect()
    }

    /// Explains a conflict with these members, and both ways out.
    pub(crate) fn choice(&self, rivals: &Listed) -> String {
        let side = |is_rival| {
            let side =
                self.others().filter(move |it| rivals.contains_key(&it.0.from.name) == is_rival);
            side.map(|it| &it.0.from)
        };
        let has_forked =
            self.others().any(|it| self.is_own(it.1) && rivals.contains_key(&it.0.from.name));
        let allies = side(false).filter(|it| !has_forked || self.local.has_voter(it.id));
        let (names, ids) = names_and_ids(std::iter::once(self.own).chain(allies));
        let (their_names, their_ids) =
            (Vec::from_iter(rivals.keys().cloned()).join(", "), names_and_ids(side(true)).1);
        let discard_theirs = if their_ids.is_empty() {
            format!("start {their_names} empty, or drop them from --initial-cluster")
        } else {
            format!("restart with --set-aside={their_ids}")
        };
        format!(
            "the members have different histories, and each may have acknowledged writes. To keep the data \
             of {their_names}, restart with --set-aside={ids}. To keep that of {names}, {discard_theirs}"
        )
    }

    pub(crate) fn foreign(&self) -> impl Iterator<Item = &'a Running> {
        self.active().map(|it| it.1).filter(|it| !self.is_own(it))
    }

    fn has_leader(&self, of: &Running) -> bool {
        let mut all = self.others().map(|it| it.1).chain([self.local]);
        all.any(|it| it.cluster == of.cluster && it.leader.is_some())
    }

    fn has_majority(&self, of: &Running) -> bool {
        self.is_majority(|it| it.cluster == of.cluster)
    }

    fn is_majority(&self, matches: impl Fn(&Running) -> bool) -> bool {
        let is_unlisted =
            |reply: &Reply| !self.listed.values().any(|urls| reply.from.has_url_in(urls));
        let unlisted = self
            .others()
            .filter(|it| is_unlisted(it.0) && !self.listed.contains_key(&it.0.from.name));
        let all = self.others().map(|it| it.1).chain([self.local]);
        2 * all.filter(|it| matches(it)).count() > self.listed.len() + 1 + unlisted.count()
    }
}

fn has_replaced(new: &Running, old: &Running) -> bool {
    new.origin == Some(old.cluster) && overlaps(new, old)
}

/// Whether `cluster` has served at an address of `other`.
fn overlaps(cluster: &Running, other: &Running) -> bool {
    cluster.is_established && cluster.voters.iter().any(|it| other.has_voter_at(it))
}

fn names_and_ids<'a>(members: impl Iterator<Item = &'a Identity>) -> (String, String) {
    let (names, ids): (Vec<_>, Vec<_>) = members.map(|it| (&*it.name, it.id.to_string())).unzip();
    (names.join(", "), ids.join(","))
}
