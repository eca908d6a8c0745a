//! Members that start with an older copy of their data directory, and so lack entries and votes
//! that they had promised to keep.

use consensus::{Input, Role};
use proto::raftpb::{Message, MessageType};
use types::NodeId;

use crate::harness::{Net, Wal};

/// Returns members 1 to 3, led by 1, and an older copy of one member's data directory. Five more
/// entries were committed after the copy; member 3 does not have them.
fn net_with_an_old_copy(of: u64, seed: u64) -> (Net, (Wal, u64)) {
    let mut net = Net::bootstrapped(&[1, 2, 3], seed);
    net.elect(1);
    net.propose(1, 1, "put old");
    net.tick(2);
    let copy = net.copy(of);
    net.cut.insert(3);
    for request in 2..7 {
        net.propose(1, request, "put new");
    }
    net.tick(1);
    assert_eq!(net.texts(1).len(), 6, "the entries are acknowledged");
    (net, copy)
}

fn assert_nothing_lost(net: &mut Net) {
    let leader = net.wait_for_leader();
    net.propose(leader, 99, "put last");
    net.tick(30);
    let new = "put new";
    net.assert_all_applied(&["put old", new, new, new, new, new, "put last"]);
}

#[test]
fn a_follower_reports_lost_entries_and_receives_them_again() {
    let (mut net, copy) = net_with_an_old_copy(2, 1);
    let (first, last) = (copy.0.entries.last().unwrap().index + 1, net.peers[&1].applied);
    net.put_back(2, copy);
    net.tick(3);
    assert_eq!(net.seen.lost_entries, [(2, first, last)]);
    assert_eq!(net.seen.regained, [2]);
    assert_eq!(net.leader(), Some(1), "no election was needed");
    net.cut.clear();
    assert_nothing_lost(&mut net);
}

/// Member 3, which has none of the lost entries, becomes a candidate first, while member 1, which
/// has all of them, may only vote.
#[test]
fn a_member_votes_only_for_candidates_with_its_lost_entries() {
    for seed in 0..20 {
        let (mut net, copy) = net_with_an_old_copy(2, seed);
        // The leader has heard from no other member for long enough to step down.
        net.cut.insert(2);
        net.tick(25);
        assert_ne!(net.peers[&1].role, Role::Leader);
        net.put_back(2, copy);
        net.cut.clear();
        for _ in 0..5 {
            net.step(3, Input::Campaign);
            net.settle();
            assert_ne!(net.leader(), Some(3), "seed {seed}");
        }
        assert_nothing_lost(&mut net);
    }
}

#[test]
fn a_member_with_lost_entries_does_not_lead() {
    for seed in 0..20 {
        let (mut net, copy) = net_with_an_old_copy(1, seed);
        net.put_back(1, copy);
        net.cut.clear();
        for _ in 0..5 {
            net.step(1, Input::Campaign);
            net.settle();
            assert_ne!(net.leader(), Some(1), "seed {seed}");
        }
        assert_nothing_lost(&mut net);
    }
}

/// The restarted member knows which entries are missing, and the only member that has them is
/// offline again. Having no leader is better than a leader without these entries.
#[test]
fn no_leader_is_elected_while_the_only_complete_log_is_unreachable() {
    for seed in 0..20 {
        let (mut net, copy) = net_with_an_old_copy(2, seed);
        // Member 1 replies to the queries, but no longer leads.
        net.cut.insert(2);
        net.tick(25);
        net.cut.remove(&2);
        net.put_back(2, copy);
        net.settle();
        assert_eq!(net.seen.lost_entries.len(), 1, "seed {seed}");
        net.cut.insert(1);
        net.cut.remove(&3);
        net.tick(100);
        assert!([2, 3].iter().all(|id| net.peers[id].role != Role::Leader), "seed {seed}");
        net.cut.clear();
        assert_nothing_lost(&mut net);
    }
}

