//! Tests how long leases live when the leader changes.

use std::time::{Duration, Instant};

use e2e::{Client, Cluster, Program, eventually};

const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(30);
/// The TTL of the leases in most of these tests. It is longer than an election, but short enough to
/// wait for.
const TTL: Duration = Duration::from_secs(5);
/// The default election timeout. A new leader adds it to the TTLs of all leases.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum time, on a busy machine, from the expiry of a lease until it is revoked.
const LATE: Duration = Duration::from_secs(10);

/// The TTL in seconds of a lease that must not expire during the test.
const LONG_SECONDS: i64 = 60;
/// After a renewal and an election, the remaining TTL may be lower than the full TTL by this many
/// seconds. If the renewal had been lost, the difference would be larger, because more time has
/// passed since the election.
const LEFT_SLACK_SECONDS: i64 = 4;

fn ttl_seconds() -> i64 {
    i64::try_from(TTL.as_secs()).expect("a few seconds")
}

/// Grants a lease through `holder` and puts `key` with it. Returns the ID of the lease.
fn leased(holder: &Client, key: &str) -> i64 {
    let id = holder.grant_with_id(0, ttl_seconds()).expect("grant").id;
    holder.put_with_lease(key, id).expect("put");
    id
}

/// Waits until a member has no keys under `prefix`. Returns the time at which they were gone.
#[track_caller]
fn gone(holder: &Client, prefix: &str, timeout: Duration) -> Instant {
    eventually("the lease to be revoked", timeout, || {
        (holder.count_local(prefix) == Ok(0)).then(Instant::now)
    })
}

#[test]
fn a_lease_expires_on_time_but_not_while_it_is_renewed() {
    let cluster = Cluster::start("leases-expire", Program::Ours, 1);
    let holder = cluster.connect(0);
    let id = leased(&holder, "a/1");
    let mut keep_alive = holder.keep_alive(&[]);
    let begin = Instant::now();
    let mut renewed = begin;
    while begin.elapsed() < 2 * TTL {
        renewed = Instant::now();
        keep_alive.send(id);
        assert_eq!(keep_alive.response().ttl, ttl_seconds());
        let pause = || (renewed.elapsed() >= TTL / 3).then_some(());
        eventually("the next renewal", TTL, pause);
        assert_eq!(holder.count_local("a"), Ok(1));
    }
    let gone = gone(&holder, "a", TTL + LATE);
    assert!(gone >= renewed + TTL, "revoked {:?} after its renewal", gone - renewed);
    keep_alive.send(id);
    assert_eq!(keep_alive.response().ttl, 0);
    assert_eq!(holder.leases(), Ok(vec![]));
}

#[test]
fn a_new_leader_restarts_the_ttl() {
    let mut cluster = Cluster::start("leases-leader", Program::Ours, 3);
    let leader = cluster.wait_leader(AGREEMENT_TIMEOUT);
    let survivor = cluster.connect((leader + 1) % 3);
    let id = leased(&survivor, "a/1");
    assert_eq!(survivor.renew(id), ttl_seconds());
    let killed = Instant::now();
    cluster.member_mut(leader).kill9();
    let gone = gone(&survivor, "a", TTL + AGREEMENT_TIMEOUT);
    let lived = gone - killed;
    assert!(lived >= TTL + ELECTION_TIMEOUT, "revoked {lived:?} after the leader died");
    assert!(lived <= TTL + 4 * ELECTION_TIMEOUT + LATE, "revoked as late as {lived:?}");
    assert_eq!(survivor.renew(id), 0);
}

#[test]
fn a_restart_of_all_members_restarts_the_ttl() {
    let mut cluster = Cluster::start("leases-restart", Program::Ours, 3);
    let holder = |cluster: &Cluster| cluster.connect(0);
    let id = leased(&holder(&cluster), "a/1");
    for member in cluster.members_mut() {
        member.kill9();
    }
    // All members are stopped for longer than the remaining TTL of the lease.
    let down = Instant::now();
    eventually("its time to pass", 2 * TTL, || (down.elapsed() > TTL).then_some(()));
    let restarted = Instant::now();
    std::thread::scope(|scope| {
        for member in cluster.members_mut() {
            scope.spawn(|| member.restart());
        }
    });
    let holder = holder(&cluster);
    assert_eq!(holder.count_local("a"), Ok(1));
    let received = eventually("a response of the new leader", AGREEMENT_TIMEOUT, || {
        holder.time_to_live(id).ok()
    });
    assert!(received.ttl <= ttl_seconds() + 1, "{received:?}");
    assert_eq!((received.granted_ttl, received.keys), (ttl_seconds(), vec!["a/1".into()]));
    let gone = gone(&holder, "a", TTL + LATE + AGREEMENT_TIMEOUT);
    assert!(gone >= restarted + TTL, "revoked {:?} after the restart", gone - restarted);
}

/// Only the current leader may revoke expired leases. Here, the leader is suspended and replaced,
/// and a lease is renewed through the new leader. When the former leader continues, the lease seems
/// to have expired, but the former leader must not revoke it.
#[test]
fn a_suspended_leader_revokes_nothing_when_it_wakes_up() {
    use nix::sys::signal::Signal;
    let mut cluster = Cluster::start("leases-suspend", Program::Ours, 3);
    let leader = cluster.wait_leader(AGREEMENT_TIMEOUT);
    let survivor = cluster.connect((leader + 1) % 3);
    let id = leased(&survivor, "a/1");
    let long = survivor.grant_with_id(0, LONG_SECONDS).expect("grant").id;
    let granted = Instant::now();
    cluster.member_mut(leader).signal(Signal::SIGSTOP);
    // The other members elect a leader, and the lease is renewed there until its first TTL has long
    // passed. Then the former leader continues. According to its own data, the lease has expired.
    let mut renewals = 0;
    eventually("renewals by the next leader", 10 * TTL, || {
        let renewed = survivor.renew(id);
        assert_eq!(renewed, ttl_seconds(), "after {:?}", granted.elapsed());
        renewals += 1;
        (granted.elapsed() > 2 * TTL).then_some(())
    });
    let renewed = Instant::now();
    cluster.member_mut(leader).signal(Signal::SIGCONT);
    // The former leader does not know yet that it was replaced. If it is asked for the TTL of a
    // lease, it must not answer from its own data, but must return the value of the new leader.
    let woken = cluster.connect(leader);
    assert_eq!(woken.renew(long), LONG_SECONDS);
    let left = survivor.time_to_live(long).expect("time to live").ttl;
    assert!(left >= LONG_SECONDS - LEFT_SLACK_SECONDS, "renewed, but {left} s are left");
    assert_eq!(woken.renew(id), ttl_seconds());
    let gone = gone(&survivor, "a", TTL + LATE);
    assert!(gone >= renewed + TTL, "revoked {:?} after {renewals} renewals", gone - renewed);
}
