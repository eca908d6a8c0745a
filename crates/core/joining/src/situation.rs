//! Names what a member with data finds at its start, and maps each situation to an action.
//!
//! Invariants: intact data is given up only after a removal, on the operator's order, or if the
//!             other side has all of it.
//! Source:     the first table of docs/guides/volumes.md, which has one row for each situation.

use std::time::Duration;

use membership::Membership;

use types::Term;

use crate::address::{Address, Occupant, place_of};
use crate::conflict::Conflict;
use crate::precautions::precautions;
use crate::protocol::{Fence, Identity, Listed, Reply, Running};
use crate::recovery::Survivors;
use crate::resident::{Action, Ending, Resident};
use crate::rivals::Standing;
use crate::survey::Survey;

/// How long a starting voter waits for members that may have other data: members from
/// `--initial-cluster` that its own data does not know and that have not responded, and members of
/// a competing cluster that have yet to stop.
const GRACE: Duration = Duration::from_secs(5);
/// How long a starting member listens for signs that its data is outdated, if it has seen none so
/// far. It waits this long for late replies. A sole voter waits this long for a hello from members
/// that it does not know.
pub(crate) const LISTEN_TIME: Duration = Duration::from_millis(750);
/// The reason that a member reports while it waits during an ordinary start, when nothing is wrong.
pub(crate) const STARTING: &str = "the member is starting";

/// What a member with data finds at its start. The first variant that applies is its situation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Situation {
    /// `--set-aside` names this member, but the flag seems to be left over: `snapshot restore` has
    /// just given the new data the same ID as the data that was to be discarded.
    Restored,
    /// `--set-aside` names this member. If the process runs on another member's data, the flag may
    /// also name the member whose name and peer URL the process uses.
    Discarded,
    /// Its cluster has removed it.
    Removed,
    /// Another cluster has a leader, was restored or recovered from this member's cluster, and
    /// needs none of this member's writes.
    Superseded,
    /// Another process has its ID, at this URL.
    Copy(String),
    /// The data of these members conflicts with this member's data, and this member's cluster does
    /// not take precedence.
    Conflict(Listed),
    /// The process has the name and peer URL of one member, but the data of another member. Holds
    /// the name and ID of the member to which the data belongs.
    Swapped(String),
    /// It was started at an address that its data does not know, and its cluster has not confirmed
    /// that address.
    Moved,
    /// A quorum of the cluster's current voters responds, and this member's data is so old that it
    /// knows none of those responders as a voter.
    Outgrown,
    /// It is too early to tell. Holds the member that may have other data, if that is known.
    Listening(Option<String>),
    /// Nothing speaks against its data. Raft supplies the entries that it lacks.
    Current,
}

/// Everything on which a [`Situation`] and its action depend.
pub(crate) struct Findings<'a> {
    pub(crate) resident: &'a Resident,
    pub(crate) survey: &'a Survey<'a>,
    /// The membership at the end of the log.
    pub(crate) membership: &'a Membership,
    /// The members that raft would contact, and this member.
    pub(crate) members: &'a [Identity],
    /// Whether `--initial-cluster-state=auto` has created the data, as opposed to
    /// `snapshot restore`, for example.
    pub(crate) is_planned: bool,
    pub(crate) address: &'a Address,
    pub(crate) occupant: &'a Occupant,
    pub(crate) conflict: &'a Conflict,
    /// The time from the start of the first round of hellos to the start of the current round.
    pub(crate) waited: Duration,
}

