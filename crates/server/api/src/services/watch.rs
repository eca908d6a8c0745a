//! The Watch service: one stream carries many watchers.
//!
//! Owns:       the task that serves a stream. Each of the stream's protocols keeps its state in a
//!             submodule.
//! Uses:       `runtime::WatchStream`, which makes the decisions and queues the responses. This module
//!             translates messages.
//! Never:      has a queue of its own. While the client does not read, nothing is taken from the
//!             queue of `runtime::WatchStream`, and when that queue is full, no more requests are
//!             read.
//! Invariants: responses are sent in the order in which they were queued.
//! Source:     etcd's v3 API.

mod event_memory;
mod events;
mod fragments;
mod outlet;
mod permissions;
mod responses;
mod watcher_memory;

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::future::OptionFuture;
use futures_util::{Stream, TryStreamExt as _};
use mvcc::watch::{Refusal, WatchSpec};
use proto::etcdserverpb::watch_create_request::FilterType;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use runtime::access::Delivery;
use runtime::{LargeEvents, PinnedRows, WatchItem, WatchStream};
use shares::{Client, Grant, Outcome, Rejection, Resource};
use tokio::time::sleep_until;
use types::error::GrpcCode;
use types::{EtcdError, KeyRange, Revision, limits};

use crate::call::Call;
use crate::error::Error;
use crate::messages::Batch;
use event_memory::{EventMemory, needed_bytes};
use events::{Encoder, Events};
use fragments::Fragments;
use outlet::Outlet;
use permissions::{Permissions, wait_for_login};
use responses::{refusal_text, translate};
use watcher_memory::WatcherMemory;

/// After a larger batch of responses, the next is encoded only when the transport asks for it.
const AHEAD_MAX_BYTES: usize = 8 << 10;
/// Number of requests of one stream that are served before other tasks may run. Serving this many
/// takes some tenths of a millisecond.
const REQUESTS_IN_A_ROW: usize = 64;

/// Starts the task that serves a watch stream, and returns the stream's responses.
pub(crate) fn open(call: Call, requests: Requests) -> impl Stream<Item = Result<Batch, Error>> {
    let (outlet, responses) = Outlet::open();
    let progress_interval = call.api.options.watch_progress_notify_interval;
    let session = Session {
        stream: call.handle().watch_stream(),
        outlet,
        fragments: Fragments::new(call.api.message_max_bytes()),
        encoder: Encoder::default(),
        permissions: Permissions::new(&call),
        client: call.handle().client(),
        watcher_memory: WatcherMemory::default(),
        event_memory: EventMemory::default(),
        call,
    };

    let client = session.client.clone();
    session.stream.on_held_back(move || client.report(Resource::EventMemory, Outcome::Delayed));

    // Early priority lets an event share a write with the response to the request that caused it.
    executor::spawn_with(executor::Priority::Early, session.run(requests, progress_interval));
    responses
}

type Requests = crate::messages::Stream<WatchRequest>;

/// One open watch stream. It passes requests to `stream`, and the queued responses to `outlet`.
struct Session {
    call: Call,
    stream: WatchStream,
    outlet: Outlet,
    fragments: Fragments,
    encoder: Encoder,
    permissions: Permissions,
    /// The connection whose share pays for the memory of the watchers and of the events.
    client: Client,
    watcher_memory: WatcherMemory,
    event_memory: EventMemory,
}

impl Session {
    /// Serves the stream until it fails, or until the transport drops it.
    async fn run(mut self, mut requests: Requests, progress_interval: Duration) {
        let outlet = self.outlet.clone();
        tokio::select! {
            error = self.serve(&mut requests, progress_interval) => {
                // Sending the error may have to wait for a slow client, so the watchers and their
                // memory are released first.
                drop(self);
                outlet.send(Err(error)).await;
            }
            () = outlet.closed() => {}
        }
    }

