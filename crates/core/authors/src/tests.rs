use std::collections::BTreeMap;
use std::ops::ControlFlow;

use bytes::Bytes;
use mvcc::HistoryError;
use proptest::prelude::*;
use proto::etcdserverpb::PutRequest;
use proto::etch::ChangesRequest;
use proto::stamp::Stamp;
use types::{Op, RevKey};

use crate::{Log, Pruner, Reader, Rows, Selection, Series, Visit, find_moment};

#[derive(Default)]
struct Table(BTreeMap<Bytes, Bytes>);

impl Rows for Table {
    fn scan(&self, from: &[u8], visit: Visit<'_>) -> Result<(), HistoryError> {
        let _ = self.0.range(Bytes::copy_from_slice(from)..).try_for_each(|(k, v)| visit(k, v));
        Ok(())
    }
}

impl Table {
    fn write(&mut self, ops: impl IntoIterator<Item = Op>) {
        for Op { key, value, .. } in ops {
            self.0.remove(&key);
            self.0.extend(value.map(|value| (key, value)));
        }
    }

    /// Stamps revisions 2, 3, ... with these times. A time of 0 leaves the revision unstamped.
    fn of(times: &[u64]) -> Self {
        let (mut table, mut log, mut ops) = (Self::default(), Log::default(), Vec::new());
        for (revision, &unix_ms) in (2..).zip(times).filter(|(_, time)| **time > 0) {
            log.push_v3(revision, Stamp { unix_ms, author: b"a" }, &mut ops);
        }
        table.write(ops.into_iter().chain(log.open_rows()));
        table
    }

    fn has(&self, series: Series, number: u64) -> bool {
        Reader::new(self, series).stamp(number).unwrap().is_some()
    }
}

proptest! {
    #[test]
    fn author_stamps_of_retained_revisions_survive_restarts_and_pruning(
        steps in prop::collection::vec((1..4_u64, 0..1_u64 << 48, 0..200_u8, 0..20_u8), 1..400),
    ) {
        let (mut table, mut log, mut model) = (Table::default(), Log::default(), BTreeMap::new());
        let mut revision = 1;
        for (distance, unix_ms, author, dice) in steps {
            revision += distance;
            let (author, mut ops) = (vec![author; usize::from(author % 100)], Vec::new());
            log.push_v3(revision, Stamp { unix_ms, author: &author }, &mut ops);
            model.insert(revision, (unix_ms, author, dice < 3));
            table.write(ops.into_iter().chain(log.open_rows()));
            if dice == 0 {
                log = Log::restore(&table, revision, None, &mut Vec::new()).unwrap();
            }
        }
        let (mut pruner, at) = (Pruner::default(), revision * 2 / 3);
        for (&number, (.., is_kept)) in model.range(..=at) {
            table.write(pruner.prune_before(number, &table).unwrap());
            if *is_kept {
                pruner.keep(number);
            }
        }
        table.write(pruner.prune_before(at, &table).unwrap());
        let mut reader = Reader::new(&table, Series::V3);
        for number in 0..=revision + 1 {
            let kept = model.get(&number).filter(|it| it.2 || number >= at - at % 128);
            let expected = kept.map(|(unix_ms, author, _)| Stamp { unix_ms: *unix_ms, author });
            prop_assert_eq!(reader.stamp(number).unwrap(), expected);
        }
    }

    #[test]
    fn an_author_stamp_can_be_appended_to_a_corrupt_row(
        row in prop::collection::vec(0..6_u8, 0..64),
        top in any::<bool>(),
    ) {
        let (mut table, number) = (Table::default(), if top { u64::MAX >> 1 } else { 5 });
        table.0.insert(Series::V3.row_key(number).to_vec().into(), [vec![1], row].concat().into());
        let mut log = Log::restore(&table, number - 1, None, &mut Vec::new()).unwrap();
        log.push_v3(number, Stamp { unix_ms: 7, author: b"" }, &mut Vec::new());
        table.write(log.open_rows());
        prop_assert!(table.has(Series::V3, number));
        find_moment(&table, Series::V3, (1..=number, 1), 7).unwrap();
    }
}

