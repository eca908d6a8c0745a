//! Compares a member without limits with one that leaves values to the database and deletes in
//! steps. Both get the same entries.

use std::ops::ControlFlow;

use bytes::Bytes;
use mvcc::{Event, History, HistoryFault, Limits, Metered};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, InternalRaftRequest, LeaseGrantRequest,
    LeaseRevokeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use types::{EtcdError, RevKey};

use super::harness::{Peer, put, settings, v3, with_header};
use crate::{Reply, Settings, SnapshotBase};

const KEYS: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
const LONG_VALUE: &str = "longer than the head of a stub";

fn key() -> impl Strategy<Value = Bytes> {
    select(&KEYS[..]).prop_map(Bytes::from)
}

fn span() -> impl Strategy<Value = (Bytes, Bytes)> {
    (key(), prop_oneof![Just(Bytes::new()), Just(Bytes::from("\0")), key()])
}

fn value() -> impl Strategy<Value = Bytes> {
    select(&["short", LONG_VALUE, "another value that is long enough"][..]).prop_map(Bytes::from)
}

fn put_request() -> impl Strategy<Value = PutRequest> {
    let rarely = || prop::bool::weighted(0.1);
    (key(), value(), 0..3_i64, any::<bool>(), rarely(), rarely()).prop_map(
        |(key, value, lease, prev_kv, ignore_value, ignore_lease)| PutRequest {
            key,
            value,
            lease,
            prev_kv,
            ignore_value,
            ignore_lease,
        },
    )
}

fn delete_request() -> impl Strategy<Value = DeleteRangeRequest> {
    (span(), prop::bool::weighted(0.2)).prop_map(|((key, range_end), prev_kv)| DeleteRangeRequest {
        key,
        range_end,
        prev_kv,
    })
}

fn range_request() -> impl Strategy<Value = RangeRequest> {
    (span(), 0..3_i64, 0..5, prop_oneof![Just(0), 1..30_i64]).prop_map(
        |((key, range_end), limit, sort_target, revision)| RangeRequest {
            key,
            range_end,
            limit,
            sort_target,
            revision,
            ..RangeRequest::default()
        },
    )
}

fn txn_request() -> impl Strategy<Value = TxnRequest> {
    let compare =
        (span(), value(), any::<bool>()).prop_map(|((key, range_end), value, by_value)| {
            let target = if by_value { CompareTarget::Value } else { CompareTarget::Lease }.into();
            let target_union = Some(TargetUnion::Value(value));
            Compare { key, range_end, target, target_union, ..Compare::default() }
        });
    let operations = || {
        let request = prop_oneof![
            3 => put_request().prop_map(Request::RequestPut),
            1 => delete_request().prop_map(Request::RequestDeleteRange),
            2 => range_request().prop_map(Request::RequestRange),
        ];
        vec(request.prop_map(|request| RequestOp { request: Some(request) }), 0..4)
    };
    (vec(compare, 0..2), operations(), operations())
        .prop_map(|(compare, success, failure)| TxnRequest { compare, success, failure })
}

fn request() -> impl Strategy<Value = InternalRaftRequest> {
    macro_rules! entry {
        ($field:ident: $strategy:expr) => {
            $strategy.prop_map(|it| InternalRaftRequest { $field: Some(it), ..with_header(1) })
        };
    }
    let compaction = |revision| CompactionRequest { revision, physical: false };
    prop_oneof![
        20 => entry!(put: put_request()),
        5 => entry!(delete_range: delete_request()),
        6 => entry!(txn: txn_request()),
        1 => entry!(range: range_request()),
        1 => entry!(compaction: (1..20_i64).prop_map(compaction)),
        4 => entry!(lease_grant: (1..3_i64).prop_map(|id| LeaseGrantRequest { id, ttl: 9 })),
        2 => entry!(lease_revoke: (1..3_i64).prop_map(|id| LeaseRevokeRequest { id })),
    ]
}

/// Makes one step of the unfinished delete; returns whether there was one.
fn step(peer: &mut Peer, events: &mut Vec<(i64, Event)>) -> bool {
    let is_unfinished = peer.machine.store().unfinished_delete().is_some();
    let applied = peer.machine.delete_step();
    peer.rows.write(&applied.ops);
    events.extend(applied.events.into_iter().map(|event| (applied.revision, event)));
    is_unfinished
}

/// Asserts that all ways to read the current keys agree.
fn assert_same_reads(free: &Peer, tight: &Peer, range: &RangeRequest) {
    let reads = |peer: &Peer| {
        let store = peer.machine.store();
        let mut listed = Vec::new();
        store.scan_latest(&range.key, None, usize::MAX, |pair| listed.push(pair.clone()));
        let of_key = (store.latest(&range.key).cloned(), store.changes_of(&range.key, i64::MAX, 3));
        (store.range(range, &peer.rows), store.key_count(), listed, of_key)
    };
    assert_eq!(reads(tight), reads(free));
}

