//! How many messages and log writes a request costs, and how long a message may be held back.

use std::time::Duration;

use consensus::{Delays, Effect, Input};
use proto::raftpb::{ConfChangeType, Message, MessageType};
use types::NodeId;

use crate::harness::{Event, Net};

const TICK: Duration = Duration::from_millis(100);

/// A cluster that member 1 leads, with a clock.
struct Timed {
    net: Net,
    now: Duration,
    requests: u64,
}

impl Timed {
    fn new(ids: &[u64]) -> Self {
        Self::averaging(ids, 4)
    }

    fn averaging(ids: &[u64], pauses: u32) -> Self {
        let mut net = Net::founded(ids, 5);
        let delays = Delays { tick: TICK, averaged_pauses: pauses.try_into().unwrap() };
        net.peers.values_mut().for_each(|peer| peer.driver.allow_delays(delays));
        net.elect(1);
        net.tick(1);
        let mut timed = Self { net, now: Duration::ZERO, requests: 0 };
        timed.get(1);
        timed
    }

    /// A cluster whose leader has appended an entry every 3 ms for a while.
    fn busy() -> Self {
        Self::every(3)
    }

    /// A cluster with an entry every 20 ms, of which member 3 has just got the last one as committed.
    fn steady() -> Self {
        let mut timed = Self::every(20);
        timed.wait(1);
        timed.wait(50);
        timed.update(2);
        timed.wait(1);
        assert!(timed.is_current(3) && !timed.is_written(3));
        timed
    }

    fn every(ms: u64) -> Self {
        let mut timed = Self::new(&[1, 2, 3]);
        for _ in 0..20 {
            timed.wait(ms);
            timed.update(1);
        }
        timed
    }

    /// Returns the numbers of messages and of log writes that an action causes.
    fn cost(&mut self, action: impl FnOnce(&mut Net)) -> (usize, usize) {
        self.net.events = Some(Vec::new());
        action(&mut self.net);
        self.net.settle();
        let events = self.net.events.take().unwrap();
        events.iter().fold((0, 0), |(messages, writes), (_, event)| match event {
            Event::Sent(sent) => (messages + sent.len(), writes),
            Event::Wrote(_) => (messages, writes + 1),
            _ => (messages, writes),
        })
    }

    fn wait(&mut self, ms: u64) -> (usize, usize) {
        self.now += Duration::from_millis(ms);
        let (now, ids) = (self.now, Vec::from_iter(self.net.peers.keys().copied()));
        self.cost(|net| ids.into_iter().for_each(|id| net.step(id, Input::Time(now))))
    }

    fn update(&mut self, id: u64) -> (usize, usize) {
        self.requests += 1;
        let request = self.requests;
        self.cost(|net| net.propose(id, request, "put"))
    }

    fn get(&mut self, id: u64) -> (usize, usize) {
        self.requests += 1;
        let request = self.requests;
        self.cost(|net| net.read(id, request))
    }

    /// Returns the follower that has the last entry, and the one that waits for it.
    fn turns(&mut self) -> (u64, u64) {
        let [two, three] = [2, 3].map(|id| self.net.peer(id).driver.status().last_index);
        assert_ne!(two, three);
        if two > three { (2, 3) } else { (3, 2) }
    }

    /// Go's raft leaves the commit index out of an acknowledgement. Returns the index.
    fn acknowledge_as_go(&mut self, from: u64) -> u64 {
        let status = self.net.peer(from).driver.status();
        let (message_type, term, index) =
            (MessageType::AppResp, status.term.0, status.last_index.0);
        let of_go = Message { message_type, from, to: 1, term, index, ..Message::default() };
        self.net.deliver(of_go, false);
        index
    }

    fn is_current(&mut self, id: u64) -> bool {
        self.net.peer(id).applied == self.net.peer(1).applied
    }

    /// Whether the member's disk has all that it has applied.
    fn is_written(&mut self, id: u64) -> bool {
        let peer = self.net.peer(id);
        peer.durable.entries.last().is_some_and(|last| last.index >= peer.applied)
    }
}

