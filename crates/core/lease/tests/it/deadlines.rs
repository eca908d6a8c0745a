//! Tests of deadlines and revokes.

use std::collections::BTreeMap;

use lease::{Deadlines, IN_FLIGHT_MAX, RETRY_MS, Renewal, Revokes, Table};
use proptest::prelude::*;
use types::LeaseId;

const EXTEND_MS: u64 = 1_000;

pub(crate) fn id(number: usize) -> LeaseId {
    LeaseId(i64::try_from(number).expect("a small number"))
}

/// A table of leases 1, 2, ... with these TTLs and checkpoints, in seconds.
pub(crate) fn table(leases: &[(i64, i64)]) -> Table {
    let mut table = Table::new();
    for (number, (ttl, remaining)) in leases.iter().enumerate() {
        table.restore(id(number + 1), *ttl, *remaining);
    }
    table
}

fn leading(leases: &[(i64, i64)]) -> Deadlines {
    let deadlines = Deadlines::new(&table(leases), EXTEND_MS);
    deadlines.check_invariants();
    deadlines
}

/// All leases in the order of their expiry.
fn by_expiry(deadlines: &Deadlines) -> Vec<LeaseId> {
    let mut expiries = deadlines.expiries();
    expiries.sort_unstable();
    expiries.into_iter().map(|(_, id)| id).collect()
}

#[test]
fn a_new_leader_adds_a_grace_period_only_to_leases_without_checkpoints() {
    let mut deadlines = Deadlines::new(&table(&[(10, 0), (600, 4), (600, 1)]), 2_000);
    assert_eq!(deadlines.expiries(), [(12_000, id(1)), (4_000, id(2)), (2_000, id(3))]);
    assert_eq!(deadlines.due(3_999, 9), [id(3)]);
    assert_eq!(deadlines.due(4_000, 9), [id(2)]);
}

#[test]
fn a_renewal_does_not_shorten_the_grace_period_after_an_election() {
    let mut deadlines = leading(&[(10, 0)]);
    deadlines.granted(0, id(2), 10);
    for lease in [id(1), id(2)] {
        deadlines.renew(100, lease);
    }
    assert_eq!(deadlines.expiries(), [(11_000, id(1)), (10_100, id(2))]);
}

#[test]
fn only_a_live_lease_is_renewed() {
    let mut deadlines = leading(&[(600, 4)]);
    deadlines.granted(500, id(2), 10);
    for (now_ms, lease, expected) in [
        (500, 2, Renewal::Renewed(10)),
        (10_499, 2, Renewal::Renewed(10)),
        (20_498, 2, Renewal::Renewed(10)),
        (30_498, 2, Renewal::Undecided),
        (30_498, 3, Renewal::NotFound),
        (30_498, 1, Renewal::Undecided),
    ] {
        assert_eq!(deadlines.renew(now_ms, id(lease)), expected, "{now_ms} {lease}");
    }
    // A renewal grants the full TTL even after a checkpoint.
    let mut deadlines = leading(&[(600, 4)]);
    assert_eq!(deadlines.renew(3_999, id(1)), Renewal::Renewed(600));
    assert_eq!(deadlines.remaining_seconds(3_999, id(1)), Some(600));
}

#[test]
fn an_overdue_lease_has_a_negative_remaining_ttl() {
    let deadlines = leading(&[(2, 0)]);
    for (now_ms, seconds) in [(2_001, 0), (3_000, 0), (3_999, 0), (4_000, -1), (5_500, -2)] {
        assert_eq!(deadlines.remaining_seconds(now_ms, id(1)), Some(seconds), "{now_ms}");
    }
    assert_eq!(deadlines.remaining_seconds(0, id(2)), None);
}

#[test]
fn revoking_an_expired_lease_is_retried_until_it_succeeds() {
    let mut deadlines = leading(&[(2, 0), (2, 0), (3, 0)]);
    assert_eq!(deadlines.due(3_000, 1), [id(1)]);
    assert_eq!(deadlines.due(3_000, 9), [id(2)]);
    assert_eq!(deadlines.due(4_500, 9), [id(3)]);
    deadlines.revoked(id(2));
    assert_eq!(deadlines.due(3_000 + RETRY_MS - 1, 9), []);
    assert_eq!(deadlines.due(3_000 + RETRY_MS, 9), [id(1)]);
    deadlines.check_invariants();
}

