//! Compares the addresses in a member's settings with those in its data. If the data is a copy, the
//! *original* is the process that runs on the data from which it was copied.

use membership::{Member, Membership};
use types::NodeId;

use crate::protocol::Identity;
use crate::resident::Resident;

/// Which process responds at the peer URLs that the cluster has recorded for a starting member. The
/// answer tells whether the member's data is a copy of a member that is still running.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Occupant {
    /// No process with the starting member's ID responds.
    Nobody,
    /// The starting process has reached itself.
    Own,
    /// Another process with the starting member's ID responds at this URL.
    Original(String),
}

/// Returns the message for a member that refuses to start because its data directory is a copy of
/// the member that runs at `url`; see [`Ending::Copy`](crate::Ending::Copy). `remedy` tells the
/// operator how to make a separate cluster from the copy.
#[must_use]
pub fn copy_reason(url: &str, remedy: &str) -> String {
    format!(
        "this data directory is a copy: its member is running at {url}. To move that member, stop it \
         and restart this one. To make a separate cluster, {remedy}"
    )
}

/// Whether the addresses in a member's data agree with the name and addresses in its flags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    /// The settings and the data describe the same cluster.
    Known,
    /// The flags have the name and peer URL of another member of the data's cluster. For example,
    /// the process `a` was started on the data directory of member `b`.
    Swapped {
        /// The name and ID of the member whose data directory this is (`b` in the example).
        owner: String,
        /// The member whose name and peer URL the process uses (`a` in the example).
        place: NodeId,
    },
    /// The data has no member at this process's peer URLs, and no voter at a URL in
    /// `--initial-cluster`.
    New,
    /// Like `New`, and the data is known to be a copy: another process with the same member ID has
    /// responded at some time after this process started.
    Copied,
}

impl Address {
    /// Compares the settings with the data. `members` are the members that raft would contact, and
    /// this member. The list is empty if neither the log nor the caller names any member yet. There
    /// is then no address that could disagree with the settings, so the result is `Known`.
    pub(crate) fn of(resident: &Resident, membership: &Membership, members: &[Identity]) -> Self {
        let Resident { own, listed, .. } = resident;

        if let Some(place) = place_of(own, membership)
            && let Some(owner) = membership.members.get(&own.id)
        {
            return Self::Swapped { owner: owner.label(), place };
        }

        // If the data has no other member and `--initial-cluster` names none, the member contacts
        // nobody. It can then start at any address without disturbing a cluster.
        let is_alone = listed.is_empty() && members.iter().all(|member| member.id == own.id);
        // Suppose that a cluster has a learner at a second site, as a standby, and the operator
        // moves the voters' data to that site. `--initial-cluster` then has the learner's URL,
        // although the data was moved. So a learner's URL in that flag does not count as a match.
        let is_learner =
            |member: &Identity| membership.learners().any(|learner| learner.id == member.id);
        let is_in_settings = |member: &Identity| {
            member.has_url_in(&own.peer_urls)
                || (!is_learner(member) && listed.values().any(|urls| member.has_url_in(urls)))
        };

        if is_alone || members.is_empty() || members.iter().any(is_in_settings) {
            Self::Known
        } else {
            Self::New
        }
    }

    /// Returns the classification that holds after a round of queries to the other members.
    /// `is_confirmed` tells that the cluster has this process's peer URL in its member list, or has
    /// replied with this member among its voters.
    pub(crate) fn after(&self, occupant: &Occupant, is_confirmed: bool) -> Self {
        match (self, occupant) {
            // The process has reached itself at the URL that the cluster has for it. So the data
            // was not moved, and the URL in the flags is only another name for the same address.
            (_, Occupant::Own) => Self::Known,
            // The cluster expects the member here, for example after `member update`.
            (Self::New | Self::Copied, _) if is_confirmed => Self::Known,
            (Self::New, Occupant::Original(_)) => Self::Copied,
            // `New` stays until the address is confirmed or the original responds. `Copied` stays
            // even if the original has stopped responding, and a confirmation does not end
            // `Swapped`. `Known` stays even if an original responds; `Situation::classify` then
            // aborts the start.
            _ => self.clone(),
        }
    }
}

/// Returns the member whose name and peer URL the process uses, if that member's ID differs from
/// the process's ID. The process then runs on another member's volume.
pub(crate) fn place_of(process: &Identity, membership: &Membership) -> Option<NodeId> {
    let has_these_settings = |member: &&Member| {
        member.id != process.id
            && member.name == process.name
            && process.has_url_in(&member.peer_urls)
    };
    membership.members.values().find(has_these_settings).map(|member| member.id)
}
