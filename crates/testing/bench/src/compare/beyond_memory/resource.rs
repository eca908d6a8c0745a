//! The requests for one resource, which has its own connection as in kube-apiserver.
//!
//! Owns:       the keys of the resource: nobody else writes them.
//! Invariants: a key has at most one update in flight, so every guard must hold.

use std::cell::Cell;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, PutRequest, RangeRequest, RangeResponse, RequestOp,
    TxnRequest, TxnResponse,
};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::objects::{Object, Objects};
use super::watcher::{SendTimes, Watcher};
use crate::compare::typical::TIMEOUT;
use crate::compare::updates;
use crate::load::channel::Channel;
use crate::load::keys;
use crate::numbers::{count, size};
use crate::sample::Latencies;

const RANGE: &str = "/etcdserverpb.KV/Range";
const TXN: &str = "/etcdserverpb.KV/Txn";
/// Number of puts in a transaction of [`Resource::fill`]. The default limit is 128.
const FILL_PUTS: u64 = 100;
/// The page size of kubectl and of informers.
const PAGE_KEYS: u64 = 500;
/// The distance between the keys of consecutive updates. As a prime above any number of keys, it
/// visits them all before it repeats one, so updates gain nothing from a cache of recent values.
const STRIDE: u64 = 2_654_435_761;

pub(super) struct Resource {
    channel: Channel,
    objects: Objects,
    /// The last version of each key. It is locked during an update.
    latest: Vec<Mutex<Object>>,
    /// The number of updates that have begun.
    updates: Cell<u64>,
    sent: SendTimes,
}

impl Resource {
    pub(super) fn new(channel: Channel, objects: Objects) -> Self {
        let absent = |index| Mutex::new(Object { index, version: 0, revision: 0 });
        let latest = (0..objects.keys).map(absent).collect();
        Self { channel, objects, latest, updates: Cell::new(0), sent: SendTimes::default() }
    }

    /// Creates all keys, in a random order.
    pub(super) async fn fill(&self) -> Result<()> {
        let put = |index| {
            let (key, value) = (self.objects.key(index), self.objects.value(index, 1));
            let put = PutRequest { key, value, ..PutRequest::default() };
            RequestOp { request: Some(Request::RequestPut(put)) }
        };

        for indexes in keys::shuffled(self.objects.keys).chunks(size(FILL_PUTS)) {
            let indexes = indexes.iter().copied();
            let success = indexes.clone().map(put).collect();
            let request = TxnRequest { success, ..TxnRequest::default() };
            let response: TxnResponse = self.channel.call(TXN, &request).await?;

            let revision = response.header.context("no header")?.revision;
            for index in indexes {
                *self.latest[size(index)].lock().await = Object { index, version: 1, revision };
            }
        }
        Ok(())
    }

    /// Starts a watcher of all further updates.
    pub(super) async fn watch(&self) -> Result<Watcher> {
        // After a linearizable read, even a follower has applied the creation of all keys.
        let get = RangeRequest { key: self.objects.key(0), ..RangeRequest::default() };
        self.channel.call::<RangeResponse>(RANGE, &get).await?;

        let mut known = Vec::new();
        for latest in &self.latest {
            known.push(*latest.lock().await);
        }
        Watcher::start(self.channel.clone(), self.objects.clone(), known, self.sent.clone()).await
    }

    /// Updates the next key, guarded by its revision. Returns the latency.
    pub(super) async fn update(&self) -> Result<Duration> {
        let number = self.updates.replace(self.updates.get() + 1);
        let index = number * STRIDE % self.objects.keys;
        let mut latest = self.latest[size(index)].lock().await;
        let version = latest.version + 1;
        let get = RangeRequest { key: self.objects.key(index), ..RangeRequest::default() };
        let request = updates::update(get, latest.revision, self.objects.value(index, version));

        let sent = Instant::now();
        self.sent.borrow_mut().insert((index, version), sent);
        let response: TxnResponse = self.channel.call(TXN, &request).await?;
        let latency = sent.elapsed();

        ensure!(response.succeeded, "the guard of {latest:?} has failed");
        let revision = response.header.context("no header")?.revision;
        *latest = Object { index, version, revision };
        Ok(latency)
    }

    /// Returns the number of updates that have begun.
    pub(super) fn updates(&self) -> u64 {
        self.updates.get()
    }

    /// Lists all keys at one revision, and records the latency of each page. Returns the revision.
    pub(super) async fn list(&self, pages: &mut Latencies) -> Result<i64> {
        let mut revision = 0;
        for first in (0..self.objects.keys).step_by(size(PAGE_KEYS)) {
            let request = RangeRequest {
                key: self.objects.key(first),
                range_end: self.objects.range_end(),
                limit: PAGE_KEYS.cast_signed(),
                revision,
                ..RangeRequest::default()
            };
            let sent = Instant::now();
            let page: RangeResponse =
                timeout(TIMEOUT, self.channel.call(RANGE, &request)).await??;
            pages.record(sent.elapsed());

            // The first page is linearizable, and the others continue at its revision.
            if first == 0 {
                revision = page.header.as_ref().context("no header")?.revision;
            }
            self.verify_page(&page, first, revision)?;
        }
        Ok(revision)
    }

    fn verify_page(&self, page: &RangeResponse, first: u64, revision: i64) -> Result<()> {
        let remaining = self.objects.keys - first;
        let found = (count(page.kvs.len()), page.count, page.more);
        let expected = (remaining.min(PAGE_KEYS), remaining.cast_signed(), remaining > PAGE_KEYS);
        ensure!(found == expected, "a page has keys, count and more {found:?}, not {expected:?}");

        for (index, pair) in (first..).zip(&page.kvs) {
            let object = self.objects.verify(Some(pair))?;
            ensure!(object.index == index, "{object:?} is listed at position {index}");
            ensure!(object.revision <= revision, "{object:?} is listed at revision {revision}");

            // While a key is being updated, its last version is unknown.
            if let Ok(latest) = self.latest[size(index)].try_lock() {
                let is_current = latest.revision > revision || object == *latest;
                ensure!(is_current, "{object:?} is listed instead of {latest:?}");
            }
        }
        Ok(())
    }

    /// Compacts the whole store. Returns when this member has removed the old revisions.
    pub(super) async fn compact(&self, revision: i64) -> Result<()> {
        let request = CompactionRequest { revision, physical: true };
        self.channel.call::<CompactionResponse>("/etcdserverpb.KV/Compact", &request).await?;
        Ok(())
    }
}
