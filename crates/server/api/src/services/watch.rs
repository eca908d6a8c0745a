//! The Watch service: one stream carries many watchers.
//!
//! Owns:       the task that serves a stream; which watchers allow responses to be split into
//!             fragments.
//! Uses:       `runtime::WatchStream`, which makes the decisions and queues the responses. This module
//!             translates messages.
//! Never:      has a queue of its own. While the client does not read, nothing is taken from the
//!             queue of `runtime::WatchStream`, and when that queue is full, no more requests are
//!             read.
//! Invariants: responses are sent in the order in which they were queued.
//! Source:     etcd's v3 API.

mod events;
mod memory;
mod outlet;

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::future::OptionFuture;
use futures_util::{Stream, TryStreamExt as _};
use mvcc::watch::{Refusal, WatchSpec};
use proto::etcdserverpb::watch_create_request::FilterType;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use runtime::access::{Delivery, WatchChecks};
use runtime::{LargeEvents, PinnedRows, WatchItem, WatchStream};
use shares::{Client, Grant, Outcome, Rejection, Resource};
use tokio::time::{sleep_until, timeout};
use types::error::GrpcCode;
use types::{EtcdError, KeyRange, Revision, limits};

use crate::call::Call;
use crate::error::Error;
use crate::grace::wait_for_access;
use crate::messages::Batch;
use events::{Encoder, Events};
use memory::WatchMemory;
use outlet::Outlet;

/// The watcher ID in responses that belong to no watcher.
const NO_WATCHER: i64 = -1;
/// After a larger batch of responses, the next is encoded only when the transport asks for it.
const AHEAD_MAX_BYTES: usize = 8 << 10;

/// Number of requests of one stream that are served before other tasks may run. Serving this many
/// takes some tenths of a millisecond.
const REQUESTS_IN_A_ROW: usize = 64;
/// The response for which memory was reserved may never come, for example after a compaction.
const RESERVATION_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) fn open(call: Call, requests: Requests) -> impl Stream<Item = Result<Batch, Error>> {
    let (replies, responses) = Outlet::open();
    let progress_interval = call.api.options.watch_progress_notify_interval;
    let session = Session {
        stream: call.handle().watch_stream(),
        replies,
        created: VecDeque::new(),
        fragmented: BTreeSet::new(),
        fragment_bytes: call.api.message_max_bytes(),
        encoder: Encoder::default(),
        checks: WatchChecks::new(call.parties()),
        denied_at: None,
        client: call.handle().client(),
        memory: WatchMemory::default(),
        reserved: None,
        too_large: None,
        call,
    };
    let client = session.client.clone();
    session.stream.on_held_back(move || client.report(Resource::EventMemory, Outcome::Delayed));
    // Early priority lets an event share a write with the response to the request that caused it.
    executor::spawn_with(executor::Priority::Early, session.run(requests, progress_interval));
    responses
}

type Requests = crate::messages::Stream<WatchRequest>;

/// One open watch stream.
struct Session {
    call: Call,
    stream: WatchStream,
    replies: Outlet,
    /// The `fragment` option of each watcher whose creation is not confirmed yet, oldest first.
    created: VecDeque<bool>,
    /// IDs of the watchers whose responses may be split into fragments.
    fragmented: BTreeSet<i64>,
    fragment_bytes: usize,
    encoder: Encoder,
    checks: WatchChecks,
    /// The auth revision at which the last unsuccessful wait for a permission began.
    denied_at: Option<u64>,
    client: Client,
    memory: WatchMemory,
    /// The memory for the next large response, and when it is returned unused.
    reserved: Option<(Grant, tokio::time::Instant)>,
    /// The last revision whose events could not fit into memory, and the bytes that they needed.
    too_large: Option<(Revision, usize)>,
}

impl Session {
    async fn run(mut self, mut requests: Requests, progress_interval: Duration) {
        let replies = self.replies.clone();
        tokio::select! {
            error = self.serve(&mut requests, progress_interval) => {
                drop(self);
                replies.send(Err(error)).await;
            }
            () = replies.closed() => {}
        }
    }

