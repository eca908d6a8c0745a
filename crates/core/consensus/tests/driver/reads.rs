//! Linearizable reads.

use consensus::Input;
use proto::raftpb::{ConfChangeType, Entry, Message, MessageType};
use types::{NodeId, RequestId};

use crate::costs::led_by_1;
use crate::harness::Net;

#[test]
fn every_member_serves_reads() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 5);
    net.elect(1);
    net.propose(1, 1, "put a");
    net.settle();
    for id in [1, 2, 3] {
        net.read(id, 100 + id);
    }
    net.settle();
    let commit = net.peer(1).driver.status().commit.0;
    assert_eq!(net.seen.reads.values().copied().collect::<Vec<_>>(), [commit; 3]);
}

#[test]
fn reads_submitted_together_share_one_read_index_message() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 5);
    net.elect(1);
    for request in 0..100 {
        net.read_floor.insert(RequestId(request), 0);
        net.peer(2).driver.step(Input::ReadIndex(vec![RequestId(request)]));
    }
    net.drain(2);
    let rounds = net.wire.iter().filter(|m| m.message_type == MessageType::ReadIndex).count();
    assert_eq!(rounds, 1);
    net.settle();
    assert_eq!(net.seen.reads.len(), 100);
}

#[test]
fn a_new_leader_serves_reads_only_after_its_first_commit() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 5);
    net.slow_disks.extend([2, 3]);
    net.step(1, Input::Campaign);
    net.settle();
    net.write_one(2);
    net.settle();
    assert_eq!(net.leader(), Some(1));
    net.read(1, 1);
    net.settle();
    assert!(net.seen.reads.is_empty(), "nothing of its term is committed yet");
    net.slow_disks.clear();
    net.settle();
    assert_eq!(net.seen.reads.len(), 1, "completed without a tick");
}

#[test]
fn follower_reads_wait_for_the_first_commit_of_a_new_leader() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 5);
    net.slow_disks.extend([2, 3]);
    net.step(1, Input::Campaign);
    net.settle();
    net.slow_disks = [1, 3].into();
    net.settle();
    let status = net.peer(1).driver.status();
    assert!(status.progress[1].1.matched == status.last_index && status.commit < status.last_index);
    net.read(2, 1);
    net.settle();
    assert!(net.seen.reads.is_empty(), "the leader's commit index may be too low");
    net.slow_disks.clear();
    net.settle();
    assert_eq!(net.seen.reads.len(), 1);
}

#[test]
fn a_lost_read_index_request_is_sent_again() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 5);
    net.elect(1);
    net.cut.insert(2);
    net.read(2, 1);
    net.settle();
    net.cut.clear();
    net.tick(4);
    assert!(net.seen.reads.is_empty());
    net.tick(2);
    assert_eq!(net.seen.reads.len(), 1);
}

#[test]
fn reads_without_a_leader_wait_for_one() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 5);
    net.read(3, 1);
    net.settle();
    assert!(net.seen.reads.is_empty());
    net.elect(1);
    net.tick(1);
    assert_eq!(net.seen.reads.len(), 1);
}

#[test]
fn cancelled_reads_never_complete() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 5);
    net.read(3, 1);
    net.step(3, Input::CancelReads);
    net.elect(1);
    net.tick(10);
    assert!(net.seen.reads.is_empty());
}

#[test]
fn a_go_follower_gets_a_read_index() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 5);
    net.elect(1);
    net.cut.insert(3);
    net.step(2, Input::Tick);
    let context = bytes::Bytes::from_static(b"\0\0\0\0\0\0\x30\x39");
    let request = Message {
        message_type: MessageType::ReadIndex,
        to: 1,
        from: 3,
        entries: vec![Entry { data: context.clone(), ..Entry::default() }],
        ..Message::default()
    };
    net.step(1, Input::Message(request));
    let mut response = None;
    while let Some(message) = net.wire.pop_front() {
        if message.message_type == MessageType::ReadIndexResp {
            response = Some(message.clone());
        }
        net.deliver(message, false);
        net.write_one(2);
    }
    let response = response.expect("a response");
    assert_eq!((response.to, response.entries[0].data.clone()), (3, context));
    assert_eq!(response.index, net.peer(1).driver.status().commit.0);
}

/// Reproduces etcd issue 20418.
#[test]
fn a_duplicated_read_request_and_delayed_responses_cause_no_stale_read() {
    let mut net = Net::bootstrapped(&[1, 2, 3, 4, 5], 5);
    net.elect(1);
    net.read(2, 1);
    let request = net.wire[0].clone();
    let mut delayed = Vec::new();
    while let Some(message) = net.wire.pop_front() {
        if message.from > 3 {
            delayed.push(message);
        } else {
            net.deliver(message, false);
        }
    }
    assert_eq!((net.seen.reads.len(), delayed.len()), (1, 2));

    // The leader is paused, so it gets no ticks.
    let paused = net.peers.remove(&1).unwrap();
    let next = net.wait_for_leader();
    net.propose(next, 2, "put new");
    net.settle();
    net.peers.insert(1, paused);

    net.read(1, 3);
    for message in [request].into_iter().chain(delayed) {
        net.deliver(message, false);
    }
    assert_eq!(net.seen.reads.len(), 1);
    net.tick(6);
    assert_eq!(net.seen.reads[&RequestId(3)], net.peers[&next].applied);
}

#[test]
fn a_follower_in_a_later_term_drops_the_response_of_the_old_leader() {
    let mut net = led_by_1(&[1, 2, 3]);
    net.step(1, Input::TransferLeader(NodeId(3)));
    net.read(2, 1_000);
    let request = net.wire.pop_back().unwrap();
    net.deliver(request, false);
    let response = net.wire.pop_back().unwrap();
    assert_eq!(response.message_type, MessageType::ReadIndexResp);
    while net.peer(2).driver.status().term.0 == response.term {
        let message = net.wire.pop_front().unwrap();
        net.deliver(message, false);
        net.work(3);
    }
    net.deliver(response, false);
    assert_eq!(net.read_floor.len(), 1);
}

#[test]
fn a_follower_read_waits_if_follower_and_leader_are_not_a_quorum() {
    let mut with_learner = led_by_1(&[1, 3, 4]);
    with_learner.join(2);
    with_learner.change(1, 1_000, ConfChangeType::AddLearnerNode, 2);
    with_learner.tick(3);
    for mut net in [led_by_1(&[1, 2, 3, 4, 5]), with_learner] {
        net.cut.extend([3, 4, 5]);
        net.read(2, 1);
        net.settle();
        assert_eq!(net.read_floor.len(), 1);
        net.cut.clear();
        net.tick(1);
        assert!(net.read_floor.is_empty());
    }
}

#[test]
fn only_a_heartbeat_response_with_matching_round_and_term_confirms_a_read() {
    for (terms_ago, round, confirms) in [(0, 2, true), (0, 1, false), (0, 3, false), (1, 2, false)]
    {
        let mut net = led_by_1(&[1, 2, 3]);
        net.read(1, 1);
        net.settle();
        net.read(1, 2);
        let response = Message {
            message_type: MessageType::HeartbeatResp,
            from: 2,
            to: 1,
            term: net.peer(1).driver.status().term.0 - terms_ago,
            context: u64::to_be_bytes(round).to_vec().into(),
            ..Message::default()
        };
        net.deliver(response, false);
        assert_eq!(net.read_floor.is_empty(), confirms, "{terms_ago} {round}");
    }
}