/// Member 1 has led before member 3, and knows of only some of the entries that member 2 has lost.
#[test]
fn a_former_leaders_reply_does_not_hide_a_greater_loss() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 1);
    net.elect(1);
    net.tick(2);
    let copy = net.copy(2);
    net.propose(1, 1, "put first");
    net.tick(2);

    // Member 3 takes over, and commits an entry that member 1 never receives.
    net.cut.extend([1, 2]);
    net.tick(25);
    net.cut.clear();
    net.elect(3);
    net.cut.insert(1);
    net.propose(3, 2, "put second");
    net.tick(2);

    // Member 3 replies to the queries, but no longer leads, and then becomes unreachable.
    net.cut.insert(2);
    net.tick(25);
    net.cut.remove(&2);
    net.put_back(2, copy);
    net.settle();
    net.cut.insert(3);
    net.cut.remove(&1);
    net.tick(100);
    assert!([1, 2].iter().all(|id| net.peers[id].role != Role::Leader));

    net.cut.clear();
    net.wait_for_leader();
    net.tick(30);
    net.assert_all_applied(&["put first", "put second"]);
}

/// The harness fails when two members lead in one term.
#[test]
fn a_member_restored_from_old_data_never_votes_twice_in_a_term() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 5);
    let copy = net.copy(2);
    net.cut.insert(3);
    net.elect(1);
    let term = net.peers[&1].driver.status().term;
    net.put_back(2, copy);
    net.cut.insert(1);
    net.cut.remove(&3);
    net.step(3, Input::Campaign);
    net.settle();
    net.cut.clear();
    net.tick(30);
    assert!(net.leaders.len() > 1 || net.leader() == Some(1), "term {term}: {:?}", net.leaders);
}

/// A leader that does not reply to queries about logs still counts on acknowledgements from before
/// the restart. It has to step down.
#[test]
fn a_leader_that_ignores_log_queries_is_replaced() {
    for seed in 0..20 {
        let (mut net, copy) = net_with_an_old_copy(2, seed);
        let term = net.peers[&1].driver.status().term;
        net.ignore_log_queries.extend([1, 3]);
        net.put_back(2, copy);
        net.cut.clear();
        net.tick(60);
        assert!(!net.seen.lost_entries.is_empty(), "seed {seed}");
        assert_eq!(net.seen.regained, [2], "seed {seed}");
        assert!(net.peers[&1].driver.status().term > term);
        assert_nothing_lost(&mut net);
    }
}

/// When a majority has lost entries, the member that still has them must keep them.
#[test]
fn a_member_keeps_committed_entries_that_the_majority_has_lost() {
    let (mut net, copy) = net_with_an_old_copy(2, 3);
    let (first, last) = (copy.0.entries.last().unwrap().index + 1, net.peers[&1].applied);
    let log = net.peers[&1].durable.entries.clone();
    net.cut.insert(1);
    // Members 2 and 3 will commit a different history. They must not apply it, because the harness
    // checks that all members apply the same entries.
    net.slow_apply.extend([2, 3]);
    net.put_back(2, copy);
    net.cut.remove(&3);
    // No reachable member has a better log.
    net.tick(60);
    let leader = net.leader().unwrap();
    assert_ne!(net.peers[&leader].driver.status().leader, Some(NodeId(1)));
    net.cut.clear();
    net.tick(3);
    assert!(net.seen.contradicted.contains(&(1, first, last)), "{:?}", net.seen.contradicted);
    assert_eq!(net.peers[&1].durable.entries, log);
}

/// The group does not wait for members that never return, even if their logs were the best.
#[test]
fn a_restarted_majority_elects_a_leader_without_the_unreachable_member() {
    for seed in 0..20 {
        let mut net = Net::bootstrapped(&[1, 2, 3], seed);
        net.elect(1);
        net.propose(1, 1, "put a");
        net.tick(2);
        for id in [1, 2, 3] {
            net.crash(id, 0, false);
        }
        net.settle();
        net.cut.insert(1);
        net.tick(60);
        let leader = [2, 3].into_iter().find(|id| net.peers[id].role == Role::Leader);
        assert!(leader.is_some(), "seed {seed}");
    }
}

