//! Simulates clusters with many seeds; no run may violate an invariant. The seeds are divided into
//! several tests, so that several processor cores are used.
//!
//! To run more seeds: `cargo xtask sim --seeds N --from S`.

use sim::{Config, Shape, Stats, run};

/// Runs a simulation for each seed, and returns the combined results. Panics at the first failure,
/// with the command that repeats the run.
fn check(shape: Shape, seeds: impl IntoIterator<Item = u64>) -> Stats {
    let mut total = Stats::default();
    for seed in seeds {
        let outcome = run(&Config::new(seed, shape)).unwrap_or_else(|failure| panic!("{failure}"));
        total.merge(&outcome.stats);
    }
    total
}

#[test]
fn random_clusters_pass_all_checks_under_faults() {
    let total = check(Shape::Any, 0..100);
    // If the runs contained too few requests and faults, their success would prove nothing.
    for (name, least) in [
        ("alarms disarmed by their member", 5),
        ("alarms raised", 5),
        ("archive keys changed", 5),
        ("automatic compactions", 100),
        ("automatic promotions", 10),
        ("backups", 100),
        ("snapshots", 500),
        ("clusters restored", 20),
        ("clusters restored from the archive", 15),
        ("defragmentations", 30),
        ("fault: all down at once", 20),
        ("fault: clock jumped", 30),
        ("fault: crash", 500),
        ("fault: disk full or failed", 30),
        ("fault: disk stuck", 20),
        ("fault: object lost", 5),
        ("fault: process suspended", 20),
        ("fault: store away", 30),
        ("fault: store swapped", 5),
        ("gaps in the archive", 5),
        ("hashes told", 300),
        ("lease checkpoints", 100),
        ("leases expired", 300),
        ("leases granted or renewed", 1_000),
        ("locks won", 300),
        ("members added", 20),
        ("other answers", 10_000),
        ("reads denied", 100),
        ("reads of a user", 100),
        ("restore drills", 10),
        ("restored members admitted", 20),
        ("restores from the archive", 100),
        ("restores to a time despite wrong clocks", 5),
        ("retries", 300),
        ("second clusters on one archive", 5),
        ("snapshots installed", 20),
        ("starts with a database ahead of the log", 5),
        ("v2 watch events", 2_000),
        ("versions told", 50),
        ("watch events", 10_000),
        ("watch events of a user", 300),
        ("watch progress", 1_000),
        ("watch streams", 1_000),
        ("watchers compacted", 50),
        ("watchers denied", 100),
        ("watchers revoked", 20),
        ("writes denied", 200),
        ("writes without space", 100),
    ] {
        assert!(total.get(name) >= least, "too few of \"{name}\":\n{total}");
    }
}

#[test]
fn invariants_hold_while_members_are_added_and_removed() {
    let total = check(Shape::Changing, 1_000..1_060);
    assert!(total.get("members added") > 30, "{total:?}");
}

#[test]
fn invariants_hold_with_outdated_copied_moved_and_corrupt_volumes() {
    let total = check(Shape::Volumes, 0..24);
    for name in [
        "fault: drill",
        "fault: move",
        "fault: move after a rehearsal",
        "fault: hidden rollback",
        "remedy: set aside",
        "remedy: recover",
    ] {
        assert!(total.get(name) > 0, "no \"{name}\":\n{total}");
    }
}

#[test]
fn a_second_bootstrap_keeps_its_writes_when_old_members_return() {
    let total = check(Shape::Reinstalled, 0..40);
    for name in ["returns after a write", "returns before any write", "old members stop"] {
        assert!(total.get(name) >= 5, "too few of \"{name}\":\n{total}");
    }
}

#[test]
fn automatic_membership_replaces_members_that_lose_their_volumes() {
    let total = check(Shape::Auto, 0..75);
    for name in
        ["fault: volume lost", "fault: crash while empty", "members replaced", "volumes set aside"]
    {
        assert!(total.get(name) >= 10, "too few of \"{name}\":\n{total}");
    }
}

#[test]
fn invariants_hold_with_values_on_disk_and_incremental_deletes() {
    check(Shape::Tight, 9_000..9_030);
}

/// Few random clusters have this policy, so the test picks seeds that do.
#[test]
fn compactions_before_the_quota_give_up_no_more_history_than_they_must() {
    let seeds = (0..).filter(|seed| Config::new(*seed, Shape::Three).compacts_before_quota());
    let total = check(Shape::Three, seeds.take(16));
    assert!(total.get("compactions before the quota") >= 10, "{total}");
}

/// With these seeds, live data fills the quota while a compaction waits for watchers.
#[test]
fn a_compaction_is_given_up_if_it_can_no_longer_make_room() {
    check(Shape::Any, [212, 508, 3_320]);
}

/// With these seeds, a newcomer asks to join two voters and a learner that is about to be promoted.
/// As a fourth voter that has not started, it would make the next lost volume cost the quorum.
#[test]
fn a_newcomer_waits_for_the_slot_of_a_learner_that_is_catching_up() {
    check(Shape::Auto, [1_283, 1_384, 1_423]);
}

#[test]
fn two_member_clusters_keep_working_when_the_leader_is_removed() {
    check(Shape::Pair, 4_000..4_040);
}

/// Restarts members with an outdated copy of their data directory. In these runs, both followers
/// and leaders are affected.
#[test]
fn invariants_hold_when_a_member_restarts_from_an_outdated_data_directory() {
    let total = check(Shape::OldDirectory, 6_000..6_030);
    assert!(total.get("fault: old directory") > 20, "{total:?}");
}

#[test]
fn single_member_clusters_lose_no_acknowledged_writes() {
    check(Shape::Single, 2_000..2_060);
}

#[test]
fn corrupt_files_are_repaired() {
    let total = check(Shape::Damage, 7_000..7_060);
    for name in [
        "fault: bit flipped",
        "fault: syncs lie",
        "fault: write misdirected",
        "repairs",
        "damage found by the scrub",
    ] {
        assert!(total.get(name) > 2 * total.get("damage beyond repair"), "{name}:\n{total}");
    }
}

#[test]
fn invariants_hold_for_a_simulated_hour_with_default_timing() {
    check(Shape::Long, 0..1);
}

#[test]
fn only_abandoned_leases_expire_during_repeated_disk_stalls() {
    let total = check(Shape::Stalls, 0..4);
    assert!(total.get("fault: disk stuck") > 30 && total.get("leases expired") > 50, "{total}");
}

#[test]
fn only_abandoned_leases_expire_during_repeated_elections() {
    let total = check(Shape::Elections, 0..10);
    assert!(total.get("lease checkpoints") > 50 && total.get("leases expired") > 30, "{total}");
}

#[test]
fn thousands_of_renewed_leases_survive_slow_syncs_and_slow_applies() {
    // The clients' random pauses decide how many renewals a run has. Three runs can have too few.
    let total = check(Shape::Renewals, 0..4);
    for (name, least) in [
        ("fault: long entry", 3),
        ("renewals on streams", 30_000),
        ("turns in which a stream waits", 100),
    ] {
        assert!(total.get(name) >= least, "too few of \"{name}\":\n{total}");
    }
}
