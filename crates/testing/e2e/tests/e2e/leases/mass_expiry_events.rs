//! Tests five thousand leases that expire in the same second while other clients work.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use e2e::logs::assert_no_panic;
use e2e::v3::Stream;
use e2e::v3::typed::{self, TXN_OPS};
use e2e::{Client, Cluster, Program, Spec, eventually, time_for};
use proto::etcdserverpb::{
    LeaseLeasesRequest, LeaseLeasesResponse, PutRequest, RangeRequest, WatchResponse,
};
use proto::mvccpb::event::EventType;

/// Number of leases, and number of clients that request these leases.
const LEASES: usize = 5_000;
const GRANTERS: usize = 16;
/// Minimum time for granting all leases and putting their keys. After that time, all leases expire
/// within one second.
const GRANTING: Duration = Duration::from_secs(14);
/// Time in seconds that the server needs to revoke all leases. etcd revokes at most a thousand
/// leases per second.
const EXPIRY_SECONDS: u64 = 5;
/// Permitted delay of the last revoke. It consists of a second for rounding, the interval between
/// two checks for expired leases, and two election timeouts.
const GRACE: Duration = Duration::from_secs(4);
/// Maximum time for a request of another client while the leases are revoked.
const SLOWEST: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn five_thousand_leases_end_in_the_same_second() {
    // In this test, servers run without fsync, so that other tests that write to the same disk
    // cannot delay the grants.
    let quick = |_: usize, spec: Spec| spec.set("unsafe-no-fsync", "true");
    let cluster = Cluster::start_with("lease-storm", &[Program::Ours], quick);
    let server = cluster.member(0).client();
    let client = Client::new(server);
    let watch = client.watch("storm/", "storm0", 0);
    let granting = time_for(2 * LEASES, || client.try_put("trial", "v").expect("a put"));
    let deadline = Instant::now() + GRANTING.max(granting);
    let leases: Vec<i64> = std::thread::scope(|scope| {
        let grant = |number: usize| {
            let client = Client::new(server);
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
        client.try_put("other", "v").expect("a put beside the storm");
        slowest = slowest.max(begun.elapsed());
        writes += usize::from(begun > deadline);
    }
    let told = reading.join().expect("every key was deleted");
    let (first, last) = told.values().fold((None, None), |(first, last), at| {
        (Some(first.map_or(*at, |it: Instant| it.min(*at))), last.max(Some(*at)))
    });
    let (first, last) = (first.expect("events"), last.expect("events"));
    println!("{writes} writes beside, the slowest took {slowest:?}; gone in {:?}", last - first);
    // TTLs are rounded down to whole seconds, so leases may expire slightly early.
    assert!(first + Duration::from_secs(1) >= deadline, "{:?} early", deadline - first);
    // A machine that is too busy for that rate must still revoke faster than one client puts.
    let is_on_time = last < deadline + Duration::from_secs(EXPIRY_SECONDS) + GRACE;
    assert!(is_on_time || writes < LEASES, "{:?} late, beside {writes} puts", last - deadline);
    assert!(slowest < SLOWEST, "a put took {slowest:?}");
    let left =
        RangeRequest { key: "storm/".into(), range_end: "storm0".into(), ..Default::default() };
    assert_eq!(client.range(&left).expect("range").count, 0);
    eventually("the list of leases to be empty", TIMEOUT, || {
        let path = "/etcdserverpb.Lease/LeaseLeases";
        let reply: LeaseLeasesResponse = client.unary(path, &LeaseLeasesRequest {}).expect("list");
        reply.leases.is_empty().then_some(())
    });
    assert_no_panic(&cluster.member(0).log());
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
    let mut told = BTreeMap::new();
    while told.len() < LEASES {
        let timeout = deadline.saturating_duration_since(Instant::now()) + TIMEOUT;
        let response: WatchResponse = watch.next_within(timeout);
        for event in response.events {
            let key = typed::pair(event.kv.as_ref().expect("a pair")).key;
            if event.r#type == i32::from(EventType::Delete) {
                assert_eq!(told.insert(key.clone(), Instant::now()), None, "{key:?} twice");
            }
        }
    }
    told
}