/// A member ignores all candidates as long as it believes that it has a leader.
#[test]
fn a_member_with_lost_entries_forgets_an_unreachable_leader() {
    let (mut net, copy) = net_with_an_old_copy(2, 1);
    net.cut.insert(2);
    net.put_back(2, copy);
    let leader = net.peers[&1].driver.status();
    // The first heartbeat names the leader, and the second shows that entries are missing.
    for commit in [0, leader.commit.0] {
        let (message_type, term) = (MessageType::Heartbeat, leader.term.0);
        let heartbeat =
            Message { message_type, from: 1, to: 2, term, commit, ..Message::default() };
        net.step(2, Input::Message(heartbeat));
    }
    assert_eq!(net.peers[&2].driver.status().leader, Some(NodeId(1)));
    net.tick(25);
    assert_eq!(net.peers[&2].driver.status().leader, None);
}

/// The restarted member would wait forever for a better log whose owner cannot lead.
#[test]
fn a_restarted_member_does_not_wait_for_a_removed_members_longer_log() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 1);
    net.elect(1);
    net.cut.insert(2);
    net.change(1, 1, proto::raftpb::ConfChangeType::RemoveNode, 3);
    net.settle();
    assert_eq!(net.peer(3).driver.conf_state().voters, [1, 2]);
    net.cut = [1].into();
    net.crash(2, 0, false);
    net.tick(40);
    assert!(net.peer(2).driver.has_complete_log());
}

#[test]
fn a_member_restored_with_outdated_membership_does_not_elect_a_stale_candidate() {
    use proto::raftpb::ConfChangeType::{AddNode, RemoveNode};
    let mut net = Net::bootstrapped(&[1, 2, 3], 1);
    net.elect(1);
    net.checkpoint(1);
    let copy = net.copy(1);
    [4, 5].into_iter().for_each(|id| net.join(id));
    for (change, id) in [(AddNode, 4), (AddNode, 5), (RemoveNode, 2), (RemoveNode, 3)] {
        net.change(1, id, change, id);
        net.tick(5);
    }
    net.cut = [2, 3, 5].into();
    net.propose(1, 9, "only on 1 and 4");
    net.settle();
    net.cut = [1, 2, 3, 4, 5].into();
    net.put_back(1, copy);
    net.tick(30);
    net.cut = [2, 3].into();
    net.step(5, Input::Campaign);
    net.settle();
    assert_eq!(net.wait_for_leader(), 4);
}

#[test]
fn a_vote_is_granted_only_after_the_startup_check_ends() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 1);
    net.elect(1);
    net.cut.insert(2);
    net.crash(2, 0, false);
    let (message_type, term) = (MessageType::Vote, 9);
    let request = Message { message_type, from: 3, to: 2, term, log_term: 8, ..Message::default() };
    net.step(2, Input::Message(Message { index: 99, ..request }));
    assert_ne!(net.peer(2).driver.status().vote, NodeId(3));
    net.tick(10);
    assert_eq!(net.peer(2).driver.status().vote, NodeId(3));
}

/// A restarted member is already a candidate when a reply to its query about logs shows a higher
/// term. It must keep campaigning: if its log is the longest, the others wait for it to lead.
#[test]
fn a_candidate_campaigns_again_after_a_late_reply_with_a_higher_term() {
    let mut net = Net::bootstrapped(&[1, 2, 3], 1);
    net.elect(1);
    net.cut.insert(1);
    net.tick(60);
    let their_term = net.peer(2).driver.status().term.0;
    net.crash(1, 0, false);
    while net.work(1) {}
    net.step(1, Input::Tick);
    let query = net.wire.iter().find(|message| message.to == 2).cloned().unwrap();
    net.tick(40);
    assert_ne!(net.peers[&1].role, Role::Follower);
    net.step(2, Input::Message(query));
    let reply = net.wire.iter().rfind(|message| message.to == 1).cloned().unwrap();
    net.step(1, Input::Message(reply));
    net.wire.clear();
    (0..40).for_each(|_| net.step(1, Input::Tick));
    while net.work(1) {}
    let asks = |it: &Message| it.message_type == MessageType::PreVote && it.term > their_term;
    assert!(net.wire.iter().any(asks), "{:?}", net.wire);
}
