use std::sync::Arc;

use types::NodeId;

use super::*;
use crate::clock::SystemClock;

const LEASE: LeaseId = LeaseId(7);
const GRACE: Duration = Duration::from_secs(1);

fn role(term: u64, is_leader: bool) -> RaftView {
    RaftView { term: Term(term), leader: Some(NodeId(1)), is_leader }
}

fn table() -> Table {
    let mut table = Table::new();
    table.restore(LEASE, 60, 0);
    table
}

/// Returns a member that has just won term 5.
fn elected() -> (Leasing, watch::Sender<RaftView>) {
    let raft = watch::Sender::new(role(5, true));
    (Leasing::new(raft.subscribe(), Stopwatch::start(Arc::new(SystemClock))), raft)
}

/// Returns a member that leads term 5 and has applied the first entry of that term.
fn leading() -> (Leasing, watch::Sender<RaftView>) {
    let (leasing, raft) = elected();
    leasing.promote(Term(5), &table(), GRACE);
    assert!(matches!(renew(&leasing), Some(Renewal::Renewed(60))));
    (leasing, raft)
}

fn renew(leasing: &Leasing) -> Option<Renewal> {
    Some(leasing.renew(&[LEASE])?.results[0])
}

/// Lets a lease expire immediately.
fn expire(leasing: &Leasing) {
    leasing.applied(&[Local::LeaseGranted { id: LEASE, ttl_seconds: 0 }]);
}

#[test]
fn a_leader_renews_leases_only_after_applying_an_entry_of_its_term() {
    let (leasing, raft) = elected();
    assert!(renew(&leasing).is_none());
    leasing.promote(Term(4), &table(), GRACE);
    assert!(renew(&leasing).is_none(), "an entry of an older term");
    leasing.promote(Term(5), &table(), GRACE);
    assert!(matches!(renew(&leasing), Some(Renewal::Renewed(60))));
    raft.send_replace(role(5, false));
    leasing.promote(Term(5), &table(), GRACE);
    assert!(
        renew(&leasing).is_none(),
        "an entry of another \
        leader's term"
    );
}

#[test]
fn lease_deadlines_are_reset_only_once_per_term() {
    let (leasing, raft) = leading();
    expire(&leasing);
    assert!(matches!(renew(&leasing), Some(Renewal::Undecided)));
    leasing.promote(Term(5), &table(), GRACE);
    assert!(matches!(renew(&leasing), Some(Renewal::Undecided)));
    raft.send_replace(role(6, true));
    leasing.promote(Term(6), &table(), GRACE);
    assert!(
        matches!(renew(&leasing), Some(Renewal::Renewed(60))),
        "the next term restarts \
        them"
    );
}

#[test]
fn losing_leadership_discards_lease_deadlines_and_pending_revocations() {
    // This member lost the leadership and won it again in a later term, and the deadlines were not
    // used in between.
    for role in [role(5, false), role(6, false), role(6, true)] {
        let (leasing, raft) = leading();
        expire(&leasing);
        leasing.check();
        raft.send_replace(role);
        assert_eq!(leasing.next_revoke(), None);
        assert!(renew(&leasing).is_none());
        assert_eq!(leasing.remaining_seconds(LEASE), None);
        assert_eq!(leasing.expiries(), None);
        leasing.promote(Term(6), &table(), GRACE);
        leasing.check();
        assert_eq!(leasing.next_revoke(), None, "queued in an older term");
    }
}
