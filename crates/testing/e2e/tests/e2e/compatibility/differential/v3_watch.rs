//! The watch streams of one server, and the events that their watchers must receive.
//!
//! Invariants: for each watcher, the tests compare the events, their order, and the revisions in
//!             the headers. How a server distributes past events over several responses is its own
//!             choice, so this is compared only for watchers that requested fragments.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use e2e::Client;
use e2e::v3::{Received, Stream};
use prost::Message as _;
use proto::StoredKeyValue;
use proto::etcdserverpb::watch_create_request::FilterType;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{CompactionRequest, WatchCreateRequest, WatchRequest, WatchResponse};
use proto::mvccpb::KeyValue;
use proto::mvccpb::event::EventType;

use super::reply::Reply;
use super::schema;
use super::v3::{ByNumber, end_of, open};

/// Maximum time to wait for a response.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Responses that concern the whole stream have this watcher ID.
const NO_WATCHER: i64 = -1;
const COMPACT: &str = "/etcdserverpb.KV/Compact";
const EMPTY_RANGE: &str = "mvcc: watcher range is empty";

/// All events of a server, as received by a watcher of all keys. They show which events every other
/// watcher must receive.
pub(super) struct Oracle {
    stream: Stream,
    /// For each event: the revision, the key, and whether the event was a put.
    events: Vec<(i64, Bytes, bool)>,
    /// The highest revision that a reply of the server has contained.
    revision: i64,
    seen: i64,
    compacted: i64,
    is_lost: bool,
}

impl Oracle {
    /// Starts the watcher of all keys. This must happen before the first write.
    pub(super) fn new(client: &Client) -> Self {
        let stream = open(client);
        let create = WatchCreateRequest {
            key: Bytes::from_static(&[0]),
            range_end: Bytes::from_static(&[0]),
            start_revision: 2,
            ..WatchCreateRequest::default()
        };
        stream.send(&request(RequestUnion::CreateRequest(create)));
        Self { stream, events: Vec::new(), revision: 1, seen: 1, compacted: -1, is_lost: false }
    }

    /// Records the revision in the header of a reply, and the compacted revision if the request was
    /// a compaction.
    pub(super) fn saw(&mut self, path: &str, request: &Bytes, reply: &Reply) {
        self.saw_revision(reply.number("header.revision"));
        if path == COMPACT && reply.get("code") == Some("Ok") {
            let request = CompactionRequest::decode(request.clone()).unwrap_or_default();
            self.compacted = self.compacted.max(request.revision);
        }
    }

    /// Records a revision that the server has reached.
    pub(super) fn saw_revision(&mut self, revision: i64) {
        self.revision = self.revision.max(revision);
    }

    /// Reads events from the watcher of all keys, up to the highest revision that the server has
    /// reached.
    pub(super) fn catch_up(&mut self, reply: &mut Reply) {
        while !self.is_lost && self.seen < self.revision {
            let received = self.stream.receive(TIMEOUT);
            let Received::Message(bytes) = &received else {
                reply.set("watcher of everything", end_of(&received));
                self.is_lost = true;
                return;
            };
            let response = WatchResponse::decode(bytes.clone()).unwrap_or_default();
            for event in response.events {
                let is_put = event.r#type == i32::from(EventType::Put);
                let Some(kv) = event.kv.as_ref().and_then(decode_kv) else { continue };
                self.seen = self.seen.max(kv.mod_revision);
                self.events.push((kv.mod_revision, kv.key, is_put));
            }
        }
    }

