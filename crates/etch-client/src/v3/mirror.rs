//! A local copy of the keys under a prefix.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::future::OptionFuture;
use prost::Message as _;
use tokio::sync::watch;
use tokio::time::sleep_until;
use tonic::Status;

use super::client::Task;
use super::etcdserverpb::{RangeRequest, WatchCreateRequest};
use super::mvccpb::KeyValue;
use super::mvccpb::event::EventType;
use super::{Client, Error, Event, WatchResponse, Watcher, op};
use crate::debug::debug_only;

/// The interval before the keys are listed again.
const RELOAD_BACKOFF: Duration = Duration::from_millis(100);
/// The shortest interval between two comparisons with the cluster.
const COMPARE_INTERVAL: Duration = Duration::from_secs(5);
/// A comparison reads all keys and values, so this many bytes add a second to the interval.
const COMPARE_BYTES_PER_SECOND: u64 = 32 << 10;
/// After this many comparisons have shown changes that do not arrive, the keys are listed again.
const BEHIND_MAX: u32 = 6;
/// A comparison also follows each reconnect. This many bytes delay it by a second.
const RECONNECT_BYTES_PER_SECOND: u64 = 1 << 20;

/// The keys under a prefix at one revision. It never shows a part of a transaction.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MirrorState {
    /// The revision of the last listing or change.
    pub revision: i64,
    /// The key-value pairs, indexed by full key.
    pub keys: BTreeMap<Bytes, KeyValue>,
}

type Published = Result<Arc<MirrorState>, Error>;

/// Follows a prefix in the background until its last clone is dropped. While the cluster is
/// unreachable, it keeps the last state. If it has missed compacted events, or the cluster was
/// restored, it lists the keys again. After a restore, its revision may decrease.
#[derive(Clone)]
pub struct Mirror {
    states: watch::Receiver<Published>,
    confirmed_at: watch::Receiver<Instant>,
}

debug_only!(Mirror, |it| { confirmed_at: it.confirmed_at() });

impl Client {
    /// Lists the keys with this prefix, and keeps that copy current. It must fit into memory.
    ///
    /// # Errors
    /// Fails if the keys cannot be read.
    pub async fn mirror(&self, prefix: impl AsRef<[u8]>) -> Result<Mirror, Error> {
        let prefix = op::owned(prefix);

        // The listing is certain to contain only the changes that were made before it began.
        let (confirmations, confirmed_at) = watch::channel(Instant::now());
        let (sender, states) = watch::channel(Ok(Arc::new(load(self, &prefix).await?)));

        // The follower runs until it fails, or until the last clone of the mirror is dropped.
        let follower =
            Follower { client: self.with_time_limit(None), prefix, sender, confirmations };
        tokio::spawn(async move {
            tokio::select! {
                Err(error) = follower.maintain() => drop(follower.sender.send(Err(error))),
                () = follower.sender.closed() => {}
            }
        });
        Ok(Mirror { states, confirmed_at })
    }
}

impl Mirror {
    /// When the mirror was last known to be current: [`Mirror::state`] contains every change made
    /// before this time. It advances every 5 s, plus a second per 32 KiB of keys and values, and stands
    /// still without a quorum or while events are overdue.
    #[must_use]
    pub fn confirmed_at(&self) -> Instant {
        *self.confirmed_at.borrow()
    }

    /// Returns the latest state. Holding it across the next change forces a copy of the map.
    ///
    /// # Errors
    /// The error that has ended the mirror, such as a revoked permission.
    pub fn state(&self) -> Result<Arc<MirrorState>, Error> {
        self.states.borrow().clone()
    }

    /// Waits for a state that meets a condition, beginning with the latest one. States that follow
    /// each other quickly may be skipped.
    ///
    /// # Errors
    /// As [`Mirror::state`].
    pub async fn wait_for(
        &self,
        mut condition: impl FnMut(&MirrorState) -> bool,
    ) -> Result<Arc<MirrorState>, Error> {
        let mut states = self.states.clone();
        let ends_wait = |published: &Published| match published {
            Ok(state) => condition(state),
            Err(_) => true,
        };
        let found = states.wait_for(ends_wait).await;
        found.map_err(|_| Status::aborted("the mirror's runtime has shut down"))?.clone()
    }
}

