//! Measures the database file without syncs: committing the rows of a flush, and reading all rows
//! at a restart.

use std::hint::black_box;

use apply::{Machine, SnapshotBase};
use backend::{BoltEngine, Engine, Rows};
use runtime::ViewSource;
use types::Op;

use crate::case::Run;
use crate::directory::Directory;
use crate::input::{self, scattered};
use crate::member;

/// Number of rows that one flush writes to the database.
pub(super) const ROWS: u64 = 10_000;
/// Number of rows in the database that a restart reads.
pub(super) const RESTART_ROWS: u64 = 20_000;
/// Number of flushes after which the rows repeat, so that the file stays small.
const FLUSHES: u64 = 4;

fn engine(directory: &Directory) -> BoltEngine {
    BoltEngine::open(&osdisk::OsDisk, &directory.path().join("db"), true).expect("open database")
}

fn put_rows(engine: &mut BoltEngine, rows: impl Iterator<Item = Op>) {
    let mut changes = Rows::default();
    rows.for_each(|row| changes.push(row));
    engine.commit(&changes.to_batch()).expect("commit");
}

/// Measures a commit of the database that adds new revisions after the existing ones.
pub(super) fn commit() -> Run {
    let directory = Directory::new();
    let mut engine = engine(&directory);
    let rows: Vec<Op> = (0..FLUSHES * ROWS).map(|turn| input::row(turn + 2, turn)).collect();
    let size = usize::try_from(ROWS).expect("a small number");
    let mut flushes = input::Cycle::of(rows.chunks(size).map(<[Op]>::to_vec));
    Box::new(move || {
        // The closure uses the directory, so that the directory exists as long as the closure.
        let _ = directory.path();
        put_rows(&mut engine, flushes.next().iter().cloned());
    })
}

/// Reads a database and restores the state machine from it.
pub(super) fn restart() -> Run {
    let directory = Directory::new();
    let mut first = engine(&directory);
    let rows = (0..RESTART_ROWS).map(|turn| input::row(turn + 2, scattered(turn, RESTART_ROWS)));
    put_rows(&mut first, rows);
    drop(first);
    Box::new(move || {
        let engine = engine(&directory);
        let view = engine.view();
        let base = SnapshotBase::default();
        let restored = Machine::restore(
            &ViewSource { view: view.as_ref(), threads: 1 },
            member::settings(),
            base,
        );
        let (machine, _) = restored.expect("a database of ours");
        assert_eq!(machine.store().index_len() as u64, RESTART_ROWS);
        black_box(machine);
    })
}
