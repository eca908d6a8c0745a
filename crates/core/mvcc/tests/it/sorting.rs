//! Tests of ranges that have both a sort order and a limit.

use std::sync::Arc;

use mvcc::CursorStep;
use proptest::prelude::*;
use proto::etcdserverpb::RangeRequest;

use crate::rows::{Fixture, Rows, put, range};

#[test]
fn a_sorted_range_keeps_only_limit_plus_one_pairs_in_memory() {
    let mut fixture = Fixture::default();
    for number in 0..100 {
        let _ =
            fixture.put_request(&put(&format!("k{number}"), &format!("{}", number % 7))).unwrap();
    }
    let all = fixture.range(&range("k", "l")).unwrap().kvs;
    let references = || all.iter().map(Arc::strong_count).sum::<usize>();
    let before = references();
    for (sort_order, min_mod_revision) in [(0, 0), (0, 9), (1, 0), (1, 9), (2, 0), (2, 9)] {
        for sort_target in 0..5 {
            let request = RangeRequest {
                limit: 3,
                sort_order,
                sort_target,
                min_mod_revision,
                ..range("k", "l")
            };
            let mut cursor = fixture.store.cursor(&request).unwrap();
            assert_eq!(cursor.step(&fixture.store, usize::MAX), Ok(CursorStep::Done));
            assert_eq!(references() - before, 4, "{request:?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// At an older revision, some values are in memory and the others in the database.
    #[test]
    fn a_limited_sorted_range_returns_a_prefix_of_the_unlimited_result(
        puts in proptest::collection::vec(("[a-f]{1,2}", "[xy]{0,2}"), 60..90),
        (revision, limit, keys_max) in (prop_oneof![Just(0), 20..60_i64], 1..30_u8, 1..50_usize),
        (min_mod_revision, max_create_revision) in prop_oneof![Just((0, 0)), (0..20_i64, 0..90_i64)],
        (sort_order, keys_only) in (1..3, any::<bool>()),
    ) {
        let mut fixture = Fixture::default();
        for (key, value) in &puts {
            let _ = fixture.put_request(&put(key, value)).unwrap();
        }
        for sort_target in 0..5 {
            let filtered = RangeRequest { min_mod_revision, max_create_revision, ..range("a", "z") };
            let mut request = RangeRequest { revision, sort_order, sort_target, keys_only, ..filtered };
            let mut expected = fixture.range(&request).unwrap();
            expected.more = expected.kvs.len() > usize::from(limit);
            expected.kvs.truncate(limit.into());

            request.limit = limit.into();
            let mut cursor = fixture.store.cursor(&request).unwrap();
            while cursor.step(&fixture.store, keys_max).unwrap() == CursorStep::More {}
            prop_assert_eq!(cursor.pending(), expected.kvs.len());
            let rows = if cursor.needs_history() { &fixture.rows } else { &Rows::default() };
            prop_assert_eq!(cursor.into_reply(rows, &mvcc::Unlimited).unwrap(), Ok(expected));
        }
    }
}
