use std::collections::BTreeMap;
use std::convert::Infallible;

use proptest::prelude::*;

use super::*;
use crate::Lifetime;

const LIMITS: HistoryLimits = HistoryLimits { events: 1500, bytes: 1 << 20 };

/// A store, its log, and the rows as the database would hold them.
struct Scene {
    store: Store,
    log: EventLog,
    rows: BTreeMap<u64, Vec<u8>>,
}

impl Scene {
    fn new(limits: HistoryLimits) -> Self {
        let log = EventLog::new(limits, 0, 0..0);
        Self { store: Store::new(), log, rows: BTreeMap::new() }
    }

    fn set(&mut self, value: &str) {
        let applied = self.store.set("/1/k", false, value, Lifetime::default());
        let mut ops = Vec::new();
        applied.events.iter().for_each(|event| self.log.push(event, &mut ops));
        self.write(ops);
        self.log.check_invariants(&self.store);
    }

    fn write(&mut self, ops: Vec<Op>) {
        assert!(ops.len() <= 1 + SWEEP_ROWS, "{} rows for one event", ops.len());
        for op in ops {
            let index = event_rows::index_of(&op.key).unwrap();
            match op.value {
                Some(row) => self.rows.insert(index, row.to_vec()),
                None => self.rows.remove(&index),
            };
        }
    }

    fn restart(&mut self, limits: HistoryLimits) {
        let state = self.log.state_op(&self.store).value.unwrap();
        let total_at = |index| {
            let row: Option<&Vec<u8>> = self.rows.get(&index);
            Ok::<_, Infallible>(row.and_then(|row| event_rows::total_of(row)))
        };
        let restored = EventLog::restore(&state, self.store.index(), limits, total_at);
        let (log, past) = restored.unwrap().expect("the rows are complete");
        assert_eq!(past.stats, self.store.stats());
        assert_eq!(past.front, self.store.history().ring().0);
        self.log = log;
        self.log.check_invariants(&self.store);
    }

    /// The actual size of all rows from the oldest event on.
    fn kept_bytes(&self) -> u64 {
        self.rows.range(self.log.first()..).map(|(_, row)| event_rows::cost(row)).sum()
    }
}

#[test]
fn the_oldest_event_is_dropped_exactly_when_the_count_limit_is_exceeded() {
    let mut scene = Scene::new(LIMITS);
    for _ in 0..1500 {
        scene.set("v");
    }
    assert_eq!(scene.log.first(), 1);
    scene.set("v");
    assert_eq!((scene.log.first(), scene.rows.len()), (2, 1500));
    scene.restart(HistoryLimits::UNLIMITED);
    assert_eq!(scene.log.first(), 2);
    scene.restart(HistoryLimits { events: 0, ..LIMITS });
    assert_eq!(scene.log.first(), 502, "as many events as a .snap file holds are kept");
    scene.set("v");
    assert_eq!((scene.log.first(), scene.rows.len()), (503, 1501 - SWEEP_ROWS));
    (0..100).for_each(|_| scene.set("v"));
    assert_eq!((scene.rows.len(), scene.rows.keys().next()), (1000, Some(&scene.log.first())));
}

#[test]
fn a_full_event_log_stays_just_under_its_byte_limit() {
    let limits = HistoryLimits { events: 100_000, bytes: 400_000 };
    let mut scene = Scene::new(limits);
    let value = "x".repeat(100);
    for number in 0..6000 {
        scene.set(&value);
        if number % 700 == 0 {
            scene.restart(limits);
        }
        let kept = scene.kept_bytes();
        assert!(kept <= limits.bytes, "{kept}");
        let part = limits.bytes / 50;
        assert!(scene.log.first() == 1 || kept + part > limits.bytes, "only {kept}");
        assert!((kept..kept + part).contains(&scene.log.bytes()), "{kept} {}", scene.log.bytes());
    }
    assert!(scene.log.first() > 1000);
}

#[test]
fn the_newest_thousand_events_are_kept_even_over_the_byte_limit() {
    let mut scene = Scene::new(HistoryLimits { events: 2000, bytes: 1 });
    (0..1200).for_each(|_| scene.set("v"));
    assert_eq!(scene.log.first(), 201);
    scene.restart(HistoryLimits { events: 2000, bytes: 1 });
    assert_eq!(scene.log.first(), 201);
}

#[test]
fn rows_of_an_earlier_history_are_deleted_gradually() {
    for rows in [1..300, 900..1500, 1..5000, 4000..4100] {
        let mut scene = Scene::new(LIMITS);
        (0..1000).for_each(|_| scene.set("v"));
        scene.rows.clear();
        scene.rows.extend(rows.clone().map(|index| (index, b"other".to_vec())));
        scene.log = EventLog::new(LIMITS, scene.store.index(), rows.clone());
        scene.store = scene.store.without_history();
        (0..700).for_each(|number| {
            scene.set("v");
            if number == 100 {
                scene.restart(LIMITS);
            }
        });
        let indexes: Vec<u64> = scene.rows.keys().copied().collect();
        assert_eq!(indexes, (1001..=1700).collect::<Vec<_>>(), "{rows:?}");
    }
}

/// Go's server has written events without rows between two runs of this server.
#[test]
fn old_event_rows_are_deleted_after_a_large_index_gap() {
    let mut scene = Scene::new(LIMITS);
    let mut event = (*scene.store.set("/1/k", false, "v", Lifetime::default()).events[0]).clone();
    event.node.modified_index = 1_000_001;
    let mut log = EventLog::new(LIMITS, 1_000_000, 1..300);
    let mut ops = Vec::new();
    log.push(&event, &mut ops);
    assert_eq!(ops.len(), 1 + SWEEP_ROWS, "the old rows are deleted");
}

#[test]
fn events_before_an_index_gap_are_dropped() {
    let mut scene = Scene::new(LIMITS);
    let mut event = (*scene.store.set("/1/k", false, "v", Lifetime::default()).events[0]).clone();
    event.node.modified_index = 7;
    scene.log.push(&event, &mut Vec::new());
    assert_eq!((scene.log.first, scene.log.next), (7, 8));
}

proptest! {
    #[test]
    fn restoring_an_event_log_that_does_not_match_the_store_fails(
        state in proptest::collection::vec(any::<u8>(), 0..200),
    ) {
        let total_at = |_| Ok::<_, Infallible>(Some(0));
        let _ = EventLog::restore(&state, 5, LIMITS, total_at);
        let mut scene = Scene::new(LIMITS);
        scene.set("v");
        let state = scene.log.state_op(&scene.store).value.unwrap();
        prop_assert_eq!(EventLog::restore(&state, 2, LIMITS, total_at).unwrap(), None);
        let missing = |_| Ok::<_, Infallible>(None);
        prop_assert_eq!(EventLog::restore(&state, 1, LIMITS, missing).unwrap(), None);
        let mut other = state.to_vec();
        other[0] = 2;
        prop_assert_eq!(EventLog::restore(&other, 1, LIMITS, total_at).unwrap(), None);
    }
}
