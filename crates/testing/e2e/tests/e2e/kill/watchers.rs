//! Watchers that resume like those of client libraries after a disconnect. At the end, each watcher
//! is checked for the events that it must have received.
//!
//! Owns:       the watch streams and all events that they received.
//! Uses:       `client`.
//! Never:      reads the keys from the server; a watcher knows only the events that it received.
//! Invariants: revisions never decrease, even when a watcher changes to another member. The
//!             versions of a key have no gap.
//! Source:     api-v3.md 3.3 and 3.5.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, Instant};

use prost::Message as _;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use proto::mvccpb::{Event, KeyValue, event::EventType};
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::JoinSet;
use tonic::Streaming;

use super::client::Client;

/// Pause before a watcher tries the next member.
const RECONNECT: Duration = Duration::from_millis(20);
/// How long a watcher with [`Behaviour::Away`] stays disconnected. Meanwhile, compactions delete
/// revisions that the watcher has not received.
const DISCONNECTED_TIME: Duration = Duration::from_secs(6);
/// Interval between two progress requests.
const PROGRESS_EVERY: Duration = Duration::from_millis(300);
/// A watcher with [`Behaviour::Cancels`] cancels itself after this number of events.
const CANCEL_EVERY: usize = 200;
/// A watcher with [`Behaviour::Away`] disconnects after this number of events.
const DISCONNECT_EVERY: usize = 2000;
/// Maximum time until a watcher receives the last event of the test.
const END_PATIENCE: Duration = Duration::from_secs(30);
/// The value of the last write to each watched range.
const END: &[u8] = b"the end";

/// The behaviour of a watcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Behaviour {
    /// The watcher only receives events.
    Plain,
    /// The watcher also requests the previous key-value pair of each event.
    PrevKv,
    /// The watcher requests progress notifications. After a disconnect, it resumes from the
    /// revision in the last notification.
    Progress,
    /// The watcher cancels itself and creates a watcher with a new ID on the same stream.
    Cancels,
    /// The watcher disconnects for so long that revisions are compacted that it has not received.
    Away,
}

/// The keys from `key` to `end` (exclusive). If `end` is empty, the range contains only `key`. If
/// both `key` and `end` are a zero byte, it contains all keys.
#[derive(Clone, Debug)]
pub(super) struct Range {
    key: Vec<u8>,
    end: Vec<u8>,
}

impl Range {
    pub(super) fn all() -> Self {
        Self { key: vec![0], end: vec![0] }
    }

    pub(super) fn key(key: &str) -> Self {
        Self { key: key.into(), end: Vec::new() }
    }

    /// Returns the range of all keys `prefix/...`.
    pub(super) fn below(prefix: &str) -> Self {
        Self { key: format!("{prefix}/").into(), end: format!("{prefix}0").into() }
    }

    fn is_all(&self) -> bool {
        self.end == [0]
    }

    fn has(&self, key: &[u8]) -> bool {
        match self.end.as_slice() {
            [] => key == self.key,
            [0] => true,
            end => key >= self.key.as_slice() && key < end,
        }
    }

    /// Returns the key in this range that is written last.
    fn last_key(&self) -> String {
        let key = if self.is_all() { "end" } else { &String::from_utf8_lossy(&self.key) };
        if self.end.is_empty() { key.to_owned() } else { format!("{key}~") }
    }
}

/// The running watchers.
pub(super) struct Watchers {
    ranges: Vec<Range>,
    clients: Vec<Client>,
    tasks: JoinSet<Seen>,
}

impl Watchers {
    /// Creates an empty list of watchers. Watchers that are added later run on the current runtime.
    pub(super) fn new(clients: &[Client]) -> Self {
        Self { ranges: Vec::new(), clients: clients.to_vec(), tasks: JoinSet::new() }
    }

    /// Starts another watcher. Successive watchers connect to different members.
    pub(super) fn add(&mut self, range: Range, behaviour: Behaviour) {
        let member = self.ranges.len();
        self.ranges.push(range.clone());
        self.tasks.spawn(Watcher::new(range, behaviour).follow(self.clients.clone(), member));
    }