    /// Waits until all existing watchers have received all past events. To do so, it creates
    /// another watcher that starts at the last event, and waits for this event: a server handles
    /// the new watcher after the others or together with them. Without this wait, a compaction
    /// could cancel watchers that have not yet received all past events.
    fn wait_caught_up(&self, client: &Client) {
        if self.seen <= self.compacted.max(1) {
            // The last event may have been compacted. A watcher could then not receive it, so there
            // is nothing to wait for.
            return;
        }
        let mut stream = open(client);
        let create = WatchCreateRequest {
            key: Bytes::from_static(&[0]),
            range_end: Bytes::from_static(&[0]),
            start_revision: self.seen,
            ..WatchCreateRequest::default()
        };
        stream.send(&request(RequestUnion::CreateRequest(create)));
        for _ in ["created", "event"] {
            // If the event does not arrive, another check reports it.
            let _ = stream.receive(TIMEOUT);
        }
    }

    /// The revision of the last event that a watcher must receive, or 0 if there is none.
    fn last_for(&self, watcher: &Watcher) -> i64 {
        let is_for = |(revision, key, is_put): &&(i64, Bytes, bool)| {
            *revision >= watcher.start && watcher.range.holds(key) && !watcher.drops(*is_put)
        };
        self.events.iter().rev().find(is_for).map_or(0, |(revision, ..)| *revision)
    }
}

fn decode_kv(kv: &StoredKeyValue) -> Option<KeyValue> {
    KeyValue::decode(&kv.0[..]).ok()
}

/// A range of keys, encoded like in requests.
struct Range {
    key: Bytes,
    end: Bytes,
}

impl Range {
    fn holds(&self, key: &Bytes) -> bool {
        match self.end.as_ref() {
            [] => *key == self.key,
            [0] => *key >= self.key,
            end => *key >= self.key && key.as_ref() < end,
        }
    }
}

struct Watcher {
    range: Range,
    start: i64,
    drops_puts: bool,
    drops_deletes: bool,
    has_fragments: bool,
    delivered: i64,
    /// Whether the watcher starts at a revision that has been compacted. The server then cancels
    /// the watcher.
    is_doomed: bool,
}

impl Watcher {
    fn new(create: &WatchCreateRequest, created_at: i64, compacted: i64) -> Self {
        let has = |filter: FilterType| create.filters.contains(&i32::from(filter));
        let start = create.start_revision;
        let key = if create.key.is_empty() { Bytes::from_static(&[0]) } else { create.key.clone() };
        Self {
            range: Range { key, end: create.range_end.clone() },
            start: if start == 0 { created_at + 1 } else { start },
            drops_puts: has(FilterType::Noput),
            drops_deletes: has(FilterType::Nodelete),
            has_fragments: create.fragment,
            delivered: 0,
            is_doomed: start != 0 && start < compacted,
        }
    }

    fn drops(&self, is_put: bool) -> bool {
        if is_put { self.drops_puts } else { self.drops_deletes }
    }
}

struct Open {
    stream: Stream,
    watchers: BTreeMap<i64, Watcher>,
    /// IDs of watchers on this stream that were cancelled by a compaction. Clients cannot use these
    /// IDs again.
    compacted: BTreeSet<i64>,
    is_half_closed: bool,
}

/// The watch streams of a run.
#[derive(Default)]
pub(super) struct Streams {
    open: ByNumber<Open>,
}

impl Streams {
    /// Sends a request on a watch stream and waits for its response. If the server must not respond
    /// to this request, checks that no response arrives.
    pub(super) fn request(
        &mut self,
        client: &Client,
        oracle: &Oracle,
        number: u32,
        message: &WatchRequest,
    ) -> Reply {
        let open = self.open.entry(number).or_insert_with(|| Open {
            stream: open(client),
            watchers: BTreeMap::new(),
            compacted: BTreeSet::new(),
            is_half_closed: false,
        });
        open.stream.send(message);
        let mut responses = ResponseCounts::default();
        match &message.request_union {
            Some(RequestUnion::CreateRequest(create)) => {
                let created = |response: &WatchResponse| response.created;
                let Some(response) = open.read(&mut responses, created) else {
                    return responses.reply;
                };
                if !response.canceled {
                    let now = response.header.map_or(0, |header| header.revision);
                    let watcher = Watcher::new(create, now, oracle.compacted);
                    let is_past = create.start_revision > 0 && create.start_revision <= now;
                    if is_past && !watcher.is_doomed && oracle.last_for(&watcher) == 0 {
                        oracle.wait_caught_up(client);
                    }
                    open.watchers.insert(response.watch_id, watcher);
                }
            }
            Some(RequestUnion::CancelRequest(cancel))
                if open.watchers.remove(&cancel.watch_id).is_some()
                    || open.compacted.remove(&cancel.watch_id) =>
            {
                let id = cancel.watch_id;
                open.read(&mut responses, |response| response.canceled && response.watch_id == id);
            }
            _ => {
                responses.progress_name = open.progress_name(oracle);
                open.barrier(&mut responses);
            }
        }
        responses.finish()
    }

