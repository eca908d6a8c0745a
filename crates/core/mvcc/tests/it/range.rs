//! Tests of ranges.

use mvcc::{CursorStep, RangeReply, Store};
use proto::etcdserverpb::{PutRequest, RangeRequest};
use types::EtcdError;

use crate::rows::{Fixture, Rows, put, range, show_all};

const NONE: i32 = 0;
const ASCEND: i32 = 1;
const DESCEND: i32 = 2;

/// a=1 at revision 2, b=1 at 3, c=9 at 4 with lease 7, a=5 at 5, b deleted at 6, d=0 at 7.
fn fixture() -> Fixture {
    let mut fixture = Fixture::default();
    fixture.put("a", "1");
    fixture.put("b", "1");
    let _ = fixture.put_request(&PutRequest { lease: 7, ..put("c", "9") }).unwrap();
    fixture.put("a", "5");
    let _ = fixture.delete("b", "");
    fixture.put("d", "0");
    fixture
}

fn check(request: &RangeRequest, pairs: &[&str], more: bool, count: i64) {
    let reply = fixture().range(request).unwrap();
    assert_eq!(show_all(&reply.kvs), pairs, "{request:?}");
    assert_eq!((reply.more, reply.count, reply.revision.0), (more, count, 7), "{request:?}");
}

#[test]
fn key_and_range_end_select_the_keys() {
    let (a, c, d) = ("a=5 2/5/2", "c=9 4/4/1 lease 7", "d=0 7/7/1");
    check(&range("a", ""), &[a], false, 1);
    check(&range("b", ""), &[], false, 0);
    check(&range("aa", ""), &[], false, 0);
    check(&range("a", "c"), &[a], false, 1);
    check(&range("a", "c\0"), &[a, c], false, 2);
    check(&range("b", "\0"), &[c, d], false, 2);
    check(&range("\0", "\0"), &[a, c, d], false, 3);
    check(&range("c", "c"), &[], false, 0);
    check(&range("d", "a"), &[], false, 0);
}

#[test]
fn a_range_reads_at_the_requested_revision() {
    let at = |revision| RangeRequest { revision, ..range("a", "\0") };
    check(&at(1), &[], false, 0);
    check(&at(3), &["a=1 2/2/1", "b=1 3/3/1"], false, 2);
    check(&at(5), &["a=5 2/5/2", "b=1 3/3/1", "c=9 4/4/1 lease 7"], false, 3);
    check(&at(6), &["a=5 2/5/2", "c=9 4/4/1 lease 7"], false, 2);
    check(&at(-1), &["a=5 2/5/2", "c=9 4/4/1 lease 7", "d=0 7/7/1"], false, 3);
    assert_eq!(fixture().range(&at(8)), Err(EtcdError::FutureRev));
    let mut compacted = fixture();
    compacted.compact_fully(4);
    assert_eq!(compacted.range(&at(3)), Err(EtcdError::Compacted));
    assert_eq!(compacted.range(&at(4)).unwrap().count, 3);
    assert_eq!(compacted.range(&at(-1)).unwrap().count, 3);
}

#[test]
fn a_limit_truncates_the_results_but_not_the_count() {
    let limited = |limit| RangeRequest { limit, ..range("a", "\0") };
    check(&limited(1), &["a=5 2/5/2"], true, 3);
    check(&limited(2), &["a=5 2/5/2", "c=9 4/4/1 lease 7"], true, 3);
    check(&limited(3), &["a=5 2/5/2", "c=9 4/4/1 lease 7", "d=0 7/7/1"], false, 3);
    check(&limited(-1), &["a=5 2/5/2", "c=9 4/4/1 lease 7", "d=0 7/7/1"], false, 3);
    let count =
        RangeRequest { count_only: true, keys_only: true, min_mod_revision: 9, ..limited(1) };
    check(&count, &[], false, 3);
}

/// The expected results are those of etcd 3.4.23 and 3.5.1.
#[test]
fn without_a_sort_order_the_limit_applies_before_sorting() {
    let by_version =
        |sort_order, limit| RangeRequest { limit, sort_order, sort_target: 1, ..range("a", "\0") };
    let (a, c, d) = ("a=5 2/5/2", "c=9 4/4/1 lease 7", "d=0 7/7/1");
    check(&by_version(0, 1), &[c], true, 3);
    check(&by_version(1, 1), &[c], true, 3);
    check(&by_version(2, 1), &[a], true, 3);
    check(&by_version(0, 2), &[c, d], true, 3);
    let by_value = |sort_order| RangeRequest { sort_target: 4, ..by_version(sort_order, 1) };
    check(&by_value(0), &[a], true, 3);
    check(&by_value(1), &[d], true, 3);
    let filtered = RangeRequest { min_mod_revision: 1, ..by_value(0) };
    check(&filtered, &[d], true, 3);
}

