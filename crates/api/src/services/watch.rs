//! The service Watch: one stream carries many watchers.
//!
//! Owns:       the task that serves a stream; which watchers allow responses to be split into
//!             fragments.
//! Uses:       `node::WatchStream`, which makes the decisions and queues the responses. This module
//!             translates messages.
//! Never:      has a queue of its own. While the client does not read, nothing is taken from the
//!             queue of `node::WatchStream`, and when that queue is full, no more requests are
//!             read.
//! Invariants: responses are sent in the order in which they were queued.
//! Source:     api-v3.md 3.

use std::collections::{BTreeSet, VecDeque};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt as _};
use mvcc::watch::{Refusal, WatchSpec};
use mvcc::{Event, EventKind};
use node::access::{Delivery, WatchChecks};
use node::{WatchCharge, WatchItem, WatchStream};
use prost::Message as _;
use proto::StoredKeyValue;
use proto::etcdserverpb::watch_create_request::FilterType;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use proto::mvccpb;
use tokio::sync::mpsc;
use types::error::GrpcCode;
use types::{EtcdError, KeyRange};

use crate::call::Call;
use crate::error::Error;

/// The watcher ID in responses that belong to no watcher.
const NO_WATCHER: i64 = -1;
/// Number of batches of responses buffered between the watch queue and the connection. A larger
/// buffer would delay the moment when the server notices that the client does not read.
const BUFFERED_BATCHES: usize = 1;

/// Number of requests of one stream that are served before other tasks may run. Serving this many
/// takes some tenths of a millisecond.
const REQUESTS_IN_A_ROW: usize = 64;

pub(crate) fn open(call: Call, requests: Requests) -> Replies {
    let (replies, received) = mpsc::channel(BUFFERED_BATCHES);
    let progress_interval = call.api.options.watch_progress_notify_interval;
    let session = Session {
        stream: call.handle().watch_stream(),
        replies,
        created: VecDeque::new(),
        fragmented: BTreeSet::new(),
        fragment_bytes: call.api.message_max_bytes(),
        checks: WatchChecks::new(call.parties()),
        call,
    };
    tokio::spawn(session.run(requests, progress_interval));
    Replies { received, responses: Vec::new().into_iter(), charge: None }
}

type Requests = crate::messages::Stream<WatchRequest>;

/// A batch of responses to send, with a value that counts their bytes against the stream's limit
/// until it is dropped.
type Outgoing = Result<(Vec<WatchResponse>, WatchCharge), Error>;

/// The responses of one stream, as the transport reads them. When the transport asks for the next
/// response, it has sent the previous one.
pub(crate) struct Replies {
    received: mpsc::Receiver<Outgoing>,
    responses: std::vec::IntoIter<WatchResponse>,
    charge: Option<WatchCharge>,
}

impl Stream for Replies {
    type Item = Result<WatchResponse, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(response) = self.responses.next() {
                return Poll::Ready(Some(Ok(response)));
            }
            self.charge = None;
            match ready!(self.received.poll_recv(context)) {
                Some(Ok((responses, charge))) => {
                    self.responses = responses.into_iter();
                    self.charge = Some(charge);
                }
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                None => return Poll::Ready(None),
            }
        }
    }
}

/// Why a watch stream ends.
enum End {
    /// The client disconnected.
    Gone,
    /// The stream ends with this error.
    Failed(Error),
}

/// One open watch stream.
struct Session {
    call: Call,
    stream: WatchStream,
    replies: mpsc::Sender<Outgoing>,
    /// Whether responses may be split into fragments, for each watcher whose creation has not been
    /// confirmed yet, in order of creation.
    created: VecDeque<bool>,
    /// IDs of the watchers whose responses may be split into fragments.
    fragmented: BTreeSet<i64>,
    fragment_bytes: usize,
    checks: WatchChecks,
}

impl Session {
    async fn run(mut self, mut requests: Requests, progress_interval: Duration) {
        let replies = self.replies.clone();
        let ended = tokio::select! {
            end = self.serve(&mut requests, progress_interval) => end,
            () = replies.closed() => End::Gone,
        };
        if let End::Failed(error) = ended {
            drop(replies.send(Err(error)).await);
        }
    }

    async fn serve(&mut self, requests: &mut Requests, interval: Duration) -> End {
        let mut ticks = tokio::time::interval(with_jitter(interval));
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        ticks.reset();
        let (mut is_open, mut in_a_row) = (true, 0);
        loop {
            let takes_more = is_open && in_a_row < REQUESTS_IN_A_ROW && self.stream.has_room();
            // Requests are read first, so that the responses to requests that arrived together are
            // sent together.
            tokio::select! {
                biased;
                _ = ticks.tick() => self.notify_progress(),
                request = requests.try_next(), if takes_more => match request {
                    Ok(Some(request)) => {
                        in_a_row += 1;
                        if let Err(error) = self.request(request).await {
                            return End::Failed(error);
                        }
                    }
                    // The client has closed its sending side, but still receives events.
                    Ok(None) => is_open = false,
                    Err(error) => return End::Failed(error),
                },
                (items, charge) = self.stream.next() => {
                    in_a_row = 0;
                    if self.reply(items, charge).await.is_err() {
                        return End::Gone;
                    }
                }
                () = tokio::task::yield_now(), if in_a_row > 0 => in_a_row = 0,
            }
        }
    }

