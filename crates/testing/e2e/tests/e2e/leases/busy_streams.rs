//! Tests streams that each renew thousands of leases, while all disks are slow.

use std::ops::Range;
use std::time::{Duration, Instant};

use e2e::membership::move_leader;
use e2e::slow_syncs::SlowSyncs;
use e2e::{Client, Cluster, Program, TIMEOUT};

use super::idle_until;

/// The role of each stream's member, the leader first, and the stream's lease IDs.
const STREAMS: [(&str, Range<i64>); 2] = [("leader", 1..2_001), ("follower", 2_001..4_001)];
const TTL_SECONDS: i64 = 30;
/// With one sync per renewal, a stream would need two TTLs for its leases.
const SYNC_DELAY_MS: u32 = 30;
/// Number of concurrent grants.
const GRANTERS: usize = 32;

/// Times in seconds. The last renewal shows that the leases have outlived their first deadline.
struct Schedule {
    renewals: &'static [u64],
    leader_moves: &'static [u64],
}

const LEADER_MOVES: Schedule = Schedule { renewals: &[0, 12, 22, 40], leader_moves: &[1, 6] };
const CLIENT_PAUSE: Schedule = Schedule { renewals: &[0, 20, 35], leader_moves: &[] };

#[test]
fn leases_survive_two_leader_transfers() {
    check(Program::Ours, &LEADER_MOVES);
}

#[test]
fn leases_survive_a_client_pause() {
    check(Program::Ours, &CLIENT_PAUSE);
}

#[test]
fn leases_survive_leader_transfers_and_a_client_pause_on_go() {
    check(Program::GoEtcd37, &LEADER_MOVES);
    check(Program::GoEtcd37, &CLIENT_PAUSE);
}

fn check(program: Program, schedule: &Schedule) {
    let cluster = Cluster::start("leases-busy-streams", program, 3);
    let leader = cluster.wait_leader(TIMEOUT);
    let holder = |offset: usize| cluster.connect((leader + offset) % 3);
    grant_all(&holder(0));
    let disks = cluster.members().iter().map(|it| SlowSyncs::begin(it.id(), SYNC_DELAY_MS));
    let _disks: Vec<_> = disks.collect();
    let began = Instant::now();
    let at = |second: &u64| began + Duration::from_secs(*second);
    std::thread::scope(|scope| {
        for (offset, (role, ids)) in STREAMS.into_iter().enumerate() {
            let mut stream = holder(offset).keep_alive(&[]);
            scope.spawn(move || {
                for second in schedule.renewals {
                    idle_until(at(second));
                    ids.clone().for_each(|id| stream.send(id));
                    for id in ids.clone() {
                        let renewed = stream.response();
                        assert_eq!(
                            (renewed.id, renewed.ttl),
                            (id, TTL_SECONDS),
                            "at the {role}, {:.1?} after the renewal of second {second}",
                            at(second).elapsed(),
                        );
                    }
                }
            });
        }
        for (second, target) in schedule.leader_moves.iter().zip([(leader + 2) % 3, leader]) {
            idle_until(at(second));
            move_leader(&cluster.connect_all(), target);
        }
    });
    assert_eq!(holder(0).leases().expect("list the leases").len(), all_ids().count());
}

fn grant_all(holder: &Client) {
    std::thread::scope(|scope| {
        for first in 0..GRANTERS {
            scope.spawn(move || {
                for id in all_ids().skip(first).step_by(GRANTERS) {
                    holder.grant_with_id(id, TTL_SECONDS).expect("grant");
                }
            });
        }
    });
}

fn all_ids() -> impl Iterator<Item = i64> {
    STREAMS.into_iter().flat_map(|(_, ids)| ids)
}