    async fn serve(&mut self, requests: &mut Requests, interval: Duration) -> Error {
        let mut ticks = tokio::time::interval(with_jitter(interval));
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        ticks.reset();
        let (mut is_open, mut in_a_row) = (true, 0);
        // A stream that begins without a login stays open, and its watchers are refused, as in etcd.
        let mut auth_changes = self.call.handle().auth_changes();
        let is_logged_in = self.call.still_may(|may| may.login()).is_ok();
        loop {
            let takes_more = is_open && in_a_row < REQUESTS_IN_A_ROW && self.stream.has_room();
            let expiry = self.reserved.as_ref().map(|(_, expiry)| *expiry);
            // Requests are read first, so that the responses to requests that arrived together are
            // sent together.
            tokio::select! {
                biased;
                Ok(()) = auth_changes.changed(), if is_logged_in => {
                    if let Err(error) = Box::pin(self.wait_for_login()).await {
                        return error;
                    }
                }
                _ = ticks.tick() => self.notify_progress(),
                request = requests.try_next(), if takes_more => match request {
                    Ok(Some(request)) => {
                        in_a_row += 1;
                        if let Err(error) = self.request(request).await {
                            return error;
                        }
                    }
                    // The client has closed its sending side, but still receives events.
                    Ok(None) => is_open = false,
                    Err(error) => return error,
                },
                Some(()) = async { OptionFuture::from(expiry.map(sleep_until)).await } => {
                    self.expire_reservation();
                }
                next = self.stream.next_within_budget(expiry.is_some()) => {
                    in_a_row = 0;
                    let done = match next {
                        Ok((items, bytes)) => self.reply(items, bytes).await,
                        Err(response) => Box::pin(self.reserve(response)).await,
                    };
                    if let Err(error) = done {
                        return error;
                    }
                }
                () = tokio::task::yield_now(), if in_a_row > 0 => in_a_row = 0,
            }
        }
    }

    /// Pauses the stream while its credentials are invalid, and fails if they stay so. By then, a user
    /// who was deleted and added again has its roles back, and the client's new login succeeds.
    async fn wait_for_login(&mut self) -> Result<(), Error> {
        let call = &self.call;
        let verdict = wait_for_access(call.handle(), || call.still_may(|may| may.login())).await;
        verdict.map_err(|error| Error::logged_out(error).unwrap_or_else(|| error.into()))
    }

    /// Pauses the stream while the user may not read an event of these items. It does so only once for
    /// each change of users and roles, however many watchers that has affected.
    async fn wait_for_permission(&mut self, items: &[WatchItem]) {
        let (call, checks) = (&self.call, &self.checks);
        let may_read = || {
            items.iter().try_for_each(|item| checks.may_read(&call.checks, call.parties(), item))
        };
        let auth_revision = call.handle().auth_revision();
        if self.denied_at != auth_revision
            && wait_for_access(call.handle(), may_read).await.is_err()
        {
            self.denied_at = auth_revision;
        }
    }

    fn notify_progress(&self) {
        let began = Instant::now();
        self.stream.notify_progress();
        self.call.handle().stats().watch_progress_rounds.observe(began.elapsed());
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
        if self.call.api.audit().is_some() {
            let request_union = Some(RequestUnion::CreateRequest(request.clone()));
            self.call.audit_request("Watch", &WatchRequest { request_union }, verdict);
        }
        self.call.checks.user().iter().for_each(|user| self.client.set_user(&user.name));
        let filters = |kind: FilterType| request.filters.contains(&kind.into());
        let spec = WatchSpec {
            no_put: filters(FilterType::Noput),
            no_delete: filters(FilterType::Nodelete),
            range: KeyRange::from_request(key, own(&request.range_end)),
            prev_kv: request.prev_kv,
            progress_notify: request.progress_notify,
        };
        self.created.push_back(request.fragment);
        let reserved =
            self.memory.reserve(&self.client, request.key.len() + request.range_end.len());
        match verdict {
            Ok(()) if reserved.is_err() => self.stream.refuse(Refusal::TooMany),
            Ok(()) => self.stream.create(request.watch_id, spec, Revision(request.start_revision)),
            // Clients open a new stream after this error, but give up on a refused watcher.
            Err(error) if error.code() == GrpcCode::Unavailable => return Err(error.into()),
            Err(error) => self.stream.refuse(Refusal::Denied(error)),
        }
        Ok(())
    }

