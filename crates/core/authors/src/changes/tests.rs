use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

use mvcc::NoHistory;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest};
use types::Op;

use super::*;

const KEYS: i64 = 20_000;

/// A store with its rows, which counts the work of selections.
#[derive(Default)]
struct Database {
    store: Store,
    rows: BTreeMap<RevKey, (bool, Bytes)>,
    steps: Cell<usize>,
    rows_read: Cell<usize>,
}

impl Database {
    fn of(keys: impl Iterator<Item = Bytes>) -> Self {
        let mut database = Self::default();
        for key in keys {
            let put = PutRequest { key, ..Default::default() };
            let outcome = database.store.put(&put, &|_| true, &NoHistory).unwrap().unwrap();
            database.write(outcome.ops);
        }
        database
    }

    fn delete_all(mut self) -> Self {
        let all = DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), prev_kv: false };
        let outcome = self.store.delete_range(&all);
        self.write(outcome.ops);
        while let Some(outcome) = self.store.delete_step(None) {
            self.write(outcome.ops);
        }
        self
    }

    fn write(&mut self, ops: Vec<Op>) {
        for Op { key, value, .. } in ops {
            let (at, is_delete) = RevKey::parse(&key).unwrap();
            self.rows.insert(at, (is_delete, value.unwrap()));
        }
    }

    /// Returns the positions of one page of changes, and whether older changes follow.
    fn select(&self, request: &ChangesRequest, may_read: fn(&[u8]) -> bool) -> (Vec<RevKey>, bool) {
        let request = ChangesRequest { is_prefix: true, ..request.clone() };
        let mut selection = Selection::new(&request, self.store.current_revision());
        while selection.step(&self.store, &may_read) {
            self.steps.update(|steps| steps + 1);
            selection.read_rows(self).unwrap();
        }

        let has_more = selection.page.has_overflowed();
        (selection.page.into_changes().into_iter().map(|(at, ..)| at).collect(), has_more)
    }

    /// Returns the positions of all changes under a prefix, read page by page.
    fn list(&self, prefix: &'static str, may_read: fn(&[u8]) -> bool) -> Vec<RevKey> {
        let mut request = ChangesRequest { key: prefix.into(), ..Default::default() };
        let mut all = Vec::new();
        loop {
            let (page, has_more) = self.select(&request, may_read);
            request.before = page.last().map(|at| Place { revision: at.main.0, sub: at.sub });
            all.extend(page);
            if !has_more {
                return all;
            }
        }
    }
}

impl History for Database {
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryError> {
        Ok(self.rows.get(&revision).map(|(_, row)| row.clone()))
    }

    fn scan(
        &self,
        from: RevKey,
        visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        let _ = self.rows.range(from..).try_for_each(|(at, (is_delete, row))| {
            self.rows_read.update(|rows| rows + 1);
            visit(*at, *is_delete, row)
        });
        Ok(())
    }
}

/// Returns the key that the test puts at this revision. Keys repeat every [`KEYS`] revisions.
fn key_at(revision: i64) -> Bytes {
    format!("{:05}", revision * 7_919 % KEYS).into()
}

fn database() -> Database {
    Database::of((2..KEYS + 100).map(key_at))
}

#[test]
fn the_newest_changes_are_found_without_reading_all_keys() {
    let database = database();
    database.select(&ChangesRequest { limit: 5, ..Default::default() }, |_| true);
    assert_eq!((database.steps.get(), database.rows_read.get()), (0, 0));
}

#[test]
fn a_page_neither_misses_nor_repeats_a_change() {
    let (database, bounds) = (database(), [i64::MIN, 0, 9, 5_000, KEYS + 91, i64::MAX]);
    let spans = bounds.into_iter().flat_map(|after| bounds.map(|before| (after, before)));
    for (after, before) in spans {
        for (prefix, limit) in [("", 7), ("", 8), ("", 1_000), ("1", 1_000), ("001", 100), ("x", 1)]
        {
            let mut expected = ((2..KEYS + 100).rev())
                .filter(|at| after < *at && *at < before)
                .filter(|at| key_at(*at).starts_with(prefix.as_bytes()));
            let (key, before) = (prefix.into(), Some(Place { revision: before, sub: 0 }));
            let request = ChangesRequest { key, after, before, limit, ..Default::default() };

            let (found, has_more) = database.select(&request, |_| true);
            let page = expected.by_ref().take(limit.try_into().unwrap());
            assert!(found.iter().map(|at| at.main.0).eq(page), "{request:?}");
            assert_eq!(has_more, expected.next().is_some(), "{request:?}");
        }
    }
}

#[test]
fn rows_of_compacted_changes_and_of_unreadable_keys_are_not_listed() {
    // The compaction has begun, but has deleted no row. It supersedes the first 99 revisions.
    let mut database = database();
    drop(database.store.compact(Revision(KEYS + 99)).unwrap());

    let may_read = |key: &[u8]| !key.ends_with(b"7");
    let expected = (100..KEYS + 100).rev().filter(|at| may_read(&key_at(*at)));
    assert!(database.list("", may_read).iter().map(|at| at.main.0).eq(expected));
    assert!(database.rows_read.get() > 0);
}

#[test]
fn the_work_of_a_listing_is_proportional_to_its_length() {
    const CHANGES: usize = 50_000;
    let puts = |count, key: fn(usize) -> String| Database::of((0..count).map(|it| key(it).into()));
    let tenth = |it| if it % 10 == 0 { format!("a/{it}") } else { "b".to_owned() };
    let mixed = |it| if it % 2 == 0 { format!("a/{it}") } else { "b".to_owned() };

    for (shape, database, listed) in [
        ("ascending keys", puts(CHANGES, |it| format!("a/{it:05}")), CHANGES),
        ("scattered keys", puts(CHANGES, |it| format!("a/{}", it * 7_919 % CHANGES)), CHANGES),
        ("one key", puts(CHANGES, |_| "a/".to_owned()), CHANGES),
        ("half of the store", puts(CHANGES, mixed), CHANGES / 2),
        ("a tenth of the store", puts(CHANGES, tenth), CHANGES / 10),
        ("one large delete", puts(CHANGES / 2, |it| format!("a/{it}")).delete_all(), CHANGES),
    ] {
        let found = database.list("a/", |_| true);
        assert!(found.len() == listed && found.is_sorted_by(|one, next| one > next), "{shape}");

        // A step for which no row is read may have examined only a few keys, but counts in full.
        let work = database.steps.get() * STEP_KEYS + database.rows_read.get();
        assert!(work < 15 * CHANGES, "{shape}: {work}");
    }
}
