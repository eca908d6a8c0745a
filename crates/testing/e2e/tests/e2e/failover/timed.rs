//! How soon a cluster with default settings works again after it has lost a member.
//!
//! Uses:       the load of `faults`, on loopback addresses.
//! Invariants: these tests demand speed, so they run one by one, on a machine with nothing else
//!             to do.
//! Source:     raft thesis 9 (election time), etcd's v3 API.

use std::time::{Duration, Instant};

use e2e::{Client, Cluster, Program, TIMEOUT, eventually, v3};
use nix::sys::signal::Signal;

use crate::faults::load::{self, Load};

pub(crate) const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a member waits for the result of a request: 5 s and two election timeouts.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);
/// Number of kills of the leader, unless `ETCH_TIMED_KILLS` is set.
const DEFAULT_KILLS: u64 = 5;
/// Number of writes through each member that prove it has recovered.
const WRITES_BETWEEN: usize = 5;

#[test]
fn writes_resume_soon_after_a_member_is_killed() {
    let mut cluster = Cluster::start("timed-kills", Program::Ours, 3);
    let servers = std::array::from_fn(|number| cluster.member(number).client());
    let mut gaps = Vec::new();
    load::run(servers, v3::TIMEOUT, 0, |load| {
        for round in 0..crate::faults::setting("ETCH_TIMED_KILLS").unwrap_or(DEFAULT_KILLS) {
            gaps.push(kill(&mut cluster, load, 0));
            if round % 2 == 1 {
                kill(&mut cluster, load, 1);
                // A leader that restarts before the others notice knows no leader, and accepts no
                // proposal.
                let leader = cluster.wait_leader(TIMEOUT);
                cluster.member_mut(leader).kill9();
                restart(&mut cluster, load, leader);
            }
        }
        assert!(load.longest_wait() < REQUEST_TIMEOUT, "a wait of {:?}", load.longest_wait());
    });
    gaps.sort();
    println!("no writes after a kill of the leader for {gaps:.0?}");
    assert!(gaps[gaps.len() / 2] <= 2 * ELECTION_TIMEOUT, "{gaps:?}");
}

/// Kills and restarts the member at offset `positions` from the leader. Returns the time until another
/// member acknowledged a new write.
fn kill(cluster: &mut Cluster, load: &Load, positions: usize) -> Duration {
    let victim = (cluster.wait_leader(TIMEOUT) + positions) % 3;
    let killed = Instant::now();
    cluster.member_mut(victim).kill9();
    eventually("a write", TIMEOUT, || load.can_write((victim + 1) % 3).then_some(()));
    let gap = killed.elapsed();
    assert!(gap <= 6 * ELECTION_TIMEOUT, "no write for {gap:?}");
    restart(cluster, load, victim);
    gap
}

fn restart(cluster: &mut Cluster, load: &Load, member: usize) {
    cluster.member_mut(member).restart();
    let before = load.acknowledged();
    eventually("writes through all members", TIMEOUT, || {
        let mut counts = load.acknowledged().into_iter().zip(before);
        counts.all(|(now, before)| now >= before + WRITES_BETWEEN).then_some(())
    });
}

#[test]
fn a_paused_leader_is_replaced_in_time_and_its_leases_expire() {
    const TTL: Duration = Duration::from_secs(2);
    /// The leader looks for expired leases twice a second, and the revoke goes through the log.
    const LATE_MAX: Duration = Duration::from_secs(3);
    let mut cluster = Cluster::start("timed-pause", Program::Ours, 3);
    let leader = cluster.wait_leader(TIMEOUT);
    let server = cluster.member((leader + 1) % 3).client();
    let holder = Client::new(server);
    let lease = holder.grant_with_id(0, TTL.as_secs().cast_signed()).expect("a lease").id;
    holder.put_with_lease("leased/k", lease).expect("a key");

    let paused = Instant::now();
    cluster.member_mut(leader).signal(Signal::SIGSTOP);
    let hasty = Client::new(server).with_timeout(ELECTION_TIMEOUT / 4);
    eventually("a write", TIMEOUT, || hasty.try_put("k", "").ok());
    let gap = paused.elapsed();
    assert!(gap <= 6 * ELECTION_TIMEOUT, "no write for {gap:?}");

    // A new leader begins the TTL again, and adds at most two election timeouts.
    eventually("the end of the key", TIMEOUT, || {
        (holder.count_local("leased") == Ok(0)).then_some(())
    });
    let lived = paused.elapsed() - gap;
    assert!(lived <= TTL + 2 * ELECTION_TIMEOUT + LATE_MAX, "the lease lived {lived:?} longer");
}
