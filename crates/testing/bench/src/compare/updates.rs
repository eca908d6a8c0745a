//! A client that uses a cluster as Kubernetes does: it gets a key, updates it unless somebody else
//! has, and watches all keys with their previous values.
//!
//! Owns:       one connection and one watcher per member.
//! Invariants: request `n` goes to member `n % members`, and writes a value that begins with `n` to
//!             key `n % keys`. So a key is read on another member than it was written on, and every
//!             response and event has exactly one right content.

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use prost::Message;
use proto::StoredKeyValue;
use proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, Compare, PutRequest, RangeRequest, RangeResponse,
    RequestOp, TxnRequest, TxnResponse, WatchCreateRequest,
};
use proto::mvccpb::{Event, KeyValue};
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use tokio::sync::{Mutex, watch};

use super::certificates::Certificates;
use super::typical::Requests;
use crate::floor::wire::VALUE_BYTES;
use crate::load::channel::{Channel, Head};
use crate::load::message::frame;
use crate::numbers::size;

/// The start of all keys, and the end of their range.
const PREFIX: &str = "/registry/pods/default/";
const PREFIX_END: &str = "/registry/pods/default0";

/// A client of all members. Clones use the same connections.
#[derive(Clone)]
pub(super) struct Updates(Rc<Shared>);

struct Shared {
    members: Vec<Member>,
    keys: u64,
    /// The revision of each key's last update. It is locked during a request for that key.
    revisions: Vec<Mutex<i64>>,
    /// Random bytes, so that no layer can compress the values.
    value: Vec<u8>,
    /// The revision of the last compaction.
    compacted: Cell<i64>,
}

struct Member {
    channel: Channel,
    range: Head,
    txn: Head,
    /// The number of right events so far, or why the watcher has ended.
    events: watch::Receiver<Result<u64, String>>,
}

impl Updates {
    /// Connects to the members of an empty cluster, and starts their watchers.
    ///
    /// # Errors
    /// If a member refuses the connection or the watcher.
    pub(super) async fn connect(
        certificates: &Certificates,
        all: &[SocketAddr],
        keys: u64,
    ) -> Result<Self> {
        let mut members = Vec::new();
        for address in all {
            let mut channel = certificates.channel(*address).await?;
            members.push(Member {
                range: channel.head("/etcdserverpb.KV/Range")?,
                txn: channel.head("/etcdserverpb.KV/Txn")?,
                events: start_watcher(&mut channel, keys).await?,
                channel,
            });
        }
        let mut value = vec![0; VALUE_BYTES];
        SmallRng::seed_from_u64(1).fill_bytes(&mut value);
        let revisions = (0..keys).map(|_| Mutex::new(0)).collect();
        Ok(Self(Rc::new(Shared { members, keys, revisions, value, compacted: Cell::new(1) })))
    }

    fn value(&self, number: u64) -> Bytes {
        [&number.to_le_bytes(), &self.0.value[size_of::<u64>()..]].concat().into()
    }
}

impl Requests for Updates {
    async fn make(self, number: u64) -> Result<Duration> {
        let member = &self.0.members[size(number) % self.0.members.len()];
        let mut revision = self.0.revisions[size(number % self.0.keys)].lock().await;
        let get = RangeRequest { key: key(number % self.0.keys), ..RangeRequest::default() };
        let got: RangeResponse = member.call(&member.range, frame(&get)).await?;
        let found = decode(got.kvs.first()).map(|pair| (pair.mod_revision, pair.value));
        let expected = number.checked_sub(self.0.keys).map(|last| (*revision, self.value(last)));
        ensure!(found == expected, "get {number} has not found the last update of its key");
        let update = frame(&update(get, *revision, self.value(number)));
        let sent = Instant::now();
        let updated: TxnResponse = member.call(&member.txn, update).await?;
        let latency = sent.elapsed();
        let now = updated.header.map_or(0, |header| header.revision);
        ensure!(updated.succeeded && now > *revision, "update {number} was not made");
        *revision = now;
        Ok(latency)
    }

    /// Forces a commit on each member with a physical compaction that deletes nothing.
    async fn flush(self) -> Result<()> {
        for member in &self.0.members {
            self.0.compacted.update(|revision| revision + 1);
            let request = CompactionRequest { revision: self.0.compacted.get(), physical: true };
            let head = member.channel.head("/etcdserverpb.KV/Compact")?;
            member.call::<CompactionResponse>(&head, frame(&request)).await?;
        }
        Ok(())
    }

