//! Applies the same entries to two members and compares them. One has no limits; the other keeps
//! values only in the database and deletes in steps.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use bytes::Bytes;
use mvcc::{Event, History, HistoryError, Limits, Metered};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, InternalRaftRequest, LeaseGrantRequest,
    LeaseRevokeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use proto::raftpb::Entry;
use types::{EtcdError, LeaseId, RevKey, Revision};

use super::harness::{Peer, put, settings, v3, with_header};
use crate::{Applied, Continued, Reply, Settings, SnapshotBase};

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
    (span(), any::<bool>()).prop_map(|((key, range_end), prev_kv)| DeleteRangeRequest {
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

fn txn_request(depth: u32) -> BoxedStrategy<TxnRequest> {
    let compare =
        (span(), value(), any::<bool>()).prop_map(|((key, range_end), value, by_value)| {
            let target = if by_value { CompareTarget::Value } else { CompareTarget::Lease }.into();
            let target_union = Some(TargetUnion::Value(value));
            Compare { key, range_end, target, target_union, ..Compare::default() }
        });
    let operations = || {
        let nested = match depth {
            0 => Just(TxnRequest::default()).boxed(),
            _ => txn_request(depth - 1),
        };
        let request = prop_oneof![
            1 => nested.prop_map(Request::RequestTxn),
            3 => put_request().prop_map(Request::RequestPut),
            3 => delete_request().prop_map(Request::RequestDeleteRange),
            2 => range_request().prop_map(Request::RequestRange),
        ];
        vec(request.prop_map(|request| RequestOp { request: Some(request) }), 0..4)
    };
    (vec(compare, 0..2), operations(), operations())
        .prop_map(|(compare, success, failure)| TxnRequest { compare, success, failure })
        .boxed()
}

fn request() -> impl Strategy<Value = InternalRaftRequest> {
    macro_rules! entry {
        ($field:ident: $strategy:expr) => {
            $strategy.prop_map(|it| InternalRaftRequest { $field: Some(it), ..with_header(1) })
        };
    }
    let compaction = |revision| CompactionRequest { revision, physical: false };
    prop_oneof![
        30 => entry!(put: put_request()),
        5 => entry!(delete_range: delete_request()),
        6 => entry!(txn: txn_request(1)),
        1 => entry!(range: range_request()),
        1 => entry!(compaction: (1..20_i64).prop_map(compaction)),
        4 => entry!(lease_grant: (1..3_i64).prop_map(|id| LeaseGrantRequest { id, ttl: 9 })),
        2 => entry!(lease_revoke: (1..3_i64).prop_map(|id| LeaseRevokeRequest { id })),
    ]
}

/// A member, with the replies and events that it has passed on.
struct Member {
    peer: Peer,
    /// By the index of the entry.
    replies: BTreeMap<u64, String>,
    events: BTreeMap<RevKey, Event>,
}

fn changes(applied: &Applied) -> impl Iterator<Item = RevKey> {
    let rows = applied.ops.iter().filter(|op| op.bucket == types::Bucket::Key);
    rows.map(|op| RevKey::parse(&op.key).unwrap().0)
}

impl Member {
    fn new(store: Limits) -> Self {
        let peer = Peer::with(Settings { store, ..settings() });
        Self { peer, replies: BTreeMap::new(), events: BTreeMap::new() }
    }

    fn apply(&mut self, entry: &Entry) {
        for key in self.peer.machine.blocking_keys(entry) {
            while self.step(Some(&key)) {}
        }
        let applied = self.peer.apply(entry);
        self.record(applied);
    }

    /// Runs one step of an unfinished delete; returns whether there was one.
    fn step(&mut self, key: Option<&Bytes>) -> bool {
        let Peer { machine, rows, .. } = &mut self.peer;
        let Some(Continued { applied, position }) = machine.delete_step(key, rows).unwrap() else {
            return false;
        };
        rows.write(&applied.ops);
        let first = changes(&applied).next();
        assert!(first.is_none_or(|first| usize::try_from(first.sub) == Ok(position)));
        self.record(applied);
        true
    }

    fn record(&mut self, applied: Applied) {
        self.events.extend(changes(&applied).zip(applied.events.iter().cloned()));
        if let Some(reply) = applied.reply {
            self.replies.insert(applied.index.0, format!("{reply:?} at {}", applied.revision));
        }
    }

    /// Loses what is not durable, and applies the log again.
    fn crash(&mut self, log: &[Entry]) {
        let (durable, settings) = (self.peer.durable.clone(), self.peer.machine.settings().clone());
        self.peer = Peer::restored(durable, settings, SnapshotBase::default());
        let revision = self.peer.machine.store().current_revision();
        self.events.retain(|at, _| at.main <= revision);
        log.iter().for_each(|entry| self.apply(entry));
    }

    /// Reads the current keys through every read path.
    fn reads(&self, range: &RangeRequest) -> impl PartialEq + std::fmt::Debug {
        let (store, leases) = (self.peer.machine.store(), self.peer.machine.leases());
        let mut listed = Vec::new();
        store.scan_latest(&range.key, None, usize::MAX, |pair| listed.push(pair.clone()));
        let of_key = (store.latest(&range.key), store.changes_of(&range.key, Revision::MAX, 3));
        let of_leases = [1, 2].map(|id| leases.keys(LeaseId(id)).cloned().collect::<Vec<_>>());
        (store.range(range, &self.peer.rows), store.key_count(), listed, of_key, of_leases)
    }
}

proptest! {
    #[test]
    fn memory_and_delete_batch_limits_change_no_reply_row_or_event(
        memory_bytes in select(&[0, 150, usize::MAX][..]),
        delete_at_once_keys in 0..3_usize,
        script in vec((request(), range_request(), 0..20_u8), 1..80),
    ) {
        let mut free = Member::new(Limits::NONE);
        let mut tight = Member::new(Limits { memory_bytes, delete_at_once_keys });
        let mut log = Vec::new();
        for (request, range, then) in script {
            let entry = free.peer.next(v3(&request));
            free.apply(&entry);
            tight.apply(&entry);
            log.push(entry);
            let is_complete = tight.peer.machine.store().unfinished_delete().is_none();
            match then {
                0 => tight.crash(&log),
                1..4 if is_complete => tight.peer.flush(),
                1..8 => drop(tight.step(None)),
                _ => {}
            }
            prop_assert_eq!(tight.reads(&range), free.reads(&range));
        }
        while tight.step(None) {}
        let [free_state, tight_state] = [&mut free.peer, &mut tight.peer].map(|peer| {
            peer.flush();
            let hash = peer.machine.store().hash_kv(Revision::ZERO, &peer.rows);
            (peer.rows.clone(), hash, peer.machine.state_hash(), peer.machine.leases().clone())
        });
        prop_assert_eq!(tight_state, free_state);
        prop_assert_eq!(tight.replies, free.replies);
        let events = tight.events.values_mut();
        for (event, expected) in events.zip(free.events.values()) {
            if std::mem::take(&mut event.lacks_prev) {
                event.prev = Some(expected.prev.clone().expect("there was a pair before"));
            }
        }
        prop_assert_eq!(tight.events, free.events);
    }
}

#[test]
fn large_deletes_run_in_steps_without_blocking_later_entries() {
    let delete = |prev_kv| DeleteRangeRequest { key: "a".into(), range_end: "z".into(), prev_kv };
    let success = vec![RequestOp { request: Some(Request::RequestDeleteRange(delete(true))) }];
    let txn = Some(TxnRequest { success, ..TxnRequest::default() });
    let revoke = Some(LeaseRevokeRequest { id: 1 });
    for (request, is_completed_at_once) in [
        (InternalRaftRequest { delete_range: Some(delete(false)), ..with_header(1) }, true),
        (InternalRaftRequest { delete_range: Some(delete(true)), ..with_header(1) }, false),
        (InternalRaftRequest { txn, ..with_header(1) }, false),
        (InternalRaftRequest { lease_revoke: revoke, ..with_header(1) }, true),
    ] {
        let mut member = Member::new(Limits { delete_at_once_keys: 2, ..Limits::NONE });
        let (peer, lease_grant) = (&mut member.peer, Some(LeaseGrantRequest { id: 1, ttl: 9 }));
        drop(peer.request(&InternalRaftRequest { lease_grant, ..with_header(1) }));
        for key in KEYS {
            let put = Some(PutRequest { key: key.into(), lease: 1, ..PutRequest::default() });
            drop(peer.request(&InternalRaftRequest { put, ..with_header(1) }));
        }
        let applied = peer.request(&request);
        assert_eq!((applied.events.len(), applied.reply.is_some()), (0, is_completed_at_once));
        let can_put = |key| peer.machine.can_apply(&peer.next(v3(&put(key, ""))));
        assert!(can_put("zz") && !can_put("h"));
        let compaction = Some(CompactionRequest { revision: 10, physical: false });
        for later in [InternalRaftRequest { compaction, ..with_header(1) }, request] {
            assert!(peer.machine.can_apply(&peer.next(v3(&later))));
        }
        assert!(member.step(Some(&"h".into())));
        assert!(member.peer.machine.can_apply(&member.peer.next(v3(&put("h", "")))));
        assert_eq!(std::iter::from_fn(|| member.step(None).then_some(())).count(), KEYS.len() / 2);
        assert_eq!(member.replies.len(), usize::from(!is_completed_at_once));
    }
}

#[test]
fn the_value_cache_stays_within_its_limit_and_still_admits_small_values() {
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
fn a_range_over_the_read_limit_fails_with_response_too_large() {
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

/// A database whose rows exceed the reply size limit. They are zero-filled, and so take no memory
/// until they are read.
struct HugeRows(Bytes);

impl History for HugeRows {
    fn value(&self, _: RevKey) -> Result<Option<Bytes>, HistoryError> {
        Ok(Some(self.0.clone()))
    }

    fn scan(
        &self,
        _: RevKey,
        _: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        Ok(())
    }
}

#[test]
fn a_write_whose_reply_is_too_large_still_happens() {
    let rows = HugeRows(vec![0; types::limits::REPLY_READ_BYTES_MAX + 1].into());
    let delete = DeleteRangeRequest { key: "a".into(), range_end: "z".into(), prev_kv: true };
    let success = vec![RequestOp { request: Some(Request::RequestDeleteRange(delete.clone())) }];
    let txn = Some(TxnRequest { success, ..TxnRequest::default() });
    let requests = [
        InternalRaftRequest { delete_range: Some(delete), ..with_header(1) },
        InternalRaftRequest { txn, ..with_header(1) },
    ];
    for (request, delete_at_once_keys) in requests.iter().flat_map(|it| [(it, 0), (it, 1)]) {
        let store = Limits { memory_bytes: 0, delete_at_once_keys };
        let mut peer = Peer::with(Settings { store, ..settings() });
        drop(peer.request(&put("a", LONG_VALUE)));
        let mut applied = peer.machine.apply(&peer.next(v3(request)), &rows).unwrap();
        if delete_at_once_keys == 0 {
            applied = peer.machine.delete_step(None, &rows).unwrap().unwrap().applied;
        }
        assert!(matches!(applied.reply, Some(Reply::V3(Err(EtcdError::ResponseTooLarge)))));
        assert_eq!((applied.events.len(), peer.machine.store().key_count()), (1, 0));
    }
}
