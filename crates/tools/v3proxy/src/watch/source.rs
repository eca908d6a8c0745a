//! One watch at a member. If the member fails, it continues at another.

use std::sync::Arc;

use etch_client::{Event, WatchResponse};
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchRequest};
use rpc::raw::{decode, encode};
use tokio::sync::Notify;
use tonic::{Code, Status};

use super::{NO_WATCH, PATH};
use crate::upstream::{Call, Caller, Mode, RETRY_BACKOFF, Upstream};

/// Who watches what. Sources with equal topics deliver equal events.
pub(super) type Topic = (Caller, bytes::Bytes);

/// What is watched, and how far it has been read.
pub(crate) struct Source {
    upstream: Arc<Upstream>,
    caller: Caller,
    request: WatchCreateRequest,
    pub(super) topic: Topic,
    /// The first revision that has not been read.
    pub(super) next_revision: i64,
    /// The revision of the member in its latest response.
    pub(super) member_revision: i64,
    call: Option<Call>,
}

impl Source {
    pub(super) fn new(upstream: Arc<Upstream>, caller: Caller, asked: WatchCreateRequest) -> Self {
        let next_revision = asked.start_revision;
        // Progress notifications keep a quiet watch ahead of compactions, so that it can continue.
        let request = WatchCreateRequest {
            start_revision: 0,
            watch_id: 0,
            fragment: false,
            progress_notify: true,
            ..asked
        };
        let topic = (caller.clone(), encode(&request));
        Self { upstream, caller, request, topic, next_revision, member_revision: 0, call: None }
    }

    /// Creates the watch at a member and returns its response, which may be a refusal.
    pub(crate) async fn open(&mut self) -> Result<WatchResponse, Status> {
        let request =
            WatchCreateRequest { start_revision: self.next_revision, ..self.request.clone() };
        let request =
            encode(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) });
        let (first, call) =
            self.upstream.open(&self.caller, PATH, Mode::Dialogue, &[request]).await?;
        let created =
            decode(&first.ok_or_else(|| Status::unavailable("the member closed the watch"))?)?;
        self.member_revision = revision(&created);
        if self.next_revision == 0 {
            self.next_revision = self.member_revision.saturating_add(1);
        }
        self.call = Some(call);
        Ok(created)
    }

    /// Ends the watch at the member. [`Source::next`] opens it again.
    pub(super) fn close(&mut self) {
        self.call = None;
    }

    /// Returns a copy that takes over the watch at the member.
    pub(super) fn hand_over(&mut self) -> Self {
        Self {
            upstream: Arc::clone(&self.upstream),
            caller: self.caller.clone(),
            request: self.request.clone(),
            topic: self.topic.clone(),
            call: self.call.take(),
            ..*self
        }
    }

    /// Waits for a response, and asks the member for its progress whenever `progress` is notified.
    /// Sets `asked` after such a request. The caller passes the response to [`Source::advance`].
    pub(super) async fn next(
        &mut self,
        progress: &Notify,
        asked: &mut bool,
    ) -> Result<WatchResponse, Status> {
        loop {
            let Some(call) = &mut self.call else {
                let created = self.open().await?;
                if created.canceled {
                    // The token may have expired. This code makes the client watch again.
                    let reason = created.cancel_reason.as_str();
                    let message = reason.split_once(" desc = ").map_or(reason, |it| it.1);
                    return Err(Status::unavailable(message));
                }
                continue;
            };
            let reply = tokio::select! {
                reply = call.next() => reply,
                () = progress.notified() => {
                    *asked = true;
                    ask_for_progress(call);
                    continue;
                }
            };
            match reply {
                Ok(Some(response)) => return decode(&response),
                Err(status) if !matches!(status.code(), Code::Unavailable | Code::Cancelled) => {
                    return Err(status);
                }
                Ok(None) | Err(_) => self.close(),
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    /// Moves the position past a response.
    pub(super) fn advance(&mut self, response: &WatchResponse) {
        self.member_revision = revision(response);
        let reached = match response.events.last() {
            Some(event) => event_revision(event),
            // Old releases respond to a progress request before they have sent all events.
            None if response.is_progress() && response.watch_id != NO_WATCH => self.member_revision,
            None => return,
        };
        self.next_revision = self.next_revision.max(reached.saturating_add(1));
    }
}

fn ask_for_progress(call: &Call) {
    let request_union = Some(RequestUnion::ProgressRequest(WatchProgressRequest {}));
    // If the queue is full, the same request is already in it.
    let _ = call.requests.try_send(encode(&WatchRequest { request_union }));
}

fn revision(response: &WatchResponse) -> i64 {
    response.header.map_or(0, |header| header.revision)
}

pub(super) fn event_revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |pair| pair.mod_revision)
}
