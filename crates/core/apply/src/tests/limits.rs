//! Applies the same entries to two members and compares them. One has no limits; the other keeps
//! values only in the database, deletes in steps, and completes its replies while later entries are
//! applied.

use std::collections::BTreeMap;

use bytes::Bytes;
use mvcc::{CursorStep, Event, Limits, PairRef, Unlimited, UnreadReply};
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
use types::{LeaseId, RevKey, Revision};

use super::harness::{Peer, put, settings, v3, with_header};
use crate::{Applied, Continued, Reply, Response, Settings, SnapshotBase};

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
    let (revision, shape) = (prop_oneof![3 => Just(0), 1 => 1..30_i64], 0..5);
    (span(), 0..3_i64, (0..5, 0..3), revision, shape).prop_map(
        |((key, range_end), limit, (sort_target, sort_order), revision, shape)| RangeRequest {
            key,
            range_end,
            limit,
            sort_target,
            sort_order,
            revision,
            keys_only: shape == 0,
            count_only: shape == 1,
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
    /// The replies that are not complete yet, with the index and the revision of their entries.
    unread: Vec<(u64, Revision, UnreadReply)>,
    events: BTreeMap<RevKey, Event>,
}

fn changes(applied: &Applied) -> impl Iterator<Item = RevKey> {
    let rows = applied.ops.iter().filter(|op| op.bucket == types::Bucket::Key);
    rows.map(|op| RevKey::parse(&op.key).unwrap().0)
}

impl Member {
    fn new(store: Limits) -> Self {
        let peer = Peer::with(Settings { store, ..settings() });
        Self { peer, replies: BTreeMap::new(), unread: Vec::new(), events: BTreeMap::new() }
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
        let Some(Continued { applied, position, keys }) = machine.delete_step(key) else {
            return false;
        };
        rows.write(&applied.ops);
        let values = applied.ops.iter().map(|op| op.value.as_deref());
        assert!(values.eq(keys.iter().map(|key| Some(key.row()))));
        let first = changes(&applied).next();
        assert!(first.is_none_or(|first| usize::try_from(first.sub) == Ok(position)));
        self.record(applied);
        true
    }

    fn record(&mut self, applied: Applied) {
        self.events.extend(changes(&applied).zip(applied.events.iter().cloned()));
        match applied.reply {
            Some(Reply::V3(Ok(Response::Unread(unread)))) => {
                self.unread.push((applied.index.0, applied.revision, *unread));
            }
            Some(reply) => self.add_reply(applied.index.0, applied.revision, &reply),
            None => {}
        }
    }

    fn add_reply(&mut self, index: u64, revision: Revision, reply: &Reply) {
        self.replies.insert(index, format!("{reply:?} at {revision}"));
    }

    /// Visits at most `keys_max` keys for each unread reply, and completes those that need no more.
    fn read_replies(&mut self, keys_max: usize) {
        for (index, revision, mut unread) in std::mem::take(&mut self.unread) {
            if unread.step(self.peer.machine.store(), keys_max) == Ok(CursorStep::More) {
                self.unread.push((index, revision, unread));
                continue;
            }
            let reply = unread.into_reply(&self.peer.rows, &Unlimited).unwrap();
            self.add_reply(index, revision, &Reply::V3(reply.map(Response::from)));
        }
    }

    /// Loses what is not durable, and applies the log again.
    fn crash(&mut self, log: &[Entry]) {
        self.read_replies(usize::MAX);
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
        keys_at_once in 0..3_usize,
        script in vec((request(), range_request(), 0..20_u8), 1..80),
    ) {
        let mut free = Member::new(Limits::NONE);
        let mut tight = Member::new(Limits { memory_bytes, sort_bytes: 1000, keys_at_once, ..Limits::NONE });
        let mut log = Vec::new();
        for (request, range, then) in script {
            let entry = free.peer.next(v3(&request));
            free.apply(&entry);
            free.read_replies(usize::MAX);
            tight.apply(&entry);
            log.push(entry);
            let is_complete = tight.peer.machine.store().unfinished_delete().is_none();
            match then {
                0 => tight.crash(&log),
                1..4 if is_complete => tight.peer.flush(),
                1..8 => drop(tight.step(None)),
                8..14 => tight.read_replies(usize::from(then - 7)),
                _ => {}
            }
            prop_assert_eq!(tight.reads(&range), free.reads(&range));
        }
        while tight.step(None) {}
        tight.read_replies(usize::MAX);
        let [free_state, tight_state] = [&mut free.peer, &mut tight.peer].map(|peer| {
            peer.flush();
            let hash = peer.machine.store().hash_kv(Revision::ZERO, &peer.rows);
            (peer.rows.clone(), hash, peer.machine.state_hash(), peer.machine.leases().clone())
        });
        prop_assert_eq!(tight_state, free_state);
        prop_assert_eq!(tight.replies, free.replies);
        for previous in tight.events.values_mut().filter_map(|event| event.prev.as_mut()) {
            let pair = previous.load(&tight.peer.rows).unwrap().expect("the row exists");
            prop_assert_eq!(previous.size(), pair.len());
            *previous = PairRef::InMemory(pair);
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
    for request in [
        InternalRaftRequest { delete_range: Some(delete(false)), ..with_header(1) },
        InternalRaftRequest { delete_range: Some(delete(true)), ..with_header(1) },
        InternalRaftRequest { txn, ..with_header(1) },
        InternalRaftRequest { lease_revoke: revoke, ..with_header(1) },
    ] {
        let mut member = Member::new(Limits { keys_at_once: 2, ..Limits::NONE });
        let (peer, lease_grant) = (&mut member.peer, Some(LeaseGrantRequest { id: 1, ttl: 9 }));
        drop(peer.request(&InternalRaftRequest { lease_grant, ..with_header(1) }));
        for key in KEYS {
            let put = Some(PutRequest { key: key.into(), lease: 1, ..PutRequest::default() });
            drop(peer.request(&InternalRaftRequest { put, ..with_header(1) }));
        }
        let applied = peer.request(&request);
        assert_eq!((applied.events.len(), applied.reply.is_some()), (0, true));
        let can_put = |key| peer.machine.can_apply(&peer.next(v3(&put(key, ""))));
        assert!(can_put("zz") && !can_put("h"));
        let compaction = Some(CompactionRequest { revision: 10, physical: false });
        for later in [InternalRaftRequest { compaction, ..with_header(1) }, request] {
            assert!(peer.machine.can_apply(&peer.next(v3(&later))));
        }
        assert!(member.step(Some(&"h".into())));
        assert!(member.peer.machine.can_apply(&member.peer.next(v3(&put("h", "")))));
        assert_eq!(std::iter::from_fn(|| member.step(None).then_some(())).count(), KEYS.len() / 2);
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
fn values_give_way_to_new_keys() {
    const LIMIT: usize = 50_000;
    let limited = Settings { store: Limits { memory_bytes: LIMIT, ..Limits::NONE }, ..settings() };
    let mut peer = Peer::with(limited);
    for number in 0..1000 {
        drop(peer.request(&put(&format!("key/{}", number * 7 % 1000), &"v".repeat(1000))));
        assert!(peer.machine.store().held_bytes() <= LIMIT + 100, "after {number} keys");
    }
    assert!(peer.machine.store().held_bytes() > LIMIT - 2000, "no more values go than must");
}
