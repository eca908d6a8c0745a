//! What a running member tells its peers about itself and its cluster. A *hello* is the request
//! with which a peer introduces itself and asks for this information.

use joining::{Conflict, Ending, Hello, Identity, Presence, Reservation, Running, Verdict};
use types::{ClusterId, NodeId};

use crate::message::{Message, ToDuties};
use crate::{Host, Shared, boot};

/// Responds to a *hello*, the request with which a peer introduces itself and asks about this
/// member's cluster. If the sender has no data and this member is the leader, this member also
/// starts adding the sender to the cluster.
pub fn respond(shared: &Shared, host: &dyn Host, hello: &Hello) -> Running {
    let Hello { from, is_empty, .. } = hello;
    // Raft has no status before its first run. `applied` is then `None`, which makes `is_applied`
    // false below, and the commit index is reported as 0.
    let applied = shared.raft.status().map(|status| status.applied);
    let membership = shared.summary.membership();
    let view = shared.raft.view();
    let member = membership.members.get(&from.id);
    let reservation = Reservation::find(&membership, hello);

    // A sender without data may run from an old copy of its volume, and so send an ID that has been
    // used after the copy was made. The sender must not use that ID again if a member has started
    // with the ID (a member publishes its client URLs when it starts), or if the ID was added with
    // other peer URLs.
    let is_spent = member
        .is_some_and(|member| !member.client_urls.is_empty() || member.peer_urls != from.peer_urls);
    let verdict = if membership.removed.contains(&from.id) || (*is_empty && is_spent) {
        Some(Verdict::Removed)
    } else if !is_empty || !view.is_leader || reservation.is_some() {
        // A sender with data needs no admission, and only the leader admits. A reservation means
        // that the operator has run `member add` for the sender, which then takes that member's ID.
        None
    } else if member.is_some() {
        // The sender has been added with these peer URLs, and has not started yet.
        Some(Verdict::Admitted(membership.members.values().map(Identity::of).collect()))
    } else {
        // The `Duties` step adds the member. The sender learns the result from a later hello.
        let reason = shared.applicants.request(from, shared.clock.now());
        host.send(Message::Duties(ToDuties::Responded));
        Some(Verdict::Pending(reason))
    };

    let (commit_term, commit) =
        shared.raft.status().map(|status| (status.commit_term, status.commit)).unwrap_or_default();
    let origin = shared.state.origin();
    let leader = view.leader.and_then(|id| membership.members.get(&id)).map(Identity::of);
    Running {
        leader,
        verdict,
        is_applied: applied >= Some(commit),
        source_log: origin.as_ref().map(boot::source_log).unwrap_or_default(),
        last_write: shared.raft.status().map(|status| (status.last_term, status.last_index)),
        has_started: true,
        term_jumps: shared.state.term_jumps().encode(),
        reservation,
        ..Running::of(
            &membership,
            origin.map(|origin| ClusterId(origin.source)),
            (commit_term, commit),
        )
    }
}

/// If this member has stopped because its log contradicts its leader's, returns the conflict to
/// record for the next start. Otherwise returns `None`.
#[must_use]
pub fn divergence(shared: &Shared) -> Option<Ending> {
    let membership = shared.summary.membership();
    let others = membership.voters().filter(|voter| voter.id != shared.local);
    let rivals = others.map(|voter| (voter.name.clone(), voter.peer_urls.clone())).collect();
    let has_diverged = shared.raft.has_diverged();
    has_diverged.then_some(Ending::Conflict(Conflict::new(rivals, has_diverged)))
}

/// Returns this member's response to a peer that asks who listens at its URL. `connected` lists the
/// members to which this member's transport is connected.
#[must_use]
pub fn presence(shared: &Shared, connected: Vec<NodeId>) -> Presence {
    let policies = &shared.options.policies;
    Presence {
        id: shared.local,
        nonce: 0,
        is_automatic: policies.is_automatic,
        is_standby: policies.is_standby,
        priority: policies.leader_priority,
        committed: shared.raft.committed(),
        connected,
        is_stopping: *shared.closing().borrow(),
        wants_vote: false,
    }
}
