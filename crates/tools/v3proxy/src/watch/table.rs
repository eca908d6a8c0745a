//! The watches on one upstream stream: which requests are due, and whom a response concerns.
//!
//! Never:      does I/O; `link` connects a table to a member.
//! Invariants: a member confirms or refuses watches in the order of their requests.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use etch_client::{Event, WatchResponse};
use prost::Message as _;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest,
};
use rpc::raw::encode;

use super::{NO_WATCH, revision};

/// Maximum number of create requests that await their response. Others wait in the table, where a
/// cancellation can still remove them.
const CREATING_MAX: usize = 1024;
/// What a create request takes beyond its topic: its start revision, and its framing.
const REQUEST_OVERHEAD_BYTES: usize = 20;

/// The member is asked for its progress after this many bytes of requests. nginx ends a stream after
/// 1 MiB, and the positions should then be recent.
const PROGRESS_AFTER_BYTES: usize = 64 << 10;

/// Names a watch in a table. Unlike the member's ID, it is never reused, and survives a failover.
pub(super) type Key = u64;

/// What is watched, as an encoded request. Equal topics deliver equal events to one caller.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Topic(Bytes);

impl Topic {
    pub(super) fn of(request: WatchCreateRequest) -> Self {
        // Progress notifications keep a quiet watch ahead of compactions, so that it can fail over.
        Self(encode(&WatchCreateRequest {
            start_revision: 0,
            watch_id: 0,
            fragment: false,
            progress_notify: true,
            ..request
        }))
    }

    /// Returns roughly how many bytes its create request takes on a stream.
    pub(super) fn request_bytes(&self) -> usize {
        self.0.len() + REQUEST_OVERHEAD_BYTES
    }

    fn request(&self, start_revision: i64) -> WatchCreateRequest {
        let request = WatchCreateRequest::decode(self.0.clone()).expect("`Topic::of` encoded it");
        WatchCreateRequest { start_revision, ..request }
    }
}

/// What a response means for the owner of a table.
pub(super) enum Update {
    /// The member has created the watch. This is repeated after each failover.
    Created(Key, WatchResponse),
    /// The member has refused the watch, which has left the table.
    Refused(Key, WatchResponse),
    /// Events or progress of one watch. If it is `canceled`, the watch has left the table.
    Response(Key, WatchResponse),
    /// The progress of the whole stream.
    Progress {
        response: WatchResponse,
        /// Whether it responds to [`Table::request_progress`].
        is_requested: bool,
    },
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Table {
    watches: BTreeMap<Key, Watch>,
    next_key: Key,
    /// The sum of [`Topic::request_bytes`].
    request_bytes: usize,
    /// The member's revision in its latest response.
    member_revision: i64,
    /// Whether the owner has requested progress, and whether the positions need it.
    is_progress_requested: bool,
    is_refresh_due: bool,

    // The rest describes the current stream.
    /// Whether the member reports progress only after all earlier events; see `reliability`.
    pub(super) is_progress_reliable: bool,
    /// The progress request that awaits its response. Only one is sent at a time, so that the
    /// response is known to be as recent as the request.
    pending_progress: Option<PendingProgress>,
    has_abandoned_request: bool,
    bytes_since_progress: usize,
    keys_by_id: BTreeMap<i64, Key>,
    to_create: BTreeSet<Key>,
    creating: VecDeque<Key>,
    to_cancel: Vec<i64>,
}

struct PendingProgress {
    is_requested: bool,
    /// The response says nothing about this watch and later ones, which were added after the request.
    first_later_key: Key,
}

struct Watch {
    topic: Topic,
    /// Whether its create requests begin one revision early; see [`Table::add_current`].
    starts_early: bool,
    /// The first revision that has not been read; 0 until a watch of future events is created.
    next_revision: i64,
    /// The member's ID for it on the current stream.
    id: Option<i64>,
}

impl Watch {
    /// Returns the start revision of its next create request; 0 means the member's next revision.
    fn start_revision(&self) -> i64 {
        if self.starts_early && self.next_revision > 1 {
            self.next_revision - 1
        } else {
            self.next_revision
        }
    }
}

impl Table {
    pub(super) fn add(&mut self, topic: Topic, next_revision: i64) -> Key {
        let key = self.next_key;
        self.next_key += 1;
        self.request_bytes += topic.request_bytes();
        self.watches.insert(key, Watch { topic, starts_early: false, next_revision, id: None });
        self.to_create.insert(key);
        key
    }

    /// Adds a watch that has caught up with the member. Go's etcd reports no progress for a stream on
    /// which a watch starts in the future. So this one starts a revision early, also after each
    /// failover, and its owner drops the repeated events.
    pub(super) fn add_current(&mut self, topic: Topic, next_revision: i64) -> Key {
        let key = self.add(topic, next_revision);
        self.watches.entry(key).and_modify(|watch| watch.starts_early = true);
        key
    }

