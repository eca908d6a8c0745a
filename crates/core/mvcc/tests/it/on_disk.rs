//! Tests how much of the database a request reads, and how much memory it asks for.

use std::cell::Cell;

use mvcc::kv::KvView;
use mvcc::{CursorStep, Limits, OpReply, ReplyMemory, Room, Unlimited};
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest};
use types::EtcdError;

use crate::rows::{Counted, Fixture, Reads, any_lease, delete, op, put, range};

const KEYS: usize = 20;
const VALUE_BYTES: usize = 1000;

/// Has room for some bytes, and counts all that a request asks for.
struct Limited {
    room_bytes: usize,
    needed_bytes: Cell<usize>,
}

impl ReplyMemory for Limited {
    fn reserve(&self, bytes: usize) -> Room {
        self.needed_bytes.update(|needed| needed + bytes);
        if self.needed_bytes.get() <= self.room_bytes { Room::Now } else { Room::Later }
    }
}

/// Returns a store whose values are all on disk.
fn filled() -> Fixture {
    let mut fixture = Fixture::default();
    fixture.store.set_limits(Limits { memory_bytes: 0, keys_at_once: 5, ..Limits::NONE });
    overwrite(&mut fixture, 0);
    fixture
}

fn overwrite(fixture: &mut Fixture, lease: i64) {
    for number in 0..KEYS {
        let request = put(&format!("k{number:02}"), &"v".repeat(VALUE_BYTES));
        drop(fixture.put_request(&PutRequest { lease, ..request }).unwrap());
    }
}

/// Runs a range. Returns whether it had room, the bytes that it needs, and the rows that it has read.
fn measure(fixture: &Fixture, request: &RangeRequest, room_bytes: usize) -> (bool, usize, usize) {
    let (reads, memory) = (Reads::default(), Limited { room_bytes, needed_bytes: Cell::new(0) });
    let mut cursor = fixture.store.cursor(request).unwrap();
    assert_eq!(cursor.step(&fixture.store, usize::MAX), Ok(CursorStep::Done));

    let reply =
        cursor.into_reply(&Counted { rows: &fixture.rows, reads: &reads }, &memory).unwrap();
    assert!(matches!(reply, Ok(_) | Err(EtcdError::RequestTooManyRequests)));
    (reply.is_ok(), memory.needed_bytes.get(), reads.values.get())
}

#[test]
fn a_write_reads_no_value_for_its_reply() {
    let mut fixture = filled();
    let operations = [
        Request::RequestRange(range("k", "l")),
        Request::RequestPut(PutRequest { prev_kv: true, ..put("k00", "new") }),
        Request::RequestDeleteRange(DeleteRangeRequest { prev_kv: true, ..delete("k01", "k03") }),
        Request::RequestDeleteRange(DeleteRangeRequest { prev_kv: true, ..delete("k05", "l") }),
        Request::RequestRange(range("k", "l")),
    ];
    let txn = TxnRequest { success: operations.map(op).into(), ..TxnRequest::default() };

    let reads = Reads::default();
    let rows = Counted { rows: &fixture.rows, reads: &reads };
    let outcome = fixture.store.txn(&txn, &any_lease, &rows).unwrap().unwrap();
    assert_eq!(reads.values.get(), 0);

    fixture.rows.write(&outcome.ops);
    let pairs = |reply: &OpReply| match reply {
        OpReply::Range(range) => range.kvs.len(),
        OpReply::Put(put) => usize::from(put.prev_kv.is_some()),
        OpReply::DeleteRange(delete) => delete.prev_kvs.len(),
        OpReply::Txn(_) => panic!("nothing is nested"),
    };
    let responses = fixture.completed(outcome).reply.responses;
    assert_eq!(Vec::from_iter(responses.iter().map(pairs)), [KEYS, 1, 2, 15, 3]);
}

#[test]
fn a_range_without_room_learns_the_size_that_it_has_with_room() {
    let mut fixture = filled();
    let old = RangeRequest { revision: fixture.store.current_revision().0, ..range("k", "l") };
    overwrite(&mut fixture, 0);

    // Only a row can tell the size of an old value.
    for (request, reads_without_room) in [(range("k", "l"), 0), (old, KEYS)] {
        let (has_room, needed, reads) = measure(&fixture, &request, usize::MAX);
        assert_eq!((has_room, reads), (true, KEYS));
        assert!((KEYS * VALUE_BYTES..KEYS * VALUE_BYTES * 3 / 2).contains(&needed), "{needed}");
        for room_bytes in [0, needed / 2, needed - 1] {
            assert_eq!(
                measure(&fixture, &request, room_bytes),
                (false, needed, reads_without_room)
            );
        }
    }
}