impl Situation {
    pub(crate) fn classify(findings: &Findings<'_>) -> Self {
        let Findings { resident, survey, address, occupant, conflict, .. } = *findings;

        if resident.is_discarded() {
            return if is_just_restored(findings) { Self::Restored } else { Self::Discarded };
        }
        if matches!(address, Address::Swapped { place, .. } if resident.discards(*place)) {
            return Self::Discarded;
        }
        if survey.is_removed() {
            return Self::Removed;
        }
        if survey.is_superseded() {
            return Self::Superseded;
        }

        // If another process has this member's ID, the data is a copy. The start is aborted only if
        // the addresses in the flags match the data. A copy at a new address may be part of a
        // recovery drill, while the original keeps running. So that copy is classified as `Moved`
        // below. The operator can then make a new cluster from it, because a moved member can obey
        // `--recover-from`.
        if let (Occupant::Original(url), Address::Known) = (occupant, address) {
            return Self::Copy(url.clone());
        }

        // A conflict that is recorded on disk lasts even while the other members do not respond. If
        // a starting member finds a new conflict in which neither cluster takes precedence, it does
        // not record the conflict. The member then waits only while the other cluster responds.
        if !conflict.rivals.is_empty() {
            return Self::Conflict(conflict.rivals.clone());
        }
        if survey.standing() == Standing::Tied {
            let has_forked = false;
            return Self::Conflict(survey.rivals(has_forked));
        }

        match address {
            Address::Swapped { owner, .. } => Self::Swapped(owner.clone()),
            Address::New | Address::Copied => Self::Moved,
            // Only a voter can elect a leader from old data. Any other member may start at once.
            Address::Known if !survey.local.has_voter(survey.own.id) => Self::Current,
            Address::Known if is_outgrown(survey) => Self::Outgrown,
            Address::Known => listening(findings).unwrap_or(Self::Current),
        }
    }

    pub(crate) fn action(self, findings: &Findings<'_>) -> Action {
        let survey = findings.survey;
        match self {
            Self::Restored => Action::Wait(
                "--set-aside names this member, which has just been restored; remove that flag"
                    .to_owned(),
            ),
            Self::Discarded => Action::End(Ending::DISCARDED),
            Self::Removed => Action::End(Ending::Removed),
            Self::Superseded => Action::End(Ending::SUPERSEDED),
            Self::Copy(url) => Action::End(Ending::Copy(url)),
            Self::Conflict(rivals) => Action::Wait(survey.choice(&rivals)),
            Self::Swapped(owner) => swapped(findings, &owner),
            Self::Moved => offer_recovery(findings, &moved_reason(findings)),
            Self::Outgrown => {
                Action::End(Ending::SetAside("the data is older than all voters that respond"))
            }
            Self::Listening(Some(name)) => {
                Action::Wait(format!("checking whether {name} has other data"))
            }
            Self::Listening(None) => Action::Wait(STARTING.to_owned()),
            Self::Current => {
                assert_eq!(*findings.conflict, Conflict::default(), "a member in conflict starts");
                Action::Run(precautions(survey, findings.membership))
            }
        }
    }
}

/// Whether `--set-aside` seems to be left over from before a restore. `snapshot restore` derives
/// the IDs from the flags, so the restored data can have the ID that an old `--set-aside` names.
/// The flag is still obeyed if a responder has conflicting data, or has committed entries under an
/// elected leader.
fn is_just_restored(Findings { survey, is_planned, .. }: &Findings<'_>) -> bool {
    !is_planned
        && survey.local.is_newly_restored()
        && survey
            .others()
            .all(|(_, state)| !survey.is_rival(state) && state.committed_term <= Term::BOOTSTRAP)
}

/// Whether the cluster has replaced the voters that this member's data knows: a quorum of the
/// current voters responds, and the data has none of those responders as a voter. Raft would count
/// votes by the old membership, and so could elect a second leader.
fn is_outgrown(survey: &Survey<'_>) -> bool {
    let ahead = || survey.ahead().map(|(reply, _)| reply);
    ahead().all(|reply| !survey.local.has_voter(reply.from.id))
        && survey.ahead().any(|(_, state)| state.has_quorum_in(ahead()))
}

