//! Tests elections, leadership transfers, and requests that a follower forwards to the leader. Both
//! our members and Go's members lead.

use e2e::{Program, Spec};
use nix::sys::signal::Signal;

use super::{AGREEMENT_PATIENCE, Mixed};

const GO: usize = 2;

/// Maximum number of times that the test kills the leader until a Go member wins the election. Its
/// chance is one half each time.
const CRASHES_MAX: usize = 12;

fn two_of_ours_and_go(label: &str) -> Mixed {
    let programs = [Program::Ours, Program::Ours, Program::GoEtcd351];
    let adjust = |number, spec| if number == GO { with_corruption_checks(spec) } else { spec };
    Mixed::start(label, &programs, adjust)
}

/// Lets a Go member compare the hash of its data with those of the other members: at each start,
/// and regularly while it leads.
fn with_corruption_checks(spec: Spec) -> Spec {
    spec.set("experimental-initial-corrupt-check", "true")
        .set("experimental-corrupt-check-time", "1s")
}

#[test]
fn both_kinds_lead_and_forward() {
    let mut mixed = two_of_ours_and_go("mixed-lead");
    for (round, leader) in [0, GO, 1, GO].into_iter().enumerate() {
        mixed.lead(leader);
        mixed.exercise(&format!("round{round}"));
        assert_eq!(mixed.leader(), leader, "the leader has not changed");
    }
    let member = mixed.cluster.member(GO);
    member.wait_log("finished peer corruption check", AGREEMENT_PATIENCE);
    mixed.stop_and_hand_over(GO);
    mixed.exercise("go-left");
    mixed.restart(GO);
    mixed.exercise("go-returned");
    assert_eq!(mixed.run(GO, &["alarm", "list"]), "", "no member was found corrupt");
}

#[test]
fn both_kinds_win_elections_after_crashes() {
    let mut mixed = two_of_ours_and_go("mixed-crash");
    mixed.lead(GO);
    mixed.kill(GO);
    assert!(mixed.is_ours(mixed.leader()), "only ours are left");
    mixed.exercise("ours-elected");
    mixed.restart(GO);
    let mut crashes = 0;
    while mixed.leader() != GO {
        crashes += 1;
        assert!(crashes <= CRASHES_MAX, "Go's member never won an election");
        let leader = mixed.leader();
        mixed.put(GO, "crash", &crashes.to_string());
        mixed.kill(leader);
        let successor = mixed.leader();
        mixed.assert_value_everywhere("crash", &crashes.to_string());
        mixed.put(successor, "crash", "survived");
        mixed.restart(leader);
        mixed.assert_value_everywhere("crash", "survived");
    }
    mixed.exercise("go-elected");
}

#[test]
fn a_suspended_leader_returns_no_stale_read() {
    let mut mixed = two_of_ours_and_go("mixed-stop");
    for leader in [GO, 0] {
        mixed.lead(leader);
        mixed.put(leader, "seen", "before");
        mixed.cluster.member_mut(leader).signal(Signal::SIGSTOP);
        mixed.down.insert(leader);
        let successor = mixed.leader();
        let value = format!("after m{leader}");
        mixed.put(successor, "seen", &value);
        mixed.cluster.member_mut(leader).signal(Signal::SIGCONT);
        mixed.down.remove(&leader);
        assert_eq!(mixed.run(leader, &["get", "seen", "--print-value-only"]), value);
        mixed.exercise(&format!("continued{leader}"));
    }
}
