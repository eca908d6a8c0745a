//! A cluster of one member: its own disk is the quorum.

use bytes::Bytes;
use consensus::{Driver, Effect, Input, RejectReason, Role};
use proto::raftpb::MessageType;
use types::{LogIndex, RequestId};

use crate::harness::{Net, options};

#[test]
fn a_sole_voter_commits_only_durable_entries() {
    let mut net = Net::bootstrapped(&[1], 1);
    net.elect(1);
    net.slow_disks.insert(1);
    net.propose(1, 10, "put a");
    net.settle();
    let commit_before = net.peer(1).driver.status().commit;
    assert_eq!(net.peer(1).writes.len(), 1);
    assert!(net.peer(1).writes[0].must_sync);
    assert_eq!(net.texts(1), [""; 0]);

    assert!(net.write_one(1));
    assert_eq!(net.peer(1).driver.status().commit, commit_before.next());
    net.slow_disks.clear();
    net.settle();
    assert_eq!(net.texts(1), ["put a"]);
}

#[test]
fn a_sole_voter_leads_without_waiting_for_an_election_timeout() {
    let mut net = Net::bootstrapped(&[1], 1);
    assert_eq!(net.peer(1).role, Role::Leader);
    net.propose(1, 10, "put a");
    net.settle();
    net.crash(1, 0, false);
    net.settle();
    assert_eq!(net.peer(1).role, Role::Leader);
    assert_eq!(net.texts(1), ["put a"]);
}

#[test]
fn a_member_with_other_voters_does_not_campaign_at_startup() {
    let mut net = Net::bootstrapped(&[1, 2], 1);
    net.join(3);
    net.settle();
    assert!(net.peers.values().all(|peer| peer.role == Role::Follower));
    // Member 1 was once the only voter. Its log also contains the addition of a second voter.
    let mut net = Net::bootstrapped(&[1], 1);
    net.join(2);
    net.change(1, 10, proto::raftpb::ConfChangeType::AddNode, 2);
    net.settle();
    net.crash(1, 0, false);
    net.settle();
    assert_eq!(net.peer(1).role, Role::Follower);
}

#[test]
fn a_sole_voter_does_not_campaign_until_its_log_is_durable() {
    let mut net = Net::bootstrapped(&[1], 1);
    net.elect(1);
    net.slow_disks.insert(1);
    net.propose(1, 10, "put a");
    // Any message of a later term makes the member a follower, while its log is still being
    // written.
    let term = net.peer(1).driver.status().term.0 + 5;
    let vote = proto::raftpb::Message {
        message_type: MessageType::Vote,
        to: 1,
        from: 9,
        term,
        context: Bytes::from_static(b"CampaignTransfer"),
        ..Default::default()
    };
    net.step(1, Input::Message(vote));
    assert_eq!(net.peer(1).role, Role::Follower);
    for _ in 0..50 {
        net.step(1, Input::Tick);
        net.step(1, Input::Campaign);
        assert_eq!(net.peer(1).role, Role::Follower);
    }
    net.slow_disks.clear();
    net.settle();
    net.wait_for_leader();
    net.settle();
    assert_eq!(net.texts(1), ["put a"]);
}

#[test]
fn proposals_submitted_together_are_persisted_in_one_write() {
    let mut net = Net::bootstrapped(&[1], 1);
    net.elect(1);
    let driver = &mut net.peer(1).driver;
    for request in 0..50 {
        let data = Bytes::from(format!("put {request}"));
        driver.step(Input::Propose(vec![(RequestId(request), data)]));
    }
    let writes: Vec<usize> = driver
        .drain()
        .iter()
        .filter_map(|effect| match effect {
            Effect::Persist { entries, .. } => Some(entries.len()),
            _ => None,
        })
        .collect();
    assert_eq!(writes, [50]);
}

#[test]
fn a_sole_voter_serves_reads_immediately_at_its_commit_index() {
    let mut net = Net::bootstrapped(&[1], 1);
    net.elect(1);
    net.read(1, 7);
    let commit = net.peer(1).driver.status().commit.0;
    assert_eq!(net.seen.reads[&RequestId(7)], commit);
}

#[test]
fn proposals_and_conf_changes_are_rejected_without_a_leader() {
    let mut net = Net::bootstrapped(&[1, 2], 1);
    net.propose(1, 10, "put a");
    net.change(1, 11, proto::raftpb::ConfChangeType::AddNode, 3);
    net.change(1, 12, proto::raftpb::ConfChangeType::AddNode, 0);
    let mut rejected = net.seen.rejected.clone();
    rejected.sort_by_key(|&(request, _)| request);
    assert_eq!(
        rejected,
        [
            (RequestId(10), RejectReason::NoLeader),
            (RequestId(11), RejectReason::NoLeader),
            (RequestId(12), RejectReason::Invalid),
        ]
    );
}

#[test]
fn a_member_with_an_empty_log_never_campaigns() {
    let mut driver = Driver::new(options(4, 1), Default::default()).unwrap();
    for _ in 0..100 {
        driver.step(Input::Tick);
        driver.step(Input::Campaign);
        assert_eq!(driver.drain(), []);
    }
}

#[test]
fn entries_handed_out_to_apply_never_exceed_the_lag_limit() {
    let mut net = Net::bootstrapped(&[1], 1);
    net.elect(1);
    let base = net.peer(1).applied;
    let count = types::limits::APPLIED_LAG_MAX + 10;
    let driver = &mut net.peer(1).driver;
    driver.step(Input::Propose(
        (0..count).map(|request| (RequestId(request), Bytes::from_static(b"x"))).collect(),
    ));
    let number = number_of_write(&driver.drain());
    driver.step(Input::Persisted(number));
    assert_eq!(applied_count(&driver.drain()), types::limits::APPLIED_LAG_MAX);
    driver.step(Input::Applied(LogIndex(base + 4)));
    assert_eq!(applied_count(&driver.drain()), 4);
    driver.step(Input::Applied(LogIndex(base + 100)));
    assert_eq!(applied_count(&driver.drain()), 6);
}

fn number_of_write(effects: &[Effect]) -> u64 {
    let numbers = effects.iter().filter_map(|effect| match effect {
        Effect::Persist { number, .. } => Some(*number),
        _ => None,
    });
    numbers.last().unwrap()
}

fn applied_count(effects: &[Effect]) -> u64 {
    let counts = effects.iter().map(|effect| match effect {
        Effect::Apply(entries) => entries.len() as u64,
        _ => 0,
    });
    counts.sum()
}

#[test]
fn log_compaction_frees_entries_only_up_to_the_applied_index() {
    let mut net = Net::bootstrapped(&[1], 1);
    net.elect(1);
    for request in 0..10 {
        net.propose(1, request, "put x");
    }
    net.settle();
    let before = net.peer(1).driver.log_bytes();
    net.propose(1, 99, "put y");
    net.step(1, Input::Compact(LogIndex(1_000_000)));
    let peer = net.peer(1);
    assert!(peer.driver.log_bytes() < before);
    assert_eq!(peer.driver.status().first_index.0, peer.applied + 1);
    net.settle();
    assert_eq!(net.texts(1).last().unwrap(), "put y");
}
