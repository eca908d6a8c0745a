//! Renews leases on the leader.
//!
//! Never:      waits for the log, for apply, or for the lock on the replicated state.
//! Invariants: a renewal extends its lease before it waits for anything. A lease is reported as not
//!             found only after a quorum has confirmed this leader.
//! Source:     docs/decisions/0010-lease-expiry.md.

use consensus::Input;
use lease::Renewal;
use tokio::sync::oneshot;
use types::{LeaseId, Term};

use crate::host::Host;
use crate::message::{Message, ToRaft};
use crate::shared::Shared;
use crate::shared::leasing::Attempt;
use crate::shared::raft_state::logged_leases::LeaseChange;

/// Tries to renew leases, and returns a result for each. Returns `None` if this member does not
/// lead, or has not applied the first entry of its term. Also returns `None` if a quorum had to
/// confirm this leader and has not done so. The deadlines on this member may have been extended all
/// the same.
pub async fn renew(shared: &Shared, host: &dyn Host, ids: &[LeaseId]) -> Option<Vec<Renewal>> {
    let attempt = try_renew(shared, ids)?;
    if attempt.needs_batch {
        host.send(Message::Raft(ToRaft::ClearCheckpoints));
    }

    // A quorum must confirm that this member still leads in two cases. First, raft has missed its
    // ticks, for example because the process was suspended, so the other members may have elected a
    // new leader. Second, a result is "not found": that response makes the client give up its
    // lease, but a new leader may have granted the lease without this member knowing.
    let detector = &shared.raft.stall_detector;
    let stalls = detector.unconfirmed_stalls(shared.clock.now(), shared.options.timing.tick);
    let needs_quorum = stalls.is_some() || attempt.results.contains(&Renewal::NotFound);
    if needs_quorum && !is_confirmed(shared, host, attempt.term).await {
        return None;
    }
    stalls.into_iter().for_each(|stalls| detector.confirm(stalls));

    let renewed = attempt.results.iter().filter(|result| matches!(result, Renewal::Renewed(_)));
    shared.stats.leases_renewed.add(renewed.count() as u64);
    Some(attempt.results)
}

fn try_renew(shared: &Shared, ids: &[LeaseId]) -> Option<Attempt> {
    // Look up which of these leases have a grant or a revocation that is in the log but not applied
    // yet (*pending*). The lookup must precede the renewal. In the other order, an entry could be
    // applied in between: the renewal would not see the entry's effect, and the lookup would not
    // find the entry.
    let applied = shared.state.applied();
    let is_pending = |change| shared.raft.leases.is_pending(change, applied);
    let pending_changes =
        |id: &LeaseId| [LeaseChange::Grant(*id), LeaseChange::Revoke(*id)].map(is_pending);
    let pending: Vec<_> = ids.iter().map(pending_changes).collect();

    // A faster follower may already have applied a grant or a revocation, and responded to its
    // client, while this leader has not applied it. "Not found" would contradict a pending grant,
    // and a successful renewal would contradict a pending revocation. Both become `Undecided`.
    let mut attempt = shared.leasing.renew(ids)?;
    for (result, [grant_pending, revoke_pending]) in attempt.results.iter_mut().zip(pending) {
        let may_be_outdated =
            if *result == Renewal::NotFound { grant_pending } else { revoke_pending };
        if may_be_outdated {
            *result = Renewal::Undecided;
        }
    }
    Some(attempt)
}

/// Asks a quorum whether this member still leads `term`.
async fn is_confirmed(shared: &Shared, host: &dyn Host, term: Term) -> bool {
    let (sender, confirmed) = oneshot::channel();
    // If too many reads are waiting or the member has stopped, `role_check` returns no ID and has
    // sent an error to `confirmed`. Raft then gets an empty list.
    host.send(Input::ReadIndex(shared.waiters.role_check(sender).into_iter().collect()).into());
    confirmed.await == Ok(Ok(())) && shared.raft.view().led_term() == Some(term)
}