/// Returns [`Situation::Listening`] if a starting voter must wait a little longer, because other
/// members may yet show that its data is outdated. Returns `None` if the voter may start.
fn listening(Findings { survey, members, waited, .. }: &Findings<'_>) -> Option<Situation> {
    let Survey { own, local, listed, round } = **survey;

    // If another cluster competes with this member's cluster, this member's cluster takes
    // precedence; otherwise the situation would be `Conflict`. So members of the other cluster that
    // still run are about to stop. Wait for them if they could do harm meanwhile: if they have a
    // leader, or if raft would take them for peers because they have the same cluster ID.
    let has_to_stop = |state: &Running| {
        let passes_for_peer = state.cluster == local.cluster && !survey.is_own(state);
        state.leader.is_some() || (state.has_started && passes_for_peer)
    };
    // Also wait for a member that does not respond, if `--initial-cluster` names it but the stored
    // membership lacks it. That member may have joined later, and so have newer data.
    let is_awaited = |(name, urls): &(&String, &Vec<String>)| match round.get(*name) {
        Some(Ok(reply)) => reply.active().is_some_and(has_to_stop),
        // The request has failed, or the round has no entry for the member.
        _ => members.iter().all(|member| member.name != **name && !member.has_url_in(urls)),
    };

    // There is no need to wait for these members if a responder has a leader, and counts this
    // member as a voter.
    let is_led =
        survey.active().any(|(_, state)| state.leader.is_some() && state.has_voter(own.id));
    if !is_led
        && *waited < GRACE
        && let Some((name, _)) = listed.iter().find(is_awaited)
    {
        return Some(Situation::Listening(Some(name.clone())));
    }

    // A sole voter could start at once. But its data may date from before the cluster grew, so it
    // gives the members that it does not know a moment to say hello.
    (local.voters.len() == 1 && *waited < LISTEN_TIME).then_some(Situation::Listening(None))
}

fn swapped(findings: &Findings<'_>, owner: &str) -> Action {
    let survey = findings.survey;
    let reason = format!(
        "this volume belongs to member {owner}. Give each member its own volume, or restart"
    );

    // The process runs on the data of the member `owner`. Giving that data up is safe only if the
    // other members form a quorum by themselves. Otherwise the data may hold acknowledged writes
    // that they lack, so offer `--recover-from` instead.
    let active = || survey.active().map(|(reply, _)| reply);
    if !survey.active().any(|(_, state)| state.has_quorum_in(active())) {
        return offer_recovery(findings, &format!("{reason} one member"));
    }

    // For `--set-aside`, name the member whose name and peer URL the process uses, and not the ID
    // in the data. If the data was cloned from a healthy member, the ID in the data would make that
    // member discard its data too.
    // A process whose data was moved, and not swapped, uses no other member's name and peer URL.
    // It is named by its own ID.
    let place = |process: &Identity| place_of(process, findings.membership).unwrap_or(process.id);
    let others: String =
        displaced(survey).map(|reply| format!(",{}", place(&reply.from))).collect();
    Action::Wait(format!("{reason} with --set-aside={}{others}", place(survey.own)))
}

fn moved_reason(Findings { survey, members, .. }: &Findings<'_>) -> String {
    let mut stored: Vec<_> = members.iter().flat_map(|member| &member.peer_urls).cloned().collect();
    stored.sort();
    stored.dedup();

    format!(
        "the data belongs to a cluster at other addresses ({}), so it was copied or moved. If it was \
         not, correct --initial-cluster. If only this member has a new address, run `etcdctl member \
         update {} --peer-urls={}`. To continue here as a new cluster, restart one member",
        stored.join(", "),
        survey.own.id,
        survey.own.peer_urls.join(","),
    )
}

/// Makes the member wait with `reason`, followed by the choices for `--recover-from`: this member,
/// and the other members of its cluster whose data was moved or swapped. If that flag already names
/// this member, the recovery begins instead.
fn offer_recovery(Findings { resident, survey, .. }: &Findings<'_>, reason: &str) -> Action {
    let own = Reply::of(survey.own, survey.local);
    let survivors = Survivors::among(displaced(survey).chain([&own]));
    resident.recover_or_wait(Ending::Recover, &format!("{reason}: {survivors}"), survivors.offer())
}

/// Returns the other members of this cluster that wait because their data comes from other
/// addresses, or belongs to another member.
fn displaced<'a>(survey: &Survey<'a>) -> impl Iterator<Item = &'a Reply> {
    survey
        .others()
        .filter(|(_, state)| survey.is_own(state) && state.fence == Some(Fence::Moved))
        .map(|(reply, _)| reply)
}
