//! Watches a range of keys, and continues on another member if the first one fails.
//!
//! Invariants: every event is returned exactly once, in the order of revisions, even if members fail.
//! Source:     etcd's v3 API.

mod checker;
mod continuity;
mod fragments;
mod listing;

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{BoxStream, try_unfold};
use tonic::Status;

use super::balance::Member;
use super::client::{Client, Task};
use super::error::{Error, NO_LEADER, TOKEN_REASONS};
use super::etcdserverpb::watch_request::RequestUnion;
use super::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchProgressRequest, WatchRequest};
use super::login::Refusal;
use super::messages::WatchResponse;
use super::mvccpb::KeyValue;
use super::outage::Outage;
use super::stream::{Opening, Stream, ended};
use crate::Reason;
use crate::debug::debug_only;
use checker::{Checker, Wakeup};
use fragments::Fragments;
pub use listing::Listing;

/// Backoff before a stream is opened again after a failure.
const BACKOFF: Duration = Duration::from_millis(100);

type Open = (Arc<Member>, Stream<WatchRequest, WatchResponse>);

/// The result of opening a stream and checking the history.
enum Checked {
    SameHistory(Box<Open>),
    /// The cluster has another history, which has reached this revision.
    OtherHistory(i64),
}

/// A watch of one range of keys.
///
/// After each reconnect, and every 10 s plus 0.1 s per open stream, it checks that the cluster still
/// has its ID, has reached the revisions seen so far, and contains the last events.
/// If not, it returns a response for which [`WatchResponse::is_history_changed`] holds. A history
/// that differs only elsewhere goes unnoticed, unless the watch [follows a listing](Self::after_listing).
pub struct Watcher {
    client: Client,
    /// The request with which the watch continues on another member.
    request: WatchCreateRequest,
    stream: Option<Open>,
    /// Opens the next stream, also while no call of [`Watcher::next`] is waiting.
    opening: Option<Task<Result<Checked, Error>>>,
    fragments: Fragments,
    outage: Outage,
    checker: Checker,
}

debug_only!(Watcher, |it| { request: it.request });

impl WatchResponse {
    /// Whether the [`Watcher`] has found that the cluster was restored or replaced. The response
    /// has `canceled` set, and the cluster's new revision in its header. Read the keys again.
    #[must_use]
    pub fn is_history_changed(&self) -> bool {
        is_canceled_with(self, Reason::HistoryChanged)
    }
}

impl Client {
    /// Prepares a watch. No request is sent before the first call of [`Watcher::next`].
    #[must_use]
    pub fn watch(&self, request: WatchCreateRequest) -> Watcher {
        Watcher {
            client: self.clone(),
            request,
            stream: None,
            opening: None,
            fragments: Fragments::default(),
            outage: Outage::default(),
            checker: Checker::new(),
        }
    }
}

impl Watcher {
    /// Makes a new watcher start after a revision at which the caller has read the keys. If the
    /// cluster is no longer that far, its history counts as changed.
    #[must_use]
    pub fn after(mut self, revision: i64) -> Self {
        self.request.start_revision = revision.saturating_add(1);
        self.checker.seen.revision = revision;
        self
    }

    /// Like [`Self::after`], for a caller that has read all pairs of the watched range. The history
    /// also counts as changed if the cluster has other pairs at that revision. The watcher's checks
    /// read them again for this, at no more than 32 KiB a second on average.
    #[must_use]
    pub fn after_listing(self, listing: Listing) -> Self {
        let mut watcher = self.after_newest(listing.revision, listing.newest.as_ref());
        watcher.checker.follow(listing);
        watcher
    }

    /// Like [`Self::after`], with the newest pair of that read as further evidence.
    pub(super) fn after_newest(mut self, revision: i64, newest: Option<&KeyValue>) -> Self {
        if let Some(pair) = newest {
            self.checker.seen.record_put(pair);
        }
        self.after(revision)
    }

    /// Returns the next response. `created` is set on the first one, and again after each failover.
    /// Dropping this future loses no response, and does not interrupt a reconnect.
    ///
    /// # Errors
    /// Fails if the watch cannot continue on any member, for example because the user has no permission. After a
    /// response with `canceled`, there are no more responses, unless the history has changed:
    /// the next call then continues in the new history.
    pub async fn next(&mut self) -> Result<WatchResponse, Error> {
        loop {
            let was_open = self.stream.is_some();
            let error = match self.receive().await {
                // The token of a stream cannot be replaced, but opening another stream logs in
                // again. If the stream was just opened, logging in again has been tried already, so
                // the refusal is final.
                Ok(response) if was_open && self.has_lost_token(&response) => ended(),
                Err(error) if was_open && self.client.can_renew(&error) => ended(),
                Ok(response) if has_lost_leader(&response) => Status::unavailable(NO_LEADER).into(),
                Ok(response) => {
                    let Some(response) = self.fragments.assemble(response) else { continue };
                    self.remember(&response);
                    return Ok(response);
                }
                Err(error) => error,
            };

            self.reopen_after(error)?;
        }
    }

    /// Drops the stream after an error, and starts to open another. Fails if the error is permanent.
    fn reopen_after(&mut self, error: Error) -> Result<(), Error> {
        // The next stream starts after the last returned event, so it repeats the buffered ones.
        let broken = self.stream.take();
        self.fragments = Fragments::default();
        if !error.is_passing_for_stream() {
            return Err(error);
        }

        if let Some((member, _)) = broken {
            member.set_healthy(false);
        }
        self.outage.record(&self.client, &error);
        self.start_opening(Some(BACKOFF));
        Ok(())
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
        let is_queued = match &self.stream {
            Some((_, stream)) => stream.send(request),
            None => false,
        };

        if !is_queued {
            return Err(Status::unavailable("the watch has no connection").into());
        }
        Ok(())
    }

