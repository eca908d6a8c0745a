//! Reproductions of bugs that were found in etcd-io/raft, raft-rs and etcd.
//!
//! Source:     internals/raft-library.md 5, which names the upstream fix for each test.

use consensus::{Input, ProgressState, ProgressStatus, Role};
use proto::raftpb::{ConfChangeType, Entry, Message, MessageType};
use types::limits::RAFT_INFLIGHT_MAX;
use types::{NodeId, RequestId};

use crate::harness::Net;

#[test]
fn a_late_rejection_below_the_match_index_does_not_stall_replication() {
    for compacts in [false, true] {
        let mut net = led_by_1(&[1, 2, 3]);
        net.cut.insert(3);
        put(&mut net, 1, "put a");
        net.cut.clear();
        net.step(1, Input::Tick);
        let rejection = intercept(&mut net, |message| message.reject).remove(0);
        net.tick(2);
        assert_eq!(progress(&mut net, 3).matched.0, rejection.index);
        if compacts {
            net.checkpoint(1);
        }
        net.step(1, Input::Unreachable(NodeId(3)));
        net.deliver(rejection, false);
        put(&mut net, 1, "put b");
        net.tick(2);
        net.assert_all_applied(&["put a", "put b"]);
        assert_eq!(progress(&mut net, 3).state, ProgressState::Replicate);
    }
}

#[test]
fn an_idle_follower_that_was_unreachable_gets_the_next_entry_at_once() {
    let mut net = led_by_1(&[1, 2, 3]);
    net.step(1, Input::Unreachable(NodeId(3)));
    assert_eq!(progress(&mut net, 3).state, ProgressState::Probe);
    net.tick(3);
    put(&mut net, 1, "put a");
    net.assert_all_applied(&["put a"]);
    assert_eq!(progress(&mut net, 3).state, ProgressState::Replicate);
}

#[test]
fn a_follower_recovers_from_losing_a_full_window_of_appends() {
    for compacts in [false, true] {
        let mut net = led_by_1(&[1, 2, 3]);
        net.skips_trace = true;
        net.cut.insert(3);
        let puts = ["put a"; RAFT_INFLIGHT_MAX + 2];
        for data in puts {
            put(&mut net, 1, data);
        }
        let last_index = net.peer(1).driver.status().last_index;
        assert!(progress(&mut net, 3).next < last_index, "the window is full");
        if compacts {
            net.checkpoint(1);
        }
        net.cut.clear();
        net.tick(3);
        net.assert_all_applied(&puts);
    }
}

#[test]
fn appends_that_arrive_after_a_compaction_change_nothing() {
    let mut net = led_by_1(&[1, 2, 3]);
    net.propose(1, 1, "put a");
    let late = intercept(&mut net, |message| message.to == 3);
    put(&mut net, 1, "put b");
    net.tick(2);
    net.checkpoint(3);
    let before = net.peer(3).driver.status();
    net.wire.extend(late);
    net.settle();
    assert_eq!(net.peer(3).driver.status(), before);
    net.assert_all_applied(&["put a", "put b"]);
}

#[test]
fn a_snapshot_older_than_the_pending_one_lets_replication_continue() {
    let is_snapshot = |message: &Message| message.message_type == MessageType::Snap;
    let mut net = led_by_1(&[1, 2, 3]);
    net.cut.insert(3);
    put(&mut net, 1, "put a");
    net.checkpoint(1);
    net.cut.clear();
    net.step(1, Input::Tick);
    let older = intercept(&mut net, is_snapshot).remove(0);
    put(&mut net, 1, "put b");
    net.step(1, Input::SnapshotSent { to: NodeId(3), ok: false });
    net.step(1, Input::Tick);
    let pending = intercept(&mut net, is_snapshot).remove(0);
    net.step(3, Input::Message(older));
    net.settle();
    assert_eq!(net.texts(3), ["put a"]);
    net.deliver(pending, true);
    net.tick(2);
    net.assert_all_applied(&["put a", "put b"]);
}

#[test]
fn an_entry_overwritten_twice_is_applied_only_after_the_last_disk_write() {
    let mut net = led_by_1(&[1, 2, 3, 4, 5]);
    let status = net.peer(5).driver.status();
    let (term, index) = (status.term.0, status.last_index.0);
    // Three successive leaders write to the same index. The third restores the first one's entry.
    for (leader, entry_term, commit) in
        [(1, term, index), (2, term + 1, index), (3, term, index + 1)]
    {
        let append = Message {
            message_type: MessageType::App,
            from: leader,
            to: 5,
            term: term + leader - 1,
            log_term: term,
            index,
            commit,
            entries: vec![Entry { term: entry_term, index: index + 1, ..Entry::default() }],
            ..Message::default()
        };
        net.step(5, Input::Message(append));
    }
    for is_last in [false, false, true] {
        assert!(net.write_one(5));
        assert_eq!(net.apply_one(5), is_last);
        assert_eq!(net.wire.iter().any(|message| message.to == 3), is_last);
    }
}

#[test]
fn unapplied_conf_changes_prevent_a_campaign() {
    let mut net = grown_to_five_without_3();
    net.slow_apply.insert(3);
    net.tick(2);
    assert!(!net.peer(3).to_apply.is_empty());
    assert_minority_elects_nobody(&mut net);
}

