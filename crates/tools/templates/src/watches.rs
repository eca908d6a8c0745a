//! Watches what the templates read, with few watches for many templates.
//!
//! Invariants: each time a watch is established or re-established, all keys that it covers are read
//!             again. So no change is missed between a read and a watch, even after a compaction or
//!             restore.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use etch_client::etcdserverpb::WatchCreateRequest;
use etch_client::mvccpb::event::EventType;
use etch_client::v2::{Error, Watch};
use tokio::sync::mpsc::Sender;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::engine::Message;
use crate::grace::{Grace, Input};
use crate::log::Log;
use crate::schedule::retry_backoff;
use crate::span::{Subtree, cover};
use crate::store::{Needs, Store, V2, is_denial};

/// Backoff before a v2 watch reconnects.
const OUTAGE_BACKOFF: Duration = Duration::from_millis(500);
/// After this long without an event, a v2 watch checks that its member is still part of the
/// cluster. A cluster without v2 is probed at the same interval.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// Replaces [`SILENCE_MAX`] once a file depends on v2. It is not shorter, because each check writes
/// to the log.
const SILENCE_IN_USE_MAX: Duration = Duration::from_secs(15);
/// The error code of v2 for a watch that has fallen behind the history.
const HISTORY_CLEARED: u16 = 401;

/// One of the two stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Api {
    V2,
    V3,
}

/// What a watch reports.
pub(crate) enum News {
    /// The watch on this key has started. Anything under it may have changed earlier.
    Began(String),
    Changed(Vec<String>),
    /// The user may not read all of this span.
    Denied(Api, Subtree),
}

/// The running watches.
pub(crate) struct Watches {
    reporter: Reporter,
    running: BTreeMap<(Api, Subtree), AbortHandle>,
    denied: BTreeMap<Api, BTreeSet<Subtree>>,
}

#[derive(Clone)]
struct Reporter {
    store: Arc<Store>,
    grace: Option<Arc<Grace>>,
    inbox: Sender<Message>,
    log: Log,
}

impl Watches {
    pub(crate) fn new(
        store: Arc<Store>,
        grace: Option<Arc<Grace>>,
        inbox: Sender<Message>,
        log: Log,
    ) -> Self {
        Self {
            reporter: Reporter { store, grace, inbox, log },
            running: BTreeMap::new(),
            denied: BTreeMap::new(),
        }
    }

    /// Makes [`Self::follow`] replace this span with narrower ones where possible. Returns whether
    /// the span is newly denied.
    pub(crate) fn deny(&mut self, api: Api, span: Subtree) -> bool {
        self.denied.entry(api).or_default().insert(span)
    }

    /// Starts and ends watches, so that they cover `needs`.
    pub(crate) fn follow(&mut self, needs: &Needs) {
        let backend = self.reporter.store.backend;
        let for_v2 = needs.in_v2(backend);
        let for_v3 = &needs.merged_with_v3(backend) | &needs.v3_services;
        let mut wanted = BTreeSet::new();
        for (api, spans) in [(Api::V2, for_v2), (Api::V3, for_v3)] {
            wanted.extend(
                cover(&spans, self.denied.entry(api).or_default()).into_iter().map(|it| (api, it)),
            );
        }
        for (_, task) in self.running.iter().filter(|(watch, _)| !wanted.contains(watch)) {
            task.abort();
        }
        self.running.retain(|watch, _| wanted.contains(watch));
        for (api, span) in wanted {
            let reporter = self.reporter.clone();
            self.running.entry((api, span.clone())).or_insert_with(|| match api {
                Api::V2 => tokio::spawn(reporter.watch_v2(span)).abort_handle(),
                Api::V3 => tokio::spawn(reporter.watch_v3(span)).abort_handle(),
            });
        }
    }
}

impl Reporter {
    async fn watch_v3(self, span: Subtree) {
        let mut failures = 0;
        loop {
            let mut end = self.follow_v3(&span, span.range()).await;
            if span.is_tree && end.as_ref().is_err_and(is_denial) {
                end = self.follow_v3(&span, span.range_below()).await;
            }
            match end {
                Ok(()) => failures = 0,
                Err(error) => {
                    let cause = self.store.v3.seen.has_any_inside(&span).then(|| error.to_string());
                    self.refused(Api::V3, &span, cause, is_denial(&error), &mut failures).await;
                }
            }
        }
    }

