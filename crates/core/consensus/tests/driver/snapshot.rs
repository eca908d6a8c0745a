//! Snapshots for members that need entries the log no longer has.

use consensus::{Input, ProgressState};
use proto::raftpb::{ConfChangeType, Message, MessageType};
use types::NodeId;

use crate::harness::Net;

fn net_with_a_slow_member() -> Net {
    let mut net = Net::bootstrapped(&[1, 2, 3], 9);
    net.elect(1);
    net.cut.insert(3);
    for request in 0..10 {
        net.propose(1, request, "put x");
    }
    net.settle();
    net.checkpoint(1);
    net.checkpoint(2);
    net.cut.clear();
    net
}

#[test]
fn a_slow_follower_installs_a_snapshot_and_continues() {
    let mut net = net_with_a_slow_member();
    net.tick(5);
    assert_eq!(net.texts(3).len(), 10);
    assert!(net.peer(3).durable.snapshot.index > 10, "the data came with the snapshot");
    net.propose(3, 99, "put y");
    net.tick(1);
    assert_eq!(net.texts(3).last().unwrap(), "put y");
    let progress = &net.peer(1).driver.status().progress[2].1;
    assert_eq!(progress.state, ProgressState::Replicate);
}

/// Processes everything except the response to `WantSnapshot`.
fn run_until_snapshot_is_wanted(net: &mut Net) {
    for _ in 0..20 {
        net.step(1, Input::Tick);
        while let Some(message) = net.wire.pop_front() {
            net.deliver(message, false);
            for id in [1, 2, 3] {
                while net.write_one(id) {}
                while !net.slow_apply.contains(&id) && net.apply_one(id) {}
            }
        }
        if net.peer(1).wanted_by.is_some() {
            return;
        }
    }
    panic!("the leader never asked for a snapshot");
}

#[test]
fn a_snapshot_is_requested_only_once() {
    let mut net = net_with_a_slow_member();
    run_until_snapshot_is_wanted(&mut net);
    assert_eq!(net.peer(1).wanted_by, Some(NodeId(3)));
    // The harness fails when the request is repeated before it is completed.
    for _ in 0..5 {
        net.step(1, Input::Tick);
        while let Some(message) = net.wire.pop_front() {
            net.deliver(message, false);
            while net.write_one(3) {}
        }
    }
    net.peer(1).wanted_by = None;
    net.step(1, Input::SnapshotUnavailable);
    run_until_snapshot_is_wanted(&mut net);
    net.settle();
    net.tick(2);
    assert_eq!(net.texts(3).len(), 10);
}

#[test]
fn a_snapshot_whose_configuration_lacks_the_recipient_is_not_sent() {
    let mut net = net_with_a_slow_member();
    run_until_snapshot_is_wanted(&mut net);
    let mut stale = net.peer(1).durable.snapshot.clone();
    stale.conf_state.voters = vec![1, 2];
    net.peer(1).wanted_by = None;
    let snapshot = proto::raftpb::Snapshot { metadata: stale, ..Default::default() };
    net.step(1, Input::SnapshotReady(snapshot));
    assert!(!net.wire.iter().any(|m| m.message_type == MessageType::Snap));
    net.tick(3);
    assert_eq!(net.texts(3).len(), 10);
}

#[test]
fn a_leader_that_steps_down_drops_the_snapshot_it_was_about_to_send() {
    let mut net = net_with_a_slow_member();
    run_until_snapshot_is_wanted(&mut net);
    let leader = net.peer(1);
    leader.wanted_by = None;
    let metadata = leader.durable.snapshot.clone();
    let term = leader.durable.hard_state.term + 1;
    // Both inputs come before one drain.
    let snapshot = proto::raftpb::Snapshot { metadata, ..Default::default() };
    leader.driver.step(Input::SnapshotReady(snapshot));
    let message_type = MessageType::Heartbeat;
    let heartbeat = Message { message_type, to: 1, from: 2, term, ..Default::default() };
    net.step(1, Input::Message(heartbeat));
    net.tick(60);
    assert_eq!(net.texts(3).len(), 10, "the next leader sends a snapshot");
}

#[test]
fn a_lost_snapshot_is_created_again() {
    let mut net = net_with_a_slow_member();
    run_until_snapshot_is_wanted(&mut net);
    net.respond_to_snapshot(1);
    let snap = net.wire.iter().position(|m| m.message_type == MessageType::Snap).unwrap();
    let message = net.wire.remove(snap).unwrap();
    net.deliver(message, true);
    net.tick(5);
    assert_eq!(net.texts(3).len(), 10);
}