    /// Writes one last key in each watched range, and waits until every watcher has received that
    /// write.
    ///
    /// # Panics
    /// If a watcher does not receive the last write in time.
    pub(super) async fn stop(mut self) -> Vec<Seen> {
        for range in &self.ranges {
            let key = range.last_key();
            self.clients[0].put_value(&key, END.to_vec()).await.expect("the last write");
        }
        let mut all = Vec::new();
        let deadline = tokio::time::Instant::now() + END_PATIENCE;
        while let Some(one) = tokio::time::timeout_at(deadline, self.tasks.join_next())
            .await
            .unwrap_or_else(|_| panic!("{} watchers have not seen the end", self.tasks.len()))
        {
            all.push(one.expect("a watcher does not fail"));
        }
        all
    }
}

/// An event, with the time at which it arrived.
#[derive(Clone, Debug)]
pub(super) struct Arrival {
    pub(super) key: String,
    pub(super) revision: i64,
    pub(super) is_put: bool,
    pub(super) at: Instant,
}

/// All events that one watcher received.
pub(super) struct Seen {
    range: Range,
    behaviour: Behaviour,
    /// The first revision whose events this watcher must receive.
    from: i64,
    pub(super) events: Vec<Arrival>,
    /// Revisions that were compacted while the watcher was disconnected. For each gap: the first
    /// missing revision, and the first revision after the gap.
    gaps: Vec<(i64, i64)>,
    resumed: usize,
    cancelled: usize,
    progress: usize,
}

struct Watcher {
    seen: Seen,
    /// The revision from which the watcher continues. All earlier events were either received or
    /// compacted.
    next: i64,
    /// The version and the revision in the last event of each key.
    versions: BTreeMap<Vec<u8>, (i64, i64)>,
    /// Number of events since the watcher last cancelled itself or disconnected.
    since: usize,
}

/// The reason why a watcher stops reading a stream.
#[derive(PartialEq, Eq)]
enum Leave {
    Lost,
    Away,
    End,
}

impl Watcher {
    fn new(range: Range, behaviour: Behaviour) -> Self {
        let seen = Seen {
            range,
            behaviour,
            from: 0,
            events: Vec::new(),
            gaps: Vec::new(),
            resumed: 0,
            cancelled: 0,
            progress: 0,
        };
        Self { seen, next: 0, versions: BTreeMap::new(), since: 0 }
    }

    async fn follow(mut self, clients: Vec<Client>, mut member: usize) -> Seen {
        loop {
            let client = &clients[member % clients.len()];
            match self.attend(client).await {
                Leave::End => return self.seen,
                Leave::Lost => tokio::time::sleep(RECONNECT).await,
                Leave::Away => tokio::time::sleep(DISCONNECTED_TIME).await,
            }
            self.seen.resumed += 1;
            member += 1;
        }
    }

    /// Reads one watch stream until the stream ends or the watcher leaves it.
    async fn attend(&mut self, client: &Client) -> Leave {
        let Ok((requests, mut replies)) = client.watch(self.create()).await else {
            return Leave::Lost;
        };
        let mut ticks = tokio::time::interval(PROGRESS_EVERY);
        let mut current = None;
        let mut left = BTreeSet::new();
        loop {
            let reply = tokio::select! {
                reply = replies.message() => reply,
                _ = ticks.tick(), if self.seen.behaviour == Behaviour::Progress => {
                    send(&requests, RequestUnion::ProgressRequest(WatchProgressRequest {}));
                    continue;
                }
            };
            let Ok(Some(reply)) = reply else { return Leave::Lost };
            assert!(!left.contains(&reply.watch_id), "{} after its cancel: {reply:?}", self.seen);
            if reply.canceled {
                left.insert(reply.watch_id);
                self.take_cancel(&reply, &requests, &mut current);
                continue;
            }
            if self.take(&reply, &mut current) {
                return Leave::End;
            }
            if self.seen.behaviour == Behaviour::Away && self.since >= DISCONNECT_EVERY {
                self.since = 0;
                return Leave::Away;
            }
            if let (Behaviour::Cancels, Some(watch_id)) = (self.seen.behaviour, current)
                && self.since >= CANCEL_EVERY
            {
                self.since = 0;
                let cancel = WatchCancelRequest { watch_id };
                send(&requests, RequestUnion::CancelRequest(cancel));
            }
        }
    }

    fn create(&self) -> WatchRequest {
        let create = WatchCreateRequest {
            key: self.seen.range.key.clone().into(),
            range_end: self.seen.range.end.clone().into(),
            start_revision: self.next,
            prev_kv: self.seen.behaviour == Behaviour::PrevKv,
            progress_notify: self.seen.behaviour == Behaviour::Progress,
            ..WatchCreateRequest::default()
        };
        WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
    }

