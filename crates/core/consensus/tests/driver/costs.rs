//! How many messages and log writes a request costs.

use consensus::Input;
use proto::raftpb::{ConfChangeType, MessageType};

use crate::harness::{Event, Net};

/// Returns an idle cluster that member 1 leads.
pub(crate) fn led_by_1(ids: &[u64]) -> Net {
    let mut net = Net::bootstrapped(ids, 5);
    net.elect(1);
    net.tick(1);
    net
}

/// Returns the numbers of messages and of log writes that an action causes.
fn cost(net: &mut Net, action: impl FnOnce(&mut Net)) -> (usize, usize) {
    net.events = Some(Vec::new());
    action(net);
    net.settle();
    let events = net.events.take().unwrap();
    events.iter().fold((0, 0), |(messages, writes), (_, event)| match event {
        Event::Sent(sent) => (messages + sent.len(), writes),
        Event::Wrote(_) => (messages, writes + 1),
        _ => (messages, writes),
    })
}

#[test]
fn each_request_takes_a_fixed_number_of_messages_and_disk_writes() {
    for (ids, id, get, update) in [
        (&[1, 2, 3][..], 1, (4, 0), (6, 3)),
        (&[1, 2, 3], 2, (2, 0), (7, 3)),
        (&[1, 2, 3, 4, 5], 1, (8, 0), (12, 5)),
        (&[1, 2, 3, 4, 5], 2, (10, 0), (13, 5)),
    ] {
        let mut net = led_by_1(ids);
        for request in 0..300 {
            assert_eq!(cost(&mut net, |net| net.read(id, request)), get, "{ids:?} {id}");
            assert_eq!(cost(&mut net, |net| net.propose(id, request, "put")), update);
            let last = net.peer(1).driver.status().last_index.0;
            assert!(net.peers.values().all(|peer| peer.applied == last));
        }
        assert!(net.read_floor.is_empty());
    }
}

#[test]
fn a_sole_member_records_the_commit_index_with_the_entry() {
    let mut net = led_by_1(&[1]);
    assert_eq!(cost(&mut net, |net| net.propose(1, 1, "put")), (0, 1));
    let peer = net.peer(1);
    assert_eq!(peer.durable.hard_state.commit, peer.applied);
    assert!(peer.driver.quiet_ticks() >= 100);
}

#[test]
fn the_commit_index_is_written_on_demand_and_for_a_configuration_change() {
    let mut net = led_by_1(&[1, 2, 3]);
    let is_recorded =
        |net: &mut Net, id| net.peer(id).written.hard_state.commit == net.peer(1).applied;
    assert!(!is_recorded(&mut net, 1));
    assert_eq!(cost(&mut net, |net| net.step(1, Input::RecordCommit)), (0, 1));
    assert_eq!(cost(&mut net, |net| net.step(1, Input::RecordCommit)), (0, 0));
    assert!(is_recorded(&mut net, 1));
    cost(&mut net, |net| net.change(1, 1_000, ConfChangeType::AddLearnerNode, 4));
    assert!([1, 2, 3].into_iter().all(|id| is_recorded(&mut net, id)));
}

#[test]
fn a_lost_acknowledgement_is_repeated() {
    let mut net = led_by_1(&[1, 2, 3]);
    net.propose(1, 1_000, "put");
    while let Some(message) = net.wire.pop_front() {
        let is_lost = message.from == 3;
        net.deliver(message, is_lost);
        (1..=3).for_each(|id| _ = net.work(id));
    }
    net.tick(1);
    let status = net.peer(1).driver.status();
    assert!(status.progress.iter().all(|(_, progress)| progress.matched == status.last_index));
}

#[test]
fn a_follower_campaigns_on_the_first_tick_after_its_reported_quiet_ticks() {
    let mut net = led_by_1(&[1, 2, 3]);
    assert_eq!(net.peer(1).driver.quiet_ticks(), 0);
    let quiet = net.peer(2).driver.quiet_ticks();
    assert_eq!(cost(&mut net, |net| (0..quiet).for_each(|_| net.step(2, Input::Tick))), (0, 0));
    net.step(2, Input::Tick);
    assert_eq!(net.wire[0].message_type, MessageType::PreVote);
}
