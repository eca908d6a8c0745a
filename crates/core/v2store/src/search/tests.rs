use proptest::prelude::*;

use super::*;
use crate::{Lifetime, Store};

const KEYS: [&str; 8] = ["/", "/1", "/1/a", "/1/a/b", "/1/ab", "/1/ab/c", "/1/_h", "/1/_h/x"];

/// Makes one change in a small tree.
fn change(store: &mut Store, key: &str, kind: u8) {
    let _ = match kind {
        0 => store.set(key, true, "", Lifetime::default()),
        1 => store.set(key, false, "v", Lifetime::default()),
        2 => store.update(key, "", Lifetime { expiration: None, refresh: true }),
        _ => store.delete(key, true, true),
    };
}

proptest! {
    #[test]
    fn batched_history_searches_find_the_same_events_as_separate_scans(
        changes in proptest::collection::vec((2..KEYS.len(), 0u8..4), 1..60),
        wishes in proptest::collection::vec((0..KEYS.len(), any::<bool>(), 1u64..60), 1..12),
    ) {
        let mut store = Store::new();
        for (key, kind) in changes {
            change(&mut store, KEYS[key], kind);
        }
        let until = store.index();
        let mut searches = Searches::default();
        let mut expected = Vec::new();
        for (number, (key, recursive, from)) in wishes.into_iter().enumerate() {
            let found = store.history().scan(KEYS[key], recursive, from, until).unwrap();
            expected.extend(found.map(|event| (number, event.index)));
            let search = Search { key: KEYS[key].to_owned(), recursive, from, until };
            searches.add(search, number);
        }
        let mut found = Vec::new();
        for event in store.history().events() {
            let responded = searches.served_by(event.index, EventHead::of(event));
            found.extend(responded.into_iter().map(|number| (number, event.index)));
        }
        found.sort_unstable();
        prop_assert_eq!(found, expected);
    }
}

#[test]
fn a_search_matches_only_events_within_its_index_range() {
    let mut searches = Searches::default();
    let search = |from, until| Search { key: "/1/k".to_owned(), recursive: false, from, until };
    searches.add(search(5, 7), "a");
    searches.add(search(6, 6), "b");
    let event = EventHead { path: "/1/k", refresh: false, removes_directory: false };
    assert_eq!(searches.lowest(), Some(5));
    assert!(searches.served_by(4, event).is_empty() && searches.served_by(8, event).is_empty());
    assert_eq!(searches.served_by(6, event), ["a", "b"]);
    assert!(searches.is_empty());
    searches.add(search(1, 2), "c");
    let over = searches.take(|search, _| search.until < 3);
    assert_eq!(over, [(search(1, 2), "c")]);
    assert!(searches.is_empty());
}
