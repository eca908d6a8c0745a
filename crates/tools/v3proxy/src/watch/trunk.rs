//! An upstream stream that many sessions of one caller share. A *feed* is one of its watches.
//!
//! Each new subscriber gets a feed of its own, so that the member checks its request and its
//! credentials. That feed is merged into an earlier one with the same topic as soon as the subscriber
//! would miss no event.
//!
//! Never:      waits for a session. One that falls behind loses its subscriptions instead.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use etch_client::{Reason, WatchResponse};
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep};

use super::link::Link;
use super::mailbox::{Mailbox, Notice, Serial, SessionId, TrunkId};
use super::table::{Key, Table, Topic, Update, event_revision};

/// A trunk takes no further topic once its create requests have this size. All of them are sent again
/// after a failover, and nginx allows 1 MiB per stream by default.
const REQUESTS_MAX_BYTES: usize = 256 << 10;
/// A member ignores a progress request while a watch is behind, so it is repeated after this time.
const PROGRESS_RETRY_INTERVAL: Duration = Duration::from_millis(500);

type Subscriber = (SessionId, Serial);
type Sessions = BTreeMap<SessionId, Arc<Mailbox>>;

pub(super) struct Trunk {
    pub(super) id: TrunkId,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    table: Table,
    feeds: BTreeMap<Key, Feed>,
    /// For each topic, the feed into which the later ones are merged.
    first_feeds: BTreeMap<Topic, Key>,
    subscriptions: BTreeMap<Subscriber, Key>,
    /// The sessions for which the member has been asked for its progress.
    awaiting_progress: Sessions,
    /// Those that have asked since. The pending response may be older than their own writes.
    next_progress: Sessions,
    /// Wakes the trunk's task.
    waker: Option<Waker>,
}

struct Feed {
    topic: Topic,
    subscribers: BTreeMap<Subscriber, Arc<Mailbox>>,
}

impl Trunk {
    pub(super) fn new() -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Self { id: NEXT_ID.fetch_add(1, Ordering::Relaxed), state: Mutex::default() }
    }

    pub(super) fn has_topic(&self, topic: &Topic) -> bool {
        self.state.lock().first_feeds.contains_key(topic)
    }

    pub(super) fn has_room(&self) -> bool {
        self.state.lock().table.request_bytes() < REQUESTS_MAX_BYTES
    }

    pub(super) fn is_empty(&self) -> bool {
        self.state.lock().feeds.is_empty()
    }

    /// How many more watches the member would have without merged feeds.
    pub(super) fn watches_saved(&self) -> usize {
        let state = self.state.lock();
        state.subscriptions.len() - state.feeds.len()
    }

    /// Serves a watcher with the events `after` a revision, or from now on. Returns false if the member
    /// is further, because the events since then would delay all other subscribers.
    pub(super) fn subscribe(
        &self,
        mailbox: &Arc<Mailbox>,
        serial: Serial,
        topic: &Topic,
        after: Option<i64>,
    ) -> bool {
        let mut state = self.state.lock();
        let key = match after {
            None => state.table.add_current(topic.clone(), 0),
            Some(revision) if revision < state.table.member_revision() => return false,
            Some(revision) => state.table.add_current(topic.clone(), revision + 1),
        };

        let subscriber = (mailbox.session, serial);
        let subscribers = BTreeMap::from([(subscriber, Arc::clone(mailbox))]);
        state.feeds.insert(key, Feed { topic: topic.clone(), subscribers });
        state.first_feeds.entry(topic.clone()).or_insert(key);
        state.subscriptions.insert(subscriber, key);
        state.wake();
        true
    }

    /// Does nothing if the trunk has already dropped the watcher.
    pub(super) fn unsubscribe(&self, session: SessionId, serial: Serial) {
        let mut state = self.state.lock();
        state.unsubscribe((session, serial));
        state.wake();
    }

    /// Sends the session a [`Notice::Progress`] that covers all that the member has applied by now.
    pub(super) fn request_progress(&self, mailbox: &Arc<Mailbox>) {
        let mut state = self.state.lock();
        state.next_progress.insert(mailbox.session, Arc::clone(mailbox));
        state.wake();
    }

    /// Serves the subscribers. Returns when there are none left, and the stream has closed.
    pub(super) async fn run(&self, link: &mut Link) {
        let mut progress_retry = pin!(sleep(Duration::ZERO));
        loop {
            let has_ended = poll_fn(|context| {
                let state = &mut *self.state.lock();
                state.waker = Some(context.waker().clone());
                state.ask_for_progress(context, progress_retry.as_mut());

                match link.poll_next(context, &mut state.table) {
                    Poll::Ready(Ok(update)) => state.receive(self.id, update),
                    // The cause may be a single watch. On their private streams, only that one fails.
                    Poll::Ready(Err(_)) => state.drop_all(),
                    Poll::Pending if link.is_closed() => return Poll::Ready(true),
                    Poll::Pending => return Poll::Pending,
                }
                Poll::Ready(false)
            });
            if has_ended.await {
                return;
            }
            tokio::task::consume_budget().await;
        }
    }
}

impl State {
    fn wake(&mut self) {
        self.waker.take().into_iter().for_each(Waker::wake);
    }

