//! Configuration changes, which the log holds in etcd's encoding.

use bytes::Bytes;
use consensus::{Input, RejectReason, Role};
use proto::raftpb::{
    ConfChange, ConfChangeType, ConfChangeType::*, Entry, EntryType, Message, MessageType,
};
use types::{LogIndex, RequestId};

use crate::harness::{Net, change};

fn configuration(net: &mut Net, id: u64) -> (Vec<u64>, Vec<u64>) {
    let conf_state = net.peer(id).driver.conf_state();
    assert_eq!(conf_state, net.peer(id).conf_state);
    (conf_state.voters, conf_state.learners)
}

fn last_change(net: &Net) -> ConfChange {
    let changes = net.truth.values().rev();
    let mut changes = changes.filter_map(|(_, data)| ConfChange::decode(data.clone()).ok());
    changes.find(|change| change.node_id != 0).unwrap()
}

#[test]
fn a_member_is_added_as_learner_promoted_updated_and_removed() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    net.propose(1, 1, "put a");
    net.join(4);
    let steps: [(ConfChangeType, &[u64], &[u64]); 4] = [
        (AddLearnerNode, &[1, 2, 3], &[4]),
        (AddNode, &[1, 2, 3, 4], &[]),
        (UpdateNode, &[1, 2, 3, 4], &[]),
        (RemoveNode, &[1, 2, 3], &[]),
    ];
    for (number, (change_type, voters, learners)) in steps.into_iter().enumerate() {
        net.change(1, 10 + number as u64, change_type, 4);
        net.settle();
        net.tick(3);
        assert_eq!(configuration(&mut net, 1), (voters.to_vec(), learners.to_vec()));
        let request = 10 + number as u64;
        assert_eq!(
            last_change(&net),
            change(request, change_type, 4),
            "the log holds etcd's \
            encoding"
        );
    }
    assert_eq!(net.texts(4), ["put a"]);
    assert_eq!(net.seen.rejected, []);
}

#[test]
fn conf_changes_forwarded_by_etch_or_go_followers_are_applied() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    net.change(2, 10, AddLearnerNode, 4);
    net.settle();
    assert_eq!(configuration(&mut net, 3), (vec![1, 2, 3], vec![4]));

    // The same change as a Go member encodes it: id 11, AddLearnerNode (3), node 5.
    let data = Bytes::from_static(b"\x08\x0b\x10\x03\x18\x05\x22\x02{}");
    let entry = Entry { entry_type: EntryType::ConfChange, data: data.clone(), ..Entry::default() };
    net.step(1, Input::Message(proposal(3, vec![entry])));
    net.settle();
    assert_eq!(configuration(&mut net, 2), (vec![1, 2, 3], vec![4, 5]));
    assert!(net.truth.values().any(|(_, found)| *found == data));
}

fn proposal(from: u64, entries: Vec<Entry>) -> Message {
    Message { message_type: MessageType::Prop, to: 1, from, entries, ..Message::default() }
}

#[test]
fn invalid_conf_change_proposals_are_dropped() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    let last = net.peer(1).driver.status().last_index;
    let entry = |entry_type, data| Entry { entry_type, data, ..Entry::default() };
    let garbage = Bytes::from_static(b"\xff\xff\xff");
    let unknown_type = Bytes::from_static(b"\x10\x07\x18\x05");
    for bad in [
        vec![entry(EntryType::ConfChange, garbage.clone())],
        vec![entry(EntryType::ConfChange, unknown_type)],
        vec![entry(EntryType::ConfChangeV2, Bytes::new())],
        vec![entry(EntryType::Normal, garbage.clone()), entry(EntryType::ConfChange, garbage)],
        vec![],
    ] {
        net.step(1, Input::Message(proposal(2, bad)));
    }
    assert_eq!(net.peer(1).driver.status().last_index, last);
}

#[test]
fn a_refused_conf_change_has_no_effect_and_blocks_no_later_change() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    net.change(1, 10, AddNode, 2);
    net.change(1, 11, RemoveNode, 9);
    net.change(1, 12, AddLearnerNode, 4);
    net.settle();
    net.tick(1);
    assert_eq!(configuration(&mut net, 1), (vec![1, 2, 3], vec![4]));
    assert_eq!(net.seen.rejected, []);
}

#[test]
fn concurrent_conf_changes_are_queued_and_all_applied() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    net.slow_disks.extend([2, 3]);
    for node in [4, 5, 6] {
        net.change(1, node, AddLearnerNode, node);
    }
    net.settle();
    assert_eq!(configuration(&mut net, 1), (vec![1, 2, 3], vec![]));
    net.slow_disks.clear();
    net.settle();
    net.tick(2);
    assert_eq!(configuration(&mut net, 1), (vec![1, 2, 3], vec![4, 5, 6]));
}

