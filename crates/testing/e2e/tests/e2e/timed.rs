//! How soon a cluster with default settings works again after it has lost a member, and how often
//! its threads wake.
//!
//! Uses:       the load of `faults`, on loopback addresses.
//! Invariants: these tests demand speed, so they run one by one, on a machine with nothing else
//!             to do.
//! Source:     raft thesis 9 (election time), etcd's v3 API.

mod slow_disks;
mod v2_expiry;

use std::time::{Duration, Instant};

use e2e::{Client, Cluster, Program, TIMEOUT, eventually, v3};
use nix::sys::signal::Signal;
use proto::etcdserverpb::{PutRequest, PutResponse, RangeRequest, RangeResponse};

use crate::faults::load::{self, Load};

const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a member waits for the result of a request: 5 s and two election timeouts.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);
/// Number of kills of the leader, unless `ETCH_TIMED_KILLS` is set.
const DEFAULT_KILLS: u64 = 5;
/// Number of writes through each member that prove it has recovered.
const WRITES_BETWEEN: usize = 5;

#[test]
fn writes_go_on_soon_after_a_kill_and_none_runs_into_its_timeout() {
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

#[test]
fn each_write_is_in_the_archive_within_two_seconds() {
    let mut site = e2e::Operator::archiving("timed-archive", &[Program::Ours; 3], |spec| spec);
    site.wait_archived();
    for member in ["$M0", "$M1", "$M2"] {
        let revision = site.json(&format!("via {member} put /k v"))["header"]["revision"].as_u64();
        let written = Instant::now();
        eventually("the archive", TIMEOUT, || {
            (site.json("etcdutl archive list $ARCHIVE")[0]["last_revision"].as_u64() == revision)
                .then_some(())
        });
        assert!(written.elapsed() < Duration::from_secs(2), "{:?}", written.elapsed());
    }
}

/// Kills and restarts the member at offset `places` from the leader. Returns the time until another
/// member acknowledged a new write.
fn kill(cluster: &mut Cluster, load: &Load, places: usize) -> Duration {
    let victim = (cluster.wait_leader(TIMEOUT) + places) % 3;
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
    let put = PutRequest { key: "k".into(), ..Default::default() };
    let _: PutResponse =
        eventually("a write", TIMEOUT, || hasty.unary("/etcdserverpb.KV/Put", &put).ok());
    let gap = paused.elapsed();
    assert!(gap <= 6 * ELECTION_TIMEOUT, "no write for {gap:?}");

    // A new leader begins the TTL again, and adds at most two election timeouts.
    eventually("the end of the key", TIMEOUT, || {
        (holder.count_local("leased") == Ok(0)).then_some(())
    });
    let lived = paused.elapsed() - gap;
    assert!(lived <= TTL + 2 * ELECTION_TIMEOUT + LATE_MAX, "the lease lived {lived:?} longer");
}

#[test]
fn a_get_and_a_put_wake_few_threads() {
    const PAIRS: u64 = 300;
    /// A get and a put send eleven messages to members, with one wake-up each. A thread per step
    /// would need over 40.
    const WAKE_UPS_MAX: u64 = 18;
    // The number of sleeps in a sync depends on the disk.
    let cluster =
        Cluster::with_options("timed-wake", &[Program::Ours; 3], &[("unsafe-no-fsync", "true")]);
    let follower = (cluster.wait_leader(TIMEOUT) + 1) % 3;
    let client = cluster.connect(follower);
    let all_wake_ups = || cluster.members().iter().map(|member| wake_ups(member.id())).sum::<u64>();
    let put = PutRequest { key: "k".into(), value: vec![7; 4096].into(), ..Default::default() };
    let get = RangeRequest { key: "k".into(), ..Default::default() };
    let before = all_wake_ups();
    for _ in 0..PAIRS {
        let _: PutResponse = client.unary("/etcdserverpb.KV/Put", &put).expect("a put");
        let _: RangeResponse = client.unary("/etcdserverpb.KV/Range", &get).expect("a get");
    }
    let each = all_wake_ups().saturating_sub(before) / PAIRS;
    assert!((1..=WAKE_UPS_MAX).contains(&each), "{each} wake-ups for a put and a get");
}

/// Returns how often the threads of a process have gone to sleep.
fn wake_ups(process: u32) -> u64 {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).expect("a process");
    let of_thread = |thread: std::fs::DirEntry| {
        let status = std::fs::read_to_string(thread.path().join("status")).ok()?;
        let count = status.lines().find_map(|it| it.strip_prefix("voluntary_ctxt_switches:"))?;
        count.trim().parse::<u64>().ok()
    };
    threads.flatten().filter_map(of_thread).sum()
}
