//! Clients with v3 watches. Each client has one stream to one member, with some watchers. It reads
//! the stream quickly or slowly, loses the stream, and continues at another member.
//!
//! Owns:       the watchers from the clients' point of view.
//! Uses:       `world` to reach members.
//! Never:      uses information that a client has not received.
//! Invariants: a client resumes as real client libraries do, after the last event or progress
//!             notification that it has read. Responses that it had not read when the stream was
//!             lost do not count.
//! Source:     etcd's v3 API.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use member::shared::state::State;
use member::{WatchItem, WatchStream};
use mvcc::watch::WatchSpec;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use types::{KeyRange, NodeId, Revision};

use crate::Violation;
use crate::clients::KEYS;
use crate::oracle::{Interest, WatchedEvent};
use crate::process::{Pending, poll_once};
use crate::requests::v3_key;
use crate::schedule::{Event, ProcessRun};
use crate::world::World;

/// Number of clients with v3 watches. Each client has one stream.
const CLIENTS: usize = 2;
/// Maximum number of watchers on a stream.
const WATCHERS_MAX: usize = 4;
/// Maximum delay between two actions of a client with watches, in microseconds.
const PAUSE_US: u64 = 30_000;
/// Longest pause of a client that reads its watch stream slowly, in microseconds.
const SLOW_US: u64 = 600_000;

/// A v3 watcher, as its client sees it.
struct Watcher {
    interest: Interest,
    progress_notify: bool,
    /// The next revision that the client expects. It is 0 until the client knows where the watch
    /// started.
    next: i64,
    /// The ID of the watcher on the current stream.
    id: i64,
    /// Whether the client has read the response to the creation of the watcher.
    is_made: bool,
}

/// The connection of a client.
struct Stream {
    process: ProcessRun,
    server: Rc<WatchStream>,
    /// The member's state, which has the previous values that are on disk.
    state: Arc<State>,
    /// Whether such a value could not be read, which ends the stream.
    is_broken: bool,
    last_id: i64,
    /// The progress request that the member has not answered yet.
    progress: Option<Pending<()>>,
}

impl Stream {
    fn create(&mut self, watcher: &mut Watcher) {
        self.last_id += 1;
        (watcher.id, watcher.is_made) = (self.last_id, false);
        self.server.create(watcher.id, watcher.spec(), Revision(watcher.next));
    }
}

/// A client with v3 watches.
#[derive(Default)]
struct Client {
    stream: Option<Stream>,
    watchers: Vec<Watcher>,
}

/// All clients with v3 watches.
pub(crate) struct WatchClients {
    rng: StdRng,
    clients: Vec<Client>,
}

impl WatchClients {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed ^ 0x77a7_c4e5);
        let clients = (0..CLIENTS).map(|_| Client::new(&mut rng)).collect();
        Self { rng, clients }
    }

    /// Closes the streams to a process that has ended.
    pub(crate) fn disconnect(&mut self, process: ProcessRun) {
        for client in &mut self.clients {
            client.stream.take_if(|stream| stream.process == process);
        }
    }
}

impl Client {
    fn new(rng: &mut StdRng) -> Self {
        let count = rng.random_range(1..=WATCHERS_MAX);
        Self { stream: None, watchers: (0..count).map(|_| Watcher::draw(rng, 1)).collect() }
    }
}

impl Watcher {
    /// Chooses a random watcher that starts in the past, now or in the future.
    fn draw(rng: &mut StdRng, revision: i64) -> Self {
        let first = rng.random_range(0..KEYS);
        let end = rng.random_range(first + 1..=KEYS);
        let kinds = rng.random_range(0..6);
        let interest = Interest {
            keys: first..end,
            no_put: kinds == 0,
            no_delete: kinds == 1,
            prev_kv: rng.random_bool(0.5),
        };
        let next = match rng.random_range(0..3) {
            0 => 0,
            1 => (revision - rng.random_range(0..20)).max(1),
            _ => revision + rng.random_range(1..6),
        };
        let progress_notify = rng.random_bool(0.5);
        Self { interest, progress_notify, next, id: 0, is_made: false }
    }