    /// Handles the cancellation of a watcher, and then creates the next watcher. A watcher is
    /// cancelled because it requested that, or because of a compaction.
    fn take_cancel(
        &mut self,
        reply: &WatchResponse,
        requests: &UnboundedSender<WatchRequest>,
        current: &mut Option<i64>,
    ) {
        assert!(!reply.created && reply.cancel_reason.is_empty(), "{}: {reply:?}", self.seen);
        assert_eq!(Some(reply.watch_id), *current, "{}: {reply:?}", self.seen);
        if reply.compact_revision > 0 {
            assert!(reply.compact_revision > self.next, "{}: {reply:?}", self.seen);
            self.seen.gaps.push((self.next, reply.compact_revision));
            self.next = reply.compact_revision;
        } else {
            self.seen.cancelled += 1;
        }
        *current = None;
        // Sending a request fails if the stream has ended. This error is ignored, because the next
        // read reports the end of the stream.
        drop(requests.send(self.create()));
    }

    /// Processes a watch response. Returns whether it contains the last event of the test.
    fn take(&mut self, reply: &WatchResponse, current: &mut Option<i64>) -> bool {
        let revision = reply.header.as_ref().expect("a header").revision;
        if reply.created {
            assert!(current.replace(reply.watch_id).is_none(), "{}: {reply:?}", self.seen);
            if self.next == 0 {
                (self.next, self.seen.from) = (revision + 1, revision + 1);
            }
            return false;
        }
        if reply.events.is_empty() {
            assert_eq!(self.seen.behaviour, Behaviour::Progress, "{reply:?}");
            self.seen.progress += 1;
            self.next = self.next.max(revision + 1);
            return false;
        }
        assert_eq!(Some(reply.watch_id), *current, "{}: {reply:?}", self.seen);
        let mut newest = self.next;
        let mut is_end = false;
        for event in &reply.events {
            let arrival = self.take_event(event);
            assert!(arrival.revision >= newest, "{}: {arrival:?} after {newest}", self.seen);
            newest = arrival.revision;
            is_end |= event.kv.as_ref().is_some_and(|kv| decode(&kv.0).value == END)
                && arrival.key == self.seen.range.last_key();
            self.seen.events.push(arrival);
        }
        assert!(revision >= newest, "{}: header {revision}, event {newest}", self.seen);
        self.since += reply.events.len();
        self.next = newest + 1;
        is_end
    }

    fn take_event(&mut self, event: &Event) -> Arrival {
        let kv = decode(&event.kv.as_ref().expect("a pair").0);
        assert!(self.seen.range.has(&kv.key), "{}: {kv:?}", self.seen);
        let is_put = event.r#type == i32::from(EventType::Put);
        let known = self.versions.get(kv.key.as_ref()).copied();
        if is_put && self.seen.gaps.is_empty() {
            // If a key was written before this watcher started, the first event that the watcher
            // receives for it may have any version.
            let expected = known.map_or(kv.version, |(version, _)| version + 1);
            assert_eq!(kv.version, expected, "{}: an event of {kv:?} is missing", self.seen);
        }
        if let Some(previous) = &event.prev_kv {
            let previous = decode(&previous.0);
            assert!(previous.mod_revision < kv.mod_revision && previous.key == kv.key);
            if let (Some((version, revision)), true) = (known, self.seen.gaps.is_empty()) {
                assert_eq!((previous.version, previous.mod_revision), (version, revision));
            }
        }
        let version = if is_put { kv.version } else { 0 };
        self.versions.insert(kv.key.to_vec(), (version, kv.mod_revision));
        let key = String::from_utf8_lossy(&kv.key).into_owned();
        Arrival { key, revision: kv.mod_revision, is_put, at: Instant::now() }
    }
}

