use backend::{Engine, MemoryEngine};
use types::Op;
use v2store::{EventLog, HistoryLimits, Lifetime, Search, Store};

use super::*;

/// Returns the rows of v2 events, each for the key `/1/k<index % 10>`. Some of the rows are only in
/// the overlay and not in the database.
fn rows(events: u64, indexes: Range<u64>) -> EventRows {
    let mut store = Store::new();
    let mut log = EventLog::new(HistoryLimits { events: 1000, bytes: 1 << 30 }, 0, 0..0);
    let (mut engine, mut overlay) = (MemoryEngine::new(), Overlay::new());
    for index in 1..=events {
        let key = format!("/1/k{}", index % 10);
        let applied = store.set(&key, false, "v", Lifetime::default());
        let mut ops: Vec<Op> = Vec::new();
        applied.events.iter().for_each(|event| log.push(event, &mut ops));
        overlay.extend(ops);
        if index == events / 2 {
            engine.commit(&overlay.begin_flush().to_batch()).unwrap();
            overlay.finish_flush();
        }
    }
    EventRows::pin(&overlay, engine.view(), indexes)
}

fn search(key: &str, from: u64, until: u64) -> Search {
    Search { key: key.to_owned(), recursive: false, from, until }
}

#[test]
fn one_history_scan_finds_the_first_match_for_each_watch() {
    let mut searches = Searches::default();
    for (number, (key, from)) in
        [("/1/k3", 1), ("/1/k3", 4), ("/1/k3", 14), ("/1/none", 1)].into_iter().enumerate()
    {
        searches.add(search(key, from, 100), number);
    }
    let mut found = Vec::new();
    let end = rows(100, 1..101).search(&mut searches, |number, delivery| {
        let V2Delivery::InMemory(notice) = delivery else { panic!("a small event is on disk") };
        found.push((number, notice.event().index));
    });
    assert_eq!(end.unwrap(), 101);
    found.sort_unstable();
    assert_eq!(found, [(0, 3), (1, 13), (2, 23)]);
    assert!(!searches.is_empty());
}

#[test]
fn a_history_scan_stops_at_the_first_missing_event() {
    let seen = |events, indexes| rows(events, indexes).visit(|_, _| Some(())).unwrap();
    assert_eq!(seen(1200, 200..300), 200, "the first event was deleted");
    assert_eq!(seen(1200, 201..300), 300);
    assert_eq!(seen(1200, 1150..1300), 1201, "there are no further events");
    let refused = rows(10, 1..5).visit(|index, _| (index != 3).then_some(()));
    assert_eq!(refused.unwrap_err().0, "malformed row of v2 event 3");
}