    /// Closes the client's side of a watch stream.
    pub(super) fn half_close(&mut self, number: u32) -> Reply {
        if let Some(open) = self.open.get_mut(&number) {
            open.stream.half_close();
            open.is_half_closed = true;
        }
        Reply::default()
    }

    /// Checks that a watch stream has received nothing unexpected, and closes it.
    pub(super) fn close(&mut self, number: u32) -> Reply {
        let mut responses = ResponseCounts::default();
        if let Some(mut open) = self.open.remove(&number)
            && !open.is_half_closed
        {
            open.barrier(&mut responses);
        }
        responses.finish()
    }

    /// Reads all events that the watchers on all streams must still receive.
    pub(super) fn settle(&mut self, oracle: &Oracle, reply: &mut Reply) {
        for (number, open) in &mut self.open {
            let mut responses = ResponseCounts::default();
            while open.waits(oracle) {
                if open.read(&mut responses, |_| true).is_none() {
                    // The missing events have been reported. The watchers are removed, because
                    // waiting for them again would be useless.
                    open.watchers.clear();
                }
            }
            reply.merge(&format!("stream {number} "), responses.finish());
        }
    }
}

impl Open {
    fn waits(&self, oracle: &Oracle) -> bool {
        self.watchers
            .values()
            .any(|watcher| watcher.is_doomed || watcher.delivered < oracle.last_for(watcher))
    }

    /// Reads responses until `wanted` is true for one of them, and returns that response.
    fn read(
        &mut self,
        responses: &mut ResponseCounts,
        wanted: impl Fn(&WatchResponse) -> bool,
    ) -> Option<WatchResponse> {
        loop {
            let received = self.stream.receive(TIMEOUT);
            let Received::Message(bytes) = &received else {
                responses.reply.set("end", end_of(&received));
                return None;
            };
            let response = WatchResponse::decode(bytes.clone()).unwrap_or_default();
            responses.add(&response, bytes, self.watchers.get(&response.watch_id));
            self.took(&response);
            if wanted(&response) {
                return Some(response);
            }
        }
    }

    /// Returns the name of the field for the response to a progress request. In three special
    /// cases, the field has a name of its own, because releases behave differently there
    /// (internals/api-quirks.md).
    fn progress_name(&self, oracle: &Oracle) -> &'static str {
        if self.watchers.is_empty() && self.compacted.is_empty() {
            "progress of no watcher"
        } else if !self.compacted.is_empty() {
            "progress with a compacted watcher"
        } else if self.watchers.values().any(|watcher| watcher.start > oracle.revision + 1) {
            "progress with a future watcher"
        } else {
            "progress"
        }
    }

    fn took(&mut self, response: &WatchResponse) {
        if response.canceled && !response.created {
            self.watchers.remove(&response.watch_id);
            if response.compact_revision != 0 {
                self.compacted.insert(response.watch_id);
            }
        }
        let Some(watcher) = self.watchers.get_mut(&response.watch_id) else { return };
        let last = response.events.last().and_then(|event| event.kv.as_ref());
        if let Some(kv) = last.and_then(decode_kv).filter(|_| !response.fragment) {
            watcher.delivered = kv.mod_revision;
        }
    }

    /// Makes sure that all responses to earlier requests have been read: requests an invalid
    /// watcher, and reads until the error for this watcher arrives.
    fn barrier(&mut self, responses: &mut ResponseCounts) {
        let create = WatchCreateRequest {
            key: Bytes::from_static(b"b"),
            range_end: Bytes::from_static(b"a"),
            ..WatchCreateRequest::default()
        };
        self.stream.send(&request(RequestUnion::CreateRequest(create)));
        self.read(responses, |response| response.cancel_reason == EMPTY_RANGE);
    }
}