    fn spec(&self) -> WatchSpec {
        let keys = &self.interest.keys;
        let range = if keys.end == keys.start + 1 {
            KeyRange::One(v3_key(keys.start))
        } else if keys.end == KEYS {
            KeyRange::from_request(v3_key(keys.start), Bytes::from_static(b"\0"))
        } else {
            KeyRange::from_request(v3_key(keys.start), v3_key(keys.end))
        };
        WatchSpec {
            range,
            no_put: self.interest.no_put,
            no_delete: self.interest.no_delete,
            prev_kv: self.interest.prev_kv,
            progress_notify: self.progress_notify,
        }
    }
}

impl World {
    /// Executes one action of a client with v3 watches.
    pub(crate) fn watch_client_turn(&mut self, number: usize) -> Result<(), Violation> {
        let is_slow = self.faults_last && self.watch_clients.rng.random_bool(0.05);
        let pause_us = if is_slow { SLOW_US } else { PAUSE_US };
        let delay_us = self.watch_clients.rng.random_range(1..pause_us);
        self.pause(delay_us, Event::WatchClient(number));
        let Some(mut client) = self.watch_clients.clients.get_mut(number).map(std::mem::take)
        else {
            return Ok(());
        };
        let result = self.watch_client_acts(&mut client);
        let at = client.stream.as_ref().map(|stream| stream.process);
        self.watch_clients.clients[number] = client;
        result.and_then(|()| at.map_or(Ok(()), |process| self.pass_on_output(process)))
    }

    fn watch_client_acts(&mut self, client: &mut Client) -> Result<(), Violation> {
        let Client { stream, watchers } = client;
        let hangs_up = self.faults_last && self.watch_clients.rng.random_bool(0.02);
        // The responses that the client has not read yet are lost.
        stream.take_if(|stream| {
            hangs_up || stream.is_broken || !self.is_worth_watching(stream.process.id)
        });
        if stream.is_none() {
            *stream = self.watch_connect(watchers);
        }
        let Some(stream) = stream else { return Ok(()) };
        self.watch_read(stream, watchers)?;
        self.watch_ask(stream, watchers);
        Ok(())
    }

    /// Returns whether clients may open watches at a member. After the faults have ended, clients
    /// avoid a removed member that does not know of its removal.
    pub(crate) fn is_worth_watching(&self, id: NodeId) -> bool {
        self.faults_last
            || self.best_informed().is_some_and(|(_, known)| known.members.contains_key(&id))
    }

    pub(crate) fn ids_worth_watching(&self) -> Vec<NodeId> {
        self.ids_up().into_iter().filter(|id| self.is_worth_watching(*id)).collect()
    }

    fn watch_connect(&mut self, watchers: &mut [Watcher]) -> Option<Stream> {
        let id = *self.ids_worth_watching().choose(&mut self.watch_clients.rng)?;
        let process = self.members[&id].process();
        let service = &self.running(process)?.service;
        let (server, state) = (Rc::new(service.watch_stream()), Arc::clone(&service.shared.state));
        let mut stream =
            Stream { process, server, state, is_broken: false, last_id: 0, progress: None };
        watchers.iter_mut().for_each(|watcher| stream.create(watcher));
        self.stats.add("watch streams", 1);
        self.trace.line(self.schedule.now_us(), || {
            let from: Vec<i64> = watchers.iter().map(|watcher| watcher.next).collect();
            format!("{id}: stream with watchers from {from:?}")
        });
        self.trace.number(id.0);
        Some(stream)
    }

