//! Limits in bytes for what a leader sends, and for what waits to be applied.

use bytes::Bytes;
use consensus::{ByteLimits, Input, RejectReason};
use proto::raftpb::{Message, MessageType};
use types::RequestId;

use crate::harness::Net;

const MIB: usize = 1 << 20;

fn net() -> Net {
    let mut net = Net::bootstrapped(&[1, 2, 3], 9);
    net.skips_trace = true;
    net.elect(1);
    net
}

fn propose(net: &mut Net, request: u64, data: &Bytes) {
    net.step(1, Input::Propose(vec![(RequestId(request), data.clone())]));
}

fn data_bytes(message: &Message) -> usize {
    message.entries.iter().map(|entry| entry.data.len()).sum()
}

#[test]
fn appends_to_a_lagging_follower_respect_size_and_in_flight_limits() {
    let (mut net, data) = (net(), Bytes::from(vec![b'x'; MIB / 4]));
    net.cut.insert(3);
    for request in 0..200 {
        propose(&mut net, request, &data);
        net.settle();
    }
    net.cut.clear();
    net.step(1, Input::Tick);
    let mut most_in_flight = 0;
    while let Some(message) = net.wire.pop_front() {
        assert!(data_bytes(&message) <= MIB, "an append of {} bytes", data_bytes(&message));
        net.deliver(message, false);
        while [1, 2, 3].map(|id| net.work(id)).contains(&true) {}
        most_in_flight = most_in_flight.max(net.wire.iter().map(data_bytes).sum());
    }
    assert!((16 * MIB..=32 * MIB).contains(&most_in_flight), "{most_in_flight} bytes in flight");
    assert_eq!(net.peers[&3].applied, net.peers[&1].applied);
}

#[test]
fn queued_appends_are_merged_up_to_the_message_size_limit() {
    for (bytes, expected) in [(10, vec![5]), (MIB * 2 / 5, vec![2, 2, 1])] {
        let (mut net, data) = (net(), Bytes::from(vec![b'x'; bytes]));
        for request in 0..5 {
            net.step(2, Input::Propose(vec![(RequestId(request), data.clone())]));
        }
        for forwarded in std::mem::take(&mut net.wire) {
            net.peer(1).driver.step(Input::Message(forwarded));
        }
        net.drain(1);
        let appends =
            net.wire.iter().filter(|it| it.message_type == MessageType::App && it.to == 3);
        assert_eq!(appends.map(|it| it.entries.len()).collect::<Vec<_>>(), expected);
        net.settle();
        assert_eq!(net.peers[&3].applied, net.peers[&1].applied);
    }
}

#[test]
fn a_member_stops_accepting_entries_when_its_apply_backlog_is_full() {
    for slow in [1, 3] {
        let (mut net, data) = (net(), Bytes::from(vec![b'x'; 10_000]));
        let limits = ByteLimits { backlog_bytes: 50_000, ..ByteLimits::default() };
        net.peer(slow).driver.set_limits(limits);
        net.slow_apply.insert(slow);
        for request in 0..20 {
            propose(&mut net, request, &data);
            net.settle();
        }
        assert_eq!(net.peer(slow).driver.log_bytes() / 10_000, 5, "member {slow}");
        let refused = if slow == 1 { 5..20 } else { 0..0 };
        let refused: Vec<_> = refused.map(|id| (RequestId(id), RejectReason::TooMany)).collect();
        assert_eq!(net.seen.rejected, refused);
        net.slow_apply.clear();
        net.tick(5);
        propose(&mut net, 99, &data);
        net.settle();
        assert_eq!(net.seen.rejected, refused);
        assert_eq!(net.peers[&3].applied, net.peers[&1].applied);
    }
}