impl Seen {
    /// Checks that the watcher received every acknowledged write in its range exactly once, and
    /// with the revision that the writer got.
    ///
    /// # Panics
    /// If an event is missing, is duplicate or has another revision.
    pub(super) fn check(&self, acknowledged: &BTreeSet<(String, i64)>) {
        let mut found = BTreeSet::new();
        for event in &self.events {
            let is_new = found.insert((event.key.as_str(), event.revision));
            assert!(is_new, "{self}: twice {event:?}");
        }
        let missed: Vec<_> = acknowledged
            .iter()
            .filter(|(key, _)| self.range.has(key.as_bytes()))
            .filter(|(_, revision)| self.is_due(*revision))
            .filter(|(key, revision)| !found.contains(&(key.as_str(), *revision)))
            .collect();
        assert!(missed.is_empty(), "{self} has not seen {missed:?}");
        if self.range.is_all() {
            self.check_no_hole();
        }
    }

    /// Checks that a watcher of all keys has received events of every revision. There must be no
    /// gap, because every revision has an event.
    fn check_no_hole(&self) {
        let revisions: BTreeSet<i64> = self.events.iter().map(|event| event.revision).collect();
        let last = revisions.last().copied().unwrap_or(self.from);
        let hole = (self.from..last).find(|at| self.is_due(*at) && !revisions.contains(at));
        assert_eq!(hole, None, "{self} has a hole");
    }

    /// Whether the watcher must have received the events of this revision.
    fn is_due(&self, revision: i64) -> bool {
        let is_compacted = |(from, to): &(i64, i64)| (*from..*to).contains(&revision);
        revision >= self.from && !self.gaps.iter().any(is_compacted)
    }

    /// Checks that the watcher has really done what its behaviour requires: cancelled itself,
    /// disconnected, or used progress notifications.
    ///
    /// # Panics
    /// If the watcher has not done what its behaviour requires.
    pub(super) fn check_behaviour(&self) {
        match self.behaviour {
            Behaviour::Plain | Behaviour::PrevKv => {}
            Behaviour::Progress => assert!(self.progress > 0, "{self} was never told of progress"),
            Behaviour::Cancels => assert!(self.cancelled > 0, "{self} never cancelled"),
            Behaviour::Away => assert!(!self.gaps.is_empty(), "{self} was never compacted away"),
        }
    }
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { range, behaviour, events, gaps, resumed, cancelled, progress, .. } = self;
        let (key, count) = (String::from_utf8_lossy(&range.key), events.len());
        write!(f, "watcher {behaviour:?} of {key:?}: {count} events, {resumed} resumes")?;
        write!(f, ", {cancelled} cancels, {progress} times progress, compacted {gaps:?}")
    }
}

fn decode(bytes: &[u8]) -> KeyValue {
    KeyValue::decode(bytes).expect("a pair")
}

fn send(requests: &UnboundedSender<WatchRequest>, request: RequestUnion) {
    // Sending a request fails if the stream has ended. This error is ignored, because the next read
    // reports the end of the stream.
    drop(requests.send(WatchRequest { request_union: Some(request) }));
}

/// The sending and the receiving side of a watch stream.
pub(super) type WatchStreams = (UnboundedSender<WatchRequest>, Streaming<WatchResponse>);

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates the received events of a watcher for the unit tests. For each revision, there is a
    /// put of a key named after that revision.
    fn seen(revisions: &[i64], gaps: &[(i64, i64)]) -> Seen {
        let mut seen = Watcher::new(Range::all(), Behaviour::Plain).seen;
        (seen.from, seen.gaps) = (5, gaps.to_vec());
        let arrival = |revision: &i64| Arrival {
            key: format!("k{revision}"),
            revision: *revision,
            is_put: true,
            at: Instant::now(),
        };
        seen.events = revisions.iter().map(arrival).collect();
        seen
    }

    fn passes(seen: &Seen, acknowledged: &[i64]) -> bool {
        let told = acknowledged.iter().map(|at| (format!("k{at}"), *at)).collect();
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| seen.check(&told))).is_ok()
    }

    #[test]
    fn missing_and_duplicate_events_are_detected() {
        assert!(passes(&seen(&[5, 6, 7, 8], &[]), &[3, 5, 7]));
        assert!(passes(&seen(&[5, 8], &[(6, 8)]), &[5, 6, 7, 8]));
        assert!(!passes(&seen(&[5, 6], &[]), &[5, 6, 7]), "an acknowledged write is missing");
        assert!(!passes(&seen(&[5, 7], &[]), &[5, 7]), "a revision is missing");
        assert!(!passes(&seen(&[5, 6, 6], &[]), &[5, 6]), "an event came twice");
        assert!(!passes(&seen(&[5, 9], &[(6, 8)]), &[5, 9]), "more is missing than was compacted");
    }
}