#[test]
fn filters_apply_before_the_limit_and_do_not_change_the_count() {
    let all = || range("a", "\0");
    check(&RangeRequest { min_mod_revision: 5, ..all() }, &["a=5 2/5/2", "d=0 7/7/1"], false, 3);
    check(&RangeRequest { max_mod_revision: 4, ..all() }, &["c=9 4/4/1 lease 7"], false, 3);
    check(&RangeRequest { min_create_revision: 7, ..all() }, &["d=0 7/7/1"], false, 3);
    check(&RangeRequest { max_create_revision: 2, ..all() }, &["a=5 2/5/2"], false, 3);
    let limited = RangeRequest { limit: 1, min_mod_revision: 7, ..all() };
    check(&limited, &["d=0 7/7/1"], false, 3);
    check(&RangeRequest { limit: 1, min_mod_revision: 5, ..all() }, &["a=5 2/5/2"], true, 3);
}

#[test]
fn keys_only_omits_values_and_keeps_all_other_fields() {
    let keys = |sort_target| RangeRequest { keys_only: true, sort_target, ..range("a", "\0") };
    check(&keys(0), &["a= 2/5/2", "c= 4/4/1 lease 7", "d= 7/7/1"], false, 3);
    check(&keys(4), &["d= 7/7/1", "a= 2/5/2", "c= 4/4/1 lease 7"], false, 3);
    check(&RangeRequest { revision: 3, ..keys(0) }, &["a= 2/2/1", "b= 3/3/1"], false, 2);
}

#[test]
fn results_follow_sort_order_and_target() {
    let sorted =
        |sort_order, sort_target| RangeRequest { sort_order, sort_target, ..range("a", "\0") };
    let check_order = |order, target, keys: &str| {
        let reply = fixture().range(&sorted(order, target)).unwrap();
        let got: String = show_all(&reply.kvs).iter().map(|pair| &pair[..1]).collect();
        assert_eq!(got, keys, "{order} {target}");
    };
    for order in [NONE, ASCEND] {
        check_order(order, 0, "acd");
        check_order(order, 1, "cda");
        check_order(order, 2, "acd");
        check_order(order, 3, "cad");
        check_order(order, 4, "dac");
    }
    check_order(DESCEND, 0, "dca");
    check_order(DESCEND, 1, "acd");
    check_order(DESCEND, 2, "dca");
    check_order(DESCEND, 3, "dac");
    check_order(DESCEND, 4, "cad");
    let last = RangeRequest { limit: 1, ..sorted(DESCEND, 0) };
    check(&last, &["d=0 7/7/1"], true, 3);
    // Values of old revisions must be read before they can be compared.
    let old = RangeRequest { revision: 4, ..sorted(DESCEND, 4) };
    check(&old, &["c=9 4/4/1 lease 7", "a=1 2/2/1", "b=1 3/3/1"], false, 3);
}

#[test]
fn a_cursor_reads_one_revision_while_the_store_changes() {
    let mut fixture = fixture();
    let expected = fixture.range(&range("a", "\0")).unwrap();
    let mut cursor = fixture.store.cursor(&range("a", "\0")).unwrap();
    assert_eq!(cursor.step(&fixture.store, 1), Ok(CursorStep::More));
    let _ = fixture.delete("a", "\0");
    fixture.put("aa", "new");
    fixture.put("d", "new");
    while cursor.step(&fixture.store, 1) == Ok(CursorStep::More) {}
    assert_eq!(cursor.into_reply(&fixture.rows, &mvcc::Unlimited), Ok(Ok(expected)));
}

#[test]
fn a_cursor_fails_when_its_revision_is_compacted() {
    let mut fixture = fixture();
    let old = RangeRequest { revision: 5, ..range("a", "\0") };
    let mut stepped = fixture.store.cursor(&old).unwrap();
    let mut collected = fixture.store.cursor(&old).unwrap();
    assert_eq!(stepped.step(&fixture.store, 1), Ok(CursorStep::More));
    assert_eq!(collected.step(&fixture.store, 9), Ok(CursorStep::Done));
    fixture.compact_fully(7);
    assert_eq!(stepped.step(&fixture.store, 1), Err(EtcdError::Compacted));
    assert_eq!(
        collected.into_reply(&fixture.rows, &mvcc::Unlimited),
        Ok(Err(EtcdError::Compacted))
    );
    let at_compacted = RangeRequest { revision: 7, ..range("a", "\0") };
    assert!(fixture.store.cursor(&at_compacted).is_ok());
}

#[test]
fn reading_an_old_revision_fails_if_its_database_row_is_missing() {
    let mut fixture = fixture();
    fixture.rows.key.clear();
    let old = RangeRequest { revision: 3, ..range("a", "") };
    assert!(fixture.store.range(&old, &fixture.rows).is_err());
    let latest: RangeReply = fixture.range(&range("a", "")).unwrap();
    assert_eq!(show_all(&latest.kvs), ["a=5 2/5/2"]);
}

