//! Compares the addresses in a member's settings with those in its data. If the data is a copy, the
//! *original* is the process that runs on the data from which it was copied.

use membership::{Member, Membership};
use types::NodeId;

use crate::protocol::Identity;
use crate::resident::Resident;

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

/// Explains [`Ending::Copy`](crate::Ending::Copy). `remedy` tells how to make a cluster from the
/// copy.
#[must_use]
pub fn copy_reason(url: &str, remedy: &str) -> String {
    format!(
        "this data directory is a copy: its member is running at {url}. To move that member, stop it \
         and restart this one. To make a separate cluster, {remedy}"
    )
}

/// Whether a member's data belongs where it was started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    /// The settings and the data describe the same cluster.
    Known,
    /// The settings describe another member of that cluster.
    Swapped {
        /// The label of the member whose volume this is.
        owner: String,
        /// The member whose settings these are.
        place: NodeId,
    },
    /// The data has no member at this process's peer URLs, and no voter at a URL in
    /// `--initial-cluster`.
    New,
    /// Like `New`, and another process with the member's ID has responded since the start.
    Copied,
}

impl Address {
    /// Compares the settings with the data. `members` are the members that raft would contact, and
    /// this member.
    pub(crate) fn of(resident: &Resident, membership: &Membership, members: &[Identity]) -> Self {
        let Resident { own, listed, .. } = resident;

        if let Some(place) = place_of(own, membership)
            && let Some(owner) = membership.members.get(&own.id)
        {
            return Self::Swapped { owner: owner.label(), place };
        }

        // The only member of a cluster disturbs nobody, wherever it starts.
        let is_alone = listed.is_empty() && members.iter().all(|member| member.id == own.id);
        // A learner in `--initial-cluster` does not show that the data is still at its old site,
        // because the cluster may have been moved to the site of its standby.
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

    /// Returns the address after a round. `is_confirmed` tells that the cluster expects the member
    /// at this address.
    pub(crate) fn after(&self, occupant: &Occupant, is_confirmed: bool) -> Self {
        match (self, occupant) {
            // The stored URL leads to this process, so the new URL is only another name for it.
            (_, Occupant::Own) => Self::Known,
            // The cluster expects the member here, for example after `member update`.
            (Self::New | Self::Copied, _) if is_confirmed => Self::Known,
            (Self::New, Occupant::Original(_)) => Self::Copied,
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
