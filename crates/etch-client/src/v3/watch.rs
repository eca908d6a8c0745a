//! Watches a range of keys, and continues on another member if the first one fails.
//!
//! Invariants: every event is returned exactly once, in the order of revisions, even if members fail.
//! Source:     etcd's v3 API.

mod continuity;
mod listing;

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{BoxStream, try_unfold};
use prost::Message as _;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use super::balance::Member;
use super::client::{Client, Task};
use super::error::{Error, NO_LEADER, TOKEN_REASONS};
use super::etcdserverpb::watch_request::RequestUnion;
use super::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchProgressRequest, WatchRequest};
use super::login::Refusal;
use super::messages::{Event, WatchResponse};
use super::mvccpb::KeyValue;
use super::outage::Outage;
use super::stream::{Opening, Stream, ended};
use crate::Reason;
use crate::debug::debug_only;
use continuity::{Check, Seen};
pub use listing::Listing;

/// Backoff before the members are tried again after all of them have failed.
const PAUSE: Duration = Duration::from_millis(100);
/// Once the buffered fragments reach this size, their complete revisions are returned early.
const FRAGMENTS_MAX_BYTES: usize = 8 << 20;

/// How often the history is checked while a stream is open. A proxy keeps the stream open even if
/// the cluster behind it is replaced.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Each stream to the member lengthens that interval by this much, which limits the rate of checks.
const CHECK_SPACING: Duration = Duration::from_millis(100);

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
    /// The events received so far from a fragmented response.
    received: Vec<Event>,
    received_bytes: usize,
    outage: Outage,
    seen: Seen,
    /// The longest silence since the last check, and what was seen before it. If the cluster was
    /// replaced during it, later events already belong to the new history.
    silence: Option<(Duration, Seen)>,
    /// The listing that the watch follows, and the earliest time for reading it again.
    listing: Option<(Listing, Instant)>,
    received_at: Instant,
    check_at: Instant,
    checking: Option<Task<Result<Option<i64>, Error>>>,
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
            received: Vec::new(),
            received_bytes: 0,
            outage: Outage::default(),
            seen: Seen::default(),
            silence: None,
            listing: None,
            received_at: Instant::now(),
            check_at: Instant::now(),
            checking: None,
        }
    }
}

impl Watcher {
    /// Makes a new watcher start after a revision at which the caller has read the keys. If the
    /// cluster is no longer that far, its history counts as changed.
    #[must_use]
    pub fn after(mut self, revision: i64) -> Self {
        self.request.start_revision = revision.saturating_add(1);
        self.seen.revision = revision;
        self
    }

    /// Like [`Self::after`], for a caller that has read all pairs of the watched range. The history
    /// also counts as changed if the cluster has other pairs at that revision. The watcher's checks
    /// read them again for this, at no more than 32 KiB a second on average.
    #[must_use]
    pub fn after_listing(self, listing: Listing) -> Self {
        let mut watcher = self.after_newest(listing.revision, listing.newest.as_ref());
        let compare_at = Instant::now() + listing.compare_interval();
        watcher.listing = Some((listing, compare_at));
        watcher
    }

    /// Like [`Self::after`], with the newest pair of that read as further evidence.
    pub(super) fn after_newest(mut self, revision: i64, newest: Option<&KeyValue>) -> Self {
        newest.into_iter().for_each(|pair| self.seen.record_put(pair));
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
        if response.canceled {
            return;
        }
        let silence = std::mem::replace(&mut self.received_at, Instant::now()).elapsed();
        if self.seen.revision > 0 && self.silence.as_ref().is_none_or(|it| it.0 < silence) {
            self.silence = Some((silence, self.seen.clone()));
        }
        self.seen.record(&self.request, response);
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
            if let Some((member, stream)) = &mut self.stream {
                let streams = u32::try_from(member.stream_count()).unwrap_or(u32::MAX);
                let due = self.check_at + CHECK_SPACING * streams;
                let check = async {
                    let Some(checking) = &mut self.checking else {
                        sleep_until(due).await;
                        return None;
                    };
                    Some(checking.await)
                };
                let result = tokio::select! {
                    biased;
                    result = check => result,
                    response = stream.next() => return response?.ok_or_else(ended),
                };
                self.check_at = Instant::now() + CHECK_INTERVAL;
                self.checking = None;
                match result {
                    None => self.start_check(),
                    Some(Ok(Some(revision))) => return Ok(self.start_over(revision)),
                    Some(Ok(None) | Err(_)) => {}
                }
            } else if let Some(opening) = &mut self.opening {
                let opened = opening.await;
                self.opening = None;
                match opened? {
                    Checked::SameHistory(open) => self.stream = Some(*open),
                    Checked::OtherHistory(revision) => return Ok(self.start_over(revision)),
                }
                self.check_at = Instant::now() + CHECK_INTERVAL;
                self.checking = None;

                // A listing is compared beside the new stream, because that can take long.
                if self.listing.is_some() && self.seen.has_response() {
                    self.start_check();
                }
            } else {
                self.start_opening(None);
            }
        }
    }

    /// Prepares a check of what has been seen so far.
    fn check(&self) -> Check {
        let earlier = self.silence.iter().map(|(_, seen)| seen);
        Check {
            client: self.client.for_background(),
            request: self.request.clone(),
            seen: earlier.chain([&self.seen]).cloned().collect(),
        }
    }

    fn start_check(&mut self) {
        let check = self.check();
        self.silence = None;

        let listing = self.take_due_listing();
        self.checking = Some(Task::spawn(async move {
            match (check.run().await?, listing) {
                (None, Some(listing)) => listing.compare(&check.client, &check.request).await,
                (outcome, _) => Ok(outcome),
            }
        }));
    }

    /// Returns the listing if it is time to compare it, and schedules the next comparison.
    fn take_due_listing(&mut self) -> Option<Listing> {
        let now = Instant::now();
        let (listing, compare_at) = self.listing.as_mut().filter(|(_, time)| *time <= now)?;
        *compare_at = now + listing.compare_interval();
        Some(listing.clone())
    }

    /// Moves to a new history that has reached `revision`. Returns the response that says so.
    fn start_over(&mut self, revision: i64) -> WatchResponse {
        let mut request = self.request.clone();
        // A future start revision that the caller has chosen stays.
        if request.start_revision <= self.seen.revision + 1 {
            request.start_revision = request.start_revision.min(revision + 1);
        }
        *self = self.client.watch(request);
        self.seen.revision = revision;
        WatchResponse {
            header: Some(ResponseHeader { revision, ..ResponseHeader::default() }),
            canceled: true,
            cancel_reason: Reason::HistoryChanged.text().to_owned(),
            ..WatchResponse::default()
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
            refusal,
        };
        let client = self.client.clone();
        let check = self.check();
        self.opening = Some(Task::spawn(async move {
            if let Some(backoff) = backoff {
                tokio::time::sleep(backoff).await;
            }
            // The stream comes first, so that a restore after the check breaks it.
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