    fn ask_for_progress(&mut self, context: &mut Context<'_>, mut retry: Pin<&mut Sleep>) {
        let is_due = if self.awaiting_progress.is_empty() {
            !self.next_progress.is_empty()
        } else {
            retry.as_mut().poll(context).is_ready()
        };
        if is_due {
            self.awaiting_progress.append(&mut self.next_progress);
            self.table.request_progress();
            retry.as_mut().reset(Instant::now() + PROGRESS_RETRY_INTERVAL);
            // Polling registers this task with the timer.
            let _ = retry.poll(context);
        }
    }

    fn receive(&mut self, trunk: TrunkId, update: Update) {
        match update {
            Update::Created(key, response) => {
                let response = Arc::new(response);
                self.notify(key, |serial| Notice::Created(serial, Arc::clone(&response)));
                self.merge(key);
            }
            Update::Refused(key, response) => {
                let response = Arc::new(response);
                self.notify(key, |serial| Notice::Refused(serial, Arc::clone(&response)));
                self.remove_feed(key);
            }
            Update::Response(key, response) if response.canceled => {
                // All subscribers lose a permission together. But whether a compaction affects one
                // depends on its own position, so it finds that out on its private stream.
                if response.error().is_some_and(|it| it.is(Reason::PermissionDenied)) {
                    self.publish(key, response);
                }
                self.drop_feed(key);
            }
            Update::Response(key, response) => {
                self.publish(key, response);
                self.merge(key);
            }
            Update::Progress { is_requested: false, .. } => {}
            Update::Progress { response, is_requested: true } => {
                let response = Arc::new(response);
                for mailbox in std::mem::take(&mut self.awaiting_progress).into_values() {
                    mailbox.send(Notice::Progress(trunk, Arc::clone(&response)));
                }
            }
        }
    }

    fn notify(&self, key: Key, notice: impl Fn(Serial) -> Notice) {
        for ((_, serial), mailbox) in self.feeds.get(&key).iter().flat_map(|it| &it.subscribers) {
            mailbox.send(notice(*serial));
        }
    }

    /// Sends a response once to each session of a feed, and drops the subscribers of full sessions.
    fn publish(&mut self, key: Key, response: WatchResponse) {
        let Some(feed) = self.feeds.get(&key) else { return };
        crate::metrics::EVENTS_SAVED.add(response.events.len() * (feed.subscribers.len() - 1));

        let (response, mut dropped) = (Arc::new(response), Vec::new());
        let mut subscribers = feed.subscribers.iter().peekable();
        while let Some((&(session, first), mailbox)) = subscribers.next() {
            let mut serials = vec![first];
            while let Some((&(_, serial), _)) = subscribers.next_if(|(it, _)| it.0 == session) {
                serials.push(serial);
            }

            if let Some(charge) = mailbox.charge(&response) {
                mailbox.send(Notice::Response(serials, Arc::clone(&response), charge));
            } else if !response.is_progress() {
                // They have missed nothing before this response, however long they were quiet.
                let position = response.events.first().map_or(0, event_revision);
                serials.iter().for_each(|serial| mailbox.send(Notice::Dropped(*serial, position)));
                dropped.extend(serials.into_iter().map(|serial| (session, serial)));
            }
        }
        dropped.into_iter().for_each(|subscriber| self.unsubscribe(subscriber));
    }

    /// Moves the subscribers of a feed to the first one with its topic, unless that has already
    /// published an event that they lack.
    fn merge(&mut self, key: Key) {
        let Some(feed) = self.feeds.get(&key) else { return };
        let first = *self.first_feeds.entry(feed.topic.clone()).or_insert(key);
        let positions = self.table.position(first).zip(self.table.position(key));
        if first == key || positions.is_none_or(|(first, own)| first > own) {
            return;
        }

        let subscribers = self.remove_feed(key);
        self.subscriptions.extend(subscribers.keys().map(|subscriber| (*subscriber, first)));
        self.feeds.get_mut(&first).expect("it has a position").subscribers.extend(subscribers);
    }

    fn unsubscribe(&mut self, subscriber: Subscriber) {
        let Some(key) = self.subscriptions.remove(&subscriber) else { return };
        let feed = self.feeds.get_mut(&key).expect("a subscription has its feed");
        feed.subscribers.remove(&subscriber);
        if feed.subscribers.is_empty() {
            self.remove_feed(key);
        }
    }

    /// Returns its subscribers.
    fn remove_feed(&mut self, key: Key) -> BTreeMap<Subscriber, Arc<Mailbox>> {
        let Some(Feed { topic, subscribers }) = self.feeds.remove(&key) else {
            return BTreeMap::new();
        };
        self.table.remove(key);
        if self.first_feeds.get(&topic) == Some(&key) {
            self.first_feeds.remove(&topic);
        }
        for subscriber in subscribers.keys() {
            self.subscriptions.remove(subscriber);
        }
        subscribers
    }

    fn drop_feed(&mut self, key: Key) {
        let position = self.table.resume_position(key);
        self.notify(key, |serial| Notice::Dropped(serial, position));
        self.remove_feed(key);
    }

    fn drop_all(&mut self) {
        for key in Vec::from_iter(self.feeds.keys().copied()) {
            self.drop_feed(key);
        }
    }
}