#[test]
fn no_entry_is_applied_while_a_snapshot_is_being_installed() {
    let mut net = net_with_a_slow_member();
    run_until_snapshot_is_wanted(&mut net);
    net.respond_to_snapshot(1);
    net.slow_disks.insert(3);
    net.settle();
    let peer = net.peer(3);
    assert!(peer.to_install.is_some());
    let position = peer.writes.iter().position(|write| write.snapshot.is_some()).unwrap();
    assert_eq!(
        position + 1,
        peer.writes.len(),
        "no log write before the snapshot record is \
        durable"
    );
    // The snapshot record becomes durable while the installation continues.
    write_all(&mut net, 3);
    net.propose(1, 50, "put late");
    for _ in 0..30 {
        net.step(1, Input::Tick);
        net.step(3, Input::Tick);
        net.settle();
    }
    assert!(net.peer(3).to_apply.is_empty());
    assert!(
        net.peer(3).writes.iter().any(|write| !write.entries.is_empty()),
        "the log keeps \
        growing"
    );
    install(&mut net, 3);
    net.slow_disks.clear();
    net.settle();
    assert_eq!(net.texts(3).last().unwrap(), "put late");
}

/// Finishes the writes of a member with a slow disk.
fn write_all(net: &mut Net, id: u64) {
    while let Some(write) = net.peer(id).writes.pop_front() {
        net.peer(id).driver.step(Input::Persisted(write.number));
        net.wire.extend(write.then);
        net.drain(id);
    }
}

/// Installs the snapshot that a member has received.
fn install(net: &mut Net, id: u64) {
    let metadata = net.peer(id).to_install.take().unwrap().metadata;
    let peer = net.peer(id);
    peer.applied = metadata.index;
    peer.conf_state = metadata.conf_state.clone();
    peer.durable.snapshot = metadata.clone();
    peer.written = peer.durable.clone();
    net.step(id, Input::SnapshotInstalled(metadata));
}

/// A leader whose log has moved on sends a newer snapshot while the first one is being installed.
#[test]
fn a_second_snapshot_waits_for_the_first_installation() {
    let mut net = net_with_a_slow_member();
    run_until_snapshot_is_wanted(&mut net);
    net.respond_to_snapshot(1);
    let first = net.wire.iter().find(|m| m.message_type == MessageType::Snap).unwrap().clone();
    net.slow_disks.insert(3);
    net.settle();
    write_all(&mut net, 3);
    let mut next = first;
    next.snapshot.as_mut().unwrap().metadata.index += 5;
    net.deliver(next, false);
    assert!(net.peer(3).writes.iter().all(|write| write.snapshot.is_none()));
    install(&mut net, 3);
    net.slow_disks.clear();
    net.propose(1, 50, "put late");
    net.tick(5);
    assert_eq!(net.texts(3).last().unwrap(), "put late");
}

#[test]
fn a_snapshot_recorded_before_a_crash_is_installed_at_restart() {
    let mut net = net_with_a_slow_member();
    run_until_snapshot_is_wanted(&mut net);
    net.respond_to_snapshot(1);
    net.slow_disks.insert(3);
    net.settle();
    let queued = net.peer(3).writes.len();
    net.crash(3, queued + 1, false);
    assert!(net.peer(3).applied > 10);
    net.slow_disks.clear();
    net.tick(3);
    assert_eq!(net.texts(3).len(), 10);
}

#[test]
fn a_learner_joins_by_snapshot() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 9);
    net.elect(1);
    for request in 0..10 {
        net.propose(1, request, "put x");
    }
    net.settle();
    net.checkpoint(1);
    net.join(4);
    net.change(1, 50, ConfChangeType::AddLearnerNode, 4);
    net.tick(5);
    assert_eq!(net.texts(4).len(), 10);
    assert_eq!(net.peer(4).driver.conf_state().learners, [4]);
}

#[test]
fn a_conf_change_older_than_a_received_snapshot_is_ignored() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 9);
    net.elect(1);
    net.slow_apply.insert(3);
    net.change(1, 50, ConfChangeType::AddLearnerNode, 4);
    net.settle();
    net.tick(1);
    assert!(!net.peer(3).to_apply.is_empty(), "the change was passed to apply");
    net.cut.insert(3);
    net.change(1, 51, ConfChangeType::RemoveNode, 4);
    net.propose(1, 52, "put x");
    net.settle();
    net.checkpoint(1);
    net.cut.clear();
    run_until_snapshot_is_wanted(&mut net);
    net.respond_to_snapshot(1);
    net.slow_disks.insert(3);
    net.settle();
    assert!(net.peer(3).to_install.is_some());
    net.slow_apply.clear();
    while net.apply_one(3) {}
    assert_eq!(net.peer(3).driver.conf_state().learners, [0; 0]);
    net.slow_disks.clear();
    net.tick(3);
    assert_eq!(net.texts(3), ["put x"]);
    assert_eq!(net.peer(3).driver.conf_state().learners, [0; 0]);
}
