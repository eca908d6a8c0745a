//! Passes events from the engine to the tracker, and its decisions to the roster.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use discovery::{Notice, Registrar, Roster};
use etch_client::Client;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, sleep_until};

use crate::backend::Backend;
use crate::cleanup;
use crate::engine::{Engine, EngineError, Events};
use crate::inspector::{Inspector, Tags};
use crate::naming::Rules;
use crate::tracker::{Deregister, Effect, Input, Tracker, Update};

/// Interval between container listings. They show whether the engine still responds, and what the
/// event stream missed.
const LIST_PERIOD: Duration = Duration::from_secs(10);
/// The listing interval for Podman, which sends no event when a container begins to stop but drops
/// it from the list.
const PODMAN_LIST_PERIOD: Duration = Duration::from_secs(1);
/// The interval after a listing is at least its duration times this factor, capped at
/// `LIST_PERIOD`.
const LIST_INTERVAL_FACTOR: u32 = 20;
/// The registrar goes through all entries after a change, so changes that follow each other within
/// this time reach it as one batch.
const BATCH_PAUSE_PER_CONTAINER: Duration = Duration::from_micros(200);
const BATCH_PAUSE_MAX: Duration = Duration::from_millis(500);
const RECONNECT_BACKOFF: Duration = Duration::from_millis(250);
const CLEANUP_RETRY_BACKOFF: Duration = Duration::from_secs(5);
/// Capacity of the tracker's input queue. While it is full, the engine's stream is not read.
const INPUTS_MAX: usize = 256;

/// What to register, and how.
#[derive(Debug)]
pub struct Settings {
    /// The engine whose containers are registered.
    pub engine: Engine,
    /// How long entries stay while the engine is unreachable; `None` means forever.
    pub engine_timeout: Option<Duration>,
    /// The layout of the entries.
    pub backend: Backend,
    /// The rules for names and addresses.
    pub rules: Rules,
    /// Tags for all instances.
    pub tags: Option<Tags>,
    /// What happens when a container exits.
    pub deregister: Deregister,
    /// Interval between full resyncs. One also follows each engine outage.
    pub resync_period: Option<Duration>,
    /// Whether this host's orphaned entries are removed at startup and at each resync.
    pub has_cleanup: bool,
    /// Receives a log line, which may contain arbitrary text from a container.
    pub say: fn(&str),
}

struct Follower<'a> {
    settings: &'a Settings,
    client: &'a Client,
    registrar: &'a Registrar,
    roster: Roster,
    inspector: Inspector<'a>,
    tracker: RefCell<Tracker>,
    inputs: mpsc::Sender<Input>,
    synced: Notify,
    is_away: Cell<bool>,
}

/// Keeps the entries of `registrar` in line with the containers, until the future is dropped.
/// Outages of the engine and of the cluster are reported, and do not end it.
pub async fn follow(
    settings: &Settings,
    client: &Client,
    registrar: &Arc<Registrar>,
) -> Infallible {
    let say = settings.say;
    let scope = settings.backend.zone().map(|zone| (zone.clone(), ""));
    let (inputs, receiver) = mpsc::channel(INPUTS_MAX);
    let follower = Follower {
        settings,
        client,
        registrar,
        roster: Roster::start(client, registrar, scope, move |notice| report(notice, say)),
        inspector: Inspector::new(settings),
        tracker: RefCell::new(Tracker::new(settings.deregister, settings.engine_timeout)),
        inputs,
        synced: Notify::new(),
        is_away: Cell::new(false),
    };
    tokio::select! {
        never = Box::pin(follower.track(receiver)) => never,
        never = Box::pin(follower.listen()) => never,
        never = Box::pin(follower.clean()), if settings.has_cleanup => never,
    }
}

fn report(notice: Notice<'_>, say: fn(&str)) {
    match notice {
        // The tracker has already logged this, once for all ports.
        Notice::Added => {}
        Notice::InService(it) => {
            say(&format!("{}: registering {} as {}", it.id, it.endpoint(), it.service))
        }
        Notice::Failing(it, output) => say(&format!("{}: deregistering: {output}", it.id)),
        Notice::Disabled(it, reason) => say(&format!("{}: disabled: {reason}", it.id)),
        Notice::Trouble(message, _) => say(message),
    }
}