    fn notify_progress(&self) {
        let began = Instant::now();
        self.stream.notify_progress();
        self.call.handle().counters().watch_progress_rounds.observe(began.elapsed());
    }

    async fn request(&mut self, request: WatchRequest) -> Result<(), Error> {
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => self.create(create).await?,
            Some(RequestUnion::CancelRequest(cancel)) => {
                self.stream.cancel(cancel.watch_id);
            }
            Some(RequestUnion::ProgressRequest(_)) => self.stream.request_progress().await,
            None => {}
        }
        Ok(())
    }

    async fn create(&mut self, request: WatchCreateRequest) -> Result<(), Error> {
        let key = if request.key.is_empty() { Bytes::from_static(&[0]) } else { own(&request.key) };
        let verdict = self.call.authorize(|may| may.read(&key, &request.range_end)).await;
        let filters = |kind: FilterType| request.filters.contains(&kind.into());
        let spec = WatchSpec {
            no_put: filters(FilterType::Noput),
            no_delete: filters(FilterType::Nodelete),
            range: KeyRange::from_request(key, own(&request.range_end)),
            prev_kv: request.prev_kv,
            progress_notify: request.progress_notify,
        };
        self.created.push_back(request.fragment);
        match verdict {
            Ok(()) => self.stream.create(request.watch_id, spec, request.start_revision),
            // Clients open a new stream after this error, but give up a refused watcher.
            Err(error) if error.code() == GrpcCode::Unavailable => return Err(error.into()),
            Err(error) => self.stream.refuse(Refusal::Denied(error)),
        }
        Ok(())
    }

    /// Returns the response for an item. If the user may no longer read one of its events, the
    /// watcher is cancelled instead, and its later items get no response.
    fn permitted_response(&mut self, item: WatchItem) -> Option<WatchResponse> {
        match self.checks.delivery(&self.call.checks, self.call.parties(), &item) {
            Delivery::Send => Some(self.response(item)),
            Delivery::Skip => None,
            Delivery::Revoke { id, revision, error } => {
                self.stream.cancel(id);
                let cancel_reason = refusal_text(Refusal::Denied(error));
                let canceled = self.response(WatchItem::Canceled { id, revision });
                Some(WatchResponse { cancel_reason, ..canceled })
            }
        }
    }

    /// Passes the responses for these items to the connection all at once, so that one write can
    /// send them. Returns an error if the client has disconnected.
    async fn reply(&mut self, items: Vec<WatchItem>, charge: WatchCharge) -> Result<(), ()> {
        let began = Instant::now();
        let events: usize = items.iter().map(WatchItem::event_count).sum();
        let mut responses = Vec::with_capacity(items.len());
        for item in items {
            let Some(response) = self.permitted_response(item) else { continue };
            self.note_fragment(&response);
            let may_split =
                self.fragmented.contains(&response.watch_id) && response.events.len() > 1;
            if may_split && response.encoded_len() >= self.fragment_bytes {
                responses.extend(fragments(response, self.fragment_bytes));
            } else {
                responses.push(response);
            }
        }
        self.replies.send(Ok((responses, charge))).await.map_err(drop)?;
        let (counters, took) = (self.call.handle().counters(), began.elapsed());
        if events == 0 {
            counters.watch_control_sends.observe(took);
        } else {
            counters.watch_sends.observe(took);
            counters
                .watch_sends_per_event
                .observe(took / u32::try_from(events).unwrap_or(u32::MAX));
        }
        Ok(())
    }

    /// Records whether the responses of a watcher may be split into fragments, from its creation
    /// until its end.
    fn note_fragment(&mut self, response: &WatchResponse) {
        if response.created && self.created.pop_front() == Some(true) && !response.canceled {
            self.fragmented.insert(response.watch_id);
        } else if response.canceled {
            self.fragmented.remove(&response.watch_id);
        }
    }

    fn response(&self, item: WatchItem) -> WatchResponse {
        let with = |revision: i64, watch_id: i64| WatchResponse {
            header: Some(self.call.header(revision)),
            watch_id,
            ..WatchResponse::default()
        };
        match item {
            WatchItem::Created { id, revision } => {
                WatchResponse { created: true, ..with(revision, id) }
            }
            WatchItem::Refused { refusal, revision } => WatchResponse {
                created: true,
                canceled: true,
                cancel_reason: refusal_text(refusal),
                ..with(revision, NO_WATCHER)
            },
            WatchItem::Canceled { id, revision } => {
                WatchResponse { canceled: true, ..with(revision, id) }
            }
            WatchItem::Compacted { id, compact_revision } => {
                WatchResponse { canceled: true, compact_revision, ..with(0, id) }
            }
            WatchItem::Events { id, prev_kv, revision, events } => WatchResponse {
                events: events.into_iter().map(|event| message(event, prev_kv)).collect(),
                ..with(revision, id)
            },
            WatchItem::Progress { id, revision } => with(revision, id.unwrap_or(NO_WATCHER)),
        }
    }
}

