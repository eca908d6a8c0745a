//! One watch of a client.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use etch_client::WatchResponse;
use prost::Message as _;
use proto::etcdserverpb::WatchCreateRequest;
use rpc::raw::encode;
use tokio::sync::Notify;
use tonic::Status;

use super::NO_WATCH;
use super::hub::{Hub, Subscription};
use super::queue::{Queue, Reservation};
use super::source::{Source, event_revision};

/// If the client reads nothing for this long, the watch at the member is closed until it does, so
/// that unread events do not fill the connection that all clients share.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// Size of the events in a fragment, unless a single one is larger.
const FRAGMENT_MAX_BYTES: usize = 1 << 20;

/// Takes responses from a source or a feed, and gives the client those that it has asked for.
pub(super) struct Watcher {
    hub: Arc<Hub>,
    request: WatchCreateRequest,
    source: Source,
    subscription: Option<Subscription>,
    out: Queue,
    owes_progress: bool,
}

impl Watcher {
    pub(super) fn new(
        hub: Arc<Hub>,
        request: WatchCreateRequest,
        mut source: Source,
        out: Queue,
    ) -> Self {
        // Only the member knows whether an earlier revision has been compacted.
        let is_current = source.next_revision > source.member_revision;
        let subscription = if is_current { hub.join(&mut source) } else { None };
        Self { hub, request, source, subscription, out, owes_progress: false }
    }

    /// Runs until the watch is cancelled. `progress` is notified when the client asks for progress.
    pub(super) async fn run(mut self, progress: Arc<Notify>) {
        loop {
            let response = match self.next(&progress).await {
                Ok(response) => response,
                Err(status) => return self.out.fail(status).await,
            };
            let is_last = response.canceled;
            // Until there is room, the response stays shared with the other watchers of the feed.
            let room = self.wait_for_room(response.encoded_len()).await;
            self.send(room, Arc::unwrap_or_clone(response));
            if is_last {
                return;
            }
            if self.subscription.is_none() {
                self.subscription = self.hub.join(&mut self.source);
                if self.subscription.is_some() && self.owes_progress {
                    progress.notify_one();
                }
            }
        }
    }

    async fn next(&mut self, progress: &Notify) -> Result<Arc<WatchResponse>, Status> {
        while let Some(feed) = &mut self.subscription {
            tokio::select! {
                queued = feed.responses.recv() => match queued {
                    Some((response, _room)) => return Ok(response),
                    None => self.subscription = None,
                },
                () = progress.notified() => {
                    self.owes_progress = true;
                    feed.progress.notify_one();
                }
            }
        }
        self.source.next(progress, &mut self.owes_progress).await.map(Arc::new)
    }

    /// Leaves out what the client already has or does not want.
    fn select(&mut self, mut response: WatchResponse) -> Option<WatchResponse> {
        let first = self.source.next_revision;
        self.source.advance(&response);
        let is_wanted = if !response.is_progress() {
            response.events.retain(|event| event_revision(event) >= first);
            response.canceled || !response.events.is_empty()
        } else if self.source.member_revision.saturating_add(1) < first {
            false
        } else if response.watch_id == NO_WATCH {
            std::mem::take(&mut self.owes_progress)
        } else {
            self.request.progress_notify
        };
        let pairs =
            response.events.iter_mut().flat_map(|it| it.kv.iter_mut().chain(&mut it.prev_kv));
        self.hub.namespace.strip_pairs(pairs);
        response.watch_id = self.request.watch_id;
        is_wanted.then_some(response)
    }

    async fn wait_for_room(&mut self, bytes: usize) -> Reservation {
        let mut room = pin!(self.out.reserve(bytes));
        if let Ok(room) = tokio::time::timeout(STALL_TIMEOUT, &mut room).await {
            return room;
        }
        self.source.close();
        room.await
    }

    fn send(&mut self, room: Reservation, response: WatchResponse) {
        let Some(response) = self.select(response) else { return };
        let parts = if self.request.fragment { fragments(response) } else { vec![response] };
        self.out.send(room, parts.iter().map(encode).collect());
    }
}

fn fragments(mut last: WatchResponse) -> Vec<WatchResponse> {
    let (mut parts, mut bytes) = (Vec::new(), 0);
    for event in std::mem::take(&mut last.events) {
        if bytes > 0 && bytes + event.encoded_len() > FRAGMENT_MAX_BYTES {
            let events = std::mem::take(&mut last.events);
            parts.push(WatchResponse { events, fragment: true, ..last.clone() });
            bytes = 0;
        }
        bytes += event.encoded_len();
        last.events.push(event);
    }
    parts.push(last);
    parts
}
