//! Property tests of the memory rule, against a model of a process whose memory is measured.
//!
//! Source:     docs/decisions/0071-fair-shares.md.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{advance, timeout};

use super::Resource::{EventMemory, RequestMemory, ResponseMemory};
use super::*;

const MIB: usize = 1 << 20;
const RESOURCES_IN_TRANSIT: [Resource; 3] = [RequestMemory, ResponseMemory, EventMemory];
/// Long enough for the next look at the memory to measure it again.
const PAUSE: Duration = Duration::from_millis(5);

/// A process that allocates exactly what it is granted.
struct Process {
    shares: Arc<Shares>,
    clients: [Client; 4],
    limit: usize,
    /// The memory of the store, which no client holds.
    base: usize,
    resident: Arc<AtomicUsize>,
    /// Each grant, and whether its memory is allocated.
    held: Vec<(Grant, bool)>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Ask { client: usize, resource: Resource, bytes: usize },
    Allocate(usize),
    Release(usize),
    Resize(usize),
}

fn limits(memory: usize) -> impl Fn(Resource) -> Limit {
    move |_| Limit { capacity: memory / 16, queue_bytes: memory / 8 }
}

fn bytes() -> impl Strategy<Value = usize> {
    prop_oneof![1..MIB, 1..20 * MIB, 1..300 * MIB]
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let ask = (0..4_usize, select(&RESOURCES_IN_TRANSIT[..]), bytes());
    let step = prop_oneof![
        8 => ask.prop_map(|(client, resource, bytes)| Step::Ask { client, resource, bytes }),
        4 => any::<usize>().prop_map(Step::Allocate),
        3 => any::<usize>().prop_map(Step::Release),
        1 => (128 * MIB..512 * MIB).prop_map(Step::Resize),
    ];
    vec(step, 0..60)
}

fn paused_runtime() -> Runtime {
    Builder::new_current_thread().enable_time().start_paused(true).build().unwrap()
}

impl Process {
    fn new(base: usize) -> Self {
        let (limit, resident) = (256 * MIB, Arc::new(AtomicUsize::new(base)));
        let measured = Arc::clone(&resident);
        let memory = Memory::new(limit, move || Some(measured.load(Ordering::Relaxed)));
        let shares = Shares::new(memory, limits(limit), || {});
        let clients = [1, 1, 2, 3].map(|host| shares.connect(Some(([127, 0, 0, host], 1).into())));
        Self { shares, clients, limit, base, resident, held: Vec::new() }
    }

    /// The distance to the limit once all grants are allocated; negative above it.
    fn unused(&self) -> i64 {
        let granted: usize = self.held.iter().map(|(grant, _)| grant.amount()).sum();
        i64::try_from(self.limit).unwrap() - i64::try_from(self.base + granted).unwrap()
    }

    /// Runs a step. Returns whether it was a request that got its memory.
    async fn run(&mut self, step: Step) -> bool {
        let count = self.held.len();
        match step {
            Step::Ask { client, resource, bytes } => {
                let grant = self.clients[client].try_acquire(resource, bytes);
                self.held.extend(grant.map(|grant| (grant, false)));
            }
            Step::Allocate(number) if count > 0 => {
                let (grant, is_allocated) = &mut self.held[number % count];
                if !std::mem::replace(is_allocated, true) {
                    self.resident.fetch_add(grant.amount(), Ordering::Relaxed);
                    grant.allocated();
                }
            }
            Step::Release(number) if count > 0 => {
                if let (grant, true) = self.held.remove(number % count) {
                    self.resident.fetch_sub(grant.amount(), Ordering::Relaxed);
                }
            }
            Step::Allocate(_) | Step::Release(_) => {}
            Step::Resize(limit) => {
                self.limit = limit;
                self.shares.resize(limit, limits(limit));
            }
        }
        advance(PAUSE).await;
        self.held.len() > count
    }

    async fn release_all(&mut self) {
        while !self.held.is_empty() {
            self.run(Step::Release(0)).await;
        }
    }
}