    /// Does nothing if the watch has already left the table.
    pub(super) fn remove(&mut self, key: Key) {
        let Some(watch) = self.watches.remove(&key) else { return };
        self.request_bytes -= watch.topic.request_bytes();
        self.to_create.remove(&key);
        if let Some(id) = watch.id {
            self.keys_by_id.remove(&id);
            self.to_cancel.push(id);
        }
    }

    /// Asks the member for its progress. It does not respond while a watch of the stream is behind.
    pub(super) fn request_progress(&mut self) {
        self.is_progress_requested = true;
    }

    /// Brings the positions of quiet watches up to date, if the member's progress can be trusted. A
    /// watch can continue on another stream only as long as its position is not compacted.
    pub(super) fn refresh(&mut self) {
        self.is_refresh_due |= self.is_progress_reliable;
    }

    pub(super) fn awaits_progress(&self) -> bool {
        self.pending_progress.is_some()
    }

    /// Gives up the pending progress request, which the member seems to have ignored.
    pub(super) fn abandon_progress(&mut self) {
        self.has_abandoned_request |=
            self.pending_progress.take().is_some_and(|it| it.is_requested);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.watches.is_empty()
    }

    pub(super) fn request_bytes(&self) -> usize {
        self.request_bytes
    }

    pub(super) fn member_revision(&self) -> i64 {
        self.member_revision
    }

    /// Returns the first revision that a watch has not read, if the member has created it.
    pub(super) fn position(&self, key: Key) -> Option<i64> {
        self.watches.get(&key).filter(|watch| watch.id.is_some()).map(|watch| watch.next_revision)
    }

    /// Like [`Table::position`], also for a watch that awaits its creation; 0 if it is unknown.
    pub(super) fn resume_position(&self, key: Key) -> i64 {
        self.watches.get(&key).map_or(0, |watch| watch.next_revision)
    }

    /// Forgets the current stream. The next one creates each watch again, at its position.
    pub(super) fn start_over(&mut self) {
        self.is_progress_requested |=
            self.pending_progress.take().is_some_and(|it| it.is_requested);
        (self.is_progress_reliable, self.is_refresh_due) = (false, false);
        self.keys_by_id.clear();
        self.creating.clear();
        self.to_cancel.clear();
        self.to_create = self.watches.keys().copied().collect();
        self.watches.values_mut().for_each(|watch| watch.id = None);
    }

    /// Takes the next request for the member. The first one of a stream creates a watch.
    pub(super) fn next_request(&mut self) -> Option<Bytes> {
        let request = if let Some(watch_id) = self.to_cancel.pop() {
            RequestUnion::CancelRequest(WatchCancelRequest { watch_id })
        } else if self.creating.len() == CREATING_MAX {
            return None;
        } else if let Some(key) = self.to_create.pop_first() {
            self.creating.push_back(key);
            let watch = self.watches.get(&key).expect("removing a watch removes its request");
            RequestUnion::CreateRequest(watch.topic.request(watch.start_revision()))
        } else if self.begin_progress() {
            RequestUnion::ProgressRequest(WatchProgressRequest {})
        } else {
            return None;
        };

        let request = encode(&WatchRequest { request_union: Some(request) });
        self.bytes_since_progress += request.len();
        if self.bytes_since_progress > PROGRESS_AFTER_BYTES {
            self.bytes_since_progress = 0;
            self.refresh();
        }
        Some(request)
    }

    /// Returns whether a progress request must be sent now.
    fn begin_progress(&mut self) -> bool {
        if self.awaits_progress() {
            return false;
        }
        let is_requested = std::mem::take(&mut self.is_progress_requested);
        let is_due = (std::mem::take(&mut self.is_refresh_due) || is_requested) && !self.is_empty();
        self.pending_progress =
            is_due.then_some(PendingProgress { is_requested, first_later_key: self.next_key });
        is_due
    }

    /// Records a response. Returns `None` if it concerns a watch that has been removed.
    pub(super) fn receive(&mut self, response: WatchResponse) -> Option<Update> {
        if revision(&response) > 0 {
            self.member_revision = revision(&response);
        }
        if response.created {
            return self.receive_created(response);
        }
        if response.watch_id == NO_WATCH {
            return response.is_progress().then(|| self.receive_progress(response));
        }

        let key = *self.keys_by_id.get(&response.watch_id)?;
        let watch = self.watches.get_mut(&key)?;
        watch.next_revision = position_after(watch.next_revision, &response);
        if response.canceled {
            // A member keeps a compacted watch until it is cancelled.
            self.remove(key);
        }
        Some(Update::Response(key, response))
    }

