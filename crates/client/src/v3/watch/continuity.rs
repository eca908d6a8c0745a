//! Checks that a cluster still has the history that a watcher has seen.
//!
//! A restored or emptied cluster reuses revisions, often under the same cluster ID, and accepts a
//! watch from any of them. The watch's own headers prove nothing: they may come from a lagging
//! member or a proxy. So the check reads what the watcher saw last.
//!
//! Invariants: all reads are linearizable and within the watched range, so they need no further
//!             permission. A failed read is never evidence of a change.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use bytes::Bytes;

use crate::v3::etcdserverpb::{RangeRequest, WatchCreateRequest};
use crate::v3::mvccpb::KeyValue;
use crate::v3::mvccpb::event::EventType;
use crate::v3::{Client, Error, RangeResponse, WatchResponse, op};

/// A larger value is not downloaded again. Only its revisions and version are compared.
const VALUE_MAX_BYTES: usize = 4096;
/// A larger range is not searched for missed puts, because Go's server loads all of it for that.
const SEARCH_KEYS_MAX: i64 = 10_000;
/// How many keys a [`Sample`] covers.
const SAMPLE_KEYS: i64 = 100;

/// What a watcher knows of the history.
#[derive(Clone, Default)]
pub(super) struct Seen {
    /// 0 if unknown.
    cluster_id: u64,
    /// The highest revision that the cluster is known to have reached.
    pub(super) revision: i64,
    last_put: Option<Put>,
    /// The key and revision of the last event, if that was a deletion.
    last_deletion: Option<(Bytes, i64)>,
    /// The range was the same at all revisions from the first of these to the second.
    quiet: Option<(i64, i64)>,
    /// Stands in for `last_put` until there is one.
    pub(super) sample: Option<Sample>,
}

/// The number of keys in the range at one revision, and the revisions of the first ones.
#[derive(Clone, PartialEq)]
pub(super) struct Sample {
    revision: i64,
    count: i64,
    digest: u64,
}

impl Sample {
    fn of(revision: i64, response: &RangeResponse) -> Self {
        let mut hasher = DefaultHasher::new();
        response.kvs.iter().for_each(|pair| (&pair.key, digest(pair, true)).hash(&mut hasher));
        Self { revision, count: response.count, digest: hasher.finish() }
    }
}

#[derive(Clone)]
struct Put {
    key: Bytes,
    revision: i64,
    is_large: bool,
    digest: u64,
    /// The revision of the key's deletion, if that has followed.
    deleted_at: Option<i64>,
}

impl Put {
    fn read(&self) -> RangeRequest {
        RangeRequest { keys_only: self.is_large, ..get(&self.key) }
    }

    fn is_in(&self, response: &RangeResponse) -> bool {
        response.kvs.first().is_some_and(|pair| digest(pair, self.is_large) == self.digest)
    }
}

/// Reads one key as a range. For a single key, a leasing proxy would return a cached header.
fn get(key: &[u8]) -> RangeRequest {
    RangeRequest { range_end: [key, &[0]].concat().into(), ..op::get(key) }
}

fn digest(pair: &KeyValue, is_large: bool) -> u64 {
    let mut hasher = DefaultHasher::new();
    let value = (!is_large).then_some((&pair.value, pair.lease));
    (pair.create_revision, pair.mod_revision, pair.version, value).hash(&mut hasher);
    hasher.finish()
}

impl Seen {
    /// Records a response. `request` is the one with which the watch would continue before it.
    pub(super) fn record(&mut self, request: &WatchCreateRequest, response: &WatchResponse) {
        let header = response.header.unwrap_or_default();
        if self.cluster_id == 0 {
            self.cluster_id = header.cluster_id;
        }
        // Go's gRPC proxy confirms a shared watch with the revision that was asked for.
        if !(response.created && header.revision == request.start_revision) {
            self.revision = self.revision.max(header.revision);
        }
        let last_put = response.events.iter().rposition(|it| it.r#type() == EventType::Put);
        for event in &response.events[last_put.unwrap_or(0)..] {
            match (event.r#type(), &event.kv) {
                (EventType::Put, Some(pair)) => self.record_put(pair),
                (EventType::Delete, Some(pair)) => self.record_deletion(pair),
                (_, None) => {}
            }
        }
        if let Some(last) = response.events.last().and_then(|event| event.kv.as_ref()) {
            self.quiet = Some((last.mod_revision, last.mod_revision));
        } else if response.is_progress() && (1..=header.revision).contains(&request.start_revision)
        {
            let since = self.quiet.map_or(request.start_revision - 1, |(since, _)| since);
            self.quiet = Some((since.max(1), header.revision));
        }
        // A filter hides changes.
        self.quiet.take_if(|_| !request.filters.is_empty());
    }

    pub(super) fn needs_sample(&self) -> bool {
        self.revision > 0 && self.last_put.is_none() && self.sample.is_none()
    }

    pub(super) fn record_put(&mut self, pair: &KeyValue) {
        let is_large = pair.value.len() > VALUE_MAX_BYTES;
        self.last_deletion = None;
        self.sample = None;
        self.last_put = Some(Put {
            key: op::owned(&pair.key),
            revision: pair.mod_revision,
            is_large,
            digest: digest(pair, is_large),
            deleted_at: None,
        });
    }

    fn record_deletion(&mut self, pair: &KeyValue) {
        // No read shows a key that one transaction has both written and deleted.
        let is_alone = self.last_put.as_ref().is_none_or(|put| put.revision < pair.mod_revision);
        self.last_deletion = is_alone.then(|| (op::owned(&pair.key), pair.mod_revision));
        if let Some(put) = self.last_put.as_mut().filter(|put| put.key == pair.key) {
            put.deleted_at = Some(pair.mod_revision);
        }
    }
}

/// One check of a watch's history.
pub(in crate::v3) struct Check {
    pub(super) client: Client,
    /// The request with which the watch would continue.
    pub(super) request: WatchCreateRequest,
    /// The watcher's knowledge at one or more times.
    pub(super) seen: Vec<Seen>,
    /// Whether to read the whole range too, which costs more than single keys.
    pub(super) reads_range: bool,
}

impl Check {
    /// Returns the cluster's revision if its history has changed.
    pub(in crate::v3) async fn run(&self) -> Result<Option<i64>, Error> {
        for seen in self.seen.iter().filter(|seen| seen.revision > 0) {
            let first = seen.last_put.as_ref().map_or_else(|| self.count_key(), Put::read);
            let present = self.client.range(first).await?;
            let Some(header) = present.header else { continue };
            let has_changed = header.revision < seen.revision
                || ![0, header.cluster_id].contains(&seen.cluster_id)
                || self.lacks_put(seen, &present).await?
                || self.lacks_deletion(seen).await?
                || self.lacks_sample(seen, header.revision).await?
                || (self.reads_range && self.has_unseen_change(seen).await?);
            if has_changed {
                return Ok(Some(header.revision));
            }
        }
        Ok(None)
    }