#[test]
fn a_forwarded_conf_change_waits_until_the_leader_applied_the_previous_one() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    // The follower applies the first change and responds to its client before the leader applies
    // it.
    net.slow_apply.insert(1);
    for node in [4, 5, 6] {
        net.change(2, node, AddLearnerNode, node);
        net.settle();
    }
    assert_eq!(configuration(&mut net, 2), (vec![1, 2, 3], vec![4]));
    net.slow_apply.clear();
    net.settle();
    net.tick(2);
    assert_eq!(configuration(&mut net, 2), (vec![1, 2, 3], vec![4, 5, 6]));
}

#[test]
fn a_removed_leader_steps_down_and_refuses_proposals() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    net.change(1, 10, RemoveNode, 1);
    net.settle();
    assert_eq!(net.peer(1).role, Role::Follower);
    net.propose(1, 11, "put a");
    assert_eq!(net.seen.rejected, [(RequestId(11), RejectReason::Removed)]);
    net.tick(60);
    let leader = net.wait_for_leader();
    assert_ne!(leader, 1);
    net.propose(leader, 12, "put b");
    net.settle();
    assert_eq!(configuration(&mut net, leader), (vec![2, 3], vec![]));
    assert_eq!(net.texts(leader), ["put b"]);
    assert_eq!(net.peer(1).role, Role::Follower, "a removed member never becomes a candidate");
}

#[test]
fn a_proposal_in_flight_still_commits_after_the_leader_is_removed() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    net.change(1, 10, RemoveNode, 1);
    net.propose(1, 11, "put a");
    net.slow_disks.insert(1);
    net.settle();
    net.slow_disks.clear();
    net.settle();
    net.tick(60);
    net.wait_for_leader();
    net.tick(2);
    assert_eq!(net.texts(2), ["put a"]);
}

#[test]
fn the_last_voter_cannot_be_removed() {
    let mut net = Net::bootstrapped(&[1], 7);
    net.elect(1);
    let driver = &mut net.peer(1).driver;
    driver.step(Input::ProposeConfChange(RequestId(1), change(1, RemoveNode, 1)));
    net.drain(1);
    while net.write_one(1) {}
    // The membership rules of this test allow the removal; raft does not.
    let entry = net.peer(1).to_apply.pop_front().unwrap();
    let index = LogIndex(entry.index);
    let change = Some(ConfChange::decode(entry.data).unwrap());
    net.step(1, Input::ConfChangeApplied { index, change });
    net.step(1, Input::Applied(index));
    assert_eq!(net.peer(1).driver.conf_state().voters, [1]);
    assert_eq!(net.peer(1).role, Role::Leader);
}

#[test]
fn sole_term_is_set_only_for_a_leading_sole_voter() {
    let mut net = Net::bootstrapped(&[1], 7);
    net.elect(1);
    let term = net.peer(1).driver.status().term;
    assert_eq!(net.peer(1).driver.sole_term(), Some(term));
    assert!(!net.peer(1).driver.has_peers());
    net.join(2);
    let steps = [
        (AddLearnerNode, Some(term), true),
        (AddNode, None, true),
        (RemoveNode, Some(term), false),
    ];
    for (number, (change_type, sole_term, has_peers)) in steps.into_iter().enumerate() {
        net.change(1, 10 + number as u64, change_type, 2);
        net.settle();
        net.tick(3);
        assert_eq!(net.peer(1).driver.sole_term(), sole_term, "{change_type:?}");
        assert_eq!(net.peer(1).driver.has_peers(), has_peers, "{change_type:?}");
        assert_eq!(net.peer(2).driver.sole_term(), None);
    }
}

/// Removes the leader of a group, and keeps the others from learning that the removal is committed.
fn remove_leader_secretly(net: &mut Net) -> LogIndex {
    net.elect(1);
    net.slow_apply.insert(1);
    net.change(1, 10, RemoveNode, 1);
    let removal = net.peer(1).driver.status().last_index;
    while net.peer(1).driver.status().commit < removal {
        for id in [1, 2] {
            net.write_one(id);
        }
        if let Some(message) = net.wire.pop_front() {
            net.deliver(message, false);
        }
    }
    net.wire.clear();
    net.cut.insert(2);
    removal
}

#[test]
fn a_removed_leader_keeps_announcing_its_removal_to_an_unreachable_follower() {
    let mut net = Net::bootstrapped(&[1, 2], 7);
    let removal = remove_leader_secretly(&mut net);
    net.slow_apply.clear();
    net.tick(30);
    assert_eq!(net.peer(1).role, Role::Follower);
    assert!(net.peer(2).driver.status().commit < removal);
    net.cut.clear();
    net.tick(3);
    assert_eq!(net.leader(), Some(2));
    assert_eq!(configuration(&mut net, 2), (vec![2], vec![]));
}

#[test]
fn a_candidate_learns_of_a_committed_removal_from_a_vote_rejection() {
    let mut net = Net::bootstrapped(&[1, 2], 7);
    let removal = remove_leader_secretly(&mut net);
    // Member 2 does not have this entry, so member 1 refuses its vote to member 2.
    net.propose(1, 11, "put a");
    net.slow_apply.clear();
    net.settle();
    net.crash(1, 0, false);
    net.settle();
    assert!(net.peer(1).driver.status().last_index > net.peer(2).driver.status().last_index);
    assert!(net.peer(2).driver.status().commit < removal);
    net.cut.clear();
    net.tick(60);
    assert_eq!(net.leader(), Some(2));
    assert_eq!(configuration(&mut net, 2), (vec![2], vec![]));
}

