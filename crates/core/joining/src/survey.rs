//! One round of replies, as a member with data sees it.

use types::NodeId;

use crate::protocol::{Fence, Identity, Listed, Reply, Round, Running, Verdict};

/// The replies of one round, together with the identity and state of the member that asked.
pub(crate) struct Survey<'a> {
    pub(crate) own: &'a Identity,
    pub(crate) local: &'a Running,
    /// `--initial-cluster`, without this member.
    pub(crate) listed: &'a Listed,
    pub(crate) round: &'a Round,
}

impl<'a> Survey<'a> {
    /// Returns the responders with data, except those of unrelated clusters. An outdated
    /// `--initial-cluster` may name an address that another cluster uses by now.
    pub(crate) fn others(&self) -> impl Iterator<Item = (&'a Reply, &'a Running)> {
        self.round.iter().filter_map(|(name, reply)| {
            let reply = reply.as_ref().ok()?;
            let state = reply.running()?;

            // A responder's cluster *claims* this member, or counts it as its own, if it began from
            // the same data, or has a voter at this member's address.
            let claims_this = self.is_own(state) || state.has_voter_at(self.own);
            let counts = if self.listed.contains_key(name) {
                // Being in this member's `--initial-cluster` is not enough. The responder must
                // also claim this member, list this member in its own `--initial-cluster`, or be
                // at the address of a voter in this member's data.
                claims_this || !state.is_sender_unlisted || self.local.has_voter_at(&reply.from)
            } else {
                // A responder that this member's `--initial-cluster` lacks counts only if it claims
                // this member. If this member's data was moved or swapped, such a responder never
                // counts.
                claims_this && !self.is_moved()
            };
            counts.then_some((reply, state))
        })
    }

    /// Returns the members in [`Self::others`] that take part in their cluster, or are about to.
    pub(crate) fn active(&self) -> impl Iterator<Item = (&'a Reply, &'a Running)> {
        self.others().filter(|(_, state)| state.fence.is_none())
    }

    /// Returns the active members that know a later membership.
    pub(crate) fn ahead(&self) -> impl Iterator<Item = (&'a Reply, &'a Running)> {
        self.active().filter(|(_, state)| state.is_ahead_of(self.local))
    }

    /// Returns the *side* of `member`: the IDs and states of all members that have its cluster ID
    /// and began from the same data. The result is taken from the responders and this member.
    pub(crate) fn side(&self, member: &Running) -> impl Iterator<Item = (NodeId, &'a Running)> {
        let others = self.others().map(|(reply, state)| (reply.from.id, state));
        let all = others.chain([(self.own.id, self.local)]);
        all.filter(|(_, state)| state.shares_history(member))
    }

    /// Whether `state` has this member's cluster ID and began from the same data; see
    /// [`Running::shares_history`].
    pub(crate) fn is_own(&self, state: &Running) -> bool {
        state.shares_history(self.local)
    }

    /// Whether this member's data comes from other addresses (*moved*), or belongs to another
    /// member of its cluster (*swapped*).
    pub(crate) fn is_moved(&self) -> bool {
        self.local.fence == Some(Fence::Moved)
    }

    /// Whether this member's cluster has removed it. Normally a member of that cluster says so in
    /// its reply. A member of another cluster, such as a restored one, cannot know of the removal.
    /// If that member has a leader, the list of removed members in this member's own data decides.
    pub(crate) fn is_removed(&self) -> bool {
        self.active().any(|(_, state)| {
            if self.is_own(state) {
                state.verdict == Some(Verdict::Removed)
            } else {
                state.leader.is_some() && self.local.removed.contains(&self.own.id)
            }
        })
    }

    /// Whether `matches` holds for a majority. The total consists of this member, all listed
    /// members, and the unlisted members in [`Self::others`]. A silent member does not match.
    pub(crate) fn is_majority(&self, matches: impl Fn(&Running) -> bool) -> bool {
        let is_unlisted = |Reply { from, .. }: &Reply| {
            !self.listed.contains_key(&from.name)
                && !self.listed.values().any(|urls| from.has_url_in(urls))
        };
        let unlisted = self.others().filter(|(reply, _)| is_unlisted(reply)).count();

        let all = self.others().map(|(_, state)| state).chain([self.local]);
        let matching = all.filter(|state| matches(state)).count();
        let total = self.listed.len() + 1 + unlisted;
        2 * matching > total
    }
}