proptest! {
    #[test]
    fn limits_change_no_reply_row_or_event(
        memory_bytes in select(&[0, 150, usize::MAX][..]),
        delete_at_once_keys in 0..3_usize,
        script in vec((request(), range_request(), prop::bool::weighted(0.3)), 1..80),
    ) {
        let limited = Settings { store: Limits { memory_bytes, delete_at_once_keys }, ..settings() };
        let (mut free, mut tight) = (Peer::new(), Peer::with(limited.clone()));
        let (mut expected, mut events) = (Vec::new(), Vec::new());
        for (request, range, steps) in script {
            let entry = free.next(v3(&request));
            while !tight.machine.can_apply(&entry) {
                prop_assert!(step(&mut tight, &mut events));
            }
            let (one, other) = (free.apply(&entry), tight.apply(&entry));
            prop_assert_eq!(format!("{:?}", other.reply), format!("{:?}", one.reply));
            expected.extend(one.events.into_iter().map(|event| (one.revision, event)));
            events.extend(other.events.into_iter().map(|event| (other.revision, event)));
            if steps {
                step(&mut tight, &mut events);
            }
            assert_same_reads(&free, &tight, &range);
        }
        while step(&mut tight, &mut events) {}
        prop_assert_eq!(&tight.rows, &free.rows);
        prop_assert_eq!(tight.machine.state_hash(), free.machine.state_hash());
        events.sort_by_key(|(revision, _)| *revision);
        for ((_, event), (_, expected)) in events.iter_mut().zip(&expected) {
            if std::mem::take(&mut event.lacks_prev) {
                event.prev = Some(expected.prev.clone().expect("there was a pair before"));
            }
        }
        prop_assert_eq!(events, expected);
        let restarted = Peer::restored(tight.rows, limited, SnapshotBase::default());
        prop_assert_eq!(restarted.machine.store().digest(), free.machine.store().digest());
    }
}

#[test]
fn memory_stays_within_the_limit_and_small_values_find_room() {
    const LIMIT: usize = 400_000;
    let limited = Settings { store: Limits { memory_bytes: LIMIT, ..Limits::NONE }, ..settings() };
    let mut peer = Peer::with(limited.clone());
    for number in 0..100 {
        drop(peer.request(&put(&format!("large/{number}"), &"v".repeat(10_000))));
    }
    drop(peer.request(&put("small", LONG_VALUE)));
    let is_held =
        |peer: &Peer, key: &[u8]| peer.machine.store().latest(key).unwrap().whole().is_some();
    assert!(is_held(&peer, b"small") && is_held(&peer, b"large/0") && !is_held(&peer, b"large/99"));
    let restarted = Peer::restored(peer.rows.clone(), limited, SnapshotBase::default());
    assert!(is_held(&restarted, b"large/99") && !is_held(&restarted, b"large/0"), "newest first");
    for peer in [peer, restarted] {
        assert!((LIMIT / 2..LIMIT).contains(&peer.machine.store().held_bytes()));
    }
}

#[test]
fn a_reply_reads_a_limited_number_of_bytes() {
    let mut peer =
        Peer::with(Settings { store: Limits { memory_bytes: 0, ..Limits::NONE }, ..settings() });
    for key in KEYS {
        drop(peer.request(&put(key, &"v".repeat(100))));
    }
    let all = RangeRequest { key: "a".into(), range_end: "z".into(), ..RangeRequest::default() };
    for (bytes_max, verdict) in [(1000, Ok(())), (500, Err(EtcdError::ResponseTooLarge))] {
        let history = Metered::new(&peer.rows, bytes_max);
        let reply = peer.machine.store().range(&all, &history).unwrap().unwrap();
        assert_eq!(history.check(), verdict);
        assert!(reply.kvs.iter().map(|pair| pair.len()).sum::<usize>() < bytes_max + 200);
    }
}

/// A database whose rows are larger than a reply. Their zeros take no memory until they are read.
struct HugeRows(Bytes);

impl History for HugeRows {
    fn value(&self, _: RevKey) -> Result<Option<Bytes>, HistoryFault> {
        Ok(Some(self.0.clone()))
    }

    fn scan(
        &self,
        _: RevKey,
        _: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryFault> {
        Ok(())
    }
}

#[test]
fn a_write_whose_reply_is_too_large_still_happens() {
    let rows = HugeRows(vec![0; types::limits::REPLY_READ_BYTES_MAX + 1].into());
    let delete = DeleteRangeRequest { key: "a".into(), range_end: "z".into(), prev_kv: true };
    let success = vec![RequestOp { request: Some(Request::RequestDeleteRange(delete.clone())) }];
    let txn = Some(TxnRequest { success, ..TxnRequest::default() });
    for request in [
        InternalRaftRequest { delete_range: Some(delete), ..with_header(1) },
        InternalRaftRequest { txn, ..with_header(1) },
    ] {
        let store = Limits { memory_bytes: 0, ..Limits::NONE };
        let mut peer = Peer::with(Settings { store, ..settings() });
        drop(peer.request(&put("a", LONG_VALUE)));
        let applied = peer.machine.apply(&peer.next(v3(&request)), &rows).unwrap();
        assert!(matches!(applied.reply, Some(Reply::V3(Err(EtcdError::ResponseTooLarge)))));
        assert_eq!((applied.events.len(), peer.machine.store().key_count()), (1, 0));
    }
}