impl Follower<'_> {
    async fn track(&self, mut inputs: mpsc::Receiver<Input>) -> Infallible {
        let start = Instant::now();
        let mut inspections = FuturesUnordered::new();
        let (mut batch, mut batch_at) = (Vec::new(), Duration::ZERO);
        loop {
            let wake_at = self.tracker.borrow().wake_at();
            let wake_at = wake_at.into_iter().chain(batch.first().map(|_| batch_at)).min();
            let input = tokio::select! {
                Some(input) = inputs.recv() => input,
                Some(input) = inspections.next() => input,
                () = sleep_until(start + wake_at.unwrap_or_default()), if wake_at.is_some() => {
                    Input::Tick
                }
            };
            let now = start.elapsed();
            for effect in self.tracker.borrow_mut().step(now, input) {
                match effect {
                    Effect::Inspect(id) => inspections.push(async move {
                        let outcome = self.inspector.inspect(&id).await;
                        Input::Inspected(id, outcome.map_err(|error| error.to_string()))
                    }),
                    Effect::Say(text) => (self.settings.say)(&text),
                    Effect::Update(update) => batch.push(update),
                }
            }
            if now >= batch_at && !batch.is_empty() {
                batch.drain(..).for_each(|update| self.update(update));
                let count = u32::try_from(self.tracker.borrow().len()).unwrap_or(u32::MAX);
                batch_at = now + BATCH_PAUSE_MAX.min(BATCH_PAUSE_PER_CONTAINER * count);
            }
        }
    }

    fn update(&self, update: Update) {
        match update {
            Update::Set(id, candidates) => self.roster.set(&id.to_string(), candidates),
            Update::Abandon(id) => self.roster.abandon(&id.to_string()),
            Update::Synced => {
                self.registrar.resync();
                self.synced.notify_one();
            }
        }
    }

    async fn listen(&self) -> Infallible {
        let Settings { engine, engine_timeout, say, .. } = self.settings;
        loop {
            // Open the stream before listing, so that no change is missed in between.
            let Err(error) = match engine.events().await {
                Ok(events) => {
                    let period = if events.is_podman { PODMAN_LIST_PERIOD } else { LIST_PERIOD };
                    tokio::select! {
                        ended = self.read_events(events) => ended,
                        ended = self.read_lists(period) => ended,
                    }
                }
                Err(error) => Err(error),
            };
            self.send(Input::Lost).await;
            if !self.is_away.replace(true) {
                let time = engine_timeout.map(|time| format!(" for {time:?}")).unwrap_or_default();
                let socket = &engine.socket;
                say(&format!("lost the engine at {socket}: {error}; the entries stay{time}"));
            }
            sleep(RECONNECT_BACKOFF).await;
        }
    }

    async fn read_events(&self, mut events: Events) -> Result<Infallible, EngineError> {
        loop {
            for event in events.next().await? {
                self.send(Input::Event(event)).await;
            }
        }
    }

    async fn read_lists(&self, period: Duration) -> Result<Infallible, EngineError> {
        let Settings { engine, resync_period, say, .. } = self.settings;
        let mut resync_at = Some(Instant::now());
        loop {
            let is_due = resync_at.is_some_and(|time| time <= Instant::now());
            if is_due {
                resync_at = resync_period.map(|period| Instant::now() + period);
            }
            // At boot the network may come up later than this process.
            let is_moved = (is_due || self.inspector.host_address().is_empty())
                && self.inspector.find_host_address(self.client).await;
            if is_due || is_moved {
                self.send(Input::Resync).await;
            }
            let asked_at = Instant::now();
            let running = engine.list().await?;
            let pause = (asked_at.elapsed() * LIST_INTERVAL_FACTOR).clamp(period, LIST_PERIOD);
            if self.is_away.replace(false) {
                say("the engine is back");
            }
            self.send(Input::Listed(running)).await;
            let next = Instant::now() + pause.min(engine.timeout);
            sleep_until(resync_at.map_or(next, |time| time.min(next))).await;
        }
    }

    async fn send(&self, input: Input) {
        // The receiver lives as long as this future.
        let _ = self.inputs.send(input).await;
    }

    async fn clean(&self) -> Infallible {
        loop {
            self.synced.notified().await;
            let mut is_said = false;
            while let Err(error) = self.clean_once().await {
                if !std::mem::replace(&mut is_said, true) {
                    (self.settings.say)(&format!("-cleanup failed: {error}; trying again"));
                }
                sleep(CLEANUP_RETRY_BACKOFF).await;
            }
        }
    }

    async fn clean_once(&self) -> Result<(), String> {
        let Settings { backend, rules, say, .. } = self.settings;
        let host = (rules.hostname.as_str(), &*self.inspector.host_address());
        let mut found = cleanup::find(self.client, backend, host).await?;
        {
            let tracker = self.tracker.borrow();
            let wanted = tracker.keys();
            found.retain(|entry| !wanted.contains(entry.key.as_str()));
        }
        for entry in &found {
            if cleanup::remove(self.client, entry).await? {
                say(&format!("removed {}, which has no container", entry.key));
            }
        }
        if !found.is_empty() {
            // Restore the entries of any container that restarted during the cleanup.
            self.registrar.resync();
        }
        Ok(())
    }
}
