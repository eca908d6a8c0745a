//! Tests that followers tell a vanished machine from a paused process.

use std::time::{Duration, Instant};

use e2e::membership::move_leader;
use e2e::{Cluster, TIMEOUT, eventually, namespace, until};
use nix::sys::signal::Signal;

use crate::faults::MEMBERS;
use crate::faults::member::{Member, Storage};
use crate::faults::network::{Direction, Partition};

/// An election that takes clearly less than this timeout was held early.
const SETTINGS: [(&str, &str); 1] = [("election-timeout", "7000")];
const EARLY: Duration = Duration::from_millis(6700);
/// Longer than the silence before a probe (3.2 s), but shorter than the timeout of a stream (5 s).
const LONGEST_PAUSE: Duration = Duration::from_millis(4500);

#[test]
fn an_unreachable_leader_is_replaced_early_but_a_paused_one_is_not() {
    namespace::isolated(|| {
        let spawn = |at| Member::spawn_with(at, Storage::MachineDisk, &SETTINGS);
        let mut members: Vec<Member> = (0..MEMBERS).map(spawn).collect();
        let at = eventually("a leader", TIMEOUT, || members.iter().position(Member::is_leader));
        let (mut leader, followers) = (members.remove(at), members);
        let has_streams = |it: &Member| it.etcd.log().matches("opened stream").count() >= 4;
        eventually("all streams", TIMEOUT, || followers.iter().all(has_streams).then_some(()));
        // A read on the leader sends heartbeats, and they arrive before a follower's read ends.
        let on_leader = leader.etcd.connect();
        let hear_heartbeats = || {
            on_leader.ok("kv/range", r#"{"key":`k`}"#);
            for follower in &followers {
                follower.etcd.connect().ok("kv/range", r#"{"key":`k`}"#);
            }
        };
        let have_logged = |text| followers.iter().all(|it| it.etcd.log().contains(text));

        // Only heartbeats on a stream count.
        eventually("the test of a paused leader's machine", TIMEOUT, || {
            hear_heartbeats();
            leader.etcd.signal(Signal::SIGSTOP);
            let tested = until(LONGEST_PAUSE, || have_logged("its machine answers").then_some(()));
            leader.etcd.signal(Signal::SIGCONT);
            tested
        });
        hear_heartbeats();
        assert!(leader.is_leader() && !have_logged("machine does not answer"));

        let (partition, began) = (Partition::begin(at, Direction::Both), Instant::now());
        eventually("a new leader", TIMEOUT, || followers.iter().position(Member::is_leader));
        println!("a new leader after {:.0?}", began.elapsed());
        assert!(began.elapsed() < EARLY && have_logged("machine does not answer"));
        partition.heal();
    });
}

#[test]
fn short_outages_cause_no_election_with_a_long_timeout() {
    namespace::isolated(|| {
        let spawn = |at| Member::spawn_with(at, Storage::MachineDisk, &SETTINGS);
        let members: Vec<Member> = (0..MEMBERS).map(spawn).collect();
        let at = eventually("a leader", TIMEOUT, || members.iter().position(Member::is_leader));
        let is_suspected = || members.iter().any(|it| it.etcd.log().contains("does not answer"));
        for _ in 0..3 {
            for member in &members {
                member.etcd.connect().ok("kv/put", r#"{"key":`k`}"#);
            }
            let partition = Partition::begin(at, Direction::Both);
            assert_eq!(until(Duration::from_secs(1), || is_suspected().then_some(())), None);
            partition.heal();
        }
        assert!(members[at].is_leader());
    });
}

#[test]
fn stopping_a_leader_gracefully_logs_no_lost_leader_warning() {
    let mut cluster = Cluster::with_options("silent-handover", &[e2e::Program::Ours; 3], &SETTINGS);
    let members = cluster.connect_all();
    // Each member leads in turn, so that the streams have opened before the last handover.
    (0..3).for_each(|leader| move_leader(&members, leader));
    cluster.member_mut(2).terminate();
    let is_reported = || cluster.members().iter().any(|it| it.log().contains("the last leader"));
    assert_eq!(until(LONGEST_PAUSE, || is_reported().then_some(())), None);
}

#[test]
fn with_detect_lost_host_off_a_normal_election_replaces_the_leader() {
    namespace::isolated(|| {
        let settings = [("detect-lost-host", "false")];
        let spawn = |at| Member::spawn_with(at, Storage::MachineDisk, &settings);
        let mut members: Vec<Member> = (0..MEMBERS).map(spawn).collect();
        let at = eventually("a leader", TIMEOUT, || members.iter().position(Member::is_leader));
        let (_leader, followers) = (members.remove(at), members);
        for follower in &followers {
            follower.etcd.connect().ok("kv/range", r#"{"key":`k`}"#);
        }
        let partition = Partition::begin(at, Direction::Both);
        eventually("a new leader", TIMEOUT, || followers.iter().position(Member::is_leader));
        assert!(!followers.iter().any(|it| it.etcd.log().contains("machine does not answer")));
        partition.heal();
    });
}
