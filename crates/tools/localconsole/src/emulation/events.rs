//! The method `Events`, from watches that stay open between the page's polls.
//!
//! Older etcd releases do not report watch progress reliably, so a revision cannot serve as a
//! cursor. Instead, each follower in the page has a queue and numbers its polls.
//!
//! Invariants: a follower gets each event once, or a gap. An event may come after a response that
//!             has already named a later revision.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use browse::Span;
use bytes::Bytes;
use etch_client::etcdserverpb::{RangeRequest, WatchCreateRequest};
use etch_client::mvccpb::event::EventType;
use etch_client::{Client, Error, Event, Status, Watcher};
use parking_lot::Mutex;
use proto::etch as pb;
use tokio::task::JoinSet;

use super::scan::{RESPONSE_MAX_BYTES, range_of};
use super::{Store, number};
use crate::Result;

/// Maximum number of feeds. Beyond it, the least recently polled feed is evicted.
const FEEDS_MAX: usize = 64;
/// Maximum watches per follower, one for each readable span. A request that needs more fails.
const WATCHES_MAX: usize = 256;
/// A feed ends after this time without a poll. Browsers wake a hidden tab once a minute.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// Limits on the queue and on replay. Exceeding one is reported to the page as a gap.
const QUEUE_EVENTS_MAX: usize = 5000;
const QUEUE_MAX_BYTES: usize = 4 << 20;
const REPLAY_REVISIONS_MAX: i64 = 10_000;
const EXCERPT_BYTES: usize = 256;

/// The fields that the page adds to `EventsRequest`.
#[derive(serde::Deserialize)]
pub(super) struct Poll {
    follower: u64,
    /// The number of responses that the follower has received.
    sequence: u64,
}

#[derive(Default)]
pub(super) struct Feeds(Arc<Mutex<BTreeMap<u64, Feed>>>);

struct Feed {
    spans: Vec<Span>,
    next_sequence: u64,
    polled_at: Instant,
    queue: Arc<Mutex<Queue>>,
    /// They are cancelled when the feed is dropped.
    tasks: JoinSet<()>,
}

#[derive(Default)]
struct Queue {
    events: Vec<pb::KeyEvent>,
    bytes: usize,
    has_gap: bool,
    error: Option<Error>,
}

impl Feeds {
    /// The watches use `cluster`, so that they survive the loss of a member.
    pub(super) async fn poll(
        &self,
        cluster: &Client,
        store: &Store,
        poll: Poll,
        request: pb::EventsRequest,
    ) -> Result<pb::EventsResponse> {
        let spans = store.rights.within(&Span::below(&request.prefix));
        if spans.len() > WATCHES_MAX {
            let text =
                format!("etch: over {WATCHES_MAX} permissions to watch; use a longer prefix");
            return Err(Status::resource_exhausted(text).into());
        }
        let revision = store.revision;
        let mut response = pb::EventsResponse { revision, ..Default::default() };
        let mut feeds = self.0.lock();
        let mut known = feeds.remove(&poll.follower).filter(|feed| {
            feed.next_sequence == poll.sequence && feed.spans == spans && request.after <= revision
        });
        if let Some(feed) = &known {
            let queue = std::mem::take(&mut *feed.queue.lock());
            queue.error.map_or(Ok(()), Err)?;
            response.events = queue.events;
            response.events.sort_by_key(|event| event.revision);
            known.take_if(|_| queue.has_gap);
        }
        let mut feed = known.unwrap_or_else(|| {
            let replayable = (revision - REPLAY_REVISIONS_MAX).max(0)..=revision;
            let replays = poll.sequence == 0 && replayable.contains(&request.after);
            response.has_gap = !replays && request.after >= 0;
            let after = if replays { request.after } else { revision };
            let mut feed = Feed::start(cluster, spans, after, &request);
            feed.tasks.spawn(Self(Arc::clone(&self.0)).remove_when_idle(poll.follower));
            feed
        });
        feed.next_sequence = poll.sequence.wrapping_add(1);
        feed.polled_at = Instant::now();
        if feeds.len() >= FEEDS_MAX {
            let oldest = feeds.values().map(|feed| feed.polled_at).min();
            feeds.retain(|_, feed| Some(feed.polled_at) != oldest);
        }
        feeds.insert(poll.follower, feed);
        Ok(response)
    }

    async fn remove_when_idle(self, follower: u64) {
        loop {
            tokio::time::sleep(IDLE_TIMEOUT / 8).await;
            self.0
                .lock()
                .retain(|id, feed| *id != follower || feed.polled_at.elapsed() < IDLE_TIMEOUT);
        }
    }
}

impl Feed {
    fn start(client: &Client, spans: Vec<Span>, after: i64, request: &pb::EventsRequest) -> Self {
        let client = client.with_response_limit(RESPONSE_MAX_BYTES);
        let value_max_bytes = if request.with_values { usize::MAX } else { EXCERPT_BYTES };
        let queue = Arc::default();
        let mut tasks = JoinSet::new();
        for RangeRequest { key, range_end, .. } in spans.iter().map(range_of) {
            let watch = WatchCreateRequest {
                key,
                range_end,
                start_revision: after + 1,
                ..Default::default()
            };
            tasks.spawn(collect(client.watch(watch), Arc::clone(&queue), value_max_bytes));
        }
        Self { spans, next_sequence: 0, polled_at: Instant::now(), queue, tasks }
    }
}

/// Queues the events of a watch, until there is a gap or an error.
async fn collect(mut watcher: Watcher, queue: Arc<Mutex<Queue>>, value_max_bytes: usize) {
    let error = loop {
        let response = match watcher.next().await {
            Ok(response) if response.compact_revision > 0 => break None,
            Ok(response) if response.canceled => {
                break Some(Status::aborted(response.cancel_reason).into());
            }
            Ok(response) => response,
            Err(error) => break Some(error).filter(|error| !error.is_too_large()),
        };
        let mut queue = queue.lock();
        if queue.has_gap || queue.events.len() + response.events.len() > QUEUE_EVENTS_MAX {
            break None;
        }
        for event in response.events.into_iter().map(|event| message(event, value_max_bytes)) {
            queue.bytes += event.key.len() + event.value.len();
            queue.events.push(event);
        }
        if queue.bytes > QUEUE_MAX_BYTES {
            break None;
        }
    };
    *queue.lock() = Queue { has_gap: true, error, ..Queue::default() };
}

fn message(event: Event, value_max_bytes: usize) -> pb::KeyEvent {
    let is_delete = event.r#type() == EventType::Delete;
    let pair = event.kv.unwrap_or_default();
    pb::KeyEvent {
        key: Bytes::copy_from_slice(&pair.key),
        revision: pair.mod_revision,
        is_delete,
        value: Bytes::copy_from_slice(&pair.value[..pair.value.len().min(value_max_bytes)]),
        value_size: number(pair.value.len()),
        lease: pair.lease,
        ..Default::default()
    }
}