    /// Records a response that the caller gets, and updates the start revision with which another
    /// member would have to continue.
    fn remember(&mut self, response: &WatchResponse) {
        self.outage = Outage::default();
        if response.canceled {
            return;
        }
        self.checker.record(&self.request, response);

        // A watch may lag behind the revision in its headers, so continue after the last event.
        let pairs = response.events.iter().filter_map(|event| event.kv.as_ref());
        if let Some(last) = pairs.map(|pair| pair.mod_revision).max() {
            self.request.start_revision = last + 1;
            return;
        }

        // A progress notification says that no event up to its revision is missing. A watch from
        // "now" needs a fixed start, or it would miss the events during a reconnect.
        let starts_now = response.created && self.request.start_revision == 0;
        if response.is_progress() || starts_now {
            let revision = response.header.as_ref().map_or(0, |header| header.revision);
            self.request.start_revision = self.request.start_revision.max(revision + 1);
        }
    }

    fn has_lost_token(&self, response: &WatchResponse) -> bool {
        asks_for_token(response) && self.client.has_password()
    }

    /// Returns the next message, and runs the history checks meanwhile. Opens a stream first if
    /// there is none.
    async fn receive(&mut self) -> Result<WatchResponse, Error> {
        loop {
            if let Some((member, stream)) = &mut self.stream {
                // The check is polled first, so that a busy stream cannot delay its start or its
                // result.
                let wakeup = tokio::select! {
                    biased;
                    wakeup = self.checker.wait(member.stream_count()) => wakeup,
                    response = stream.next() => return response?.ok_or_else(ended),
                };

                self.checker.restart_interval();
                match wakeup {
                    Wakeup::CheckDue => self.checker.start(&self.client, &self.request),
                    Wakeup::OtherHistory(revision) => return Ok(self.start_over(revision)),
                    Wakeup::NothingFound => {}
                }
            } else if let Some(opening) = &mut self.opening {
                let opened = opening.await;
                self.opening = None;
                match opened? {
                    Checked::SameHistory(open) => self.stream = Some(*open),
                    Checked::OtherHistory(revision) => return Ok(self.start_over(revision)),
                }

                // After a reconnect, a listing is compared while the new stream already runs,
                // because the comparison can take long.
                self.checker.restart_interval();
                if self.checker.has_listing() && self.checker.seen.has_response() {
                    self.checker.start(&self.client, &self.request);
                }
            } else {
                self.start_opening(None);
            }
        }
    }

    /// Moves to a new history that has reached `revision`. Returns the response that says so.
    fn start_over(&mut self, revision: i64) -> WatchResponse {
        // A future start revision that the caller has chosen stays.
        let mut request = self.request.clone();
        let starts_in_future = request.start_revision > self.checker.seen.revision + 1;
        if !starts_in_future {
            request.start_revision = request.start_revision.min(revision + 1);
        }

        // Nothing that the watcher has seen so far applies to the new history.
        *self = self.client.watch(request);
        self.checker.seen.revision = revision;

        WatchResponse {
            header: Some(ResponseHeader { revision, ..ResponseHeader::default() }),
            canceled: true,
            cancel_reason: Reason::HistoryChanged.text().to_owned(),
            ..WatchResponse::default()
        }
    }

    /// Spawns the task that opens the next stream and checks the history.
    fn start_opening(&mut self, backoff: Option<Duration>) {
        let create = RequestUnion::CreateRequest(self.request.clone());
        let opening = Opening {
            path: "/etcdserverpb.Watch/Watch",
            request: WatchRequest { request_union: Some(create) },
            // With this header, a member that loses its leader cancels the watch. Otherwise the
            // watch would just receive no more events.
            metadata: vec![("hasleader", "true".to_owned())],
            has_more_requests: true,
            refusal,
        };

        let client = self.client.clone();
        let check = self.checker.prepare(&self.client, &self.request);
        self.opening = Some(Task::spawn(async move {
            if let Some(backoff) = backoff {
                tokio::time::sleep(backoff).await;
            }

            // Open the stream before the check. A restore after the check then breaks the stream,
            // which leads to another check.
            let open = client.open(&opening).await?;
            match check.run_at_opening().await {
                Ok(Some(revision)) => Ok(Checked::OtherHistory(revision)),
                Err(error) if error.is_passing_for_stream() => Err(error),
                // An endpoint that refuses reads may still serve the watch.
                Ok(None) | Err(_) => Ok(Checked::SameHistory(Box::new(open))),
            }
        }));
    }
}

fn is_canceled_with(response: &WatchResponse, reason: Reason) -> bool {
    response.error().is_some_and(|error| error.is(reason))
}

/// Whether the watch was cancelled for a reason that does not affect other members.
fn has_lost_leader(response: &WatchResponse) -> bool {
    is_canceled_with(response, Reason::NoLeader)
}

fn asks_for_token(response: &WatchResponse) -> bool {
    TOKEN_REASONS.iter().any(|reason| is_canceled_with(response, *reason))
}

fn refusal(response: &WatchResponse) -> Option<Refusal> {
    if is_canceled_with(response, Reason::OutdatedToken) {
        return Some(Refusal::Outdated);
    }

    // Older Go servers refuse a watch with an invalid token as if the user had no permission.
    let is_denied = is_canceled_with(response, Reason::PermissionDenied);
    (is_denied || asks_for_token(response)).then_some(Refusal::Invalid)
}
