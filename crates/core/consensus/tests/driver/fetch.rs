//! Applied entries leave memory, and followers that are behind get them from the files.

use bytes::Bytes;
use consensus::{Effect, Input};
use types::{LogIndex, NodeId, RequestId};

use crate::harness::{Event, Net};

const MIB: u64 = 1 << 20;

/// Proposes 100 entries of 100 kB at the leader.
fn write(net: &mut Net, leader: u64) {
    let data = Bytes::from(vec![b'x'; 100_000]);
    for request in 0..100 {
        net.step(leader, Input::Propose(vec![(RequestId(request), data.clone())]));
        net.settle();
    }
}

/// A cluster whose member 3 has missed 20 MB in two terms, and whose member 1 leads.
fn with_absent_follower() -> Net {
    let mut net = Net::bootstrapped(&[1, 2, 3], 9);
    net.skips_trace = true;
    net.elect(2);
    net.cut.insert(3);
    write(&mut net, 2);
    net.step(2, Input::TransferLeader(NodeId(1)));
    net.settle();
    write(&mut net, 1);
    net
}

/// Lets member 3 catch up. Returns how many reads of the files and how many snapshots that took.
fn catch_up(net: &mut Net) -> (usize, usize) {
    net.cut.clear();
    net.events = Some(Vec::new());
    net.tick(3);
    assert_eq!(net.peers[&3].applied, net.peers[&1].applied);
    net.events.take().unwrap().iter().fold((0, 0), |(reads, snapshots), (_, event)| match event {
        Event::Effect(Effect::Fetch(_)) => (reads + 1, snapshots),
        Event::Installed(_) => (reads, snapshots + 1),
        _ => (reads, snapshots),
    })
}

#[test]
fn a_lagging_follower_gets_evicted_entries_from_the_wal() {
    let mut net = with_absent_follower();
    assert_eq!(catch_up(&mut net), (19, 0));
    for peer in net.peers.values() {
        assert_eq!(peer.driver.log_bytes() / MIB, 19);
        assert!((MIB / 2..=MIB).contains(&peer.driver.log_memory_bytes()));
    }
}

#[test]
fn a_leader_caches_at_most_8_mib_for_an_unreachable_follower() {
    let mut net = with_absent_follower();
    catch_up(&mut net);
    net.cut.insert(3);
    (0..6).for_each(|_| write(&mut net, 1));
    assert!((7 * MIB..=8 * MIB).contains(&net.peers[&1].driver.log_memory_bytes()));
}

#[test]
fn a_follower_gets_a_snapshot_if_wal_entries_are_missing_or_wrong() {
    let faults: [fn(&mut Net); 3] = [
        |net| drop(net.peer(1).written.entries.remove(50)),
        |net| net.peer(1).written.entries[50].term += 1,
        |net| net.step(1, Input::Compact(LogIndex(50))),
    ];
    for fault in faults {
        let mut net = with_absent_follower();
        fault(&mut net);
        net.peer(1).durable = net.peer(1).written.clone();
        assert_eq!(catch_up(&mut net).1, 1);
    }
}