/// The responses on a watch stream, converted to named fields.
#[derive(Default)]
struct ResponseCounts {
    reply: Reply,
    progress_name: &'static str,
    controls: usize,
    /// The number of events and of responses that each watcher has received, by watcher ID.
    counts: BTreeMap<i64, (usize, usize)>,
    revisions: BTreeMap<i64, BTreeSet<i64>>,
}

impl ResponseCounts {
    fn add(&mut self, response: &WatchResponse, bytes: &Bytes, watcher: Option<&Watcher>) {
        let apart = schema::to_fields("WatchResponse", bytes);
        let id = response.watch_id;
        if id == NO_WATCHER && !response.created && !response.canceled && response.events.is_empty()
        {
            self.reply.merge(&format!("{} ", self.progress_name), apart);
            return;
        }
        if response.events.is_empty() {
            self.reply.merge(&format!("answer[{}].", self.controls), apart);
            self.controls += 1;
            return;
        }
        let (events, responses) = self.counts.entry(id).or_default();
        let revision = response.header.map_or(0, |header| header.revision);
        self.revisions.entry(id).or_default().insert(revision);
        if watcher.is_some_and(|watcher| watcher.has_fragments) {
            self.reply.merge(&format!("watcher {id} part[{responses}]."), apart);
            *responses += 1;
            return;
        }
        let first = *events;
        *events += response.events.len();
        for (path, value) in apart.into_fields() {
            let event = path.strip_prefix("events[").and_then(|rest| rest.split_once(']'));
            match event.map(|(number, rest)| (number.parse::<usize>(), rest)) {
                Some((Ok(number), rest)) => {
                    let number = first + number;
                    self.reply.set(format!("watcher {id} event[{number:03}]{rest}"), value);
                }
                _ if path == "header.revision" => {}
                _ => self.reply.set(format!("watcher {id} {path}"), value),
            }
        }
    }

    fn finish(mut self) -> Reply {
        for (id, revisions) in &self.revisions {
            self.reply.set(format!("watcher {id} revisions"), format!("{revisions:?}"));
        }
        self.reply
    }
}

/// Creates a watcher that the server refuses or cancels immediately. Returns all responses to it as
/// one field.
pub(super) fn refused(client: &Client, create: &WatchCreateRequest) -> Reply {
    let mut stream = open(client);
    stream.send(&request(RequestUnion::CreateRequest(create.clone())));
    let mut responses = Vec::new();
    let mut is_over = false;
    while !is_over {
        let received = stream.receive(TIMEOUT);
        let Received::Message(bytes) = &received else {
            responses.push(end_of(&received));
            break;
        };
        let response = WatchResponse::decode(bytes.clone()).unwrap_or_default();
        let WatchResponse { watch_id, created, canceled, compact_revision, .. } = response;
        responses.push(format!(
            "(id {watch_id}, created {created}, canceled {canceled}, compact_revision \
             {compact_revision}, {:?}, {} events)",
            response.cancel_reason,
            response.events.len()
        ));
        is_over = canceled;
    }
    let mut reply = Reply::default();
    reply.set("answers", responses.join(" "));
    reply
}

fn request(union: RequestUnion) -> WatchRequest {
    WatchRequest { request_union: Some(union) }
}
