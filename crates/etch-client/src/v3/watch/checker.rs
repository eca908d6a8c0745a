//! A restored or replaced cluster may lack the changes that a watcher has seen: it has another
//! history. This module decides when a watcher checks for another history, and against what. The
//! checks themselves are in `continuity` and `listing`.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::continuity::{Check, Seen};
use super::listing::Listing;
use crate::v3::client::Task;
use crate::v3::etcdserverpb::WatchCreateRequest;
use crate::v3::{Client, Error, WatchResponse};

/// A proxy keeps a stream open even if the cluster behind the proxy is replaced. So at this
/// interval, a watcher checks that the cluster still has the changes that the watcher has seen.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Many watchers would flood a member with checks. So each open stream to the member adds this much
/// to `CHECK_INTERVAL`.
const CHECK_SPACING: Duration = Duration::from_millis(100);

/// The history checks of one watcher.
pub(super) struct Checker {
    pub(super) seen: Seen,
    longest_silence: Option<Silence>,
    /// The listing that the watch follows, and the earliest time for reading it again.
    listing: Option<(Listing, Instant)>,
    /// When the last response arrived.
    received_at: Instant,
    /// When the next check is due, without [`CHECK_SPACING`].
    check_at: Instant,
    /// The running check, which returns the cluster's revision if the history has changed.
    running: Option<Task<Result<Option<i64>, Error>>>,
}

/// A period without responses since the last check. If the cluster was replaced during this period,
/// later events already belong to the new history, and would pass the check. So the check also
/// covers what the watcher had seen before the period.
struct Silence {
    duration: Duration,
    seen_before: Seen,
}

/// Why [`Checker::wait`] has returned.
pub(super) enum Wakeup {
    CheckDue,
    /// The check has passed, or has failed to read, which is no evidence of a change.
    NothingFound,
    /// The cluster has another history, which has reached this revision.
    OtherHistory(i64),
}

impl Checker {
    pub(super) fn new() -> Self {
        Self {
            seen: Seen::default(),
            longest_silence: None,
            listing: None,
            received_at: Instant::now(),
            check_at: Instant::now(),
            running: None,
        }
    }

    /// Makes the checks compare this listing too.
    pub(super) fn follow(&mut self, listing: Listing) {
        let compare_at = Instant::now() + listing.compare_interval();
        self.listing = Some((listing, compare_at));
    }

    pub(super) fn has_listing(&self) -> bool {
        self.listing.is_some()
    }

    /// Records a response. `request` is the watch's request, with the start revision that it had
    /// before this response.
    pub(super) fn record(&mut self, request: &WatchCreateRequest, response: &WatchResponse) {
        let previous_at = self.received_at;
        self.received_at = Instant::now();
        let duration = previous_at.elapsed();

        let is_longest =
            self.longest_silence.as_ref().is_none_or(|longest| longest.duration < duration);
        if self.seen.revision > 0 && is_longest {
            self.longest_silence = Some(Silence { duration, seen_before: self.seen.clone() });
        }

        self.seen.record(request, response);
    }

    /// Waits for the result of the running check, or else until the next check is due. The caller
    /// must then call [`Self::restart_interval`], because a finished task cannot be polled again.
    pub(super) async fn wait(&mut self, stream_count: usize) -> Wakeup {
        let Some(running) = &mut self.running else {
            let streams = u32::try_from(stream_count).unwrap_or(u32::MAX);
            sleep_until(self.check_at + CHECK_SPACING * streams).await;
            return Wakeup::CheckDue;
        };

        match running.await {
            Ok(Some(revision)) => Wakeup::OtherHistory(revision),
            Ok(None) | Err(_) => Wakeup::NothingFound,
        }
    }

    /// Drops the running check, and schedules the next one.
    pub(super) fn restart_interval(&mut self) {
        self.check_at = Instant::now() + CHECK_INTERVAL;
        self.running = None;
    }

    /// Prepares a check of what has been seen so far.
    pub(super) fn prepare(&self, client: &Client, request: &WatchCreateRequest) -> Check {
        let earlier = self.longest_silence.iter().map(|silence| &silence.seen_before);
        Check {
            client: client.for_background(),
            request: request.clone(),
            seen: earlier.chain([&self.seen]).cloned().collect(),
        }
    }

    /// Starts a check in the background. If the check passes and the listing is due, the task also
    /// compares the listing with the cluster.
    pub(super) fn start(&mut self, client: &Client, request: &WatchCreateRequest) {
        let check = self.prepare(client, request);
        self.longest_silence = None;

        let listing = self.take_due_listing();
        self.running = Some(Task::spawn(async move {
            match (check.run().await?, listing) {
                (None, Some(listing)) => listing.compare(&check.client, &check.request).await,
                (outcome, _) => Ok(outcome),
            }
        }));
    }

    /// Returns the listing if it is time to compare it, and schedules the next comparison.
    fn take_due_listing(&mut self) -> Option<Listing> {
        let now = Instant::now();
        let (listing, compare_at) = self.listing.as_mut()?;
        if now < *compare_at {
            return None;
        }

        *compare_at = now + listing.compare_interval();
        Some(listing.clone())
    }
}
