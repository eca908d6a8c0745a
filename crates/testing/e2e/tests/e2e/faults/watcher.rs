//! A v3 watcher with the habits of a client library: it asks for progress, cancels and creates its
//! watch again, and continues at the next member when its stream ends.

use std::ops::Range;
use std::time::Duration;

use e2e::Client;
use e2e::v3::{Received, Stream};
use prost::Message as _;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use proto::mvccpb::event::EventType;
use sim::recorded::{Change, Record, key_name};

use super::MEMBERS;
use super::checker::{Event, Keys, Seen};
use super::load::Load;
use super::requests::{decode, found};

/// Interval between polls of the stream.
const PAUSE: Duration = Duration::from_millis(50);
/// Number of polls between progress requests, and between cancellations of the watch.
const PROGRESS_EVERY: usize = 6;
const CANCEL_EVERY: usize = 40;

/// What a watcher follows, and where its events go.
enum Subject {
    /// All keys with their previous values, under this number in the history.
    All(u64),
    Some(Range<u8>, Vec<Event>),
}

/// The state of the watch on the stream, with its ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Creating,
    Open(i64),
    Cancelling(i64),
}

/// A watcher from the first revision on.
pub(super) struct Watcher<'a> {
    load: &'a Load,
    subject: Subject,
    member: usize,
    stream: Stream,
    state: State,
    looks: usize,
    /// The revision of the last event or progress notification.
    last_revision: i64,
    /// The compacted revision after which the watcher had to start; 0 if it missed nothing.
    pub(super) compacted: i64,
}

impl<'a> Watcher<'a> {
    /// Watches some keys, or all.
    pub(super) fn new(load: &'a Load, member: usize, keys: Option<Range<u8>>) -> Self {
        let begin = |watcher| Record::Watching { watcher, from: 1 };
        let subject = match keys {
            Some(keys) => Subject::Some(keys, Vec::new()),
            None => Subject::All(load.recorder.add_numbered(begin)),
        };
        let (stream, state) = (open(load, member), State::Creating);
        let mut watcher =
            Self { load, subject, member, stream, state, looks: 0, last_revision: 0, compacted: 0 };
        watcher.create();
        watcher
    }

    /// Reads until the stream goes quiet. Returns the revision that the watcher has reached.
    pub(super) fn look(&mut self) -> i64 {
        self.looks += 1;
        if let State::Open(watch_id) = self.state {
            if self.looks.is_multiple_of(CANCEL_EVERY) {
                self.state = State::Cancelling(watch_id);
                self.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }));
            } else if self.looks.is_multiple_of(PROGRESS_EVERY) {
                self.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
            }
        }
        let mut timeout = PAUSE;
        loop {
            match self.stream.receive(std::mem::take(&mut timeout)) {
                Received::Message(bytes) => {
                    self.take(&WatchResponse::decode(bytes).expect("a watch response"));
                }
                Received::End(_) => {
                    std::thread::sleep(PAUSE);
                    self.member = (self.member + 1) % MEMBERS;
                    self.stream = open(self.load, self.member);
                    self.create();
                    return self.last_revision;
                }
                Received::Timeout => return self.last_revision,
            }
        }
    }

    /// Returns the events that are not in the history.
    pub(super) fn into_seen(self) -> Option<Seen> {
        let Subject::Some(keys, events) = self.subject else { return None };
        Some(Seen { keys: Keys::V3(keys), events })
    }

    fn take(&mut self, response: &WatchResponse) {
        let revision = response.header.as_ref().expect("a header").revision;
        let id = response.watch_id;
        if response.created {
            assert!(self.state == State::Creating && !response.canceled, "{response:?}");
            self.state = State::Open(id);
        } else if response.canceled {
            self.take_cancel(response);
        } else if response.events.is_empty() {
            if matches!(self.state, State::Open(_)) {
                self.last_revision = self.last_revision.max(revision);
                self.load.count("progress notifications", 1);
            }
        } else {
            let is_mine = [State::Open(id), State::Cancelling(id)].contains(&self.state);
            let changes: Vec<Change> = response.events.iter().map(change).collect();
            let (first, last) = (changes[0].revision, changes[changes.len() - 1].revision);
            let (state, reached) = (self.state, std::mem::replace(&mut self.last_revision, last));
            assert!(is_mine && reached < first, "{state:?} at {reached}: {response:?}");
            assert!(last <= revision, "the header is behind an event: {response:?}");
            self.load.count("watch events", changes.len());
            match &mut self.subject {
                Subject::All(id) => {
                    self.load.recorder.add(Record::Watched { watcher: *id, changes })
                }
                Subject::Some(_, events) => events.extend(changes.iter().map(Event::of)),
            }
        }
    }

    fn take_cancel(&mut self, response: &WatchResponse) {
        let compacted = response.compact_revision;
        // Only a watcher that started late may find its revisions compacted.
        if let (Subject::All(watcher), 0, 1..) = (&self.subject, self.last_revision, compacted) {
            self.load.recorder.add(Record::Watching { watcher: *watcher, from: compacted + 1 });
            (self.last_revision, self.compacted) = (compacted, compacted);
        } else {
            let expected = (State::Cancelling(response.watch_id), 0);
            assert_eq!((self.state, compacted), expected, "{response:?}");
            self.load.count("watches cancelled", 1);
        }
        self.create();
    }

    fn create(&mut self) {
        let (key, range_end) = match &self.subject {
            Subject::All(_) => ("\0".into(), "\0".into()),
            Subject::Some(keys, _) if keys.len() == 1 => (key_name(keys.start), "".into()),
            Subject::Some(keys, _) => (key_name(keys.start), key_name(keys.end)),
        };
        self.state = State::Creating;
        self.send(RequestUnion::CreateRequest(WatchCreateRequest {
            key,
            range_end,
            start_revision: self.last_revision + 1,
            prev_kv: matches!(self.subject, Subject::All(_)),
            ..WatchCreateRequest::default()
        }));
    }

    fn send(&self, request: RequestUnion) {
        self.stream.send(&WatchRequest { request_union: Some(request) });
    }
}

fn open(load: &Load, member: usize) -> Stream {
    Client::new(load.servers[member]).stream("/etcdserverpb.Watch/Watch", &[])
}

fn change(event: &proto::mvccpb::Event) -> Change {
    let stored = event.kv.as_ref().expect("a key");
    let pair = decode(stored);
    Change {
        revision: pair.mod_revision,
        key: pair.key,
        value: (event.r#type() == EventType::Put).then(|| found(stored).value),
        previous: event.prev_kv.as_ref().map(|previous| found(previous).value),
    }
}
