use std::sync::Arc;

use types::NodeId;

use super::*;
use crate::clock::SystemClock;

const LEASE: LeaseId = LeaseId(7);
const ELECTION: Election = Election { grace_ms: 1_000, previous_term_ms: u64::MAX };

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
    leasing.promote(Term(5), &table(), ELECTION);
    assert!(matches!(leasing.renew(LEASE), Attempt::Renewed(60)));
    (leasing, raft)
}

/// Lets a lease expire immediately.
fn expire(leasing: &Leasing) {
    leasing.applied(&[Local::LeaseGranted { id: LEASE, ttl_seconds: 0 }]);
}

#[test]
fn deadlines_begin_with_the_first_entry_of_the_own_term() {
    let (leasing, raft) = elected();
    assert!(matches!(leasing.renew(LEASE), Attempt::NotLeading));
    leasing.promote(Term(4), &table(), ELECTION);
    assert!(matches!(leasing.renew(LEASE), Attempt::NotLeading), "an entry of an older term");
    leasing.promote(Term(5), &table(), ELECTION);
    assert!(matches!(leasing.renew(LEASE), Attempt::Renewed(60)));
    raft.send_replace(role(5, false));
    leasing.promote(Term(5), &table(), ELECTION);
    assert!(
        matches!(leasing.renew(LEASE), Attempt::NotLeading),
        "an entry of another \
        leader's term"
    );
}

#[test]
fn a_second_empty_entry_of_a_term_changes_no_deadline() {
    let (leasing, raft) = leading();
    expire(&leasing);
    assert!(matches!(leasing.renew(LEASE), Attempt::Expired(_)));
    leasing.promote(Term(5), &table(), ELECTION);
    assert!(matches!(leasing.renew(LEASE), Attempt::Expired(_)));
    raft.send_replace(role(6, true));
    leasing.promote(Term(6), &table(), ELECTION);
    assert!(
        matches!(leasing.renew(LEASE), Attempt::Renewed(60)),
        "the next term restarts \
        them"
    );
}

#[test]
fn deadlines_end_with_the_leadership() {
    // This member lost the leadership and won it again in a later term, and the deadlines were not
    // used in between.
    for role in [role(5, false), role(6, false), role(6, true)] {
        let (leasing, raft) = leading();
        expire(&leasing);
        leasing.check();
        raft.send_replace(role);
        assert_eq!(leasing.next_revoke(), None);
        assert!(matches!(leasing.renew(LEASE), Attempt::NotLeading));
        assert_eq!(leasing.remaining_seconds(LEASE), None);
        assert_eq!(leasing.expiries(), None);
        leasing.promote(Term(6), &table(), ELECTION);
        leasing.check();
        assert_eq!(leasing.next_revoke(), None, "queued in an older term");
    }
}

#[test]
fn a_slow_disk_extends_only_leases_whose_revoke_is_not_proposed() {
    for is_proposed in [false, true] {
        let (leasing, _raft) = leading();
        expire(&leasing);
        leasing.check();
        if is_proposed {
            assert_eq!(leasing.next_revoke(), Some((Term(5), LEASE)));
            // The proposal has timed out, but it is in the log.
            leasing.revoke_finished(LEASE);
        }
        leasing.postpone(Duration::from_secs(60));
        assert_eq!(matches!(leasing.renew(LEASE), Attempt::Expired(_)), is_proposed);
    }
}

#[test]
fn a_renewal_that_waits_for_a_checkpoint_keeps_its_lease() {
    let (leasing, _raft) = elected();
    let mut table = Table::new();
    table.restore(LEASE, 600, 60);
    leasing.promote(Term(5), &table, ELECTION);
    assert!(leasing.begin_checkpoints(&table, false).is_some());
    assert!(matches!(leasing.renew(LEASE), Attempt::Undecided));
    assert!(leasing.remaining_seconds(LEASE) > Some(61));
}

#[tokio::test]
async fn renewals_of_an_expired_lease_wait_for_its_revoke_or_for_the_loss_of_the_role() {
    let (leasing, _raft) = leading();
    expire(&leasing);
    let Attempt::Expired(mut revoked) = leasing.renew(LEASE) else { panic!("not expired") };
    leasing.check();
    assert_eq!(leasing.next_revoke(), Some((Term(5), LEASE)));
    assert!(revoked.has_changed().is_ok_and(|changed| !changed));
    leasing.applied(&[Local::LeaseRevoked(LEASE)]);
    assert!(revoked.changed().await.is_err(), "the sender was dropped");
    assert!(matches!(leasing.renew(LEASE), Attempt::Unknown));

    let (leasing, raft) = leading();
    expire(&leasing);
    let Attempt::Expired(mut revoked) = leasing.renew(LEASE) else { panic!("not expired") };
    raft.send_replace(role(6, false));
    leasing.check();
    assert!(revoked.changed().await.is_err());
}
