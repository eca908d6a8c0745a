//! The feeds: sources whose responses go to several watchers.

use std::collections::BTreeMap;
use std::sync::Arc;

use etch_client::WatchResponse;
use parking_lot::Mutex;
use prost::Message as _;
use proto::etcdserverpb::WatchCreateRequest;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, watch};

use super::source::{Source, Topic};
use crate::namespace::Namespace;
use crate::upstream::{Caller, Upstream};

/// A watcher that falls more than this many responses behind its feed is unsubscribed.
const BACKLOG_MAX: usize = 1024;
/// The same limit in bytes. One response always fits.
const BACKLOG_MAX_BYTES: u32 = 4 << 20;

/// A queued response. Its size counts against the backlog's limit until it is dropped.
type Queued = (Arc<WatchResponse>, OwnedSemaphorePermit);

/// All feeds.
pub(crate) struct Hub {
    upstream: Arc<Upstream>,
    pub(super) namespace: Namespace,
    feeds: Mutex<BTreeMap<Topic, Feed>>,
}

struct Feed {
    next_revision: i64,
    backlogs: Vec<(mpsc::Sender<Queued>, Arc<Semaphore>)>,
    progress: Arc<Notify>,
    /// Closes when the last subscription is dropped.
    interest: watch::Sender<()>,
}

/// A watcher's end of a feed.
pub(super) struct Subscription {
    pub(super) responses: mpsc::Receiver<Queued>,
    /// Makes the feed ask its member for progress.
    pub(super) progress: Arc<Notify>,
    _interest: watch::Receiver<()>,
}

impl Hub {
    pub(crate) fn new(upstream: Arc<Upstream>, namespace: Namespace) -> Self {
        Self { upstream, namespace, feeds: Mutex::default() }
    }

    /// Returns a source for the request of a client. It is not open yet.
    pub(crate) fn source(&self, caller: Caller, request: &WatchCreateRequest) -> Source {
        let mut request = request.clone();
        self.namespace.confine(&mut request.key, &mut request.range_end);
        Source::new(Arc::clone(&self.upstream), caller, request)
    }

    /// How many more watches the members would have without feeds.
    pub(crate) fn watches_saved(&self) -> usize {
        let watchers = |feed: &Feed| feed.backlogs.iter().filter(|it| !it.0.is_closed()).count();
        self.feeds.lock().values().map(|feed| watchers(feed).saturating_sub(1)).sum()
    }

    /// Replaces the source's upstream watch with a subscription, unless that would skip events.
    pub(super) fn join(self: &Arc<Self>, source: &mut Source) -> Option<Subscription> {
        let mut feeds = self.feeds.lock();
        if let Some(feed) = feeds.get_mut(&source.topic) {
            if feed.next_revision > source.next_revision {
                return None;
            }
            source.close();
            return Some(feed.subscribe());
        }
        // Only a source at the current revision can become a feed. One that lags would flood its
        // watchers, and one that starts at a future revision could not be joined.
        if source.next_revision != source.member_revision.saturating_add(1) {
            return None;
        }
        let (progress, interest) = (Arc::new(Notify::new()), watch::Sender::new(()));
        let feed = Feed {
            next_revision: source.next_revision,
            backlogs: Vec::new(),
            progress: Arc::clone(&progress),
            interest: interest.clone(),
        };
        let subscription = feeds.entry(source.topic.clone()).or_insert(feed).subscribe();
        tokio::spawn(Arc::clone(self).run(source.hand_over(), progress, interest));
        Some(subscription)
    }

    /// A feed forwards a lost permission, which all its watchers share. After any other failure it
    /// ends, and each watcher resumes at a member from its own position.
    async fn run(
        self: Arc<Self>,
        mut source: Source,
        progress: Arc<Notify>,
        interest: watch::Sender<()>,
    ) {
        let publish = async {
            while let Ok(response) = source.next(&progress, &mut false).await
                && (!response.canceled || is_denial(&response))
            {
                source.advance(&response);
                let mut feeds = self.feeds.lock();
                let Some(feed) = feeds.get_mut(&source.topic) else { return };
                feed.next_revision = source.next_revision;
                let is_last = response.canceled;
                feed.publish(&Arc::new(response));
                if is_last || feed.backlogs.is_empty() {
                    return;
                }
            }
        };
        tokio::select! {
            () = publish => {}
            () = interest.closed() => {}
        }
        self.feeds.lock().remove(&source.topic);
    }
}

fn is_denial(response: &WatchResponse) -> bool {
    response.cancel_reason.ends_with(types::EtcdError::PermissionDenied.text())
}

impl Feed {
    fn subscribe(&mut self) -> Subscription {
        if self.backlogs.len() > 2 * self.interest.receiver_count() {
            self.backlogs.retain(|(queue, _)| !queue.is_closed());
        }
        let (queue, responses) = mpsc::channel(BACKLOG_MAX);
        self.backlogs.push((queue, Arc::new(Semaphore::new(BACKLOG_MAX_BYTES as usize))));
        Subscription {
            responses,
            progress: Arc::clone(&self.progress),
            _interest: self.interest.subscribe(),
        }
    }

    fn publish(&mut self, response: &Arc<WatchResponse>) {
        let bytes =
            u32::try_from(response.encoded_len()).unwrap_or(u32::MAX).min(BACKLOG_MAX_BYTES);
        self.backlogs.retain(|(queue, room)| {
            let room = Arc::clone(room).try_acquire_many_owned(bytes);
            room.is_ok_and(|room| queue.try_send((Arc::clone(response), room)).is_ok())
        });
        crate::metrics::EVENTS_SAVED
            .add(response.events.len() * self.backlogs.len().saturating_sub(1));
    }
}