#[test]
fn messages_and_log_writes_of_a_get_and_an_update() {
    // The pause between requests in ms, the members that get them in turn, and the messages and log
    // writes that twelve requests cost together.
    for (pause, ids, expected) in [
        (200, [1, 1, 1], (96, 36)),
        (200, [2, 2, 2], (96, 36)),
        (20, [1, 1, 1], (76, 28)),
        (20, [2, 2, 2], (88, 28)),
        (20, [1, 2, 3], (80, 24)),
        (3, [1, 1, 1], (48, 24)),
        (3, [2, 2, 2], (75, 24)),
        (3, [1, 2, 3], (68, 24)),
    ] {
        let mut timed = Timed::new(&[1, 2, 3]);
        let requests = ids.into_iter().cycle().take(36);
        let costs = requests.flat_map(|id| [timed.wait(pause), timed.get(id), timed.update(id)]);
        let sum = Vec::from_iter(costs)[72..].iter().fold((0, 0), |a, b| (a.0 + b.0, a.1 + b.1));
        assert_eq!(sum, expected, "{pause} {ids:?}");
        assert!(timed.is_current(ids[2]) && timed.net.read_floor.is_empty());
    }
}

#[test]
fn only_a_lasting_load_is_held_back_and_a_pause_ends_that() {
    let mut timed = Timed::averaging(&[1, 2, 3], 256);
    let mut reaches_all = |pause| {
        timed.wait(pause);
        timed.update(1);
        timed.wait(1);
        [2, 3].map(|id| (timed.is_current(id), timed.is_written(id)))
    };
    let (at_once, is_seen) = ([(true, true); 2], |all: [(bool, bool); 2]| all[0].0 && all[1].0);
    assert!((0..170).all(|_| reaches_all(0) == at_once));
    assert!((0..220).map(|_| reaches_all(0)).all(is_seen));
    assert!(!(0..650).map(|_| reaches_all(0)).skip(50).any(is_seen));
    assert_eq!([21, 0].map(&mut reaches_all).map(is_seen), [true, false]);
    assert_eq!(reaches_all(101), at_once);
    assert_eq!([1_500, 0].map(&mut reaches_all).map(is_seen), [true; 2]);
    assert_eq!([30_000, 0].map(&mut reaches_all), [at_once; 2]);
}

#[test]
fn the_third_voter_gets_a_forwarded_entry_with_its_commit_index_and_applies_it_first() {
    let mut timed = Timed::averaging(&[1, 2, 3], 256);
    timed.update(1);
    assert_eq!((timed.update(3), timed.is_current(3), timed.is_current(2)), ((4, 2), true, false));
    let due = timed.now + Duration::from_micros(1);
    assert_eq!(timed.net.peer(1).driver.deadline(), Some(due));
    timed.net.step(1, Input::Time(due));
    let append = timed.net.wire.pop_front().unwrap();
    let third = &mut timed.net.peer(2).driver;
    third.step(Input::Message(append));
    let effects = third.drain();
    assert!(matches!(effects[..], [Effect::Persist { .. }, Effect::Apply(_)]), "{effects:?}");
    assert!(third.write_before_store() > 0);
}

#[test]
fn a_third_voter_of_go_gets_a_forwarded_entry_at_once_but_after_the_follower_that_waits() {
    let mut timed = Timed::new(&[1, 2, 3]);
    timed.update(1);
    timed.acknowledge_as_go(2);
    timed.net.propose(3, 1_000, "put");
    let forwarded = timed.net.wire.pop_front().unwrap();
    timed.net.deliver(forwarded, false);
    let sent = Vec::from_iter(timed.net.wire.iter().map(|it| (it.to, it.entries.len())));
    assert_eq!(sent, [(3, 1), (2, 1)]);
}

#[test]
fn a_follower_that_forwards_and_falls_silent_delays_its_entry_by_10_ms_and_no_other() {
    for is_followed in [false, true] {
        let mut timed = Timed::new(&[1, 2, 3]);
        timed.update(1);
        let before = timed.net.peer(1).applied;
        timed.net.propose(3, 1_000, "put");
        let forwarded = timed.net.wire.pop_front().unwrap();
        timed.net.deliver(forwarded, false);
        timed.net.cut.insert(3);
        timed.wait(9);
        assert_eq!(timed.net.peer(1).applied, before);
        _ = if is_followed { timed.update(1) } else { timed.wait(1) };
        assert_eq!(timed.net.peer(1).applied, before + 1 + u64::from(is_followed));
    }
}

