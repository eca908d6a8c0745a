//! A watcher of all keys, which continues at the next member when its stream ends.

use std::time::Duration;

use e2e::v3::{Client, Received, Stream};
use prost::Message as _;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use proto::mvccpb::Event;
use proto::mvccpb::event::EventType;
use sim::recorded::{Change, Record};

use super::recorder::Recorder;
use super::requests::{decode, found};
use super::{MEMBERS, network};

/// A watcher that records its events.
pub(super) struct Watcher<'a> {
    recorder: &'a Recorder,
    id: u64,
    member: usize,
    last_revision: i64,
    stream: Stream,
}

impl<'a> Watcher<'a> {
    /// Watches the changes after `last_revision`.
    pub(super) fn new(recorder: &'a Recorder, member: usize, last_revision: i64) -> Self {
        let from = last_revision + 1;
        let id = recorder.add_numbered(|watcher| Record::Watching { watcher, from });
        Self { recorder, id, member, last_revision, stream: open(member, from) }
    }

    /// Records what has arrived, and returns the revision of the last event so far.
    pub(super) fn poll(&mut self) -> i64 {
        loop {
            match self.stream.receive(Duration::ZERO) {
                Received::Message(bytes) => {
                    self.record(&WatchResponse::decode(bytes).expect("a watch response"));
                }
                Received::End(_) => {
                    self.member = (self.member + 1) % MEMBERS;
                    self.stream = open(self.member, self.last_revision + 1);
                    return self.last_revision;
                }
                Received::Timeout => return self.last_revision,
            }
        }
    }

    fn record(&mut self, response: &WatchResponse) {
        // Only what all watchers have received is ever compacted.
        assert!(!response.canceled, "after revision {}: {response:?}", self.last_revision);
        let changes: Vec<Change> = response.events.iter().map(change).collect();
        if let Some(last) = changes.last() {
            self.last_revision = last.revision;
            self.recorder.add(Record::Watched { watcher: self.id, changes });
        }
    }
}

fn open(member: usize, start_revision: i64) -> Stream {
    let stream = Client::new(network::server(member)).stream("/etcdserverpb.Watch/Watch", &[]);
    let create = WatchCreateRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        start_revision,
        prev_kv: true,
        ..WatchCreateRequest::default()
    };
    stream.send(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    stream
}

fn change(event: &Event) -> Change {
    let stored = event.kv.as_ref().expect("a key");
    let pair = decode(stored);
    Change {
        revision: pair.mod_revision,
        key: pair.key,
        value: (event.r#type() == EventType::Put).then(|| found(stored).value),
        previous: event.prev_kv.as_ref().map(|previous| found(previous).value),
    }
}
