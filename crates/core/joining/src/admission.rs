//! The leader's decision about an empty member that wants to join, the *newcomer*. Its
//! *predecessor* is an existing member with the same name or peer URL.

use std::time::Duration;

use membership::{Member, Membership};
use types::NodeId;

use crate::protocol::{Identity, Presence};

/// How long a member must be unreachable from all other members before a newcomer (an empty member
/// that asks to join) at a different address can take its name.
///
/// The same delay applies if `--max-learners` is reached: a newcomer waits this long for a learner
/// slot before it joins as a voter. It skips this wait if one more voter does not raise the quorum,
/// all learners respond, and no learner is expected to be promoted.
pub const SILENCE: Duration = Duration::from_secs(30);

/// The membership change that the leader must propose next to admit a newcomer, an empty member
/// that asks to join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Remove this member, which has the newcomer's name or peer URL and is no longer running.
    Remove(NodeId),
    /// Add the newcomer as this learner or voter.
    Add(Member),
}

/// Why the leader cannot admit a newcomer (an empty member that asks to join) yet. The strings name
/// members, in the format of [`Member::label`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdmissionError {
    /// The newcomer does not respond at its peer URLs. After asking to join, it may have lost its
    /// data directory, and therefore its ID.
    #[error(
        "the leader cannot reach this member; check DNS, firewalls and --initial-advertise-peer-urls"
    )]
    Unreachable,
    /// An existing member has the newcomer's name or peer URL, and is still running: it responds,
    /// or some member is connected to it.
    #[error("member {0} has this name or peer URL and is alive; stop it, or choose another name")]
    Alive(String),
    /// An existing member at another address has the newcomer's name. That member is unreachable,
    /// but may just be restarting.
    #[error(
        "member {0} has this name at another address; it is replaced once it has been unreachable for {SILENCE:?}"
    )]
    Silent(String),
    /// The newcomer's URL belongs to a member with another name.
    #[error("member {0} has this peer URL; use its name, or run `etcdctl member remove`")]
    UrlTaken(String),
    /// No further learner is allowed.
    #[error(
        "--max-learners is reached; waiting until a learner is promoted or removed: {0}; to keep them, raise it on all members"
    )]
    Learners(String),
    /// `--max-learners` is reached, but the quorum allows one more voter. The newcomer joins as a
    /// voter if no learner's slot becomes free within [`SILENCE`].
    #[error(
        "--max-learners is reached by {0}; joining as a voter unless that changes within {SILENCE:?}"
    )]
    IdleLearners(String),
}

impl AdmissionError {
    /// Whether the newcomer may proceed once this error has lasted for [`SILENCE`].
    #[must_use]
    pub fn is_timed(&self) -> bool {
        matches!(self, Self::Silent(_) | Self::IdleLearners(_))
    }
}

/// Returns the next membership change that is needed to admit `newcomer`, an empty member that asks
/// to join.
///
/// The leader first asks who listens at the URLs of the newcomer and of all members, and passes the
/// responses in `present`. `silent_for` is how long this function has been returning a
/// [timed](AdmissionError::is_timed) error for this newcomer.
///
/// # Errors
/// Why nothing may change yet.
pub fn next_change(
    membership: &Membership,
    newcomer: &Identity,
    present: &[Presence],
    silent_for: Duration,
) -> Result<Change, AdmissionError> {
    // After asking to join, the newcomer may have lost its data directory, and therefore its ID. So
    // the leader requires a fresh response with that ID.
    let own = present
        .iter()
        .find(|presence| presence.id == newcomer.id)
        .ok_or(AdmissionError::Unreachable)?;

    // The newcomer is added only when no member has its URL or name.
    let members = || membership.members.values();
    let at_address = members().find(|member| newcomer.has_url_in(&member.peer_urls));
    let Some(old) = at_address.or(members().find(|member| member.name == newcomer.name)) else {
        // Join as a learner if possible, because a learner does not change the quorum.
        let is_learner = membership.learners().count() < membership.max_learners;
        if !is_learner {
            check_direct_vote(membership, own, present, silent_for)?;
            // This cannot fail, because `check_direct_vote` refuses every standby.
            assert!(own.wants_vote, "standby {} would join as a voter", newcomer.id);
        }
        return Ok(Change::Add(Member { is_learner, ..newcomer.to_member() }));
    };

    let is_alive = present
        .iter()
        .any(|presence| presence.id == old.id || presence.connected.contains(&old.id));
    if is_alive {
        Err(AdmissionError::Alive(old.label()))
    } else if old.is_started() && old.name != newcomer.name {
        Err(AdmissionError::UrlTaken(old.label()))
    } else if at_address.is_none() && silent_for < SILENCE {
        // A predecessor at another address may only be restarting. A predecessor at the same
        // address needs no such wait, because the newcomer responds there.
        Err(AdmissionError::Silent(old.label()))
    } else {
        // The old member does not run, and one of three cases applies. It has the newcomer's name
        // and URL. Or it has the newcomer's URL and no name, because it comes from `member add` and
        // has never started. Or it has the newcomer's name at another address, and has been
        // unreachable for `SILENCE`.
        Ok(Change::Remove(old.id))
    }
}

/// Checks whether a newcomer may join as a voter, because `--max-learners` is reached. The leader
/// cannot add one learner too many instead, because every member enforces the limit when it applies
/// the entry.
fn check_direct_vote(
    membership: &Membership,
    newcomer: &Presence,
    present: &[Presence],
    waited: Duration,
) -> Result<(), AdmissionError> {
    let voters = membership.voters().count();
    let presence = |member: &Member| present.iter().find(|presence| presence.id == member.id);
    let learners = membership.learners().map(Member::label).collect::<Vec<_>>().join(", ");

    // If a learner is expected to be promoted, its slot will become free. The newcomer waits for
    // that slot, because joining as a learner is safer.
    let expects_promotion = membership
        .learners()
        .filter_map(presence)
        .any(|learner| learner.wants_vote || (learner.is_automatic && !learner.is_standby));

    // With an even number of voters, one more does not raise the quorum: four voters need three
    // votes, and so do five. So even a newcomer that never starts does no harm. This is the usual
    // case when a member is replaced, because the old member has just been removed.
    if newcomer.wants_vote && voters.is_multiple_of(2) {
        // A promotion would make the number of voters odd, so the newcomer waits for an expected
        // promotion. A learner that does not respond may still be starting, and may then be
        // promoted too. But a stuck or dead learner must not keep the cluster from replacing a
        // voter, so this wait is limited.
        let has_silent_learner = membership.learners().any(|learner| presence(learner).is_none());
        if (expects_promotion || has_silent_learner) && waited < SILENCE {
            return Err(AdmissionError::IdleLearners(learners));
        }
        return Ok(());
    }

    // With an odd number of voters, one more raises the quorum. The newcomer might never start, so
    // the voters that are running and connected to each other must form the new quorum without it.
    let working = membership.voters().filter(|voter| voter.is_started()).filter_map(presence);
    let working: Vec<_> = working.filter(|voter| !voter.is_stopping).collect();
    let connected =
        working.iter().filter(|voter| working.iter().all(|other| voter.reaches(other.id)));
    let keeps_quorum = 2 * connected.count() > voters + 1;

    if !newcomer.wants_vote || !keeps_quorum || expects_promotion {
        Err(AdmissionError::Learners(learners))
    } else if waited < SILENCE {
        Err(AdmissionError::IdleLearners(learners))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