#[test]
fn a_sole_member_records_the_commit_index_with_the_entry() {
    let mut timed = Timed::new(&[1]);
    assert_eq!(timed.update(1), (0, 1));
    let peer = timed.net.peer(1);
    assert_eq!(peer.durable.hard_state.commit, peer.applied);
    assert!(peer.driver.quiet_ticks() >= 100);
}

#[test]
fn a_commit_index_is_held_for_5_ms_at_most_and_an_append_for_10() {
    let mut timed = Timed::busy();
    let (asked, spare) = timed.turns();
    assert_eq!(timed.net.peer(1).driver.deadline(), Some(timed.now + Duration::from_millis(5)));
    assert_eq!((timed.wait(4), timed.is_current(asked)), ((0, 0), false));
    assert_eq!((timed.wait(1), timed.is_current(asked)), ((1, 0), true));
    // The spare follower has waited for a commit index since the update before.
    assert_eq!((timed.wait(1), timed.is_current(spare)), ((0, 0), false));
    assert_eq!((timed.wait(1), timed.is_current(spare)), ((1, 0), true));
    assert_eq!(timed.net.peer(1).driver.deadline(), None);
}

#[test]
fn a_follower_that_reads_gets_what_was_held_at_once() {
    let mut timed = Timed::busy();
    let (asked, spare) = timed.turns();
    assert_eq!((timed.get(spare), timed.is_current(spare)), ((3, 0), true));
    assert_eq!((timed.get(asked), timed.is_current(asked)), ((2, 0), true));
}

#[test]
fn committed_entries_are_written_within_50_ms_or_when_something_waits() {
    type End = fn(&mut Timed) -> (usize, usize);
    let ends: [End; 6] = [
        |timed| timed.wait(1),
        |timed| timed.update(3),
        |timed| timed.cost(|net| net.step(3, Input::Stop)),
        |timed| timed.cost(|net| (0..40).for_each(|_| net.step(3, Input::Tick))),
        |timed| timed.cost(|net| net.step(1, Input::TransferLeader(NodeId(3)))),
        |timed| timed.cost(|net| net.change(1, 1_000, ConfChangeType::AddLearnerNode, 4)),
    ];
    for end in ends {
        let mut timed = Timed::steady();
        assert_eq!(timed.wait(49), (0, 0));
        assert!(!timed.is_written(3) && timed.net.peer(3).driver.write_before_store() > 0);
        end(&mut timed);
        assert!(timed.is_written(3));
    }
}

#[test]
fn a_follower_confirms_a_read_without_its_deferred_write() {
    let mut timed = Timed::steady();
    timed.net.cut.insert(2);
    let ((_, writes), (_, more_writes)) = (timed.get(1), timed.wait(5));
    assert_eq!((writes + more_writes, timed.net.read_floor.len()), (0, 0));
}

#[test]
fn under_a_steady_load_the_quorum_is_the_follower_that_answers_fastest() {
    for (slow, fast) in [(2, 3), (3, 2)] {
        let mut timed = Timed::new(&[1, 2, 3]);
        for request in 1_000..1_020 {
            timed.wait(20);
            timed.net.propose(1, request, "put");
            if let Some(late) = timed.net.wire.iter().position(|it| it.to == slow) {
                let late = timed.net.wire.remove(late).unwrap();
                timed.net.settle();
                timed.net.wire.push_back(late);
                timed.wait(2);
            }
            timed.net.settle();
        }
        timed.wait(20);
        timed.net.propose(1, 2_000, "put");
        assert_eq!(Vec::from_iter(timed.net.wire.iter().map(|it| it.to)), [fast]);
    }
}

#[test]
fn a_follower_that_falls_silent_after_a_read_delays_one_commit() {
    let mut timed = Timed::busy();
    let (_, next) = timed.turns();
    timed.get(next);
    timed.net.cut.insert(next);
    timed.update(1);
    timed.update(1);
    timed.wait(10);
    for _ in 0..10 {
        let before = timed.net.peer(1).applied;
        timed.update(1);
        assert_eq!(timed.net.peer(1).applied, before + 1);
    }
}