/// Lists the keys at one revision. Starts over if that revision is compacted between two pages.
async fn load(client: &Client, prefix: &[u8]) -> Result<MirrorState, Error> {
    loop {
        let pages = client.pages(op::get_prefix(prefix));
        let listing = pages.try_fold(MirrorState::default(), async |mut state, page| {
            state.revision = page.header.unwrap_or_default().revision;
            for pair in page.kvs {
                insert(&mut state, pair);
            }
            Ok(state)
        });

        match listing.await {
            Err(error) if error.is_compacted() => tokio::time::sleep(RELOAD_BACKOFF).await,
            listing => return listing,
        }
    }
}

/// The background half of a [`Mirror`].
struct Follower {
    client: Client,
    prefix: Bytes,
    sender: watch::Sender<Published>,
    confirmations: watch::Sender<Instant>,
}

/// The result of a comparison with the cluster.
enum Comparison {
    Matches(Confirmation),
    /// The cluster has other pairs, or no longer has the mirror's revision.
    Diverged,
}

/// Once the mirror has reached `revision`, it has all changes made before `time`.
#[derive(Clone, Copy)]
struct Confirmation {
    revision: i64,
    time: Instant,
}

/// What [`Follower::follow`] waits for.
enum Wakeup {
    Response(WatchResponse),
    ComparisonDue,
    Compared(Result<Comparison, Error>),
}

impl Follower {
    /// Applies the watch's events, and lists the keys again whenever events cannot keep the mirror
    /// current.
    async fn maintain(&self) -> Result<Infallible, Error> {
        loop {
            self.follow().await?;

            let (began, state) = loop {
                tokio::time::sleep(RELOAD_BACKOFF).await;
                let began = Instant::now();
                match load(&self.client, &self.prefix).await {
                    Err(error) if error.is_passing_for_read() => {}
                    state => break (began, state?),
                }
            };

            // Publish the state first, or a reader would take the old state for confirmed.
            drop(self.sender.send(Ok(Arc::new(state))));
            self.confirmations.send_replace(began);
        }
    }

    /// Applies events until the keys have to be listed again.
    async fn follow(&self) -> Result<(), Error> {
        let mut watcher = self.watch()?;
        let mut was_created = false;
        let mut compare_at = self.due(COMPARE_BYTES_PER_SECOND)? + COMPARE_INTERVAL;
        let mut comparing = None;
        let mut pending_confirmation = None;
        let mut times_behind = 0;

        while times_behind < BEHIND_MAX {
            let is_comparing = comparing.is_some();
            let wakeup = tokio::select! {
                response = watcher.next() => Wakeup::Response(response?),
                () = sleep_until(compare_at.into()), if !is_comparing => Wakeup::ComparisonDue,
                Some(outcome) = OptionFuture::from(comparing.as_mut()) => Wakeup::Compared(outcome),
            };

            match wakeup {
                Wakeup::Response(response) => {
                    // Events cannot bridge a compaction or a restore. Any other error is final.
                    if response.compact_revision > 0 || response.is_history_changed() {
                        break;
                    }
                    if let Some(error) = response.error() {
                        return Err(error);
                    }

                    // A reconnect may lead to another history, so start a new comparison soon.
                    if response.created && was_created {
                        compare_at = compare_at.min(self.due(RECONNECT_BYTES_PER_SECOND)?);
                        comparing = None;
                    }
                    was_created |= response.created;

                    if !response.events.is_empty() {
                        self.apply(response.events);
                        times_behind = 0;
                    }
                }
                Wakeup::ComparisonDue => {
                    let client = self.client.for_background();
                    let range = op::get_prefix(&self.prefix);
                    comparing = Some(Task::spawn(compare(client, range, self.state()?)));
                }
                Wakeup::Compared(outcome) => {
                    comparing = None;
                    compare_at = self.due(COMPARE_BYTES_PER_SECOND)? + COMPARE_INTERVAL;
                    match outcome {
                        Ok(Comparison::Matches(confirmation)) => {
                            pending_confirmation = Some(confirmation);
                            times_behind += 1;
                        }
                        Ok(Comparison::Diverged) => break,
                        // The mirror stays unconfirmed until the next comparison.
                        Err(_) => {}
                    }
                }
            }

            // A comparison may have seen changes whose events are still on their way.
            let reached = self.state()?.revision;
            if let Some(confirmation) = pending_confirmation
                && confirmation.revision <= reached
            {
                self.confirmations.send_replace(confirmation.time);
                pending_confirmation = None;
                times_behind = 0;
            }
        }
        Ok(())
    }