#[test]
fn a_torn_write_of_two_changes_does_not_split_the_cluster() {
    let mut net = grown_to_five_without_3();
    net.slow_disks.insert(3);
    net.tick(2);
    net.crash(3, 1, true);
    net.slow_disks.clear();
    assert_eq!(net.peer(3).driver.status().last_index, net.peer(1).driver.status().last_index);
    assert_minority_elects_nobody(&mut net);
}

#[test]
fn a_sole_voter_that_lost_its_commit_index_serves_no_stale_read() {
    let mut net = led_by_1(&[1]);
    let commit = net.peer(1).durable.hard_state.commit;
    put(&mut net, 1, "put a");
    let acknowledged = net.peer(1).applied;
    let (mut wal, _) = net.copy(1);
    wal.hard_state.commit = commit;
    net.put_back(1, (wal, commit));
    while net.apply_one(1) {}
    assert_eq!(net.leader(), Some(1));
    net.read(1, 1);
    net.settle();
    assert!(net.seen.reads[&RequestId(1)] >= acknowledged);
}

#[test]
fn a_late_read_response_confirms_no_later_read() {
    let interruptions: [fn(&mut Net); 3] =
        [|_| {}, |net| net.step(1, Input::TransferLeader(NodeId(2))), |net| net.crash(3, 0, false)];
    for interrupt in interruptions {
        let mut net = led_by_1(&[1, 2, 3]);
        net.read(3, 1);
        let late = intercept(&mut net, |it| it.message_type == MessageType::ReadIndexResp);
        net.cut.insert(3);
        interrupt(&mut net);
        net.settle();
        put(&mut net, 2, "put a");
        net.cut.clear();
        net.read(3, 2);
        net.deliver(late[0].clone(), false);
        assert!(!net.seen.reads.contains_key(&RequestId(2)));
        net.tick(10);
        assert!(net.seen.reads.contains_key(&RequestId(2)));
    }
}

#[test]
fn learners_and_duplicate_responses_do_not_count_towards_a_read_quorum() {
    let mut net = led_by_1(&[1, 2, 3, 4, 5]);
    net.join(6);
    net.change(1, 1, ConfChangeType::AddLearnerNode, 6);
    net.tick(3);
    net.cut.extend([3, 4, 5]);
    for id in [1, 2, 6] {
        net.read(id, id);
    }
    let responses = intercept(&mut net, |it| it.message_type == MessageType::HeartbeatResp);
    net.wire.extend(responses.iter().chain(&responses).cloned());
    net.tick(2);
    assert!(net.seen.reads.is_empty());
    net.cut.remove(&3);
    net.tick(6);
    assert_eq!(net.seen.reads.len(), 3);
}

#[test]
fn a_pending_read_survives_the_removal_of_the_only_follower() {
    let mut net = led_by_1(&[1, 2]);
    net.slow_apply.insert(1);
    net.change(1, 1, ConfChangeType::RemoveNode, 2);
    net.settle();
    net.cut.insert(2);
    net.read(1, 1);
    net.settle();
    assert!(net.seen.reads.is_empty());
    net.slow_apply.clear();
    net.settle();
    assert_eq!(net.seen.reads.len(), 1, "a sole member's next tick may be seconds away");
}

#[test]
fn misaddressed_messages_are_ignored() {
    let mut net = led_by_1(&[1, 2, 3]);
    let before = net.peer(3).driver.status();
    for (from, to) in [(1, 2), (3, 3)] {
        let message_type = MessageType::Heartbeat;
        let term = before.term.0 + 1;
        net.step(3, Input::Message(Message { message_type, from, to, term, ..Message::default() }));
        assert_eq!(net.peer(3).driver.status(), before);
    }
}

fn led_by_1(ids: &[u64]) -> Net {
    let mut net = Net::bootstrapped(ids, 5);
    net.elect(1);
    net
}

/// Returns five voters led by 1. Member 3 has missed both additions, and still counts three voters.
fn grown_to_five_without_3() -> Net {
    let mut net = led_by_1(&[1, 2, 3]);
    net.cut.insert(3);
    for id in [4, 5] {
        net.join(id);
        net.change(1, id, ConfChangeType::AddNode, id);
        net.tick(2);
    }
    assert_eq!(net.peer(1).conf_state.voters, [1, 2, 3, 4, 5]);
    net.cut.clear();
    net
}

/// Separates members 2 and 3 from the rest for several election timeouts.
fn assert_minority_elects_nobody(net: &mut Net) {
    net.cut = [1, 4, 5].into();
    for _ in 0..60 {
        net.tick(1);
        assert_ne!(net.peer(3).role, Role::Leader, "elected by two of five voters");
    }
}

fn put(net: &mut Net, id: u64, data: &str) {
    net.propose(id, 0, data);
    net.settle();
}

fn progress(net: &mut Net, follower: u64) -> ProgressStatus {
    let all = net.peer(1).driver.status().progress;
    all.into_iter().find(|(id, _)| id.0 == follower).unwrap().1
}

/// Like [`Net::settle`], but returns the matching messages undelivered. There must be some.
#[track_caller]
fn intercept(net: &mut Net, matches: impl Fn(&Message) -> bool) -> Vec<Message> {
    let ids: Vec<u64> = net.peers.keys().copied().collect();
    let mut held = Vec::new();
    loop {
        while ids.iter().any(|&id| net.work(id)) {}
        match net.wire.pop_front() {
            Some(message) if matches(&message) => held.push(message),
            Some(message) => net.deliver(message, false),
            None => break,
        }
    }
    assert!(!held.is_empty(), "no message was intercepted");
    held
}