#[test]
fn a_silent_removed_leader_is_replaced() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    net.change(1, 10, RemoveNode, 1);
    net.slow_apply.insert(1);
    net.settle();
    net.peers.remove(&1);
    net.tick(4);
    assert_eq!(net.leader(), Some(2));
}

#[test]
fn a_removed_leader_is_replaced_even_before_applying_its_removal() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    net.slow_apply.insert(1);
    net.change(1, 10, RemoveNode, 1);
    net.settle();
    // Members 2 and 3 have applied the removal of member 1, and then receive one more message from
    // it.
    net.propose(1, 11, "put a");
    net.settle();
    net.peers.remove(&1);
    net.tick(4);
    assert_eq!(net.leader(), Some(2));
}

#[test]
fn a_sole_voter_leads_at_once_after_a_restart() {
    let mut net = Net::bootstrapped(&[1, 2], 7);
    net.elect(1);
    net.change(1, 10, RemoveNode, 2);
    net.settle();
    net.change(1, 11, UpdateNode, 1);
    net.settle();
    net.crash(1, 0, false);
    net.settle();
    assert_eq!(net.leader(), Some(1));
}

#[test]
fn a_removed_leader_is_replaced_at_once() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    net.change(1, 10, RemoveNode, 1);
    net.settle();
    let leader = net.leader().expect("one of the others leads");
    assert_ne!(leader, 1);
    net.propose(leader, 12, "put b");
    net.settle();
    assert_eq!(net.texts(leader), ["put b"]);
}

#[test]
fn another_member_is_elected_quickly_if_the_chosen_successor_lacks_entries() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    net.slow_apply.extend([1, 2, 3]);
    net.change(1, 10, RemoveNode, 1);
    net.settle();
    // Only member 3 receives one more entry, and the removed leader does not get the
    // acknowledgement.
    net.propose(1, 11, "put a");
    while let Some(message) = net.wire.pop_front() {
        let lose = message.to != 3;
        net.deliver(message, lose);
        while net.write_one(3) {}
    }
    let last = |net: &mut Net, id| net.peer(id).driver.status().last_index;
    assert!(last(&mut net, 2) < last(&mut net, 3));
    net.slow_apply.clear();
    while net.apply_one(1) {}
    assert_eq!(
        net.wire.front().map(|message| message.to),
        Some(2),
        "the member that was asked \
        to take over"
    );
    net.settle();
    net.tick(4);
    assert_eq!(net.leader(), Some(3));
}

#[test]
fn the_last_voter_leads_even_if_the_removed_leader_refuses_its_vote() {
    let mut net = Net::bootstrapped(&[1, 2], 7);
    let removal = remove_leader_secretly(&mut net);
    // The removed member 1 has one more entry than member 2, so it refuses its vote. The response
    // also reveals the removal.
    net.propose(1, 11, "put a");
    net.slow_apply.clear();
    net.settle();
    assert!(net.peer(2).driver.status().commit < removal);
    net.cut.clear();
    net.tick(4);
    assert_eq!(net.leader(), Some(2));
    assert_eq!(configuration(&mut net, 2), (vec![2], vec![]));
}

#[test]
fn the_last_member_remembers_a_removal_after_a_power_loss() {
    for (stays, leaves) in [(1, 2), (2, 1)] {
        let mut net = Net::bootstrapped(&[1, 2], 7);
        net.elect(1);
        net.change(1, 1, RemoveNode, leaves);
        // The crash comes before any later write that would sync the commit index.
        while net.peer(stays).driver.conf_state().voters.len() == 2 {
            if let Some(message) = net.wire.pop_front() {
                net.deliver(message, false);
            } else {
                assert!([1, 2].into_iter().any(|id| net.apply_one(id) || net.write_one(id)));
            }
        }
        net.cut.insert(leaves);
        net.peer(stays).consistent_index = 0;
        net.crash(stays, 0, false);
        assert_eq!(net.wait_for_leader(), stays);
    }
}

#[test]
fn a_learner_forgets_a_silent_leader_as_soon_as_a_voter_would() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 7);
    net.elect(1);
    net.join(4);
    net.change(1, 1, AddLearnerNode, 4);
    net.tick(30);
    let before = net.peer(4).driver.status();
    assert!(before.leader.is_some());
    for (silent_ticks, expected) in [(8, before.leader), (20, None), (200, None)] {
        net.cut.insert(4);
        net.tick(silent_ticks);
        assert_eq!(net.peer(4).driver.status().leader, expected);
        net.cut.clear();
        net.tick(2);
        let after = net.peer(4).driver.status();
        assert_eq!((after.term, after.leader), (before.term, before.leader));
    }
}