    /// Lets a client read some of the responses that wait on its stream.
    fn watch_read(
        &mut self,
        stream: &mut Stream,
        watchers: &mut [Watcher],
    ) -> Result<(), Violation> {
        let Some(items) = poll_once(stream.server.next()) else { return Ok(()) };
        for item in items {
            let now_us = self.schedule.now_us();
            self.trace.line(now_us, || format!("{}: stream tells {item:?}", stream.process.id));
            let of = match item {
                WatchItem::Refused { .. } => None,
                WatchItem::Progress { id, .. } => id,
                WatchItem::Created { id, .. }
                | WatchItem::Canceled { id, .. }
                | WatchItem::Compacted { id, .. }
                | WatchItem::TooLarge { id, .. }
                | WatchItem::Events { id, .. } => Some(id),
            };
            for watcher in watchers.iter_mut().filter(|it| of.is_none_or(|of| it.id == of)) {
                if !stream.is_broken {
                    self.watcher_item(stream, watcher, &item)?;
                }
            }
        }
        Ok(())
    }

    fn watcher_item(
        &mut self,
        stream: &mut Stream,
        watcher: &mut Watcher,
        item: &WatchItem,
    ) -> Result<(), Violation> {
        match item {
            WatchItem::Created { revision, .. } => {
                watcher.is_made = true;
                if watcher.next == 0 {
                    watcher.next = revision.0 + 1;
                }
                self.trace.number(revision.0.unsigned_abs());
            }
            WatchItem::Events { events, .. } => {
                let read = events.iter().map(|it| WatchedEvent::of(it, &*stream.state));
                let Ok(events) = read.collect::<Result<Vec<_>, _>>() else {
                    stream.is_broken = true;
                    return Ok(());
                };
                watcher.next = self.oracles.watched(&watcher.interest, watcher.next, &events)?;
                self.stats.add("watch events", events.len() as u64);
                self.trace.number(watcher.next.unsigned_abs());
            }
            WatchItem::Progress { revision, .. } => {
                // A progress notification does not cover watchers whose creation the client has not
                // read yet.
                if watcher.is_made {
                    let next =
                        self.oracles.progress(&watcher.interest, watcher.next, revision.0)?;
                    watcher.next = next;
                    self.stats.add("watch progress", 1);
                }
            }
            WatchItem::Compacted { id, compact_revision } => {
                self.oracles.watch_compacted(watcher.next, compact_revision.0)?;
                self.stats.add("watchers compacted", 1);
                watcher.next = compact_revision.0;
                stream.server.cancel(*id);
                stream.create(watcher);
            }
            WatchItem::Refused { .. } | WatchItem::Canceled { .. } | WatchItem::TooLarge { .. } => {
                return Err(Violation::new("watch", format!("unexpected {item:?}")));
            }
        }
        Ok(())
    }

    /// Lets a client request progress, or replace one of its watchers with a new one.
    fn watch_ask(&mut self, stream: &mut Stream, watchers: &mut [Watcher]) {
        let rng = &mut self.watch_clients.rng;
        match rng.random_range(0..100) {
            0..20 => {
                let server = Rc::clone(&stream.server);
                stream.progress = Some(Box::pin(async move { server.request_progress().await }));
            }
            20..30 => stream.server.notify_progress(),
            30..33 => {
                let watcher = &mut watchers[rng.random_range(0..watchers.len())];
                // The client ignores further responses to the old watcher.
                stream.server.cancel(watcher.id);
                *watcher = Watcher::draw(rng, self.oracles.model().revision());
                stream.create(watcher);
            }
            _ => {}
        }
        stream.progress.take_if(|request| poll_once(request).is_some());
    }

    /// Returns a description of a v3 watcher that has not received all its changes, if there is
    /// one.
    pub(crate) fn watchers_missing(&self) -> Option<String> {
        let watchers = self.watch_clients.clients.iter().flat_map(|client| &client.watchers);
        for watcher in watchers {
            let missing = self.oracles.watch_missing(&watcher.interest, watcher.next);
            if watcher.next == 0 || missing > 0 {
                let (interest, next) = (&watcher.interest, watcher.next);
                return Some(format!("{interest:?} at {next} lacks {missing} changes"));
            }
        }
        None
    }

    /// Schedules the first action of each client with v3 watches.
    pub(crate) fn start_watch_clients(&mut self) {
        for number in 0..CLIENTS {
            self.schedule.after(50_000, Event::WatchClient(number));
        }
    }
}