    async fn finish(self, count: u64) -> Result<()> {
        for member in &self.0.members {
            let mut events = member.events.clone();
            let seen = events.wait_for(|seen| !matches!(seen, Ok(seen) if *seen < count)).await?;
            ensure!(*seen == Ok(count), "a watcher should have {count} events: {:?}", *seen);
        }
        Ok(())
    }
}

impl Member {
    async fn call<T: Message + Default>(&self, head: &Head, request: Vec<u8>) -> Result<T> {
        Ok(T::decode(self.channel.clone().unary(head, request.into()).await?)?)
    }
}

pub(super) fn decode(pair: Option<&StoredKeyValue>) -> Option<KeyValue> {
    KeyValue::decode(&*pair?.0).ok()
}

fn key(index: u64) -> Bytes {
    format!("{PREFIX}pod-{index:04}").into()
}

/// Returns a put of `value` if the key is still at `revision`, and otherwise the get.
pub(super) fn update(get: RangeRequest, revision: i64, value: Bytes) -> TxnRequest {
    let unchanged = Compare {
        key: get.key.clone(),
        target: CompareTarget::Mod.into(),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Compare::default()
    };
    let put = PutRequest { key: get.key.clone(), value, ..PutRequest::default() };
    TxnRequest {
        compare: vec![unchanged],
        success: vec![RequestOp { request: Some(Request::RequestPut(put)) }],
        failure: vec![RequestOp { request: Some(Request::RequestRange(get)) }],
    }
}

async fn start_watcher(
    channel: &mut Channel,
    keys: u64,
) -> Result<watch::Receiver<Result<u64, String>>> {
    let (key, range_end) = (PREFIX.into(), PREFIX_END.into());
    let create = WatchCreateRequest { key, range_end, prev_kv: true, ..Default::default() };
    let (mut reply, requests) = channel.watch(create, 1).await?;
    let created = reply.watch_response().await?;
    let start = created.header.context("the watcher was not created")?.revision;
    let (seen, events) = watch::channel(Ok(0));
    tokio::task::spawn_local(async move {
        let (_open, mut count) = (requests, 0_u64);
        let mut follow = async || -> Result<()> {
            loop {
                for event in reply.watch_response().await?.events {
                    count += 1;
                    ensure!(
                        is_right(&event, keys, start + count.cast_signed()),
                        "event {count} is wrong"
                    );
                    seen.send_modify(|seen| *seen = Ok(count));
                }
            }
        };
        if let Err(error) = follow().await {
            seen.send_modify(|seen| *seen = Err(error.to_string()));
        }
    });
    Ok(events)
}

/// Whether an event has this revision, and the values of an update and of its predecessor.
fn is_right(event: &Event, keys: u64, revision: i64) -> bool {
    let number = |pair: KeyValue| {
        let number = u64::from_le_bytes(*pair.value.first_chunk()?);
        (pair.value.len() == VALUE_BYTES && pair.key == key(number % keys)).then_some(number)
    };
    let pair = decode(event.kv.as_ref()).filter(|pair| pair.mod_revision == revision);
    let previous = decode(event.prev_kv.as_ref()).and_then(number);
    pair.and_then(number).is_some_and(|number| previous == number.checked_sub(keys))
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: u64 = 200;

    #[test]
    fn an_event_with_a_wrong_revision_value_or_previous_value_is_rejected() {
        let pair = |number: u64, bytes| {
            let mut value = number.to_le_bytes().to_vec();
            value.resize(bytes, 0);
            let pair = KeyValue {
                key: key(7),
                value: value.into(),
                mod_revision: 9,
                ..KeyValue::default()
            };
            StoredKeyValue(pair.encode_to_vec().into())
        };
        let cases = [
            (7, VALUE_BYTES, None, 9, true),
            (KEYS + 7, VALUE_BYTES, Some(7), 9, true),
            (KEYS + 7, VALUE_BYTES, Some(7), 8, false),
            (KEYS + 7, VALUE_BYTES, None, 9, false),
            (2 * KEYS + 7, VALUE_BYTES, Some(7), 9, false),
            (8, VALUE_BYTES, None, 9, false),
            (7, VALUE_BYTES - 1, None, 9, false),
        ];
        for (number, bytes, previous, revision, expected) in cases {
            let prev_kv = previous.map(|number| pair(number, VALUE_BYTES));
            let event = Event { kv: Some(pair(number, bytes)), prev_kv, ..Event::default() };
            assert_eq!(is_right(&event, KEYS, revision), expected, "{number} {bytes} {previous:?}");
        }
    }
}
