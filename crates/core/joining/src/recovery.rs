//! Offers `--recover-from`: finds out whether too many voters have lost their data, and names the
//! members from which a new cluster can be made.

use std::cmp::Reverse;
use std::fmt;

use serde::{Deserialize, Serialize};
use types::{ClusterId, LogIndex};

use crate::protocol::{Identity, Reply, Round, Running, State};

/// The newest data that a member has named as a choice for `--recover-from`.
///
/// If the operator then chooses that member, the writes that it lacks are given up knowingly. A flag
/// that was left set from a drill has no such meaning, although it names the same ID. The two cases
/// differ in whether the member's volume has stored an offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Offer {
    /// The cluster to recover.
    pub cluster: ClusterId,
    /// The last write of any of the members that were named.
    pub last_write: LogIndex,
}

impl Offer {
    /// Whether this offer must replace the `stored` one. A survivor that has stopped responding
    /// since was still among the choices.
    #[must_use]
    pub fn extends(self, stored: Option<Self>) -> bool {
        stored.is_none_or(|it| it.cluster != self.cluster || it.last_write < self.last_write)
    }
}

/// The members from which a cluster can be recovered, the most complete first. Displayed as the flag
/// that chooses each of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Survivors {
    members: Vec<(LogIndex, Identity)>,
    offer: Option<Offer>,
}

impl Survivors {
    /// All replies with data must come from one cluster.
    pub(crate) fn among<'a>(replies: impl Iterator<Item = &'a Reply>) -> Self {
        let replies: Vec<_> = replies.collect();

        let last_entry = |reply: &Reply| match &reply.state {
            State::Empty { salvageable, .. } => *salvageable,
            State::Running(running) => Some(running.committed),
        };
        let mut members: Vec<_> =
            replies.iter().filter_map(|it| Some((last_entry(it)?, it.from.clone()))).collect();
        members.retain(|(index, _)| index.0 > 0);
        members.sort_by_key(|(index, member)| Reverse((*index, member.id)));

        let newest = replies.iter().filter_map(|it| it.running()).max_by_key(|it| it.last_write());
        let offer = newest.map(|it| Offer { cluster: it.cluster, last_write: it.last_write() });
        Self { members, offer }
    }

    /// `None` if no survivor has intact data.
    pub(crate) fn offer(&self) -> Option<Offer> {
        self.offer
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

/// A cluster that cannot regain a quorum. Its message gives the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LostMajority {
    empty: Vec<String>,
    has_archive: bool,
    pub(crate) survivors: Survivors,
}

impl LostMajority {
    pub(crate) fn find(own: &Reply, round: &Round) -> Option<Self> {
        let replies = || round.values().flatten().chain([own]);
        let running = || replies().filter_map(Reply::active);
        let Running { cluster, voters, .. } = running().max_by_key(|it| it.committed)?;
        if running().any(|it| it.leader.is_some() || it.cluster != *cluster) {
            return None;
        }

        let loss = |voter: &Identity| {
            let mut empty = replies().filter(|it| it.running().is_none() && it.plan.is_none());
            let reply =
                empty.find(|it| it.from.id != voter.id && it.from.has_url_in(&voter.peer_urls))?;
            Some(format!("{}{}", voter.name, if reply.is_damaged() { " (damaged)" } else { "" }))
        };
        let empty: Vec<_> = voters.iter().filter_map(loss).collect();
        if 2 * empty.len() < voters.len().max(1) {
            return None;
        }

        let is_candidate = |reply: &&Reply| reply.running().is_none_or(|it| it.fence.is_none());
        let survivors = Survivors::among(replies().filter(is_candidate));
        let has_archive =
            replies().any(|it| matches!(it.state, State::Empty { has_archive: true, .. }));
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
