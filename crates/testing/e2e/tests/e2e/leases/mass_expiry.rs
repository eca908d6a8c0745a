//! Tests five thousand leases that expire in the same second while other clients work.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use e2e::logs::assert_no_panic;
use e2e::v3::Stream;
use e2e::v3::typed::{self, TXN_OPS};
use e2e::{Client, Cluster, Program, Spec, TIMEOUT, eventually, time_for};
use proto::etcdserverpb::{PutRequest, WatchResponse};
use proto::mvccpb::event::EventType;

/// Number of leases, and number of clients that request these leases.
const LEASES: usize = 5_000;
const GRANTERS: usize = 16;
/// Time in seconds that the server needs to revoke all leases. etcd revokes at most a thousand
/// leases per second.
const EXPIRY_SECONDS: u64 = 5;
/// Permitted delay of the last revoke. It consists of a second for rounding, the interval between
/// two checks for expired leases, and two election timeouts.
const GRACE: Duration = Duration::from_secs(4);

#[test]
fn five_thousand_leases_expire_together_on_one_member() {
    check(1, Duration::from_secs(14), Duration::from_secs(10));
}

#[test]
fn five_thousand_leases_expire_together_in_a_cluster() {
    check(3, Duration::from_secs(40), Duration::from_secs(5));
}

/// All leases expire within one second, after at least `granting_time`. Meanwhile, no put of
/// another client may take `put_time_max`.
fn check(members: usize, granting_time: Duration, put_time_max: Duration) {
    // In this test, servers run without fsync, so that other tests that write to the same disk
    // cannot delay the grants.
    let quick = |_: usize, spec: Spec| spec.set("unsafe-no-fsync", "true");
    let cluster = Cluster::start_with("lease-storm", &vec![Program::Ours; members], quick);
    let client = cluster.connect(0);
    let watch = client.watch("storm/", "storm0", 0);
    let granting = time_for(2 * LEASES, || client.put("trial", "v"));
    let deadline = Instant::now() + granting_time.max(granting);
    let leases: Vec<i64> = std::thread::scope(|scope| {
        let grant = |number: usize| {
            let client = cluster.connect(number % members);
            let count = LEASES / GRANTERS + usize::from(number < LEASES % GRANTERS);
            scope.spawn(move || grant_many(&client, count, deadline))
        };
        let granters: Vec<_> = (0..GRANTERS).map(grant).collect();
        granters.into_iter().flat_map(|granter| granter.join().expect("leases")).collect()
    });
    assert_eq!(leases.len(), LEASES);
    for (part, ids) in leases.chunks(TXN_OPS).enumerate() {
        let put = |(number, lease): (usize, &i64)| PutRequest {
            key: format!("storm/{}", part * TXN_OPS + number).into(),
            lease: *lease,
            ..PutRequest::default()
        };
        client.put_all(ids.iter().enumerate().map(put).collect()).expect("keys");
    }
    assert!(Instant::now() < deadline, "granting took too long for this test");
    println!("granted with {:?} to go", deadline.saturating_duration_since(Instant::now()));
    let reading = std::thread::spawn(move || deletions(watch, deadline));
    let (mut writes, mut slowest) = (0, Duration::ZERO);
    while !reading.is_finished() {
        let begun = Instant::now();
        client.put("other", "v");
        slowest = slowest.max(begun.elapsed());
        writes += usize::from(begun > deadline);
    }
    let deleted = reading.join().expect("every key was deleted");
    let first = *deleted.values().min().expect("events");
    let last = *deleted.values().max().expect("events");
    println!("{writes} writes beside, the slowest took {slowest:?}; gone in {:?}", last - first);
    // TTLs are rounded down to whole seconds, so leases may expire slightly early.
    assert!(first + Duration::from_secs(1) >= deadline, "{:?} early", deadline - first);
    // A machine that is too busy for that rate must still revoke faster than one client puts.
    // The rate is only demanded of a single member.
    let is_on_time = members > 1 || last < deadline + Duration::from_secs(EXPIRY_SECONDS) + GRACE;
    assert!(is_on_time || writes < LEASES, "{:?} late, beside {writes} puts", last - deadline);
    assert!(slowest < put_time_max, "a put took {slowest:?}");
    assert_eq!(client.count("storm/"), Ok(0));
    for member in cluster.members() {
        let client = member.connect();
        eventually("no leases", TIMEOUT, || client.leases().ok().filter(Vec::is_empty));
        assert_no_panic(&member.log());
    }
}

fn grant_many(client: &Client, count: usize, deadline: Instant) -> Vec<i64> {
    let grant = |_| {
        let left = deadline.saturating_duration_since(Instant::now()).as_secs();
        assert!(left > 2, "granting took too long for this test");
        client.grant(i64::try_from(left).expect("seconds")).expect("a lease")
    };
    (0..count).map(grant).collect()
}

/// Returns the time at which each key was deleted. The first deletion is expected at `deadline`.
fn deletions(mut watch: Stream, deadline: Instant) -> BTreeMap<bytes::Bytes, Instant> {
    let mut deleted = BTreeMap::new();
    while deleted.len() < LEASES {
        let timeout = deadline.saturating_duration_since(Instant::now()) + TIMEOUT;
        let response: WatchResponse = watch.next_within(timeout);
        for event in response.events {
            let key = typed::pair(event.kv.as_ref().expect("a pair")).key;
            if event.r#type == i32::from(EventType::Delete) {
                assert_eq!(deleted.insert(key.clone(), Instant::now()), None, "{key:?} twice");
            }
        }
    }
    deleted
}