    /// The stream's event loop. Returns the error that ends the stream.
    async fn serve(&mut self, requests: &mut Requests, interval: Duration) -> Error {
        // An interval ticks at once. The reset puts the first tick a whole interval away.
        let mut ticks = tokio::time::interval(with_jitter(interval));
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        ticks.reset();

        // A stream that begins without a login stays open, and its watchers are refused, as in etcd.
        let mut auth_changes = self.call.handle().auth_changes();
        let is_logged_in = self.call.still_may(|may| may.login()).is_ok();

        let mut is_client_sending = true;
        let mut in_a_row = 0;
        loop {
            // Requests add responses to the queue, so none is read while the queue is full.
            let takes_more =
                is_client_sending && in_a_row < REQUESTS_IN_A_ROW && self.stream.has_room();
            let expiry = self.event_memory.expiry();

            // Requests are read before responses are taken, so that the responses to requests that
            // arrived together are sent together.
            tokio::select! {
                biased;
                Ok(()) = auth_changes.changed(), if is_logged_in => {
                    if let Err(error) = Box::pin(wait_for_login(&self.call)).await {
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
                    Ok(None) => is_client_sending = false,
                    Err(error) => return error,
                },
                Some(()) = async { OptionFuture::from(expiry.map(sleep_until)).await } => {
                    self.event_memory.expire(&self.stream);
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
                // Some requests have no response, so the branch above may never reset the count.
                () = tokio::task::yield_now(), if in_a_row > 0 => in_a_row = 0,
            }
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

    /// Creates a watcher, or queues its refusal. An error ends the whole stream.
    async fn create(&mut self, request: WatchCreateRequest) -> Result<(), Error> {
        // As in etcd, an empty key stands for the smallest key.
        let key = if request.key.is_empty() { Bytes::from_static(&[0]) } else { own(&request.key) };

        let verdict = self.call.authorize(|may| may.read(&key, &request.range_end)).await;
        if self.call.api.audit().is_some() {
            let request_union = Some(RequestUnion::CreateRequest(request.clone()));
            self.call.audit_request("Watch", &WatchRequest { request_union }, verdict);
        }
        if let Some(user) = self.call.checks.user() {
            self.client.set_user(&user.name);
        }

        let filters = |kind: FilterType| request.filters.contains(&kind.into());
        let spec = WatchSpec {
            no_put: filters(FilterType::Noput),
            no_delete: filters(FilterType::Nodelete),
            range: KeyRange::from_request(key, own(&request.range_end)),
            prev_kv: request.prev_kv,
            progress_notify: request.progress_notify,
        };

        // `fragments` and `watcher_memory` match requests with responses by their order, so both
        // must also see a request that is about to be refused.
        self.fragments.note_request(request.fragment);
        let range_bytes = request.key.len() + request.range_end.len();
        let reserved = self.watcher_memory.reserve(&self.client, range_bytes);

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
        self.outlet.drained().await;

        let needed = needed_bytes(&self.call.caller, &self.fragments, response.id, response.bytes);
        match self.event_memory.reserve(&self.client, response.revision, needed).await {
            Ok(()) => {}
            Err(Rejection::TooLarge) => {
                tracing::warn!(
                    revision = response.revision.0,
                    bytes = needed,
                    memory_limit_bytes = self.call.handle().memory_limit_bytes(),
                    "ended a watcher, because the events of one revision do not fit into memory; \
                     delete fewer keys at a time, or raise the memory limit"
                );
                self.stream.give_up(response);
            }
            Err(Rejection::Busy) => return Err(resume_later(EtcdError::RequestTooManyRequests)),
        }
        Ok(())
    }

    /// Passes the responses for these items to the connection all at once, so that one frame can
    /// carry them. `bytes` is their size.
    async fn reply(&mut self, items: Vec<WatchItem>, bytes: usize) -> Result<(), Error> {
        let began = Instant::now();
        let events: usize = items.iter().map(WatchItem::event_count).sum();

        // A large response holds its memory until the transport has sent it and drops the grant.
        let mut memory = None;
        let mut sent = None;
        if let Some(mut grant) = self.take_memory(&items, bytes) {
            sent = Some(grant.dropped());
            memory = Some(grant.into_transfer());
        }

        // A large response allocates its exact size later, because a buffer that grows is copied.
        let mut batch = Batch::with_capacity(if memory.is_some() { 0 } else { bytes });

        // Compactions no longer wait for these items, which have left the queue. So the previous
        // values that they need from the database are pinned before the first wait.
        let needs_rows = items.iter().any(|item| item.bytes_on_disk() > 0);
        let rows = needs_rows.then(|| self.call.handle().pin_rows());
        if self.permissions.may_have_changed(&self.call) {
            Box::pin(self.permissions.wait_until_readable(&self.call, &items)).await;
        }

        let mut items = items.into_iter();
        while let Some(item) = items.next() {
            self.watcher_memory.follow(&item);
            let response = self.translate_if_permitted(item, items.as_slice(), &mut batch)?;
            let Some(response) = response else { continue };
            match &rows {
                Some(rows) if response.events.bytes_on_disk() > 0 => {
                    batch.append(Box::pin(encode_from_disk(rows, &self.client, response)).await?);
                }
                _ => self.encoder.push(&mut batch, &response)?,
            }
        }
        drop(rows);
        batch.memory = memory;

        let is_long = batch.encoded_len() > AHEAD_MAX_BYTES;
        self.outlet.send(Ok(batch)).await;

        // Do not encode far ahead of a slow client. While further events stay in the queue, they
        // are shared with other streams and can be taken back.
        if let Some(sent) = sent {
            sent.await;
        } else if self.event_memory.is_reserved() {
            Box::pin(self.event_memory.release_if_stalled(&self.outlet)).await;
        } else if is_long {
            self.outlet.drained().await;
        }

        self.record_send(events, began.elapsed());
        Ok(())
    }

    /// Returns the reserved memory if these items are a large response.
    #[inline]
    fn take_memory(&mut self, items: &[WatchItem], bytes: usize) -> Option<Grant> {
        if bytes <= limits::RESPONSE_SMALL_BYTES {
            return None;
        }
        let grant = self.event_memory.take()?;

        // A large response is always taken from the queue alone.
        let needed = match *items {
            [WatchItem::Events { id, .. }] => {
                needed_bytes(&self.call.caller, &self.fragments, id, bytes)
            }
            _ => bytes,
        };
        if needed == grant.amount() {
            return Some(grant);
        }

        // The response differs from the one for which the memory was reserved. Its events have left
        // the queue, so it gets its memory without a wait.
        Some(self.client.overdraw(Resource::EventMemory, needed.into()))
    }

    /// Like [`translate`]. If the user may no longer read one of the item's events, the watcher is
    /// cancelled instead, and its later items get no response.
    fn translate_if_permitted(
        &mut self,
        item: WatchItem,
        later: &[WatchItem],
        batch: &mut Batch,
    ) -> Result<Option<Events>, Error> {
        match self.permissions.delivery(&self.call, &item) {
            Delivery::Send => {
                translate(&self.call, &mut self.fragments, item, String::new(), batch)
            }
            Delivery::Skip => Ok(None),
            Delivery::Revoke { id, revision, error } => {
                // A client gives up a cancelled watcher. So if the client only has to log in again,
                // the whole stream ends instead, which makes the client reopen its watchers.
                if let Some(logged_out) = Error::logged_out(error) {
                    return Err(logged_out);
                }

                self.stream.revoke(id, later);
                let canceled = WatchItem::Canceled { id, revision };
                let cancel_reason = refusal_text(Refusal::Denied(error));
                translate(&self.call, &mut self.fragments, canceled, cancel_reason, batch)
            }
        }
    }

    /// Updates the metrics for a batch with this many events.
    #[inline]
    fn record_send(&self, events: usize, took: Duration) {
        let stats = self.call.handle().stats();
        if events == 0 {
            stats.watch_control_sends.observe(took);
        } else {
            stats.watch_sends.observe(took);
            stats.watch_sends_per_event.observe(took / u32::try_from(events).unwrap_or(u32::MAX));
        }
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
