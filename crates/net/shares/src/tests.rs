//! Tests of the pools, under virtual time.

use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::atomic::AtomicUsize;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use proptest::prelude::*;
use tokio::time::{Instant, timeout};
use types::EtcdError;

use super::Resource::{EventMemory, ResponseMemory, WatchMemory, Writes};
use super::*;

const CAPACITY: usize = 1024;
const WAITERS_MAX: usize = 100;
const TIMEOUT: Duration = Duration::from_secs(60);

type Request = BoxFuture<'static, Result<Grant, EtcdError>>;

const MEMORY: usize = 24 * CAPACITY;

/// Pools of a process without free memory.
fn shares() -> Arc<Shares> {
    measuring(|| Some(MEMORY))
}

fn measuring(resident: impl Fn() -> Option<usize> + Send + Sync + 'static) -> Arc<Shares> {
    let limit = Limit { capacity: CAPACITY, queue_bytes: WAITERS_MAX * CALL_BYTES };
    Shares::new(Memory::new(MEMORY, resident), |_| limit, || {})
}

fn connect(shares: &Arc<Shares>, host: u8) -> Client {
    shares.connect(Some(([127, 0, 0, host], 5000).into()))
}

fn request(client: &Client, amount: usize) -> Request {
    let client = client.clone();
    tokio::task::unconstrained(async move { client.acquire(Writes, amount).await }).boxed()
}

fn queued(client: &Client, amount: usize) -> Request {
    let mut request = request(client, amount);
    assert!((&mut request).now_or_never().is_none());
    request
}

/// Returns how many requests of the flood are served before `wanted`.
fn served_before(mut wanted: Request, mut flood: Vec<Request>) -> usize {
    let count = flood.len();
    while (&mut wanted).now_or_never().is_none() {
        let next = flood.iter_mut().position(|request| request.now_or_never().is_some());
        drop(flood.remove(next.unwrap()));
    }
    count - flood.len()
}

#[tokio::test(start_paused = true)]
async fn other_clients_are_still_admitted_after_one_takes_the_whole_capacity() {
    let shares = shares();
    let take_all = |host| {
        let client = connect(&shares, host);
        std::iter::from_fn(|| client.try_acquire(Writes, 1)).collect::<Vec<_>>()
    };
    assert_eq!([1, 2, 3].map(take_all).map(|grants| grants.len()), [CAPACITY, 128, 85]);
    let _leak = [1; 20].map(take_all);
    assert_eq!(take_all(2).len(), CAPACITY / 4 / 21);
}

