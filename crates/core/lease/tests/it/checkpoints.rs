//! Tests of when checkpoints are written and cleared.

use std::collections::BTreeSet;

use lease::{Checkpoints, Deadlines};

use crate::deadlines::{id, table};

#[test]
fn only_a_lease_that_was_not_renewed_in_this_term_gets_checkpoints() {
    // The TTL, the inherited checkpoint, and the checkpoints that follow.
    let cases: [(i64, i64, &[i64]); 5] = [
        (5, 0, &[]),
        (8, 0, &[4]),
        (60, 0, &[31, 25, 19, 13, 7]),
        (60, 20, &[21, 15, 9, 3]),
        (3_600, 0, &[3_301, 3_001]),
    ];
    for (ttl, stored, expected) in cases {
        let table = table(&[(ttl, stored), (ttl, 0)]);
        let deadlines = Deadlines::new(&table, 0);
        let mut checkpoints = Checkpoints::new(&table, BTreeSet::new());
        assert!(checkpoints.renewed(id(2)));
        let times = (0..700_000).step_by(250);
        let written = times.flat_map(|now_ms| checkpoints.next_batch(now_ms, Some(&deadlines)));
        let expected: Vec<_> = expected.iter().map(|left| (id(1), *left)).collect();
        assert_eq!(written.collect::<Vec<_>>(), expected, "{ttl} {stored}");
    }
}

#[test]
fn checkpoints_of_several_renewed_leases_are_cleared_in_one_batch() {
    let table = table(&[(60, 20), (60, 20), (60, 20), (60, 0), (60, 0)]);
    let deadlines = Deadlines::new(&table, 0);
    let mut checkpoints = Checkpoints::new(&table, [3, 4].map(id).into());
    assert_eq!([1, 2, 5].map(|it| checkpoints.renewed(id(it))), [false, false, true]);
    let batch = checkpoints.next_batch(0, Some(&deadlines));
    assert_eq!(batch, [1, 2, 4].map(|it| (id(it), 0)), "a forgotten lease is cleared ahead");
    assert!(!checkpoints.renewed(id(4)));
    checkpoints.committed(0, &batch);
    assert_eq!([1, 2, 3, 4].map(|it| checkpoints.renewed(id(it))), [true, true, false, true]);
}

#[test]
fn sequential_renewals_of_many_leases_clear_checkpoints_in_few_batches() {
    let table = table(&vec![(60, 20); 3_000]);
    let deadlines = Deadlines::new(&table, 0);
    let mut checkpoints = Checkpoints::new(&table, BTreeSet::new());
    let mut sizes = Vec::new();
    for lease in (1..=3_000).rev() {
        if !checkpoints.renewed(id(lease)) {
            let batch = checkpoints.next_batch(0, Some(&deadlines));
            checkpoints.committed(0, &batch);
            sizes.push(batch.len());
        }
    }
    assert_eq!(sizes, [1, 1, 1, 1, 1, 1, 1, 1_024, 1_024, 945]);
}

#[test]
fn checkpoints_forgotten_by_the_leader_are_cleared_before_any_renewal_arrives() {
    let table = table(&[(60, 0)]);
    let mut checkpoints = Checkpoints::new(&table, [id(1)].into());
    let batch = checkpoints.next_batch(0, Some(&Deadlines::new(&table, 0)));
    checkpoints.committed(0, &batch);
    assert!(checkpoints.renewed(id(1)));
}

#[test]
fn a_renewal_also_clears_a_checkpoint_that_was_still_uncommitted() {
    let table = table(&[(60, 0)]);
    let deadlines = Deadlines::new(&table, 0);
    let mut checkpoints = Checkpoints::new(&table, BTreeSet::new());
    let batch = checkpoints.next_batch(30_000, Some(&deadlines));
    assert!(!checkpoints.renewed(id(1)));
    checkpoints.committed(0, &batch);
    assert_eq!(checkpoints.next_batch(30_000, Some(&deadlines)), [(id(1), 0)]);
}

#[test]
fn with_checkpointing_off_old_checkpoints_are_cleared_in_rate_limited_batches() {
    let mut checkpoints = Checkpoints::new(&table(&vec![(60, 30); 2_500]), BTreeSet::new());
    for (now_ms, count) in [(0, 1_024), (1, 0), (200, 1_024), (400, 452), (600, 0)] {
        let batch = checkpoints.next_batch(now_ms, None);
        assert_eq!(batch.len(), count, "{now_ms}");
        checkpoints.committed(0, &batch);
    }
}