#[test]
fn extreme_times_do_not_overflow() {
    let mut deadlines = leading(&[(i64::MAX, 0), (i64::MIN, i64::MIN)]);
    deadlines.granted(u64::MAX - 5, id(2), 1);
    assert!(deadlines.has_expired(u64::MAX, id(1)));
    assert_eq!(
        deadlines.remaining_seconds(0, id(2)),
        Some(i64::try_from(u64::MAX / 1_000).unwrap())
    );
}

/// The largest number of leases that expire within one second.
fn busiest_second(deadlines: &Deadlines, count: usize) -> usize {
    let mut deadlines = deadlines.clone();
    let mut times = Vec::new();
    for now_ms in 0_u64.. {
        let due = deadlines.due(now_ms, usize::MAX);
        for lease in due {
            deadlines.revoked(lease);
            times.push(now_ms);
        }
        if times.len() == count {
            break;
        }
    }
    let within =
        |from: usize| times[from..].iter().take_while(|at| **at < times[from] + 1_000).count();
    (0..times.len()).map(within).max().unwrap_or(0)
}

#[test]
fn a_new_leader_staggers_expiries_only_for_a_thousand_or_more_leases() {
    let few = leading(&vec![(60, 0); 999]);
    assert_eq!(busiest_second(&few, 999), 999);
    let same = leading(&vec![(60, 0); 3_000]);
    assert_eq!(busiest_second(&same, 3_000), 750);
    // The first 750 keep their deadlines; the last is delayed by 3,000 / 750 seconds.
    assert_eq!(same.remaining_seconds(0, id(750)), Some(61));
    assert_eq!(same.remaining_seconds(0, id(751)), Some(62));
    assert_eq!(same.remaining_seconds(0, id(3_000)), Some(65));
    let checkpointed = leading(&vec![(60, 30); 3_000]);
    assert_eq!(checkpointed.remaining_seconds(0, id(3_000)), Some(30), "not spread twice");
    let far_apart: Vec<(i64, i64)> = (0..3_000).map(|number| (60 + 2 * number, 0)).collect();
    let far_apart = leading(&far_apart);
    assert_eq!(far_apart.remaining_seconds(0, id(3_000)), Some(61 + 2 * 2_999));
}

#[test]
fn many_expired_leases_are_revoked_in_consecutive_bounded_batches() {
    let count = 20_000;
    let mut deadlines = leading(&[]);
    for number in 1..=count {
        deadlines.granted(0, id(number), 2);
    }
    let mut revokes = Revokes::new();
    let mut revoked = Vec::new();
    // One check is enough: each batch follows as soon as the one before it is applied.
    revokes.check(2_000, &mut deadlines);
    while revoked.len() < count {
        let batch: Vec<_> = std::iter::from_fn(|| revokes.next(2_000, &mut deadlines)).collect();
        assert_eq!(batch.len(), IN_FLIGHT_MAX.min(count - revoked.len()));
        for lease in batch {
            deadlines.revoked(lease);
            revokes.finished(lease);
            revoked.push(lease);
        }
    }
    revoked.dedup();
    assert_eq!(revoked.len(), count);
    assert_eq!(by_expiry(&deadlines), []);
}

#[test]
fn a_revoke_in_progress_is_not_proposed_again() {
    let mut deadlines = leading(&[(2, 0)]);
    let mut revokes = Revokes::new();
    revokes.check(3_000, &mut deadlines);
    assert_eq!(revokes.next(3_000, &mut deadlines), Some(id(1)));
    revokes.check(9_000, &mut deadlines);
    assert_eq!(revokes.next(9_000, &mut deadlines), None);
    revokes.finished(id(1));
    revokes.check(9_000 + RETRY_MS, &mut deadlines);
    assert_eq!(revokes.next(9_000 + RETRY_MS, &mut deadlines), Some(id(1)));
}

