//! Clients that watch the v2 tree, once or as a stream, and continue with `waitIndex`.
//!
//! Owns:       the watchers from the clients' point of view, and random numbers used only here.
//! Uses:       `world` to reach members.
//! Never:      lets a client receive an event after the process that sent it has ended.
//! Invariants: a client continues with the index after the last event that it received.
//! Source:     etcd 3.4's v2 API.

use member::V2Delivery;
use member::v2_watch::{V2Events, V2Next, V2Watch};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use v2store::Watch;

use crate::Violation;
use crate::clients::KEYS;
use crate::process::{Pending, poll_once};
use crate::requests::v2_path;
use crate::schedule::{Event, ProcessRun};
use crate::world::World;

/// Number of clients with v2 watches.
const CLIENTS: usize = 3;
/// Number of the latest v2 events that the history of a member always contains.
const KEPT_ALWAYS: u64 = v2store::history::CAPACITY as u64;
/// Maximum delay between two actions of a client with v2 watches, in microseconds.
const PAUSE_US: u64 = 60_000;

/// A watcher that is registered at a member, and the events that it should receive.
struct Registered {
    process: ProcessRun,
    events: V2Events,
    /// Index of the past event that immediately answers the watcher, if there is one.
    past: Option<u64>,
    /// The lowest index of an event that the watcher may still receive.
    from: u64,
    /// How many times the watcher has received the event at index `from`. Some events must be
    /// received twice.
    times: usize,
}

/// A client with a v2 watch.
struct Client {
    watch: Watch,
    /// The index after the last event that the client received; 0 when it has received none.
    next: u64,
    registering: Option<(ProcessRun, Pending<Option<V2Watch>>)>,
    registered: Option<Registered>,
}

/// All clients with v2 watches.
pub(crate) struct V2WatchClients {
    rng: StdRng,
    clients: Vec<Option<Client>>,
}

impl V2WatchClients {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed ^ 0x0f2a_77c4);
        let clients = (0..CLIENTS).map(|_| Some(Client::draw(&mut rng))).collect();
        Self { rng, clients }
    }

    /// Ends all clients. They cannot continue in another cluster.
    pub(crate) fn end(&mut self) {
        self.clients.fill_with(|| None);
    }

    /// Ends the registrations at a process that has ended.
    pub(crate) fn disconnect(&mut self, process: ProcessRun) {
        for client in self.clients.iter_mut().flatten() {
            client.registering.take_if(|(at, _)| *at == process);
        }
    }
}

impl Client {
    fn draw(rng: &mut StdRng) -> Self {
        let number = rng.random_range(0..KEYS);
        let key = match rng.random_range(0..4) {
            0 => "/1/keys".to_owned(),
            1 => "/1".to_owned(),
            2 => format!("/1/fading/{number}"),
            _ => v2_path(number),
        };
        let (recursive, stream) = (rng.random_bool(0.7), rng.random_bool(0.5));
        Self {
            watch: Watch { key, recursive, stream, since: 0 },
            next: 0,
            registering: None,
            registered: None,
        }
    }
}

impl World {
    pub(crate) fn start_v2_watch_clients(&mut self) {
        for number in 0..CLIENTS {
            self.schedule.after(50_000, Event::V2WatchClient(number));
        }
    }

    /// Lets a client read events from its v2 watcher, or register a new watcher.
    pub(crate) fn v2_watch_client_turn(&mut self, number: usize) -> Result<(), Violation> {
        let delay_us = self.v2_watch_clients.rng.random_range(1..PAUSE_US);
        self.pause(delay_us, Event::V2WatchClient(number));
        let Some(mut client) = self.v2_watch_clients.clients[number].take() else { return Ok(()) };
        let result = match client.registered.is_some() {
            true => self.v2_read(&mut client),
            false => self.v2_register(&mut client),
        };
        self.v2_watch_clients.clients[number] = Some(client);
        result
    }