#[test]
fn an_author_stamp_takes_about_three_bytes_of_storage() {
    let table = Table::of(&Vec::from_iter((0..12_800).map(|step| 1_800_000_000_000 + 3 * step)));
    assert!(table.0.values().map(Bytes::len).sum::<usize>() < 12_800 * 32 / 10);
}

#[test]
fn v2_author_stamps_are_deleted_with_old_events_and_on_a_rebuild() {
    let (mut table, mut log, mut ops) = (Table::of(&[5]), Log::default(), Vec::new());
    for index in 1..=2_000_u64 {
        log.push_v2(
            index,
            Stamp { unix_ms: 1, author: b"" },
            index.saturating_sub(1_000),
            &mut ops,
        );
    }
    table.write(ops.drain(..).chain(log.open_rows()));
    assert_eq!([700, 1_000, 2_000].map(|index| table.has(Series::V2, index)), [false, true, true]);
    Log::restore(&table, 2, None, &mut ops).unwrap();
    table.write(ops);
    assert_eq!((table.0.len(), table.has(Series::V3, 2)), (1, true));
}

#[test]
fn the_revision_at_a_given_time_is_found_despite_clock_jumps() {
    const HOUR: u64 = 3_600;
    // Each case: the times in seconds of revisions 2, 3, ...; the oldest readable revision; the
    // target time; and the expected `[revision, unknown, disordered]`.
    let cases: [(&[u64], u64, u64, [i64; 3]); 15] = [
        (&[], 1, 50, [1, 0, 0]),
        (&[100, 200, 300], 1, 50, [1, 0, 0]),
        (&[100, 200, 300], 1, 200, [3, 0, 0]),
        (&[100, 200, 300], 1, 999, [4, 0, 0]),
        (&[100, 200, 300], 3, 150, [0, 0, 0]),
        (&[0, 0, 300], 1, 150, [0, 0, 0]),
        (&[100, 0, 0, 300], 1, 150, [2, 2, 0]),
        (&[100, 0], 1, 150, [2, 1, 0]),
        (&[100, 110 + HOUR, 120, 130, 140, 150], 1, 135, [5, 0, 1]),
        (&[HOUR + 100, HOUR + 200, HOUR + 300, 310, HOUR + 400], 1, HOUR + 150, [2, 0, 1]),
        (&[100, HOUR, HOUR, 149], 1, 150, [2, 0, 1]),
        (&[100, HOUR, 200], 1, 150, [2, 0, 1]),
        (&[HOUR, 200, HOUR + 300], 1, HOUR + 150, [3, 0, 1]),
        (&[100, 202, 199, 200, 300], 1, 201, [2, 0, 0]),
        (&[100, HOUR + 202, 300, 400, HOUR + 200, HOUR + 300], 1, HOUR + 201, [6, 0, 0]),
    ];
    for (seconds, oldest, asked, expected) in cases {
        let table = Table::of(&Vec::from_iter(seconds.iter().map(|second| second * 1_000)));
        let readable = (oldest..=seconds.len() as u64 + 1, 1);
        let found = find_moment(&table, Series::V3, readable, asked * 1_000).unwrap();
        assert_eq!(
            [found.revision, found.unknown, found.disordered],
            expected,
            "{seconds:?} {asked}"
        );
    }
}

/// A database in which every row is cut short.
struct Malformed;

impl mvcc::History for Malformed {
    fn value(&self, _: RevKey) -> Result<Option<Bytes>, HistoryError> {
        Ok(Some(Bytes::from_static(b"\x0a\x05k")))
    }

    fn scan(
        &self,
        _: RevKey,
        _: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        Ok(())
    }
}

#[test]
fn a_change_with_a_malformed_row_is_an_error_and_not_left_out() {
    let mut store = mvcc::Store::default();
    let put = PutRequest { key: "k".into(), ..PutRequest::default() };
    drop(store.put(&put, &|_| true, &mvcc::NoHistory).unwrap().unwrap());

    let request = ChangesRequest { key: "k".into(), ..ChangesRequest::default() };
    let mut selection = Selection::new(&request, store.current_revision());
    while selection.step(&store, &|_| true) {}
    assert!(selection.finish(&Malformed, &Table::default()).is_err());
}