#[test]
fn a_queued_revoke_is_skipped_if_the_lease_was_granted_again() {
    let leases = [(2, 0), (2, 0), (2, 0)];
    let mut deadlines = leading(&leases);
    let mut revokes = Revokes::new();
    revokes.check(3_000, &mut deadlines);
    deadlines.revoked(id(1));
    deadlines.revoked(id(2));
    deadlines.granted(3_000, id(2), 60);
    assert_eq!(revokes.next(3_000, &mut deadlines), Some(id(3)));
    assert_eq!(revokes.next(3_000, &mut deadlines), None);
}

/// A simple model of the deadlines: a list that is searched each time.
#[derive(Default)]
struct Naive {
    /// For each lease: TTL, deadline, and when it may next be returned as expired.
    leases: BTreeMap<LeaseId, (i64, u64, u64)>,
}

impl Naive {
    fn grant(&mut self, now_ms: u64, lease: LeaseId, ttl: i64, extend_ms: u64) {
        let expires_ms = now_ms + ttl.unsigned_abs() * 1_000 + extend_ms;
        self.leases.insert(lease, (ttl, expires_ms, expires_ms));
    }

    fn renew(&mut self, now_ms: u64, lease: LeaseId) -> Renewal {
        match self.leases.get(&lease).copied() {
            None => Renewal::NotFound,
            Some((_, expires_ms, _)) if expires_ms <= now_ms => Renewal::Undecided,
            Some((ttl, expires_ms, _)) => {
                let kept_ms = expires_ms.saturating_sub(now_ms + ttl.unsigned_abs() * 1_000);
                self.grant(now_ms, lease, ttl, kept_ms);
                Renewal::Renewed(ttl)
            }
        }
    }

    fn due(&mut self, now_ms: u64, max: usize) -> Vec<LeaseId> {
        let mut due: Vec<(u64, LeaseId)> =
            self.leases.iter().map(|(lease, (_, _, look_ms))| (*look_ms, *lease)).collect();
        due.retain(|(look_ms, _)| *look_ms <= now_ms);
        due.sort_unstable();
        due.truncate(max);
        for (_, lease) in &due {
            self.leases.get_mut(lease).expect("it was listed").2 = now_ms + RETRY_MS;
        }
        due.into_iter().map(|(_, lease)| lease).collect()
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn lease_deadlines_match_a_naive_model_under_random_operations(
        steps in proptest::collection::vec((0..7_u8, 1..6_usize, 1..5_i64, 0..2_500_u64), 0..80)
    ) {
        let (mut deadlines, mut naive, mut table) = (leading(&[]), Naive::default(), Table::new());
        let mut now_ms = 0;
        for (what, number, ttl, pause_ms) in steps {
            let lease = id(number);
            match what {
                0 if table.grant(lease, ttl, 0).is_ok() => {
                    deadlines.granted(now_ms, lease, ttl);
                    naive.grant(now_ms, lease, ttl, 0);
                }
                1 => {
                    let _ = table.revoke(lease);
                    deadlines.revoked(lease);
                    naive.leases.remove(&lease);
                }
                2 => prop_assert_eq!(deadlines.renew(now_ms, lease), naive.renew(now_ms, lease)),
                3 => prop_assert_eq!(deadlines.due(now_ms, number), naive.due(now_ms, number)),
                4 if number == 1 => {
                    deadlines = Deadlines::new(&table, EXTEND_MS);
                    now_ms = 0;
                    for (lease, stored) in table.iter() {
                        naive.grant(now_ms, lease, stored.ttl_seconds, EXTEND_MS);
                    }
                }
                _ => now_ms += pause_ms,
            }
            deadlines.check_invariants();
            for lease in (1..6).map(id) {
                let left = naive.leases.get(&lease).map(|(_, expires_ms, _)| {
                    (i128::from(*expires_ms) - i128::from(now_ms)) / 1_000
                });
                let found = deadlines.remaining_seconds(now_ms, lease).map(i128::from);
                prop_assert_eq!(found, left);
            }
        }
    }
}