    fn watch(&self) -> Result<Watcher, Error> {
        let state = self.state()?;
        let request =
            WatchCreateRequest { progress_notify: true, ..op::watch_prefix(&self.prefix, 0) };
        let newest = state.keys.values().max_by_key(|pair| pair.mod_revision);
        Ok(self.client.watch(request).after_newest(state.revision, newest))
    }

    /// Returns the earliest time for reading all keys again, so that these reads average at most
    /// `bytes_per_second`.
    fn due(&self, bytes_per_second: u64) -> Result<Instant, Error> {
        let bytes: u64 = self.state()?.keys.values().map(|pair| pair.encoded_len() as u64).sum();
        Ok(Instant::now() + Duration::from_secs(bytes / bytes_per_second))
    }

    fn state(&self) -> Published {
        self.sender.borrow().clone()
    }

    /// Publishes all events of a response at once, so that no reader sees a part of a transaction.
    fn apply(&self, events: Vec<Event>) {
        self.sender.send_modify(|published| {
            let Ok(state) = published.as_mut().map(Arc::make_mut) else { return };
            for event in events {
                let kind = event.r#type();
                let pair = event.kv.unwrap_or_default();
                state.revision = pair.mod_revision;
                match kind {
                    EventType::Put => insert(state, pair),
                    EventType::Delete => drop(state.keys.remove(&pair.key)),
                }
            }
        });
    }
}

/// Compares the mirror's state with the cluster. That includes the values, because another history
/// can have the same keys and revisions, and a proxy hides the reconnect. A progress notification
/// would not confirm the state, because a member may send it without a quorum.
async fn compare(
    client: Client,
    range: RangeRequest,
    state: Arc<MirrorState>,
) -> Result<Comparison, Error> {
    let time = Instant::now();

    // Ask for the cluster's revision, and whether a key was written after the mirror's revision.
    let min_mod_revision = state.revision + 1;
    let newer = RangeRequest { min_mod_revision, limit: 1, keys_only: true, ..range.clone() };
    let newer = client.range(newer).await?;
    let present = newer.header.unwrap_or_default().revision;
    if present < state.revision {
        return Ok(Comparison::Diverged);
    }

    // If no key has changed, the mirror is current, but its old revision may be compacted. So read
    // at the present revision. Otherwise read at the mirror's revision; the confirmation then
    // counts once the mirror has reached the present revision.
    let is_quiet = newer.kvs.is_empty() && usize::try_from(newer.count) == Ok(state.keys.len());
    let read_at = if is_quiet { present } else { state.revision };
    let revision = if is_quiet { state.revision } else { present };
    let confirmation = Confirmation { revision, time };

    // The pages and the map are both in key order, so each page must equal the map's next pairs.
    let mut pages = client.pages(RangeRequest { revision: read_at, ..range });
    let mut own = state.keys.values();
    loop {
        match pages.try_next().await {
            Ok(Some(page)) => {
                let is_equal = own.by_ref().take(page.kvs.len()).eq(&page.kvs);
                if !is_equal {
                    return Ok(Comparison::Diverged);
                }
            }
            Ok(None) if own.len() == 0 => return Ok(Comparison::Matches(confirmation)),
            Err(error) if !error.is_compacted() => return Err(error),
            Ok(None) | Err(_) => return Ok(Comparison::Diverged),
        }
    }
}

/// Copies the pair, whose bytes would otherwise keep their whole response in memory.
fn insert(state: &mut MirrorState, pair: KeyValue) {
    let pair = KeyValue { key: op::owned(&pair.key), value: op::owned(&pair.value), ..pair };
    state.keys.insert(pair.key.clone(), pair);
}
