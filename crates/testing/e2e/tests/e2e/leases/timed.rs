//! Leadership and lease renewals while each sync takes longer than the election timeout.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use e2e::slow_syncs::SlowSyncs;
use e2e::{Client, Cluster, Program, TIMEOUT, eventually};

use crate::failover::timed::ELECTION_TIMEOUT;

const WRITE_INTERVAL: Duration = Duration::from_millis(20);
const TTL_SECONDS: i64 = 30;

#[test]
fn a_leader_with_a_slow_disk_hands_over_and_renewals_continue() {
    assert_eq!(elections(1, 1_200), 1);
}

#[test]
fn the_leader_stays_and_renewals_continue_while_all_disks_are_slow() {
    assert_eq!(elections(3, 2_000), 0);
}

/// Slows down the disks of some members, the leader first, for six election timeouts. Meanwhile a
/// client of a follower writes and renews a lease. Returns by how much the term has risen.
fn elections(slow_members: usize, sync_ms: u32) -> u64 {
    let cluster = Cluster::start("timed-slow-disks", Program::Ours, 3);
    let leader = cluster.wait_leader(TIMEOUT);
    let follower = cluster.member((leader + 1) % 3).client();
    let holder = Client::new(follower);
    let granted = holder.grant_with_id(0, TTL_SECONDS).expect("a lease");
    let mut renewals = holder.keep_alive(&[]);
    std::thread::scope(|scope| {
        let (_running, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            let writer = Client::new(follower);
            while ended.recv_timeout(WRITE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                // A write may time out.
                drop(writer.put_with_lease("k", 0));
            }
        });
        let slow_down = |n| SlowSyncs::begin(cluster.member((leader + n) % 3).id(), sync_ms);
        let disks: Vec<_> = (0..slow_members).map(slow_down).collect();
        let began = Instant::now();
        let last = eventually("slow syncs", TIMEOUT, || {
            let sent = Instant::now();
            renewals.send(granted.id);
            let renewed = renewals.response();
            assert_eq!(renewed.ttl, TTL_SECONDS);
            assert!(sent.elapsed() < ELECTION_TIMEOUT, "a renewal took {:?}", sent.elapsed());
            let is_over =
                began.elapsed() > 6 * ELECTION_TIMEOUT && disks.iter().all(|it| it.delayed() > 1);
            renewed.header.filter(|_| is_over)
        });
        last.raft_term - granted.header.as_ref().expect("a header").raft_term
    })
}
