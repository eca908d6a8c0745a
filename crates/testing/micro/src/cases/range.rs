//! Measures reads, from the bytes of the request to those of the response.

use std::sync::Arc;

use backend::{Engine, MemoryEngine, Overlay, View};
use bytes::Bytes;
use mvcc::Store;
use prost::Message as _;
use proto::etcdserverpb::{PutRequest, RangeRequest, ResponseHeader};
use runtime::OverlayHistory;
use types::{LeaseId, RevKey};

use crate::case::Run;
use crate::input::{self, Cycle, scattered};
use crate::member::{Member, respond};

/// Number of keys in most of the measured stores.
const KEYS: u64 = 10_000;
/// Number of keys in the stores that are counted or read in pages.
const MANY_KEYS: u64 = 100_000;
/// Number of revisions of the key that is written very often. With so many, even a search in
/// logarithmic time would be visible in the results.
const OLD_REVISIONS: u64 = 50_000;
/// Number of key-value pairs in a page.
const PAGE: i64 = 500;
/// Number of requests that are prepared before the measurement.
const REQUESTS: u64 = 1_024;

/// A store with its history of old values. No case reads the history.
struct Bulk {
    store: Store,
    overlay: Overlay,
    view: Arc<dyn View>,
}

impl Bulk {
    fn with_keys(keys: u64) -> Self {
        let rows = (0..keys).map(|turn| {
            let op = input::row(turn + 2, scattered(turn, keys));
            let (revision, tombstone) = RevKey::parse(&op.key).expect("a row has a revision");
            (revision, tombstone, op.value.expect("a put has a value"))
        });
        let restored = Store::restore(rows, None, None).expect("the rows are in order");
        Self { store: restored.store, overlay: Overlay::new(), view: MemoryEngine::new().view() }
    }

    fn respond(&self, request: &Bytes) -> Vec<u8> {
        let history = OverlayHistory { overlay: &self.overlay, view: &self.view };
        respond(&self.store, &history, ResponseHeader::default(), request)
    }

    /// Runs one request, whose response must be longer than `bytes_min`.
    fn run(self, request: &RangeRequest, bytes_min: usize) -> Run {
        let request = Bytes::from(request.encode_to_vec());
        Box::new(move || assert!(self.respond(&request).len() > bytes_min))
    }
}

/// Measures a get together with the raft request that makes it linearizable.
pub(super) fn linearizable() -> Run {
    let mut member = Member::with_keys(KEYS);
    let mut requests = Cycle::of(gets());
    Box::new(move || {
        member.linearize();
        assert!(member.range(requests.next()).len() > 300);
    })
}

fn gets() -> impl Iterator<Item = Bytes> {
    (0..REQUESTS).map(|turn| input::get(scattered(turn, KEYS)).encode_to_vec().into())
}

/// Measures a get of a key that was written once.
pub(super) fn fresh() -> Run {
    get_after(1)
}

/// Measures a get of a key that was written very often.
pub(super) fn old_revisions() -> Run {
    get_after(OLD_REVISIONS)
}

/// Measures a get of a key that was put `puts` more times. Everything else in the store, and the
/// response's value, is always the same.
fn get_after(puts: u64) -> Run {
    let mut bulk = Bulk::with_keys(KEYS);
    let number = KEYS / 2;
    let put =
        PutRequest { key: input::key(number), value: input::value(0), ..PutRequest::default() };
    for _ in 0..puts {
        let history = OverlayHistory { overlay: &bulk.overlay, view: &bulk.view };
        assert!(matches!(bulk.store.put(&put, &|_: LeaseId| false, &history), Ok(Ok(_))));
    }
    bulk.run(&input::get(number), 300)
}

pub(super) fn thousand() -> Run {
    let request = RangeRequest { range_end: input::key(1_000), ..input::everything() };
    Bulk::with_keys(KEYS).run(&request, 1_000 * 300)
}

pub(super) fn keys_only() -> Run {
    let request =
        RangeRequest { range_end: input::key(1_000), keys_only: true, ..input::everything() };
    Bulk::with_keys(KEYS).run(&request, 1_000 * 60)
}

/// Measures reading the first page of many keys.
pub(super) fn page() -> Run {
    let request = RangeRequest { limit: PAGE, ..input::everything() };
    Bulk::with_keys(MANY_KEYS).run(&request, 500 * 300)
}

/// Measures counting many keys.
pub(super) fn count() -> Run {
    let request = RangeRequest { count_only: true, ..input::everything() };
    Bulk::with_keys(MANY_KEYS).run(&request, 0)
}