#[test]
fn a_read_index_and_the_entries_that_it_needs_are_sent_together() {
    let mut timed = Timed::busy();
    let (_, spare) = timed.turns();
    timed.net.read(spare, 1_000);
    let question = timed.net.wire.pop_front().unwrap();
    let leader = &mut timed.net.peer(1).driver;
    leader.step(Input::Message(question));
    let effects = leader.drain();
    let [Effect::Send(sent)] = &effects[..] else { panic!("{effects:?}") };
    let types = Vec::from_iter(sent.iter().map(|it| it.message_type));
    assert_eq!(types, [MessageType::ReadIndexResp, MessageType::App]);
}

#[test]
fn a_follower_of_go_that_reads_gets_the_commit_notice() {
    let mut timed = Timed::busy();
    let (from, _) = timed.turns();
    let index = timed.acknowledge_as_go(from);
    timed.net.read(from, 1_000);
    let question = timed.net.wire.pop_front().unwrap();
    timed.net.deliver(question, false);
    let sent = Vec::from_iter(timed.net.wire.iter().map(|it| (it.message_type, it.commit)));
    assert_eq!(sent, [(MessageType::ReadIndexResp, 0), (MessageType::App, index)]);
}

#[test]
fn a_silent_follower_delays_one_commit() {
    let mut timed = Timed::busy();
    let (_, next) = timed.turns();
    timed.net.cut.insert(next);
    let before = timed.net.peer(1).applied;
    timed.update(1);
    assert_eq!(timed.net.peer(1).applied, before);
    timed.wait(10);
    for committed in 1..10 {
        assert_eq!(timed.net.peer(1).applied, before + committed);
        timed.update(1);
    }
}

#[test]
fn followers_that_answer_slowly_get_each_entry_at_once() {
    let mut timed = Timed::busy();
    for request in 1_000..1_040 {
        timed.net.propose(1, request, "put");
        timed.wait(4);
    }
    assert_eq!(timed.update(1), (4, 3));
}

#[test]
fn of_five_voters_two_followers_get_each_entry_at_once() {
    let mut timed = Timed::new(&[1, 2, 3, 4, 5]);
    let costs = Vec::from_iter((0..20).map(|_| [timed.wait(3), timed.update(1)]));
    assert_eq!(costs[19], [(0, 0), (4, 3)]);
}

#[test]
fn a_large_entry_waits_for_no_turn() {
    let mut timed = Timed::busy();
    assert_eq!(timed.cost(|net| net.propose(1, 1_000, &"v".repeat(64 * 1024))), (4, 3));
}

#[test]
fn a_leader_that_stops_or_hands_over_holds_nothing_back() {
    for (input, receivers) in
        [(Input::Stop, &[2, 3][..]), (Input::TransferLeader(NodeId(2)), &[2, 2, 3])]
    {
        let mut timed = Timed::busy();
        timed.net.step(1, input);
        let commit = timed.net.peer(1).applied;
        let told = timed.net.wire.iter().filter(|it| it.commit == commit).map(|it| it.to);
        let mut told = Vec::from_iter(told);
        told.sort_unstable();
        assert_eq!(told, receivers);
        assert_eq!(timed.net.peer(1).driver.deadline(), None);
    }
}

#[test]
fn the_commit_index_is_written_on_demand_and_for_a_configuration_change() {
    let mut timed = Timed::busy();
    let is_recorded =
        |net: &mut Net, id| net.peer(id).written.hard_state.commit == net.peer(1).applied;
    assert!(!is_recorded(&mut timed.net, 1));
    assert_eq!(timed.cost(|net| net.step(1, Input::RecordCommit)), (0, 1));
    assert_eq!(timed.cost(|net| net.step(1, Input::RecordCommit)), (0, 0));
    assert!(is_recorded(&mut timed.net, 1));
    timed.cost(|net| net.change(1, 1_000, ConfChangeType::AddLearnerNode, 4));
    assert!([1, 2, 3].into_iter().all(|id| is_recorded(&mut timed.net, id)));
}