/// Copies the bytes of a request for a watcher to keep. A slice of the request would keep the whole
/// receive buffer in memory, and a watcher may live for years.
fn own(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

fn message(event: Event, prev_kv: bool) -> mvccpb::Event {
    let kind = match event.kind {
        EventKind::Put => mvccpb::event::EventType::Put,
        EventKind::Delete => mvccpb::event::EventType::Delete,
    };
    let previous = prev_kv.then(|| event.previous().cloned()).flatten();
    mvccpb::Event {
        r#type: kind.into(),
        kv: Some(StoredKeyValue(event.kv)),
        prev_kv: previous.map(StoredKeyValue),
    }
}

fn refusal_text(refusal: Refusal) -> String {
    match refusal {
        Refusal::EmptyRange => types::error::WATCH_EMPTY_RANGE.to_owned(),
        Refusal::DuplicateId => types::error::WATCH_DUPLICATE_ID.to_owned(),
        Refusal::NegativeStart => EtcdError::Compacted.to_string(),
        Refusal::TooMany => EtcdError::RequestTooManyRequests.to_string(),
        Refusal::Denied(error) => format!("rpc error: code = {:?} desc = {error}", error.code()),
    }
}

/// Splits a watch response into fragments of fewer than `bytes_max` bytes; a fragment with a single
/// event may be larger. All fragments but the last are marked as having more to follow.
fn fragments(response: WatchResponse, bytes_max: usize) -> Vec<WatchResponse> {
    let WatchResponse { events, .. } = response;
    let head = WatchResponse { fragment: true, events: Vec::new(), ..response };
    let head_bytes = head.encoded_len();
    let mut parts: Vec<WatchResponse> = Vec::new();
    let mut bytes = 0;
    for event in events {
        // In the encoding, the tag and the length of an event take up to ten more bytes.
        let event_bytes = event.encoded_len() + 10;
        match parts.last_mut() {
            Some(part) if bytes + event_bytes < bytes_max => {
                part.events.push(event);
                bytes += event_bytes;
            }
            _ => {
                parts.push(WatchResponse { events: vec![event], ..head.clone() });
                bytes = head_bytes + event_bytes;
            }
        }
    }
    if let Some(last) = parts.last_mut() {
        last.fragment = false;
    }
    parts
}

/// Adds up to a tenth to the interval between progress notifications, so that streams opened
/// together do not all get theirs at the same time.
fn with_jitter(interval: Duration) -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    interval + interval / 10 * (now.subsec_micros() % 1000) / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(bytes: usize) -> mvccpb::Event {
        let kv = Some(StoredKeyValue(vec![b'x'; bytes].into()));
        mvccpb::Event { kv, ..mvccpb::Event::default() }
    }

    #[test]
    fn fragments_stay_below_the_limit_and_all_but_the_last_are_marked() {
        let table: &[(&[usize], &[usize])] = &[
            (&[600, 600, 600, 600, 600], &[3, 2]),
            (&[5000, 1, 1], &[1, 2]),
            (&[1, 5000, 1], &[1, 1, 1]),
            (&[100, 100], &[2]),
        ];
        for (sizes, expected) in table {
            let events: Vec<_> = sizes.iter().map(|bytes| event(*bytes)).collect();
            let whole = WatchResponse { watch_id: 7, events: events.clone(), ..Default::default() };
            let parts = fragments(whole, 2000);
            let counts: Vec<usize> = parts.iter().map(|part| part.events.len()).collect();
            assert_eq!(counts, *expected, "{sizes:?}");
            let flags: Vec<bool> = parts.iter().map(|part| part.fragment).collect();
            assert_eq!(flags.iter().filter(|fragment| !**fragment).count(), 1);
            assert!(!flags[flags.len() - 1]);
            assert!(parts.iter().all(|part| part.events.len() == 1 || part.encoded_len() < 2000));
            let joined: Vec<_> = parts.into_iter().flat_map(|part| part.events).collect();
            assert_eq!(joined, events);
        }
    }

    #[test]
    fn jitter_adds_a_tenth_at_most() {
        let interval = Duration::from_secs(600);
        let jittered = with_jitter(interval);
        assert!(jittered >= interval && jittered <= interval + interval / 10);
    }
}