#[test]
fn a_sort_by_value_needs_memory_only_for_the_values_that_it_keeps() {
    let (sort_order, sort_target) = (SortOrder::Ascend.into(), SortTarget::Value.into());
    let request = RangeRequest { sort_order, sort_target, limit: 1, ..range("k", "l") };
    let (has_room, _, reads) = measure(&filled(), &request, 3 * VALUE_BYTES);
    assert_eq!((has_room, reads), (true, KEYS));
}

#[test]
fn old_keys_are_listed_without_their_rows_unless_they_had_a_lease() {
    for (lease, expected_reads) in [(0, 0), (7, KEYS)] {
        let mut fixture = filled();
        overwrite(&mut fixture, lease);
        let revision = fixture.store.current_revision().0;
        overwrite(&mut fixture, 8);
        drop(fixture.delete("k00", "k03"));

        let whole = RangeRequest { revision, ..range("k", "l") };
        let keys = RangeRequest { keys_only: true, ..whole.clone() };
        assert_eq!(measure(&fixture, &keys, usize::MAX).2, expected_reads);

        let without_value = |pair: &mvcc::kv::Pair| {
            KvView { value: &[], ..KvView::parse(pair).unwrap() }.encode_pair()
        };
        let expected = Vec::from_iter(fixture.range(&whole).unwrap().kvs.iter().map(without_value));
        assert_eq!(fixture.range(&keys).unwrap().kvs, expected);
    }
}

#[test]
fn a_read_only_transaction_compares_revisions_without_reading_values() {
    let fixture = filled();
    let compare = Compare {
        key: "k".into(),
        range_end: "l".into(),
        target: CompareTarget::Mod.into(),
        result: CompareResult::Greater.into(),
        target_union: Some(TargetUnion::ModRevision(1)),
    };
    let mut txn =
        fixture.store.read_txn(&TxnRequest { compare: vec![compare], ..Default::default() });
    assert_eq!(txn.step(&fixture.store, usize::MAX), Ok(CursorStep::Done));
    assert!(!txn.needs_history());

    let branch = txn.decide(&mvcc::NoHistory).unwrap().unwrap();
    assert!(branch.into_reply(&mvcc::NoHistory, &Unlimited).unwrap().unwrap().succeeded);
}

#[test]
fn a_put_that_keeps_its_value_does_not_replace_a_malformed_row_by_an_empty_value() {
    let mut fixture = filled();
    fixture.rows.key.values_mut().for_each(|(_, row)| *row = row.slice(..row.len() / 2));

    let keep = Request::RequestPut(PutRequest { ignore_value: true, ..put("k00", "") });
    let txn = TxnRequest { success: vec![op(keep)], ..TxnRequest::default() };
    assert!(fixture.store.txn(&txn, &any_lease, &fixture.rows).is_err());
}

#[test]
fn a_row_that_the_database_has_lost_is_not_reported_as_compacted() {
    let mut fixture = filled();
    fixture.compact_fully(fixture.store.current_revision().0);
    fixture.rows.key.pop_first();

    let by_value =
        RangeRequest { sort_target: SortTarget::Value.into(), limit: 1, ..range("k", "l") };
    let selected = RangeRequest { sort_order: SortOrder::Descend.into(), ..by_value.clone() };
    let stepped = |request: &RangeRequest| {
        let mut cursor = fixture.store.cursor(request).unwrap();
        assert_eq!(cursor.step(&fixture.store, usize::MAX), Ok(CursorStep::Done));
        cursor
    };
    for request in [range("k", "l"), by_value, selected] {
        assert!(stepped(&request).into_reply(&fixture.rows, &Unlimited).is_err(), "{request:?}");
    }
    assert!(stepped(&range("k", "l")).drain(usize::MAX, &fixture.rows).is_err());

    let compare =
        Compare { key: "k00".into(), target: CompareTarget::Value.into(), ..Compare::default() };
    let mut txn =
        fixture.store.read_txn(&TxnRequest { compare: vec![compare], ..Default::default() });
    assert_eq!(txn.step(&fixture.store, usize::MAX), Ok(CursorStep::Done));
    assert!(txn.decide(&fixture.rows).is_err());
}
