use discovery::Store;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const SICK: Condition = Condition::NotReady("sick");

/// A tracker with an engine that answers when it is told to.
struct Bench {
    tracker: Tracker,
    now: Duration,
    containers: BTreeMap<Id, Condition>,
    /// The answers that are on their way.
    responses: VecDeque<Input>,
    is_failing: bool,
    /// How often all containers have been restarted.
    run: usize,
    registered: BTreeSet<Id>,
    abandoned: usize,
    synced: usize,
    said: Vec<String>,
}

fn id(number: usize) -> Id {
    Id::new(&format!("c{number}")).unwrap()
}

impl Bench {
    /// Starts with this many registered containers.
    fn new(deregister: Deregister, count: usize) -> Self {
        let mut bench = Self {
            tracker: Tracker::new(deregister, Some(Duration::from_secs(60))),
            now: Duration::ZERO,
            containers: (0..count).map(|number| (id(number), Condition::Ready)).collect(),
            responses: VecDeque::new(),
            is_failing: false,
            run: 0,
            registered: BTreeSet::new(),
            abandoned: 0,
            synced: 0,
            said: Vec::new(),
        };
        bench.list();
        assert_eq!(bench.synced, 0);
        assert_eq!((bench.pass(0), bench.synced), (count, 1));
        bench
    }

    fn step(&mut self, input: Input) {
        for effect in self.tracker.step(self.now, input) {
            match effect {
                Effect::Inspect(id) => {
                    let found = self.containers.get(&id).map(|it| inspection(&id, *it, self.run));
                    let outcome = if self.is_failing { Err("500".to_owned()) } else { Ok(found) };
                    self.responses.push_back(Input::Inspected(id, outcome));
                }
                Effect::Update(Update::Set(id, entries)) if entries.is_empty() => {
                    assert!(self.registered.remove(&id));
                }
                Effect::Update(Update::Set(id, _)) => assert!(self.registered.insert(id)),
                Effect::Update(Update::Abandon(id)) => {
                    self.abandoned += usize::from(self.registered.remove(&id))
                }
                Effect::Say(text) => self.said.push(text),
                Effect::Update(Update::Synced) => self.synced += 1,
            }
        }
        assert!(self.responses.len() <= INSPECTIONS_MAX);
        assert!(self.tracker.queue.len() <= self.tracker.containers.len());
    }

    fn event(&mut self, number: usize, condition: Condition, change: Change) {
        self.containers.insert(id(number), condition);
        self.step(Input::Event(Event::Of(id(number), change)));
    }

    fn list(&mut self) {
        let running = self.containers.iter().filter(|(_, it)| !matches!(it, Condition::Exited(_)));
        self.step(Input::Listed(running.map(|(id, _)| id.clone()).collect()));
    }

    /// Lets seconds pass, in which the engine answers. Returns how many containers are registered.
    fn pass(&mut self, seconds: u64) -> usize {
        let end = self.now + Duration::from_secs(seconds);
        loop {
            while let Some(response) = self.responses.pop_front() {
                self.step(response);
            }
            let Some(time) = self.tracker.wake_at().filter(|time| *time <= end) else { break };
            self.now = self.now.max(time);
            self.step(Input::Tick);
        }
        self.now = end;
        self.registered.len()
    }
}

fn inspection(id: &Id, condition: Condition, run: usize) -> Inspection {
    Inspection {
        name: id.to_string(),
        condition,
        started_at: run.to_string(),
        stop_signal: Some(28),
        stop_timeout: Duration::ZERO,
        candidates: vec![Candidate {
            instance: registry::Instance::default(),
            entries: vec![Entry { key: id.to_string(), value: String::new(), store: Store::V3 }],
            checks: None,
            failure: None,
        }],
        notes: vec!["a note".to_owned()],
    }
}

#[test]
fn only_stop_signals_deregister_a_running_container_and_only_for_two_minutes() {
    for (signal, expected) in [(15, 0), (9, 0), (2, 0), (28, 0), (1, 1), (3, 1), (10, 1)] {
        let mut bench = Bench::new(Deregister::Always, 1);
        bench.event(0, Condition::Ready, Change::Signalled(signal));
        assert_eq!(bench.registered.len(), expected, "{signal}");
        bench.event(0, Condition::Ready, Change::Checked);
        bench.step(Input::Resync);
        bench.list();
        assert_eq!((bench.pass(119), bench.pass(1)), (expected, 1), "{signal}");
    }
}

#[test]
fn a_restarted_container_is_registered_again_immediately() {
    let mut bench = Bench::new(Deregister::Always, 1);
    bench.event(0, Condition::Ready, Change::Signalled(15));
    bench.event(0, Condition::Exited(0), Change::Exited(0));
    bench.event(0, Condition::Ready, Change::Started);
    assert_eq!(bench.pass(0), 1);

    bench.event(0, Condition::Ready, Change::Signalled(15));
    bench.step(Input::Lost);
    assert_eq!(bench.pass(5), 0);
    bench.run += 1;
    bench.list();
    assert_eq!(bench.pass(0), 1);
}