    /// Waits for the memory of the next response, or ends its watcher if there can never be enough.
    async fn reserve(&mut self, response: LargeEvents) -> Result<(), Error> {
        // Wait for the transport first: stall detection sees only responses that it has taken.
        self.replies.drained().await;

        // Finding out that a response cannot fit may take seconds, in which the stream is silent. So
        // the result also holds for the other watchers of that revision.
        let needed = self.memory_for(response.id, response.bytes);
        let outcome = match self.too_large {
            Some((revision, bytes)) if revision == response.revision && needed >= bytes => {
                Err(Rejection::TooLarge)
            }
            _ => self.client.acquire_or_explain(Resource::EventMemory, needed.into()).await,
        };

        match outcome {
            Ok(grant) => {
                self.reserved = Some((grant, tokio::time::Instant::now() + RESERVATION_TIMEOUT));
            }
            Err(Rejection::TooLarge) => {
                tracing::warn!(
                    revision = response.revision.0,
                    bytes = needed,
                    memory_limit_bytes = self.call.handle().memory_limit_bytes(),
                    "ended a watcher, because the events of one revision do not fit into memory; \
                     delete fewer keys at a time, or raise the memory limit"
                );
                self.too_large = Some((response.revision, needed));
                self.stream.give_up(response);
            }
            Err(Rejection::Busy) => return Err(resume_later(EtcdError::RequestTooManyRequests)),
        }
        Ok(())
    }

    /// Returns the memory that sending `bytes` of events to a watcher takes.
    fn memory_for(&self, id: i64, bytes: usize) -> usize {
        // The gateway holds a response as protobuf and as JSON, which is half as long again.
        // Fragments are converted one at a time.
        let is_converted_whole = self.call.caller.wants_json && !self.fragmented.contains(&id);
        if is_converted_whole { 2 * bytes + bytes / 2 } else { bytes }
    }

    /// Releases the reserved memory, or renews the reservation while events are still being read
    /// from the database. Without it, the queue would refuse those events each time they are read.
    fn expire_reservation(&mut self) {
        let needed = self.reserved.take().filter(|_| self.stream.is_catching_up());
        let expiry = tokio::time::Instant::now() + RESERVATION_TIMEOUT;
        self.reserved = needed.map(|(grant, _)| (grant, expiry));
    }