proptest! {
    #[test]
    fn a_request_gets_free_memory_and_never_the_last_of_it(base in 0..200 * MIB, steps in steps()) {
        paused_runtime().block_on(async {
            let mut process = Process::new(base);
            for step in steps {
                let is_granted = process.run(step).await;
                let Step::Ask { bytes, .. } = step else { continue };
                let limit = i64::try_from(process.limit).unwrap();

                if is_granted {
                    // Only the guarantee of a pool may go beyond this.
                    let is_guaranteed = bytes <= process.limit / 16;
                    assert!(is_guaranteed || process.unused() >= limit / 16, "{step:?}");
                } else {
                    let left = process.unused() - i64::try_from(bytes).unwrap();
                    assert!(left <= limit / 3, "{step:?} would have left {left} bytes");
                }
            }

            process.release_all().await;
            assert_eq!(process.shares.memory.promised(), 0);
            assert_eq!(process.shares.memory.in_transit.load(Ordering::Relaxed), 0);
        });
    }

    #[test]
    fn only_the_known_need_of_a_request_can_make_it_too_large(
        base in 0..200 * MIB,
        steps in steps(),
        at_least in bytes(),
        estimate in prop_oneof![Just(0), 1..1000 * MIB],
    ) {
        paused_runtime().block_on(async {
            let mut process = Process::new(base);
            for step in steps {
                process.run(step).await;
            }
            let reserve = process.limit / 16;
            let fits_alone = at_least <= reserve || base + at_least + reserve <= process.limit;

            // The others keep their memory for longer than a hopeless request waits.
            let client = process.shares.connect(None);
            let demand = Demand { at_least, ..(at_least + estimate).into() };
            let mut request = Box::pin(client.acquire_or_explain(EventMemory, demand));
            let outcome = match timeout(Duration::from_secs(10), &mut request).await {
                Ok(early) => early,
                Err(_) => {
                    process.release_all().await;
                    timeout(Duration::from_secs(5), request).await.expect("nothing is in its way")
                }
            };

            match outcome {
                Ok(grant) => assert!(fits_alone && grant.amount() >= at_least, "{grant:?}"),
                Err(rejection) => assert_eq!((fits_alone, rejection), (false, Rejection::TooLarge)),
            }
        });
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_whose_estimate_never_fits_gets_what_it_needs_at_its_timeout() {
    for at_least in [0, MIB] {
        let process = Process::new(0);
        let _kept = process.clients[0].overdraw(ResponseMemory, (200 * MIB).into());
        let demand = Demand { at_least, ..(100 * MIB).into() };
        let grant = process.clients[1].acquire(ResponseMemory, demand).await;
        assert_eq!(grant.map(|grant| grant.amount()), Ok(at_least));
    }
}

#[tokio::test(start_paused = true)]
async fn memory_that_is_both_promised_and_resident_makes_no_request_too_large() {
    let process = Process::new(50 * MIB);
    let loading = process.clients[0].overdraw(ResponseMemory, (100 * MIB).into());
    process.resident.fetch_add(100 * MIB, Ordering::Relaxed);
    advance(PAUSE).await;

    let demand = (150 * MIB).into();
    let mut request = Box::pin(process.clients[1].acquire_or_explain(ResponseMemory, demand));
    assert!(timeout(Duration::from_secs(10), &mut request).await.is_err(), "it waits");
    process.resident.fetch_sub(100 * MIB, Ordering::Relaxed);
    drop(loading);
    assert!(request.await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_request_that_can_never_fit_learns_that_once_the_others_have_finished() {
    let process = Process::new(150 * MIB);
    let shared = process.clients[0].overdraw(ResponseMemory, Demand::to_send(60 * MIB));

    let demand = (120 * MIB).into();
    let mut request = Box::pin(process.clients[1].acquire_or_explain(ResponseMemory, demand));
    assert!(timeout(Duration::from_secs(10), &mut request).await.is_err(), "it waits");
    drop(shared);
    let outcome = timeout(Duration::from_secs(5), request).await;
    assert_eq!(outcome.map(Result::err), Ok(Some(Rejection::TooLarge)));
}