#[test]
fn a_stale_inspection_does_not_register_an_exited_container() {
    let mut bench = Bench::new(Deregister::Always, 1);
    bench.event(0, Condition::Ready, Change::Other);
    bench.event(0, Condition::Exited(0), Change::Exited(0));
    assert_eq!((bench.registered.len(), bench.pass(0)), (0, 0));
}

#[test]
fn deregister_on_success_lets_entries_of_failed_containers_expire_by_ttl() {
    for (deregister, code, expected) in [
        (Deregister::OnSuccess, 1, 1),
        (Deregister::OnSuccess, 0, 0),
        (Deregister::OnSuccess, 137, 0),
        (Deregister::Always, 1, 0),
    ] {
        let mut bench = Bench::new(deregister, 2);
        bench.event(0, Condition::Exited(code), Change::Exited(code));
        // The second container's exit shows only in the listing.
        bench.containers.insert(id(1), Condition::Exited(code));
        bench.list();
        assert_eq!((bench.pass(0), bench.abandoned), (0, 2 * expected), "{code}");
    }
}

#[test]
fn a_health_status_that_podman_stores_after_its_event_is_still_detected() {
    let mut bench = Bench::new(Deregister::Always, 1);
    bench.event(0, Condition::Ready, Change::Checked);
    bench.containers.insert(id(0), SICK);
    assert_eq!((bench.pass(0), bench.pass(1)), (1, 0));
}

#[test]
fn containers_stay_registered_for_one_minute_of_a_container_engine_outage() {
    let mut bench = Bench::new(Deregister::Always, 3);
    bench.step(Input::Lost);
    bench.containers.insert(id(0), SICK);
    assert_eq!(bench.pass(59), 3);
    bench.list();
    assert_eq!(bench.pass(3600), 2);

    bench.step(Input::Lost);
    assert_eq!(bench.pass(59), 2);
    bench.step(Input::Lost);
    assert_eq!((bench.pass(1), bench.pass(3600)), (0, 0));
    bench.containers.remove(&id(1));
    bench.list();
    assert_eq!((bench.pass(0), bench.synced), (1, 3));
}

#[test]
fn a_failed_inspection_keeps_the_registration_and_is_retried() {
    let mut bench = Bench::new(Deregister::Always, 2);
    bench.is_failing = true;
    bench.event(0, SICK, Change::Other);
    assert_eq!(bench.pass(100), 2);
    bench.containers.remove(&id(1));
    bench.list();
    assert_eq!(bench.pass(0), 1);
    bench.is_failing = false;
    assert_eq!(bench.pass(2), 0);
    assert_eq!(bench.said.iter().filter(|text| text.contains("cannot inspect")).count(), 1);
}

#[test]
fn a_resync_does_not_repeat_the_log_messages_for_a_container() {
    let mut bench = Bench::new(Deregister::Always, 1);
    bench.step(Input::Resync);
    bench.list();
    bench.pass(0);
    assert_eq!(bench.said, ["c0: a note", "c0: registering c0 as "]);
}

/// For any order of events, listings and responses, ready containers end up registered and removed
/// ones are forgotten.
#[test]
fn after_random_state_changes_exactly_the_ready_containers_are_registered() {
    let runs = (0..100).map(|seed| (seed, 4, 150)).chain([(0, 10_000, 15_000)]);
    for (seed, count, steps) in runs {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut bench = Bench::new(Deregister::OnSuccess, count);
        let mut stream = VecDeque::new();
        for _ in 0..steps {
            let id = id(random.random_range(0..count));
            let is_running = !matches!(bench.containers[&id], Condition::Exited(_));
            let (condition, change) = match random.random_range(0..4) {
                _ if !is_running => (Condition::Ready, Change::Started),
                0 => (SICK, Change::Other),
                1 => (Condition::Ready, Change::Checked),
                code => (Condition::Exited(code - 2), Change::Exited(code - 2)),
            };
            bench.containers.insert(id.clone(), condition);
            stream.push_back(Input::Event(Event::Of(id, change)));
            for _ in 0..random.random_range(0..5) {
                let from = if random.random() { &mut stream } else { &mut bench.responses };
                from.pop_front().into_iter().for_each(|input| bench.step(input));
            }
            match random.random_range(0..10 * count) {
                0 => bench.list(),
                1 => {
                    stream.clear();
                    bench.step(Input::Lost);
                    bench.list();
                }
                _ => {}
            }
        }
        stream.into_iter().for_each(|input| bench.step(input));
        bench.pass(0);
        let ready = bench.containers.iter().filter(|(_, it)| **it == Condition::Ready);
        assert!(ready.map(|(id, _)| id).eq(&bench.registered), "seed {seed}");
        bench.containers.clear();
        bench.list();
        assert_eq!((bench.pass(10), bench.tracker.containers.len()), (0, 0), "seed {seed}");
    }
}