    fn receive_progress(&mut self, response: WatchResponse) -> Update {
        // A late response is still true, so the owner gets it. But which watches it covers is unknown.
        let late = PendingProgress { is_requested: self.has_abandoned_request, first_later_key: 0 };
        let pending = self.pending_progress.take().unwrap_or(late);
        self.has_abandoned_request = false;
        if self.is_progress_reliable {
            let covered = self.watches.range_mut(..pending.first_later_key).map(|(_, watch)| watch);
            for watch in covered.filter(|watch| watch.id.is_some()) {
                watch.next_revision =
                    watch.next_revision.max(revision(&response).saturating_add(1));
            }
        }
        Update::Progress { response, is_requested: pending.is_requested }
    }

    fn receive_created(&mut self, response: WatchResponse) -> Option<Update> {
        let key = self.creating.pop_front()?;
        let Some(watch) = self.watches.get_mut(&key) else {
            self.to_cancel.extend((!response.canceled).then_some(response.watch_id));
            return None;
        };
        if response.canceled {
            self.remove(key);
            return Some(Update::Refused(key, response));
        }

        watch.id = Some(response.watch_id);
        watch.next_revision = position_after(watch.next_revision, &response);
        self.keys_by_id.insert(response.watch_id, key);
        Some(Update::Created(key, response))
    }
}

/// Returns the first revision that a watch has not read after one of its own responses.
pub(super) fn position_after(position: i64, response: &WatchResponse) -> i64 {
    let reached = match response.events.last() {
        Some(event) => event_revision(event),
        None if response.created && position == 0 => revision(response),
        None if response.is_progress() => revision(response),
        None => return position,
    };
    position.max(reached.saturating_add(1))
}

pub(super) fn event_revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |pair| pair.mod_revision)
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::ResponseHeader;

    use super::*;

    fn topic(key: &'static str) -> Topic {
        Topic::of(WatchCreateRequest { key: key.into(), ..Default::default() })
    }

    fn response(watch_id: i64, revision: i64) -> WatchResponse {
        let header = Some(ResponseHeader { revision, ..Default::default() });
        WatchResponse { header, watch_id, ..Default::default() }
    }

    fn created(watch_id: i64, revision: i64) -> WatchResponse {
        WatchResponse { created: true, ..response(watch_id, revision) }
    }

    fn requests(table: &mut Table) -> Vec<String> {
        let describe = |bytes| match WatchRequest::decode(bytes).unwrap().request_union.unwrap() {
            RequestUnion::CreateRequest(it) => {
                format!("create {} from {}", it.key.escape_ascii(), it.start_revision)
            }
            RequestUnion::CancelRequest(it) => format!("cancel {}", it.watch_id),
            RequestUnion::ProgressRequest(_) => "progress".to_owned(),
        };
        std::iter::from_fn(|| table.next_request()).map(describe).collect()
    }

    #[test]
    fn a_watch_that_is_removed_early_is_never_created_or_is_cancelled_once_it_has_an_id() {
        let mut table = Table::default();
        let [unsent, unconfirmed, kept] = ["a", "b", "c"].map(|key| table.add(topic(key), 0));
        table.remove(unsent);
        assert_eq!(requests(&mut table), ["create b from 0", "create c from 0"]);

        table.remove(unconfirmed);
        assert!(table.receive(created(0, 5)).is_none());
        assert!(
            matches!(table.receive(created(1, 5)), Some(Update::Created(key, _)) if key == kept)
        );
        assert_eq!(requests(&mut table), ["cancel 0"]);
    }

    #[test]
    fn the_progress_of_a_stream_moves_only_the_watches_that_it_reliably_covers() {
        for (is_reliable, expected) in [(true, [10, 2]), (false, [2, 2])] {
            let mut table = Table { is_progress_reliable: is_reliable, ..Table::default() };
            let earlier = table.add(topic("a"), 2);
            table.request_progress();
            requests(&mut table);
            let later = table.add(topic("b"), 2);
            requests(&mut table);

            // Go's etcd can let the later watch's creation overtake the progress.
            (0..2).for_each(|id| drop(table.receive(created(id, 9))));
            table.receive(response(NO_WATCH, 9));
            assert_eq!([earlier, later].map(|key| table.resume_position(key)), expected);
        }
    }

    #[test]
    fn a_new_stream_continues_each_watch_at_its_position() {
        let mut table = Table::default();
        for (key, start) in [("now", 0), ("past", 2), ("notified", 2), ("future", 90)] {
            table.add(topic(key), start);
        }
        table.add_current(topic("current"), 0);
        requests(&mut table);
        (0..5).for_each(|id| drop(table.receive(created(id, 5))));
        table.receive(response(2, 7));

        table.request_progress();
        table.start_over();
        assert_eq!(
            requests(&mut table),
            [
                "create now from 6",
                "create past from 2",
                "create notified from 8",
                "create future from 90",
                "create current from 5",
                "progress"
            ]
        );
    }
}
