//! Checks that a cluster still has the history that a watcher has seen.
//!
//! A restored or emptied cluster reuses revisions, often under the same cluster ID, and accepts a
//! watch from any of them. The watch's own headers prove nothing: they may come from a lagging
//! member or a proxy. So the check reads what the watcher saw last.
//!
//! Invariants: all reads are linearizable and within the watched range, so they need no further
//!             permission. Each reads one key, so that many watchers of a large range cost little.
//!             A failed read is never evidence of a change.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use bytes::Bytes;

use crate::v3::etcdserverpb::{RangeRequest, WatchCreateRequest};
use crate::v3::mvccpb::KeyValue;
use crate::v3::mvccpb::event::EventType;
use crate::v3::{Client, Error, RangeResponse, WatchResponse, op};

/// A larger value is not downloaded again. Only its revisions and version are compared.
const VALUE_MAX_BYTES: usize = 4096;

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
}

#[derive(Clone)]
struct Put {
    key: Bytes,
    revision: i64,
    is_large: bool,
    digest: u64,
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

        // Go's gRPC proxy confirms a shared watch with the revision that was asked for, which the
        // cluster need not have reached.
        let echoes_request = response.created && header.revision == request.start_revision;
        if !echoes_request {
            self.revision = self.revision.max(header.revision);
        }

        // Recording a put overwrites what earlier events have recorded. So skip the events before
        // the last put, which saves hashing them.
        let last_put = response.events.iter().rposition(|event| event.r#type() == EventType::Put);
        for event in &response.events[last_put.unwrap_or(0)..] {
            match (event.r#type(), &event.kv) {
                (EventType::Put, Some(pair)) => self.record_put(pair),
                (EventType::Delete, Some(pair)) => self.record_deletion(pair),
                (_, None) => {}
            }
        }
    }

    /// Whether a member has responded to the watch before.
    pub(super) fn has_response(&self) -> bool {
        self.cluster_id != 0
    }

    pub(super) fn record_put(&mut self, pair: &KeyValue) {
        let is_large = pair.value.len() > VALUE_MAX_BYTES;
        self.last_deletion = None;
        self.last_put = Some(Put {
            key: op::owned(&pair.key),
            revision: pair.mod_revision,
            is_large,
            digest: digest(pair, is_large),
        });
    }

    fn record_deletion(&mut self, pair: &KeyValue) {
        let is_after_put =
            self.last_put.as_ref().is_none_or(|put| put.revision < pair.mod_revision);
        if is_after_put {
            self.last_deletion = Some((op::owned(&pair.key), pair.mod_revision));
            return;
        }

        // This transaction also has a put, so it may have written the key that it deletes. No read
        // shows such a key, so neither its deletion nor its put can be checked.
        self.last_deletion = None;
        if self.last_put.as_ref().is_some_and(|put| put.key == pair.key) {
            self.last_put = None;
        }
    }
}

/// One check of a watch's history.
pub(super) struct Check {
    pub(super) client: Client,
    /// The request with which the watch would continue.
    pub(super) request: WatchCreateRequest,
    /// The watcher's knowledge at one or more times.
    pub(super) seen: Vec<Seen>,
}

impl Check {
    /// Returns the cluster's revision if its history has changed.
    pub(super) async fn run(&self) -> Result<Option<i64>, Error> {
        for seen in self.seen.iter().filter(|seen| seen.revision > 0) {
            // Any read shows the cluster's ID and revision. Read the key of the last put, because
            // `lacks_put` then often needs no further read.
            let first = match &seen.last_put {
                Some(put) => put.read(),
                None => self.count_key(),
            };
            let present = self.client.range(first).await?;
            let Some(header) = present.header else { continue };

            let is_other_cluster = seen.cluster_id != 0 && seen.cluster_id != header.cluster_id;
            let has_changed = header.revision < seen.revision
                || is_other_cluster
                || self.lacks_put(seen, &present).await?
                || self.lacks_deletion(seen).await?;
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
        if is_compacted { Ok(None) } else { Ok(Some(revision)) }
    }

    /// Whether the cluster's history lacks the last put. `present` has the current state of its key.
    async fn lacks_put(&self, seen: &Seen, present: &RangeResponse) -> Result<bool, Error> {
        let Some(put) = &seen.last_put else { return Ok(false) };

        // If the key has not changed since the put's revision, it must still be what the put wrote.
        if present.kvs.first().is_some_and(|pair| pair.mod_revision <= put.revision) {
            return Ok(!put.is_in(present));
        }

        let past = self.read_at(put.revision, put.read()).await?;
        Ok(past.is_some_and(|past| !put.is_in(&past)))
    }

    /// Whether the cluster's history lacks the last deletion.
    async fn lacks_deletion(&self, seen: &Seen) -> Result<bool, Error> {
        let Some((key, revision)) = &seen.last_deletion else { return Ok(false) };

        // The key must be missing at the deletion's revision, and exist one revision earlier.
        for (revision, expected_count) in [(*revision, 0), (revision - 1, 1)] {
            let request = RangeRequest { count_only: true, ..get(key) };
            let past = self.read_at(revision, request).await?;
            if past.is_some_and(|past| past.count != expected_count) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns a cheap read within the watched range: a count of its first key. A read needs a key,
    /// so the empty key of a watch becomes the smallest key.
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