/// Reads a range in chunks limited to `pairs/bytes`; returns the sizes of the chunks and the number
/// of steps.
fn chunks(store: &Store, request: &RangeRequest, wanted: (usize, usize)) -> (Vec<usize>, usize) {
    let mut cursor = store.cursor(request).unwrap();
    let (mut sizes, mut steps) = (Vec::new(), 0);
    loop {
        let mut step = CursorStep::More;
        while step == CursorStep::More && cursor.pending() < wanted.0 {
            step = cursor.step_chunk(store, wanted.0, 1000).unwrap();
            steps += 1;
        }
        sizes.push(cursor.drain(wanted.1, &Rows::default()).unwrap().unwrap().len());
        if step == CursorStep::Done && cursor.pending() == 0 {
            assert_eq!(cursor.summary().count, 2500);
            return (sizes, steps);
        }
    }
}

#[test]
fn chunks_are_bounded_and_keys_beyond_the_limit_are_not_visited() {
    let mut fixture = Fixture::default();
    for key in 0..2500 {
        let pair = PutRequest { value: vec![b'v'; 100].into(), ..put(&format!("{key:04}"), "") };
        let _ = fixture.put_request(&pair).unwrap();
    }
    let all = range("\0", "\0");
    let count_only = RangeRequest { count_only: true, ..all.clone() };
    assert_eq!(chunks(&fixture.store, &count_only, (10, 1000)), (vec![0], 1));
    let limited = RangeRequest { limit: 9, ..all.clone() };
    assert_eq!(chunks(&fixture.store, &limited, (10, usize::MAX)), (vec![9], 2));
    assert_eq!(chunks(&fixture.store, &limited, (10, 500)), (vec![5, 4], 3));
    assert_eq!(chunks(&fixture.store, &limited, (10, 0)).0, [1; 9]);
    assert_eq!(chunks(&fixture.store, &all, (2000, usize::MAX)), (vec![2000, 500], 3));
    let revision = fixture.store.current_revision();
    let _ = fixture.delete("1007", "");
    let _ = fixture.put("9999", "");
    let count_before = RangeRequest { revision: revision.0, ..count_only };
    assert_eq!(chunks(&fixture.store, &count_before, (10, 1000)), (vec![0], 1));
    let limited_before = RangeRequest { revision: revision.0, ..limited };
    assert_eq!(chunks(&fixture.store, &limited_before, (10, usize::MAX)), (vec![9], 2));
}

#[test]
fn counts_exclude_deleted_keys_and_ignore_filters() {
    let mut fixture = Fixture::default();
    for key in 0..300 {
        let _ = fixture.put(Box::leak(format!("{key:03}").into_boxed_str()), "");
    }
    let _ = fixture.delete("100", "150");
    for (key, end, count) in [
        ("000", "\0", 250),
        ("090", "160", 20),
        ("100", "150", 0),
        ("160", "090", 0),
        ("007", "", 1),
    ] {
        for request in [
            RangeRequest { count_only: true, ..range(key, end) },
            RangeRequest { limit: 3, ..range(key, end) },
            RangeRequest { limit: 3, max_mod_revision: 5, ..range(key, end) },
            RangeRequest { limit: 3, sort_order: 2, sort_target: 2, ..range(key, end) },
            range(key, end),
        ] {
            assert_eq!(fixture.range(&request).unwrap().count, count, "{request:?}");
        }
    }
}

#[test]
fn a_page_visits_only_its_keys_and_the_neighbours_of_later_changes() {
    let (mut store, key) = (Store::new(), |number: i64| format!("k{number:05}"));
    let write = |store: &mut Store, key: &str| {
        drop(store.put(&put(key, ""), &|_| true, &mvcc::NoHistory));
    };
    let delete = |store: &mut Store, from, until| {
        let request = crate::rows::delete(&key(from), &key(until));
        drop(store.delete_range(&request));
    };
    (0..20_000).for_each(|number| write(&mut store, &key(number)));
    delete(&mut store, 0, 2_500);
    store.set_limits(mvcc::Limits { keys_at_once: 1_000, ..mvcc::Limits::NONE });
    delete(&mut store, 2_500, 5_000);
    let old = store.current_revision().0;
    (6_000..20_000).step_by(10).for_each(|number| write(&mut store, &key(number)));
    delete(&mut store, 9_000, 9_003);
    write(&mut store, "k15000+");
    for (revision, sort_order, first, count) in
        [(old, NONE, 5_000, 15_000), (0, NONE, 5_000, 14_998), (0, DESCEND, 19_999, 14_998)]
    {
        while sort_order == DESCEND && store.delete_step(None).is_some() {}
        let request = RangeRequest { revision, sort_order, limit: 10, ..range("k", "l") };
        for keys_max in [1, 7, 600] {
            let mut cursor = store.cursor(&request).unwrap();
            let is_done = |_| cursor.step(&store, keys_max).unwrap() == CursorStep::Done;
            assert!((0..600 / keys_max).any(is_done), "{request:?}");
            let reply = cursor.into_reply(&mvcc::NoHistory, &mvcc::Unlimited).unwrap().unwrap();
            assert_eq!((reply.count, reply.more, reply.kvs.len()), (count, true, 10));
            assert!(show_all(&reply.kvs)[0].starts_with(&key(first)));
        }
    }
}
