//! Watches a range of keys, and continues on another member if the first one fails.
//!
//! Invariants: every event is returned exactly once, in the order of revisions, even if members fail.
//! Source:     etcd's v3 API.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{BoxStream, try_unfold};
use prost::Message as _;
use tonic::Status;

use super::balance::Member;
use super::client::{Client, Task};
use super::error::{Error, NO_LEADER, TOKEN_TEXTS};
use super::etcdserverpb::watch_request::RequestUnion;
use super::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchRequest};
use super::messages::{Event, WatchResponse};
use super::outage::Outage;
use super::stream::{Opening, Stream, ended};

/// Backoff before the members are tried again after all of them have failed.
const PAUSE: Duration = Duration::from_millis(100);
/// Once the buffered fragments reach this size, their complete revisions are returned early.
const FRAGMENTS_MAX_BYTES: usize = 8 << 20;

type Open = (Arc<Member>, Stream<WatchRequest, WatchResponse>);

/// A watch of one range of keys.
pub struct Watcher {
    client: Client,
    /// The request with which the watch continues on another member.
    request: WatchCreateRequest,
    stream: Option<Open>,
    /// Opens the next stream, also while no call of [`Watcher::next`] is waiting.
    opening: Option<Task<Result<Open, Error>>>,
    /// The events received so far from a fragmented response.
    received: Vec<Event>,
    received_bytes: usize,
    outage: Outage,
}

impl Client {
    /// Prepares a watch. No request is sent before the first call of [`Watcher::next`].
    #[must_use]
    pub fn watch(&self, request: WatchCreateRequest) -> Watcher {
        let (client, received, outage) = (self.clone(), Vec::new(), Outage::default());
        Watcher {
            client,
            request,
            stream: None,
            opening: None,
            received,
            received_bytes: 0,
            outage,
        }
    }
}

impl Watcher {
    /// Returns the next response. `created` is set on the first one, and again after each failover.
    /// Dropping this future loses no response, and does not interrupt a reconnect.
    ///
    /// # Errors
    /// Fails if the watch cannot continue on any member, for example because the user has no permission. After a
    /// response with `canceled`, there are no more responses.
    pub async fn next(&mut self) -> Result<WatchResponse, Error> {
        loop {
            let was_open = self.stream.is_some();
            let error = match self.receive().await {
                // The token of a stream cannot be replaced. Opening another stream logs in again.
                Ok(response) if was_open && self.has_lost_token(&response) => ended(),
                Err(error) if was_open && self.client.can_renew(&error) => ended(),
                Ok(response) if has_lost_leader(&response) => Status::unavailable(NO_LEADER).into(),
                Ok(response) => match self.assemble(response) {
                    Some(response) => {
                        self.remember(&response);
                        return Ok(response);
                    }
                    None => continue,
                },
                Err(error) => error,
            };
            let broken = self.stream.take();
            (self.received, self.received_bytes) = (Vec::new(), 0);
            if !error.is_passing_for_stream() {
                return Err(error);
            }
            if let Some((member, _)) = broken {
                member.set_healthy(false);
            }
            self.outage.record(&self.client, &error);
            self.start_opening(Some(PAUSE));
        }
    }

    /// Returns the responses as a stream, which ends after an error or a response with `canceled`.
    pub fn into_stream(self) -> BoxStream<'static, Result<WatchResponse, Error>> {
        Box::pin(try_unfold(Some(self), async |watcher| {
            let Some(mut watcher) = watcher else { return Ok(None) };
            let response = watcher.next().await?;
            let rest = (!response.canceled).then_some(watcher);
            Ok(Some((response, rest)))
        }))
    }

    /// Asks the member to report the progress of the watch.
    ///
    /// # Errors
    /// Fails if the watch has no connection, or if too many requests are waiting to be sent.
    pub fn request_progress(&self) -> Result<(), Error> {
        let request = RequestUnion::ProgressRequest(WatchProgressRequest {});
        let request = WatchRequest { request_union: Some(request) };
        if self.stream.as_ref().is_some_and(|(_, stream)| stream.send(request)) {
            return Ok(());
        }
        Err(Status::unavailable("the watch has no connection").into())
    }

    /// Joins fragments. Returns `None` while there is nothing to return yet.
    fn assemble(&mut self, mut response: WatchResponse) -> Option<WatchResponse> {
        if response.fragment {
            self.received_bytes += response.encoded_len();
        }
        self.received.append(&mut response.events);
        let mut rest = Vec::new();
        if response.fragment {
            if self.received_bytes < FRAGMENTS_MAX_BYTES {
                return None;
            }
            let revision = |event: &Event| event.kv.as_ref().map(|pair| pair.mod_revision);
            let last = revision(self.received.last()?);
            let complete = self.received.partition_point(|event| revision(event) < last);
            if complete == 0 {
                return None;
            }
            rest = self.received.split_off(complete);
        }
        self.received_bytes = rest.iter().map(Event::encoded_len).sum();
        let events = std::mem::replace(&mut self.received, rest);
        Some(WatchResponse { events, fragment: false, ..response })
    }

    /// Updates the start revision with which another member would have to continue.
    fn remember(&mut self, response: &WatchResponse) {
        self.outage = Outage::default();
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        let seen = response.events.iter().filter_map(|event| Some(event.kv.as_ref()?.mod_revision));
        if let Some(last) = seen.max() {
            self.request.start_revision = last + 1;
        } else if response.is_progress() || (response.created && self.request.start_revision == 0) {
            self.request.start_revision = self.request.start_revision.max(revision + 1);
        }
    }

    fn has_lost_token(&self, response: &WatchResponse) -> bool {
        asks_for_token(response) && self.client.has_password()
    }

    /// Returns the next message. Opens a stream first if there is none.
    async fn receive(&mut self) -> Result<WatchResponse, Error> {
        loop {
            if let Some((_, stream)) = &mut self.stream {
                return stream.next().await?.ok_or_else(ended);
            }
            let Some(opening) = &mut self.opening else {
                self.start_opening(None);
                continue;
            };
            let opened = opening.await;
            self.opening = None;
            self.stream = Some(opened?);
        }
    }

    fn start_opening(&mut self, backoff: Option<Duration>) {
        let create = RequestUnion::CreateRequest(self.request.clone());
        let opening = Opening {
            path: "/etcdserverpb.Watch/Watch",
            request: WatchRequest { request_union: Some(create) },
            // With this header, a member that loses its leader cancels the watch. Otherwise the
            // watch would just receive no more events.
            metadata: vec![("hasleader", "true".to_owned())],
            has_more_requests: true,
            is_refusal: may_ask_for_token,
        };
        let client = self.client.clone();
        self.opening = Some(Task::spawn(async move {
            if let Some(backoff) = backoff {
                tokio::time::sleep(backoff).await;
            }
            client.open(&opening).await
        }));
    }
}

fn is_canceled_with(response: &WatchResponse, text: &str) -> bool {
    response.canceled && response.compact_revision == 0 && response.cancel_reason.contains(text)
}

/// Whether the watch was cancelled for a reason that does not affect other members.
fn has_lost_leader(response: &WatchResponse) -> bool {
    is_canceled_with(response, NO_LEADER)
}

fn asks_for_token(response: &WatchResponse) -> bool {
    TOKEN_TEXTS.iter().any(|text| is_canceled_with(response, text))
}

/// Older Go servers refuse a watch with an invalid token as if the user had no permission.
fn may_ask_for_token(response: &WatchResponse) -> bool {
    asks_for_token(response) || is_canceled_with(response, "etcdserver: permission denied")
}
