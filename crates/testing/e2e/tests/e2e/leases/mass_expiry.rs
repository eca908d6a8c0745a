//! Tests thousands of leases that expire in the same second.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use e2e::{Client, Cluster, Program, SetAtEnd, Spec, eventually, time_for};

const LEASES: usize = 5_000;
/// Number of connections through which the leases are granted.
const GRANTERS: usize = 8;
/// Minimum time from the first grant until all leases expire. All leases must be granted well
/// before that.
const UNTIL_EXPIRY: Duration = Duration::from_secs(40);
/// Maximum time until all expired leases are revoked, on a busy machine.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time for other requests while the leases are revoked.
const PUT_TIMEOUT: Duration = Duration::from_secs(5);

/// Grants the leases of one connection. Their TTLs are chosen so that all leases expire in the same
/// second.
fn grant(server: SocketAddr, part: usize, expiry: Instant) {
    let holder = Client::new(server);
    for number in (part..LEASES).step_by(GRANTERS) {
        let left = expiry.saturating_duration_since(Instant::now());
        let ttl = i64::try_from(left.as_secs()).expect("a short time");
        let id = i64::try_from(number).expect("a small number") + 1;
        holder.grant_with_id(id, ttl).expect("grant");
        holder.put_with_lease(&format!("storm/{number}"), id).expect("put");
    }
}

#[test]
fn all_leases_are_revoked_while_other_requests_succeed() {
    // In this test, servers run without fsync, so that other tests that write to the same disk
    // cannot delay the grants.
    let quick = |_: usize, spec: Spec| spec.set("unsafe-no-fsync", "true");
    let cluster = Cluster::start_with("leases-storm", &[Program::Ours; 3], quick);
    let servers: Vec<SocketAddr> = cluster.members().iter().map(|member| member.client()).collect();
    let trial = Client::new(servers[0]);
    let granting = time_for(2 * LEASES, || trial.put_with_lease("trial", 0).expect("put"));
    let until_expiry = UNTIL_EXPIRY.max(granting);
    let expiry = Instant::now() + until_expiry;
    std::thread::scope(|scope| {
        for part in 0..GRANTERS {
            let server = servers[part % servers.len()];
            scope.spawn(move || grant(server, part, expiry));
        }
    });
    let holder = Client::new(servers[0]);
    // The keys were put through other members. The member that is asked here may not have applied
    // all of these writes yet.
    eventually("the leases' keys", PUT_TIMEOUT, || {
        (holder.count_local("storm") == Ok(i64::try_from(LEASES).expect("small"))).then_some(())
    });
    assert!(Instant::now() < expiry - Duration::from_secs(5), "granting took too long");

    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let traffic = scope.spawn(|| {
            let writer = Client::new(servers[1]);
            let mut slowest = Duration::ZERO;
            while !is_over.load(Ordering::Relaxed) {
                let begin = Instant::now();
                writer.put_with_lease("traffic/1", 0).expect("put");
                slowest = slowest.max(begin.elapsed());
            }
            slowest
        });
        let end = SetAtEnd(&is_over);
        // TTLs are rounded down to whole seconds, so the first leases may expire up to two seconds
        // early.
        let early = expiry - Duration::from_secs(3);
        eventually("the time to come", until_expiry, || {
            let count = holder.count_local("storm").expect("count");
            let is_early = Instant::now() < early;
            let is_whole = usize::try_from(count) == Ok(LEASES);
            assert!(is_whole || !is_early, "{count} left before their time");
            (!is_early).then_some(())
        });
        eventually("all leases to be revoked", REVOKE_TIMEOUT, || {
            (holder.count_local("storm") == Ok(0)).then_some(())
        });
        drop(end);
        let slowest = traffic.join().expect("traffic");
        assert!(slowest < PUT_TIMEOUT, "a put took {slowest:?}");
    });
    for server in &servers {
        let holder = Client::new(*server);
        eventually("no lease on any member", REVOKE_TIMEOUT, || {
            let left: BTreeSet<i64> = holder.leases().ok()?.into_iter().collect();
            left.is_empty().then_some(())
        });
    }
}
