//! Proposals from followers that arrive during a leadership transfer.

use consensus::Input;
use proto::raftpb::{ConfChangeType, MessageType};
use types::NodeId;

use crate::harness::Net;

/// A group in which member 1 has asked member 2 to take over; no further message has been
/// delivered.
fn handing_over() -> Net {
    let mut net = Net::bootstrapped(&[1, 2, 3], 11);
    net.elect(1);
    net.step(1, Input::TransferLeader(NodeId(2)));
    net
}

#[test]
fn proposals_during_a_transfer_go_to_the_next_leader() {
    let mut net = handing_over();
    let asked = net.wire.pop_front().unwrap();
    assert_eq!(asked.message_type, MessageType::TimeoutNow);
    net.propose(3, 1, "put a");
    // Member 2, the next leader, proposes too.
    net.propose(2, 2, "put b");
    net.change(3, 3, ConfChangeType::AddLearnerNode, 4);
    net.settle();
    assert_eq!(net.leader(), Some(1));
    net.deliver(asked, false);
    net.settle();
    assert_eq!(net.leader(), Some(2));
    net.assert_all_applied(&["put a", "put b"]);
    assert_eq!(net.peer(3).conf_state.learners, [4]);
    assert_eq!(net.seen.rejected, []);
}

#[test]
fn a_proposal_forwarded_during_an_election_reaches_the_new_leader() {
    let mut net = handing_over();
    net.propose(3, 1, "put a");
    // The old leader receives the vote request first and the forwarded proposal after it.
    let late = net.wire.iter().position(|message| message.message_type == MessageType::Prop);
    let late = net.wire.remove(late.unwrap()).unwrap();
    while net.peer(1).driver.status().leader == Some(NodeId(1)) {
        for id in [1, 2, 3] {
            while net.write_one(id) {}
        }
        let message = net.wire.pop_front().unwrap();
        net.deliver(message, false);
    }
    assert_eq!(net.peer(1).driver.status().leader, None);
    net.deliver(late, false);
    net.settle();
    assert_eq!(net.leader(), Some(2));
    net.assert_all_applied(&["put a"]);
}

#[test]
fn proposals_go_to_the_old_leader_when_a_transfer_fails() {
    let mut net = handing_over();
    net.cut.insert(2);
    net.propose(3, 1, "put a");
    net.settle();
    assert_eq!(net.texts(3), Vec::<String>::new());
    // raft gives up the transfer after an election timeout.
    net.tick(10);
    net.propose(3, 2, "put b");
    net.settle();
    assert_eq!(net.leader(), Some(1));
    assert_eq!(net.texts(3), ["put a", "put b"]);
}

#[test]
fn a_forwarded_proposal_is_dropped_if_no_leader_appears_in_time() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 11);
    net.elect(1);
    net.propose(3, 1, "put a");
    let late = net.wire.pop_front().unwrap();
    // The old leader loses its connections, and receives the proposal after it has stepped down.
    net.cut.extend([1, 2, 3]);
    net.tick(25);
    assert_eq!(net.peer(1).driver.status().leader, None);
    net.step(1, Input::Message(late));
    net.tick(32);
    net.cut.clear();
    net.wait_for_leader();
    net.tick(3);
    net.assert_all_applied(&[]);
}

/// Members running Go etcd do not reply to queries about logs, so the new member first waits for
/// them until its timeout.
#[test]
fn a_transfer_to_a_restarted_member_completes_after_its_startup_check() {
    for ticks_before in [0, 1, 5] {
        let mut net = Net::bootstrapped(&[1, 2, 3], 11);
        net.elect(1);
        net.ignore_log_queries.extend([1, 3]);
        let own = net.copy(2);
        net.put_back(2, own);
        net.tick(ticks_before);
        // Under load, the member applies entries between the request and the end of its wait.
        net.slow_apply.insert(2);
        net.propose(1, 7, "late");
        net.step(1, Input::TransferLeader(NodeId(2)));
        net.settle();
        net.slow_apply.clear();
        net.settle();
        assert_eq!(net.leader(), Some(1));
        net.tick(10);
        assert_eq!(net.leader(), Some(2), "took over {ticks_before} ticks after its start");
    }
}

#[test]
fn a_leader_keeps_its_leadership_when_all_disks_are_slow() {
    let mut net = crate::costs::led_by_1(&[1, 2, 3]);
    net.slow_disks.extend([1, 2, 3]);
    net.propose(1, 1, "put a");
    net.tick(50);
    net.slow_disks.clear();
    net.settle();
    assert_eq!(net.seen.lost_leader, 0);
    net.assert_all_applied(&["put a"]);
}