    /// Like [`Self::run`], for a stream that has just been opened. If the member is about to cancel
    /// it as compacted, that takes precedence: programs expect it after `--mark-compacted`.
    pub(super) async fn run_at_opening(&self) -> Result<Option<i64>, Error> {
        let Some(revision) = self.run().await? else { return Ok(None) };
        let start = self.request.start_revision;
        let is_compacted =
            start <= revision && self.read_at(start, self.count_key()).await?.is_none();
        Ok((!is_compacted).then_some(revision))
    }

    pub(super) async fn take_sample(&self) -> Option<Sample> {
        let response = self.client.range(self.first_keys()).await.ok()?;
        Some(Sample::of(response.header?.revision, &response))
    }

    async fn lacks_sample(&self, seen: &Seen, present: i64) -> Result<bool, Error> {
        let is_affordable = |sample: &&Sample| self.reads_range || sample.count <= SAMPLE_KEYS;
        let Some(sample) = seen.sample.as_ref().filter(is_affordable) else { return Ok(false) };
        if present < sample.revision {
            return Ok(true);
        }
        let past = self.read_at(sample.revision, self.first_keys()).await?;
        Ok(past.is_some_and(|past| Sample::of(sample.revision, &past) != *sample))
    }

    async fn lacks_put(&self, seen: &Seen, present: &RangeResponse) -> Result<bool, Error> {
        let Some(put) = &seen.last_put else { return Ok(false) };
        if present.kvs.first().is_some_and(|pair| pair.mod_revision <= put.revision) {
            return Ok(!put.is_in(present));
        }
        // If the put's own revision is compacted, a later one may still show it.
        let revisions = std::iter::once(put.revision).chain(seen.quiet.map(|(_, until)| until));
        for revision in revisions {
            if put.deleted_at.is_none_or(|deleted_at| revision < deleted_at)
                && let Some(past) = self.read_at(revision, put.read()).await?
            {
                return Ok(!put.is_in(&past));
            }
        }
        Ok(false)
    }

    async fn lacks_deletion(&self, seen: &Seen) -> Result<bool, Error> {
        let Some((key, revision)) = &seen.last_deletion else { return Ok(false) };
        for (revision, count) in [(*revision, 0), (revision - 1, 1)] {
            let request = RangeRequest { count_only: true, ..get(key) };
            if self.read_at(revision, request).await?.is_some_and(|past| past.count != count) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the range changed at revisions that a progress notification has passed over.
    async fn has_unseen_change(&self, seen: &Seen) -> Result<bool, Error> {
        let Some((since, until)) = seen.quiet.filter(|it| it.0 < it.1) else { return Ok(false) };
        let count = self.count_range();
        let Some(end) = self.read_at(until, count.clone()).await? else { return Ok(false) };
        if self.read_at(since, count.clone()).await?.is_some_and(|it| it.count != end.count) {
            return Ok(true);
        }
        Ok(end.count <= SEARCH_KEYS_MAX
            && self
                .read_at(until, put_after(since, count))
                .await?
                .is_some_and(|it| !it.kvs.is_empty()))
    }

    fn first_keys(&self) -> RangeRequest {
        RangeRequest {
            limit: SAMPLE_KEYS,
            keys_only: true,
            count_only: false,
            ..self.count_range()
        }
    }

    fn count_range(&self) -> RangeRequest {
        let mut request = self.count_key();
        if !self.request.range_end.is_empty() {
            request.range_end = self.request.range_end.clone();
        }
        request
    }

    /// For a watch, an empty key means the smallest one.
    fn count_key(&self) -> RangeRequest {
        RangeRequest { count_only: true, ..get(self.request.key.as_ref().max(&[0][..])) }
    }

    /// Returns `None` if the revision is compacted.
    async fn read_at(
        &self,
        revision: i64,
        request: RangeRequest,
    ) -> Result<Option<RangeResponse>, Error> {
        match self.client.range(RangeRequest { revision, ..request }).await {
            Err(error) if error.is_compacted() => Ok(None),
            response => response.map(Some),
        }
    }
}

/// Asks for one key of `range` that was written after `revision`. The response counts all keys.
pub(in crate::v3) fn put_after(revision: i64, range: RangeRequest) -> RangeRequest {
    let min_mod_revision = revision + 1;
    RangeRequest { min_mod_revision, limit: 1, keys_only: true, count_only: false, ..range }
}