    /// Follows a range until the history changes, or until the cluster refuses the watch.
    /// After a reconnect it replays the missed events, because [`Grace`] needs the puts among them.
    async fn follow_v3(
        &self,
        span: &Subtree,
        (key, end): (String, String),
    ) -> Result<(), etch_client::Error> {
        let watch = || {
            self.store.v3.client.watch(WatchCreateRequest {
                key: key.clone().into(),
                range_end: end.clone().into(),
                fragment: true,
                ..WatchCreateRequest::default()
            })
        };
        let mut watcher = watch();
        loop {
            let response = watcher.next().await?;
            if response.is_history_changed() {
                self.grace.iter().for_each(|grace| grace.handle(Input::Restored));
                return Ok(());
            }
            if response.canceled && response.compact_revision == 0 {
                return Err(etch_client::Status::unknown(response.cancel_reason).into());
            }
            if response.canceled {
                watcher = watch().after(response.compact_revision - 1);
            } else if response.created {
                self.report(News::Began(span.key.clone())).await;
            }
            if let Some(grace) = &self.grace {
                let puts = response.events.iter().filter(|event| event.r#type() == EventType::Put);
                puts.filter_map(|event| event.kv.as_ref())
                    .for_each(|pair| grace.handle(Input::Put(pair)));
            }
            let pairs = response.events.iter().filter_map(|event| event.kv.as_ref());
            let keys = pairs.map(|pair| String::from_utf8_lossy(&pair.key).into_owned());
            self.report(News::Changed(keys.collect())).await;
        }
    }

    async fn watch_v2(self, span: Subtree) {
        let mut failures = 0;
        loop {
            match self.follow_v2(&span).await {
                error if error.is_code(HISTORY_CLEARED) => failures = 0,
                Error::Unavailable(_) => sleep(OUTAGE_BACKOFF).await,
                // Users of v3 need no v2. If a file does, its job reports the refusal and retries.
                error if V2::is_closed(&error) && !self.store.v2.is_used() => {
                    let _ = timeout(SILENCE_MAX, self.store.v2.wait_until_used()).await;
                }
                error => {
                    let is_needed =
                        !V2::is_closed(&error) && self.store.v2.seen.has_any_inside(&span);
                    let cause = is_needed.then(|| V2::cause(&error));
                    self.refused(Api::V2, &span, cause, V2::is_denial(&error), &mut failures).await;
                }
            }
        }
    }

    async fn follow_v2(&self, span: &Subtree) -> Error {
        let v2 = &self.store.v2;
        let mut index = None;
        loop {
            let present = match v2.present_index(span).await {
                Ok(present) => present,
                Err(error) => return error,
            };
            let after_index = index.filter(|index| *index <= present).unwrap_or(present);
            if index.replace(after_index) != Some(after_index) {
                self.report(News::Began(span.key.clone())).await;
            }
            let mut watcher =
                v2.keys.watch(span.path(), Watch { after_index, recursive: span.is_tree });
            loop {
                let event = tokio::select! {
                    event = watcher.next() => event,
                    () = long_silence(v2) => break,
                };
                let node = match event {
                    Ok(event) => event.node,
                    Err(error) => return error,
                };
                index = Some(node.modified_index);
                v2.advance(node.modified_index);
                self.report(News::Changed(vec![node.key])).await;
            }
        }
    }

    /// Pauses after a refusal. The keys are read after each pause, so files stay roughly current.
    /// `cause` is given if a file has keys from this store and span; other refusals harm nobody.
    async fn refused(
        &self,
        api: Api,
        span: &Subtree,
        cause: Option<String>,
        is_denial: bool,
        failures: &mut u32,
    ) {
        if is_denial {
            self.report(News::Denied(api, span.clone())).await;
        }
        // Wait for the second failure: by then, narrower watches have replaced this one if
        // possible.
        if let (1, Some(cause)) = (*failures, cause) {
            self.log.error(format_args!("Cannot watch {:?}: {cause}", span.key));
        }
        sleep(retry_backoff(failures)).await;
        self.report(News::Changed(vec![span.key.clone()])).await;
    }

    async fn report(&self, news: News) {
        // The engine outlives its watches.
        let _ = self.inbox.send(Message::Watch(news)).await;
    }
}

/// Waits until an idle v2 watch has to check its member.
async fn long_silence(v2: &V2) {
    sleep(SILENCE_IN_USE_MAX).await;
    if !v2.is_used() {
        sleep(SILENCE_MAX - SILENCE_IN_USE_MAX).await;
    }
}