    /// Passes the responses for these items to the connection all at once, so that one frame can
    /// carry them.
    async fn reply(&mut self, items: Vec<WatchItem>, bytes: usize) -> Result<(), Error> {
        let began = Instant::now();
        let events: usize = items.iter().map(WatchItem::event_count).sum();
        let (mut memory, mut sent) = (None, None);
        if let Some((mut grant, _)) =
            self.reserved.take_if(|_| bytes > limits::RESPONSE_SMALL_BYTES)
        {
            // A large response is always taken alone.
            let needed = match items[..] {
                [WatchItem::Events { id, .. }] => self.memory_for(id, bytes),
                _ => bytes,
            };
            if needed != grant.amount() {
                grant = self.client.overdraw(Resource::EventMemory, needed.into());
            }
            sent = Some(grant.dropped());
            memory = Some(grant.into_transfer());
        }

        // A large response allocates its exact size, because a buffer that has to grow is copied.
        let mut batch = Batch::with_capacity(if memory.is_some() { 0 } else { bytes });
        let needs_rows = items.iter().any(|item| item.bytes_on_disk() > 0);
        let rows = needs_rows.then(|| self.call.handle().pin_rows());
        if !self.checks.is_current(self.call.parties()) {
            Box::pin(self.wait_for_permission(&items)).await;
        }
        let mut items = items.into_iter();
        while let Some(item) = items.next() {
            self.memory.follow(&item);
            let Some(response) = self.encode_permitted(item, items.as_slice(), &mut batch)? else {
                continue;
            };
            match rows.as_ref().filter(|_| response.events.bytes_on_disk() > 0) {
                Some(rows) => {
                    batch.append(Box::pin(encode_from_disk(rows, &self.client, response)).await?)
                }
                None => self.encoder.push(&mut batch, &response)?,
            }
        }
        drop(rows);
        batch.memory = memory;

        let is_long = batch.encoded_len() > AHEAD_MAX_BYTES;
        self.replies.send(Ok(batch)).await;
        // Further events stay in the queue, where they are shared and can be taken back.
        if let Some(sent) = sent {
            sent.await;
        } else if self.reserved.is_some() {
            if Box::pin(timeout(RESERVATION_TIMEOUT, self.replies.drained())).await.is_err() {
                self.reserved = None;
            }
        } else if is_long {
            self.replies.drained().await;
        }
        let (stats, took) = (self.call.handle().stats(), began.elapsed());
        if events == 0 {
            stats.watch_control_sends.observe(took);
        } else {
            stats.watch_sends.observe(took);
            stats.watch_sends_per_event.observe(took / u32::try_from(events).unwrap_or(u32::MAX));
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

    /// Like [`Session::encode`]. If the user may no longer read one of the item's events, the watcher
    /// is cancelled instead, and its later items get no response.
    fn encode_permitted(
        &mut self,
        item: WatchItem,
        later: &[WatchItem],
        batch: &mut Batch,
    ) -> Result<Option<Events>, Error> {
        match self.checks.delivery(&self.call.checks, self.call.parties(), &item) {
            Delivery::Send => self.encode(item, String::new(), batch),
            Delivery::Skip => Ok(None),
            Delivery::Revoke { id, revision, error } => {
                Error::logged_out(error).map_or(Ok(()), Err)?;
                self.stream.revoke(id, later);
                let cancel_reason = refusal_text(Refusal::Denied(error));
                self.encode(WatchItem::Canceled { id, revision }, cancel_reason, batch)
            }
        }
    }

    /// Adds the response for an item without events. One with events is returned instead, because
    /// encoding it may need the database.
    fn encode(
        &mut self,
        item: WatchItem,
        cancel_reason: String,
        batch: &mut Batch,
    ) -> Result<Option<Events>, Error> {
        let with = |revision: Revision, watch_id: i64| WatchResponse {
            header: Some(self.call.header(revision)),
            watch_id,
            ..WatchResponse::default()
        };
        let response = match item {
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
                WatchResponse { canceled: true, cancel_reason, ..with(revision, id) }
            }
            WatchItem::Compacted { id, compact_revision } => WatchResponse {
                canceled: true,
                compact_revision: compact_revision.0,
                ..with(Revision::ZERO, id)
            },
            // Every client knows that it must list again after a compaction. One that resumes at
            // `compact_revision` instead gets past the revision that cannot be sent.
            WatchItem::TooLarge { id, revision, bytes } => WatchResponse {
                canceled: true,
                compact_revision: revision.0 + 1,
                cancel_reason: format!(
                    "etcdserver: the events of revision {revision} take {} bytes, which do not \
                     fit into the member's memory; list the keys again",
                    self.memory_for(id, bytes)
                ),
                ..with(Revision::ZERO, id)
            },
            WatchItem::Events { id, revision, events } => {
                let header = self.call.header(revision);
                let fragment_bytes = self.fragmented.contains(&id).then_some(self.fragment_bytes);
                return Ok(Some(Events { header, watch_id: id, events, fragment_bytes }));
            }
            WatchItem::Progress { id, revision } => with(revision, id.unwrap_or(NO_WATCHER)),
        };
        self.note_fragment(&response);
        batch.push_message(&response).map(|()| None)
    }
}

/// Encodes a response while it reads the previous pairs from the database.
async fn encode_from_disk(
    rows: &PinnedRows,
    client: &Client,
    response: Events,
) -> Result<Batch, Error> {
    let is_small = response.events.bytes_on_disk() <= limits::RESPONSE_SMALL_BYTES;
    let encoded = rows.read(client, is_small, move |history| {
        let mut batch = Batch::default();
        Ok(response.push_unshared(&mut batch, history)?.map(|()| batch))
    });
    encoded.await.map_err(resume_later)?
}

/// Ends the stream with `Unavailable`, on which clients resume their watchers on a new one.
fn resume_later(error: EtcdError) -> Error {
    Error::new(GrpcCode::Unavailable, error.text())
}

/// Copies the bytes of a request for a watcher to keep. A slice of the request would keep the whole
/// receive buffer in memory, and a watcher may live for years.
fn own(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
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

/// Adds up to a tenth to the interval between progress notifications, so that streams opened
/// together do not all get theirs at the same time.
fn with_jitter(interval: Duration) -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    interval + interval / 10 * (now.subsec_micros() % 1000) / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_lengthens_an_interval_by_at_most_ten_percent() {
        let interval = Duration::from_secs(600);
        let jittered = with_jitter(interval);
        assert!(jittered >= interval && jittered <= interval + interval / 10);
    }
}