    fn v2_register(&mut self, client: &mut Client) -> Result<(), Violation> {
        if client.registering.is_none() {
            let up = self.ids_worth_watching();
            let Some(id) = up.choose(&mut self.v2_watch_clients.rng) else { return Ok(()) };
            let process = self.members[id].process();
            let Some(running) = self.running(process) else { return Ok(()) };
            client.watch.since = client.next;
            let call = running.service.clone().watch_v2(client.watch.clone());
            client.registering = Some((process, Box::pin(call)));
        }
        let Some((process, mut call)) = client.registering.take() else { return Ok(()) };
        let Some(registered) = poll_once(&mut call) else {
            client.registering = Some((process, call));
            return self.pass_on_output(process);
        };
        let (id, watch) = (process.id, &client.watch);
        let Some(registered) = registered else {
            let index = self.running(process).map_or(0, |it| it.state().machine.v2().index());
            // If the events that a client needs are no longer available, the client starts again
            // and accepts the gap. But every member must have the latest events, no matter how the
            // member got its state.
            if client.next == 0 || client.next + KEPT_ALWAYS > index {
                let detail = format!("{watch:?} is refused at {index}");
                return Err(Violation::new("v2 watch", detail));
            }
            client.next = 0;
            return Ok(());
        };
        let index = registered.index;
        self.trace.number(index ^ id.0);
        let from = if client.next == 0 { index + 1 } else { client.next };
        let past = self.oracles.v2_past(watch, from, index);
        let now_us = self.schedule.now_us();
        self.trace.line(now_us, || format!("{id}: at {index} {watch:?}, answered by {past:?}"));
        let from = from.max(index + 1);
        let events = registered.events;
        client.registered = Some(Registered { process, events, past, from, times: 0 });
        client.next = client.next.max(if past.is_none() { from } else { 0 });
        Ok(())
    }

    fn v2_read(&mut self, client: &mut Client) -> Result<(), Violation> {
        let Some(mut registered) = client.registered.take() else { return Ok(()) };
        while let Some(next) = poll_once(registered.events.next()) {
            let V2Next::Event(delivery) = next else { return Ok(()) };
            let V2Delivery::InMemory(notice) = delivery else {
                return Err(Violation::new("v2 watch", "a small event is not in memory"));
            };
            let event = notice.event();
            let index = event.node.modified_index;
            let now_us = self.schedule.now_us();
            self.trace.line(now_us, || format!("{}: v2 tells {event:?}", registered.process.id));
            self.trace.number(index);
            self.stats.add("v2 watch events", 1);
            let right = match registered.past {
                Some(past) => Some((past, 1)),
                None => self.oracles.v2_next(&client.watch, registered.from),
            };
            let is_right = right.is_some_and(|(right, _)| right == index)
                && self.oracles.is_v2_event(index, event);
            if !is_right {
                let (watch, from) = (&client.watch, registered.from);
                let detail = format!("{watch:?} from {from} received {event:?}, not {right:?}");
                return Err(Violation::new("v2 watch", detail));
            }
            client.next = index + 1;
            if registered.past.is_some() || !client.watch.stream {
                // A stream that was answered with a past event sends no further events, so the
                // client registers a new watcher.
                return Ok(());
            }
            registered.times += 1;
            if right.is_some_and(|(_, times)| times == registered.times) {
                (registered.from, registered.times) = (index + 1, 0);
            } else {
                registered.from = index;
            }
        }
        if self.is_alive(registered.process) && self.is_worth_watching(registered.process.id) {
            client.registered = Some(registered);
        }
        Ok(())
    }

    /// Returns a description of a v2 watcher that has not received all its events, if there is one.
    pub(crate) fn v2_watchers_missing(&self) -> Option<String> {
        for client in self.v2_watch_clients.clients.iter().flatten() {
            let Some(registered) = &client.registered else { continue };
            let missing = match registered.past {
                Some(past) => Some((past, 1)),
                None => self.oracles.v2_next(&client.watch, registered.from),
            };
            if let Some((index, _)) = missing {
                return Some(format!("{:?} did not receive {index}", client.watch));
            }
        }
        None
    }
}
