//! Offers `--recover-from`: finds out whether too many voters have lost their data, and names the
//! members from which a new cluster can be made.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use types::{ClusterId, LogIndex, NodeId, Term};

use crate::protocol::{Identity, Reply, Round, Running, State};

/// The members that this member has named, in a log message, as the choices for `--recover-from`.
/// These *survivors* still have data from which a new cluster can be made.
///
/// An operator who sees these choices and picks this member knowingly gives up the writes that only
/// the other survivors have. But the flag may also be left over from a recovery drill, and then
/// nobody has chosen anything. To tell the two cases apart, the member stores the offer on disk
/// when it names the choices. Only the writes in a stored offer count as given up.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Offer {
    /// The cluster to recover.
    pub cluster: ClusterId,
    /// The term and index of the last write of each member that was named as a choice.
    pub last_writes: BTreeMap<NodeId, (Term, LogIndex)>,
}

impl Offer {
    /// Merges the `stored` offer into this one. A survivor that has stopped responding stays in the
    /// offer, because the operator has already been shown that choice.
    #[must_use]
    pub fn added_to(mut self, stored: Option<&Self>) -> Self {
        if let Some(stored) = stored.filter(|stored| stored.cluster == self.cluster) {
            for (id, last_write) in &stored.last_writes {
                self.last_writes.entry(*id).or_insert(*last_write);
            }
        }
        self
    }
}

/// The members from whose data a cluster can be recovered, sorted so that the member with the
/// latest write comes first. `Display` prints the `--recover-from` flag for each member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Survivors {
    members: Vec<(LogIndex, Identity)>,
    offer: Option<Offer>,
}

impl Survivors {
    /// Finds and ranks the survivors among the senders of `replies`. All replies with data must
    /// come from one cluster.
    pub(crate) fn among<'a>(replies: impl Iterator<Item = &'a Reply>) -> Self {
        let replies: Vec<_> = replies.collect();

        // Rank by the last write in each log. The commit index on disk can lag behind an
        // acknowledged write, so ranking by it could put a member without that write first.
        // The term of a damaged member's last entry is unknown, and counts as the highest. For
        // a member with intact data, `last_write` is only an upper bound.
        let last_writes =
            replies.iter().filter_map(|reply| reply.running()).map(Running::last_write);
        let last_terms = last_writes.map(|(term, _)| term);
        let highest_term = last_terms.max().unwrap_or_default();
        let last_write_and_commit = |reply: &Reply| match &reply.state {
            State::Empty { salvageable, .. } => {
                salvageable.map(|index| ((highest_term, index), index))
            }
            State::Running(running) => Some((running.last_write(), running.committed)),
        };

        let mut ranked: Vec<_> = replies
            .iter()
            .filter_map(|reply| Some((last_write_and_commit(reply)?, &reply.from)))
            .collect();
        // A member without a committed entry has nothing to recover from.
        ranked.retain(|((_, committed), _)| committed.0 > 0);
        ranked.sort_by_key(|(rank, member)| Reverse((*rank, member.id)));
        let members = ranked
            .into_iter()
            .map(|((_, committed), member)| (committed, member.clone()))
            .collect();

        // The offer records only the members with intact data, which report a position for their
        // last writes.
        let intact = || replies.iter().filter_map(|reply| Some((reply.from.id, reply.running()?)));
        let last_writes = intact().map(|(id, state)| (id, state.last_write())).collect();
        let offer = intact().next().map(|(_, state)| Offer { cluster: state.cluster, last_writes });
        Self { members, offer }
    }

    /// Returns the record of these choices that the member stores on disk, or `None` if no survivor
    /// has intact data.
    pub(crate) fn offer(&self) -> Option<Offer> {
        self.offer.clone()
    }
}

impl fmt::Display for Survivors {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let choice = |(index, Identity { id, name, .. }): &(LogIndex, Identity)| {
            format!("{name} with --recover-from={id} (commit index {index})")
        };
        out.write_str(&self.members.iter().map(choice).collect::<Vec<_>>().join(", or "))
    }
}

/// A cluster that cannot regain a quorum, because at least half of its voters have lost their data.
/// `Display` prints the remedy for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LostMajority {
    empty: Vec<String>,
    has_archive: bool,
    pub(crate) survivors: Survivors,
}

impl LostMajority {
    /// Returns `Some` if the replies prove that at least half of the voters have lost their data. A
    /// voter that does not respond proves nothing, because it may return with its data.
    pub(crate) fn find(own: &Reply, round: &Round) -> Option<Self> {
        let replies = || round.values().flatten().chain([own]);
        let running = || replies().filter_map(Reply::active);
        // Without a member that has data and takes part in its cluster, the voters are unknown.
        let newest @ Running { voters, .. } = running().max_by_key(|state| state.committed)?;

        // If a member has a leader, a quorum exists. If members began from different data, for
        // example after a partial restore, the problem is a conflict and not a lost majority.
        if running().any(|state| state.leader.is_some() || !state.shares_history(newest)) {
            return None;
        }

        // A voter has lost its data if a process with another ID, no data and no plan responds at
        // its address.
        let loss = |voter: &Identity| {
            let mut empty =
                replies().filter(|reply| reply.running().is_none() && reply.plan.is_none());
            let reply = empty.find(|reply| {
                reply.from.id != voter.id && reply.from.has_url_in(&voter.peer_urls)
            })?;
            Some(format!("{}{}", voter.name, if reply.is_damaged() { " (damaged)" } else { "" }))
        };
        let empty: Vec<_> = voters.iter().filter_map(loss).collect();

        // The remaining voters can still form a quorum if fewer than half are lost. An empty list
        // of voters proves no loss either.
        if 2 * empty.len() < voters.len().max(1) {
            return None;
        }

        let is_candidate =
            |reply: &&Reply| reply.running().is_none_or(|state| state.fence.is_none());
        let survivors = Survivors::among(replies().filter(is_candidate));
        let has_archive =
            replies().any(|reply| matches!(reply.state, State::Empty { has_archive: true, .. }));
        Some(Self { empty, has_archive, survivors })
    }
}

impl fmt::Display for LostMajority {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "the majority has lost its data (empty: {}). Reattach the old volumes, or accept that \
             the latest writes may be lost and restart one survivor: {}",
            self.empty.join(", "),
            self.survivors
        )?;
        if self.has_archive {
            out.write_str(". If the survivors were lagging, the archive has newer data: to restore it, empty them too")?;
        }
        Ok(())
    }
}

#[test]
fn survivors_are_ranked_by_their_last_write_and_not_by_their_commit_index() {
    use membership::Membership;

    // Each tuple has a member's ID, its commit index, and the term and index of its last write.
    // Member 1 is an old leader with uncommitted entries. Member 3 has the newest write, but has
    // not stored that it was committed.
    let logs = [(1, 8, (2, 20)), (2, 10, (3, 9)), (3, 9, (3, 10))];
    let replies = logs.map(|(id, committed, (term, index))| {
        let from = Identity { id: NodeId(id), name: id.to_string(), peer_urls: Vec::new() };
        let state =
            Running::of(&Membership::new(ClusterId(1)), None, (Term(2), LogIndex(committed)));
        Reply::of(&from, &Running { last_write: Some((Term(term), LogIndex(index))), ..state })
    });

    let ranked = Survivors::among(replies.iter()).members;
    assert_eq!(ranked.iter().map(|(_, member)| member.id.0).collect::<Vec<_>>(), [3, 2, 1]);
}