#[tokio::test(start_paused = true)]
async fn a_request_overtakes_the_queued_requests_of_a_flooding_client() {
    for (connections, other_host) in [(1, 1), (1, 2), (WAITERS_MAX - 1, 2)] {
        let shares = shares();
        let heavy: Vec<_> = (0..connections).map(|_| connect(&shares, 1)).collect();
        let all = heavy[0].try_acquire(Writes, CAPACITY);
        let flood =
            heavy.iter().cycle().take(WAITERS_MAX - 1).map(|it| queued(it, CAPACITY)).collect();
        let other = queued(&connect(&shares, other_host), CAPACITY);
        drop(all);
        assert!(served_before(other, flood) <= 2, "{connections} {other_host}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_rejects_and_reports_the_client_with_most_requests() {
    let shares = shares();
    let (heavy, recording) = (connect(&shares, 1), shares.record());
    heavy.set_user("batch");
    let _all = heavy.try_acquire(Writes, CAPACITY);
    let mut flood: Vec<_> = (0..WAITERS_MAX).map(|_| queued(&heavy, 500)).collect();
    let other = queued(&connect(&shares, 2), 500);
    assert!(flood.pop().unwrap().now_or_never().unwrap().is_err());
    let case = |address: &str| HeldBack {
        address: address.into(),
        user: "batch".into(),
        resource: Writes,
        outcome: Outcome::Rejected,
    };
    assert_eq!(recording.finish(), [(case("127.0.0.1:5000"), 1)].into());
    assert_eq!(shares.held_back(), [(case("127.0.0.1"), 1)].into());
    assert_eq!(shares.recently_held_back(), [(case("127.0.0.1:5000"), 1)].into());
    let began = Instant::now();
    assert_eq!(other.await.err(), Some(EtcdError::RequestTooManyRequests));
    assert_eq!(began.elapsed(), TIMEOUT);
    assert!(!shares.recently_held_back().contains_key(&case("127.0.0.1:5000")));
}

#[tokio::test(start_paused = true)]
async fn watches_and_events_share_free_memory_but_no_client_gets_all() {
    let shares = measuring(|| Some(4 * CAPACITY - 1));
    let take_all = |resource| {
        let client = connect(&shares, 1);
        std::iter::from_fn(|| client.try_acquire(resource, CAPACITY)).collect::<Vec<_>>()
    };
    for order in [[WatchMemory, WatchMemory, EventMemory], [EventMemory, EventMemory, WatchMemory]]
    {
        assert_eq!(order.map(take_all).map(|grants| grants.len()), [12, 2, 3]);
    }
    assert_eq!(shares.free_memory(), 17 * CAPACITY + 1);
}

#[tokio::test(start_paused = true)]
async fn already_allocated_bytes_are_not_charged_when_resident_memory_is_known() {
    for (resident, expected) in [(Some(0), 100), (Some(MEMORY), 1), (None, 4)] {
        let client = connect(&measuring(move || resident), 1);
        let list = Demand { existing: 2 * CAPACITY - 200, ..(2 * CAPACITY).into() };
        let grants = (0..100).map_while(|_| client.try_acquire(ResponseMemory, list));
        assert_eq!(Vec::from_iter(grants.inspect(Grant::allocated)).len(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_request_waits_for_memory_and_an_oversized_one_fails_early() {
    let resident = Arc::new(AtomicUsize::new(MEMORY));
    let measured = Arc::clone(&resident);
    let client = connect(&measuring(move || Some(measured.load(Ordering::Relaxed))), 1);
    let _small = client.try_acquire(ResponseMemory, 1);
    let mut large = pin!(client.acquire(ResponseMemory, MEMORY * 3 / 4));
    assert!(timeout(TIMEOUT / 60, &mut large).await.is_err());
    resident.store(CAPACITY, Ordering::Relaxed);
    assert!(timeout(TIMEOUT / 60, large).await.unwrap().is_ok());
    let mut hopeless = pin!(client.acquire(ResponseMemory, MEMORY));
    assert!(timeout(TIMEOUT / 60, &mut hopeless).await.is_err());
    assert!(client.pool(ResponseMemory).queue.is_empty());
    assert!(timeout(TIMEOUT / 10, hopeless).await.unwrap().is_err());
}

#[tokio::test(start_paused = true)]
async fn other_clients_get_response_memory_while_a_slow_client_waits_for_more() {
    let shares = measuring(|| Some(MEMORY * 2 / 3));
    let slow = connect(&shares, 1);
    let _held = slow.try_acquire(ResponseMemory, CAPACITY).unwrap();
    let other = connect(&shares, 1);
    assert!(other.try_acquire(ResponseMemory, 3 * CAPACITY).is_some());
    let mut blocked = pin!(slow.acquire(ResponseMemory, 5 * CAPACITY));
    assert!(timeout(TIMEOUT / 60, &mut blocked).await.is_err());
    for _ in 0..10 {
        let granted = timeout(TIMEOUT / 60, other.acquire(ResponseMemory, 3 * CAPACITY)).await;
        assert!(matches!(granted, Ok(Ok(_))));
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_client_gets_memory_even_after_slow_clients_take_their_maximum() {
    let shares = measuring(|| Some(0));
    let take = || connect(&shares, 1).try_acquire(ResponseMemory, CAPACITY);
    let (_slow, client) = (Vec::from_iter(std::iter::from_fn(take)), connect(&shares, 1));
    assert!(timeout(TIMEOUT / 60, client.acquire(ResponseMemory, CAPACITY)).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_flood_of_small_responses_does_not_starve_a_large_one() {
    let shares = measuring(|| Some(MEMORY * 2 / 3));
    for millis in 5..55 {
        let client = connect(&shares, 1);
        tokio::spawn(async move {
            while let Ok(_grant) = client.acquire(ResponseMemory, CAPACITY / 4).await {
                timeout(Duration::from_millis(millis), pending::<()>()).await.unwrap_err();
            }
        });
    }
    tokio::task::yield_now().await;
    let client = connect(&shares, 2);
    assert!(timeout(TIMEOUT / 30, client.acquire(ResponseMemory, 4 * CAPACITY)).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_stalled_client_is_disconnected_only_if_another_needs_its_memory() {
    for (case, held, written, drained, is_other, expected) in [
        ("stalled", CAPACITY, 0, 0, true, true),
        ("waits for itself", CAPACITY, 0, 0, false, false),
        ("holds too little", 1, 0, 0, true, false),
        ("reads a byte", CAPACITY, 1, 0, true, false),
        ("reads from the kernel", CAPACITY, 0, 1, true, false),
    ] {
        let shares = shares();
        let (slow, unsent) = (connect(&shares, 1), AtomicU64::new(1_000));
        slow.track_unsent(move || Some(unsent.fetch_sub(drained, Ordering::Relaxed)));
        let waiter = if is_other { connect(&shares, 1) } else { slow.clone() };
        let _busy = connect(&shares, 2).overdraw(ResponseMemory, CAPACITY.into());
        let _grant = slow.overdraw(ResponseMemory, held.into()).into_transfer().attach_encoded("x");
        tokio::spawn(async move { waiter.acquire(ResponseMemory, CAPACITY).await });
        tokio::task::yield_now().await;
        // The server is paused.
        tokio::time::advance(Duration::from_secs(10)).await;
        let reading = pin!(async {
            while timeout(Duration::from_secs(2), pending::<()>()).await.is_err() {
                slow.sent_bytes().fetch_add(written, Ordering::Relaxed);
            }
        });
        assert_eq!(timeout(TIMEOUT / 2, slow.serve(reading)).await.is_ok(), expected, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unread_stream_is_evicted_without_closing_its_active_connection() {
    for (unsent, moves, expected) in [(0, false, true), (0, true, false), (9, false, false)] {
        let client = connect(&shares(), 1);
        client.track_unsent(move || Some(unsent));
        let grant = client.overdraw(ResponseMemory, CAPACITY.into()).into_transfer();
        let (transfer, _chunk) = (grant.transfer().unwrap(), grant.attach_encoded("x"));
        let is_evicted = || poll_fn(|it| transfer.poll_evicted(it)).now_or_never().is_some();
        assert!(!is_evicted());
        let mut waiting = pin!(client.acquire(ResponseMemory, CAPACITY));
        let reading = pin!(async {
            while timeout(Duration::from_secs(2), &mut waiting).await.is_err() {
                client.sent_bytes().fetch_add(1, Ordering::Relaxed);
                moves.then(|| transfer.moved());
            }
        });
        assert!(timeout(TIMEOUT / 2, client.serve(reading)).await.is_err());
        assert_eq!(is_evicted(), expected, "{unsent} {moves}");
    }
}

proptest! {
    #[test]
    fn random_requests_all_complete_within_the_limit_and_leak_no_capacity(
        steps in prop::collection::vec((0..4_u8, 0..4_usize, 0..11_u32), 0..WAITERS_MAX),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let _entered = runtime.enter();
        let shares = shares();
        let clients = [1, 1, 2, 3].map(|host| connect(&shares, host));
        let (mut waiting, mut held) = (Vec::<Request>::new(), Vec::<Grant>::new());
        let drain = std::iter::repeat_n((0, 0, 0), steps.len());
        for (kind, index, size) in steps.into_iter().chain(drain) {
            match kind {
                0 if !held.is_empty() => drop(held.remove(index % held.len())),
                1 if !waiting.is_empty() => drop(waiting.remove(index % waiting.len())),
                0 | 1 => {}
                _ => waiting.push(request(&clients[index], 1 << size)),
            }
            waiting.retain_mut(|it| it.now_or_never().map(|it| held.push(it.unwrap())).is_none());
            prop_assert!(held.iter().map(Grant::amount).sum::<usize>() <= CAPACITY * 9 / 4);
        }
        let pool = shares.pool(Writes);
        prop_assert_eq!((waiting.len(), pool.used, pool.holders), (0, 0, 0));
    }
}