#[test]
fn a_lost_acknowledgement_is_repeated() {
    let mut timed = Timed::new(&[1, 2, 3]);
    timed.net.propose(1, 1_000, "put");
    while let Some(message) = timed.net.wire.pop_front() {
        let is_lost = message.from == 3;
        timed.net.deliver(message, is_lost);
        (1..=3).for_each(|id| _ = timed.net.work(id));
    }
    timed.wait(100);
    timed.net.tick(1);
    let status = timed.net.peer(1).driver.status();
    assert!(status.progress.iter().all(|(_, progress)| progress.matched == status.last_index));
}

#[test]
fn a_read_on_the_leader_waits_5_ms_for_a_silent_follower_once() {
    let mut timed = Timed::new(&[1, 2, 3]);
    timed.net.read(1, 1_000);
    let asked = timed.net.wire[0].to;
    timed.net.cut.insert(asked);
    timed.wait(4);
    assert_eq!(timed.net.read_floor.len(), 1);
    timed.wait(1);
    assert_eq!((timed.get(1), timed.net.read_floor.len()), ((2, 0), 0));
}

#[test]
fn a_leader_asks_all_followers_where_answers_take_long() {
    let mut timed = Timed::new(&[1, 2, 3]);
    for request in 1_000..1_010 {
        timed.net.read(1, request);
        timed.wait(30);
    }
    assert_eq!(timed.get(1), (4, 0));
}

#[test]
fn a_follower_that_is_no_quorum_with_the_leader_waits_for_one() {
    let mut five = Timed::new(&[1, 2, 3, 4, 5]);
    assert_eq!(five.get(2), (6, 0));
    five.net.cut.extend([3, 4, 5]);
    let mut with_learner = Timed::new(&[1, 3, 4]);
    with_learner.net.join(2);
    with_learner.cost(|net| net.change(1, 1_000, ConfChangeType::AddLearnerNode, 2));
    with_learner.net.tick(2);
    with_learner.net.cut.extend([3, 4]);
    for mut timed in [five, with_learner] {
        timed.get(2);
        timed.wait(2);
        assert_eq!(timed.net.read_floor.len(), 1);
        timed.net.cut.clear();
        timed.net.tick(1);
        assert!(timed.net.read_floor.is_empty());
    }
}

#[test]
fn a_follower_in_a_later_term_drops_the_answer_of_the_old_leader() {
    let mut timed = Timed::new(&[1, 2, 3]);
    timed.net.step(1, Input::TransferLeader(NodeId(3)));
    timed.net.read(2, 1_000);
    let question = timed.net.wire.pop_back().unwrap();
    timed.net.deliver(question, false);
    let answer = timed.net.wire.pop_back().unwrap();
    assert_eq!(answer.message_type, MessageType::ReadIndexResp);
    while timed.net.peer(2).driver.status().term.0 == answer.term {
        let message = timed.net.wire.pop_front().unwrap();
        timed.net.deliver(message, false);
        timed.net.work(3);
    }
    timed.net.deliver(answer, false);
    assert_eq!(timed.net.read_floor.len(), 1);
}

#[test]
fn appends_replace_four_of_five_heartbeats() {
    let mut timed = Timed::new(&[1, 2, 3]);
    let mut heartbeats = |pause| {
        timed.update(1);
        timed.wait(1);
        timed.wait(pause);
        timed.cost(|net| net.step(1, Input::Tick)).0 / 2
    };
    assert_eq!([40, 40, 40, 40, 40, 40, 50].map(&mut heartbeats), [0, 0, 0, 0, 2, 0, 2]);
}

#[test]
fn quiet_ticks_of_a_follower_end_right_before_its_election() {
    let mut timed = Timed::new(&[1, 2, 3]);
    assert_eq!(timed.net.peer(1).driver.quiet_ticks(), 0);
    let quiet = timed.net.peer(2).driver.quiet_ticks();
    assert_eq!(timed.cost(|net| (0..quiet).for_each(|_| net.step(2, Input::Tick))), (0, 0));
    timed.net.step(2, Input::Tick);
    assert_eq!(timed.net.wire[0].message_type, MessageType::PreVote);
}
