//! Tests that corrupt database files cause errors and never panics.

use std::path::Path;
use std::sync::Arc;

use crate::common::{Model, Shape, apply, db_path, open, random_batch, sizes_after_parts};
use bolt::{Bolt, BoltError, Options, Scrubber, SortedBatch, Unchecked, check};
use bytes::Bytes;
use disk::{Disk, OpenMode};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use simdisk::SimDisk;

fn database(seed: u64, shape: Shape) -> Vec<u8> {
    let sim = SimDisk::new(seed);
    let disk = sim.disk();
    let mut rng = StdRng::seed_from_u64(seed);
    let mut bolt = open(&disk, shape);
    let mut model = Model::new();
    for _ in 0..25 {
        let batch = random_batch(&mut rng, &model, shape);
        bolt.commit(&batch).unwrap();
        apply(&mut model, &batch);
    }
    drop(bolt);
    sim.snapshot_files()[db_path()].clone()
}

fn disk_with(bytes: &[u8]) -> Arc<dyn Disk> {
    let disk = SimDisk::new(0).disk();
    let file = disk.open(db_path(), OpenMode::CreateNew).unwrap();
    file.write_at(0, bytes).unwrap();
    disk
}

/// Reads and writes a database until the first error.
fn exercise(bytes: &[u8]) -> Result<(), BoltError> {
    let disk = disk_with(bytes);
    let checked = check(&*disk, db_path());
    let mut bolt = Bolt::create_or_open(&*disk, db_path(), Options::default())?;
    let view = bolt.view();
    for name in view.buckets()? {
        let mut visit = |_: &[u8], _: &[u8]| std::ops::ControlFlow::Continue(());
        view.scan(&name, b"k", &mut visit)?;
        view.get(&name, b"k000050")?;
    }
    let mut buf = vec![0; 10_000];
    view.read_image(100, &mut buf)?;
    let ops = vec![(Bytes::from("k000060"), None), (Bytes::from("n"), Some(Bytes::from("v")))];
    bolt.commit(&SortedBatch { buckets: vec![(Bytes::from("key"), ops)] })?;
    bolt.shrink_step(30)?;
    checked.map(|_| ())
}

/// Returns all rows of a database, unless it is refused.
fn rows(bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
    let view = Bolt::create_or_open(&*disk_with(bytes), db_path(), Options::default()).ok()?.view();
    let mut rows = Vec::new();
    for name in view.buckets().unwrap() {
        let mut visit = |key: &[u8], value: &[u8]| {
            rows.extend([name.to_vec(), key.to_vec(), value.to_vec()]);
            std::ops::ControlFlow::Continue(())
        };
        view.scan(&name, b"", &mut visit).unwrap();
    }
    Some(rows)
}

fn scrub(bytes: &[u8]) -> Result<(), BoltError> {
    let view = Unchecked::create_or_open(&*disk_with(bytes), db_path(), Options::default())?.view();
    let mut scrubber = Scrubber::default();
    while scrubber.advance(&view, 3_000)?.is_some() {}
    Ok(())
}

#[test]
fn a_flipped_bit_is_harmless_or_detected_by_both_open_and_scrub() {
    let shape = Shape::small();
    let whole = database(1, shape);
    let (written, mut rng, mut noticed) = (rows(&whole).unwrap(), StdRng::seed_from_u64(9), 0);
    for round in 0..3_000 {
        let mut bytes = whole.clone();
        let page = rng.random_range(2..bytes.len() / shape.page_size);
        let within = rng.random_range(0..if round % 2 == 0 { 32 } else { shape.page_size });
        bytes[page * shape.page_size + within] ^= 1 << rng.random_range(0..8);
        let found = rows(&bytes);
        noticed += usize::from(found.is_none());
        assert_eq!(scrub(&bytes).is_ok(), found.is_some(), "page {page}, byte {within}");
        let in_parts = sizes_after_parts(&disk_with(&bytes));
        assert_eq!(in_parts.is_ok(), found.is_some(), "page {page}, byte {within}");
        assert!(found.is_none_or(|rows| rows == written), "page {page}, byte {within}");
    }
    assert!(noticed > 300, "{noticed}");
}

#[test]
fn the_startup_check_skips_pages_that_a_scan_already_verified() {
    let (sim, shape) = (SimDisk::new(0), Shape::small());
    let row = |number: u32| (format!("{number:04}").into(), Some(format!("value {number}").into()));
    let batch = SortedBatch { buckets: vec![("key".into(), (0..1000).map(row).collect())] };
    open(&sim.disk(), shape).commit(&batch).unwrap();
    let bytes = sim.snapshot_files()[db_path()].clone();
    let at = bytes.windows(9).position(|it| it == b"value 999").unwrap();
    for (part, is_found) in [(0, true), (1, false)] {
        let disk = disk_with(&bytes);
        let database = Unchecked::create_or_open(&*disk, db_path(), Options::default()).unwrap();
        database.view().scan_part(b"key", (part, 2), &mut |_, _| {}).unwrap();
        disk.open(db_path(), OpenMode::ReadWrite).unwrap().write_at(at as u64, b"X").unwrap();
        assert_eq!(database.check().is_err(), is_found, "part {part}");
    }
}

#[test]
fn a_lost_write_is_found_although_the_old_page_is_valid() {
    let (sim, shape) = (SimDisk::new(0), Shape::small());
    let mut bolt = open(&sim.disk(), shape);
    let mut commit = |value: u8| {
        let ops = vec![(Bytes::from("k"), Some(Bytes::from(vec![value])))];
        bolt.commit(&SortedBatch { buckets: vec![(Bytes::from("key"), ops)] }).unwrap();
        sim.snapshot_files()[db_path()].clone()
    };
    let files: Vec<Vec<u8>> = (0..10).map(&mut commit).collect();
    let metas = 2 * shape.page_size;
    assert!(rows(&files[9]).is_some());
    assert_eq!(rows(&[&files[9][..metas], &files[8][metas..]].concat()), None);
}

/// Changes each byte of page headers and elements to several values, because corruption to these bytes
/// matters most.
#[test]
fn corrupt_headers_and_elements_never_panic() {
    let shape = Shape::small();
    let whole = database(2, shape);
    for page in 0..(whole.len() / shape.page_size).min(24) {
        for at in 0..32 {
            for value in [1, 0xff] {
                let mut bytes = whole.clone();
                bytes[page * shape.page_size + at] = value;
                match exercise(&bytes) {
                    Ok(()) | Err(BoltError::Corrupt { .. }) => {}
                    Err(other) => panic!("page {page} byte {at}: {other}"),
                }
            }
        }
    }
}

#[test]
fn truncated_files_never_panic() {
    let shape = Shape::small();
    let whole = database(3, shape);
    for len in (1..whole.len()).step_by(331) {
        let result = exercise(&whole[..len]);
        let whole_pages = result.is_ok();
        assert!(whole_pages || matches!(result, Err(BoltError::Corrupt { .. })), "{len}");
        assert!(!whole_pages || len > shape.page_size * 3);
    }
}

#[test]
fn garbage_files_never_panic() {
    let mut rng = StdRng::seed_from_u64(4);
    for len in [1, 80, 1024, 4096, 100_000] {
        let bytes: Vec<u8> = (0..len).map(|_| rng.random()).collect();
        assert!(matches!(exercise(&bytes), Err(BoltError::Corrupt { .. })));
    }
}

/// If the newest meta page is corrupt, only the last commit is lost.
#[test]
fn one_corrupt_meta_falls_back_to_the_other() {
    let shape = Shape::small();
    for seed in 0..8 {
        let whole = database(seed, shape);
        for slot in 0..2 {
            let mut bytes = whole.clone();
            bytes[slot * shape.page_size + 30] ^= 0x55;
            exercise(&bytes).unwrap_or_else(|error| panic!("seed {seed} slot {slot}: {error}"));
        }
        let mut bytes = whole;
        bytes[30] ^= 1;
        bytes[shape.page_size + 30] ^= 1;
        assert!(matches!(exercise(&bytes), Err(BoltError::Corrupt { .. })));
    }
}

#[test]
fn missing_directory_is_an_io_error() {
    let disk = SimDisk::new(0).disk();
    let result = Bolt::create_or_open(&*disk, Path::new("/no/such/db"), Options::default());
    assert!(matches!(result, Err(BoltError::Io { .. })));
}

/// A process created the database file and died before writing to it.
#[test]
fn empty_file_becomes_a_database() {
    let disk = disk_with(b"");
    let bolt = Bolt::create_or_open(&*disk, db_path(), Options::default()).unwrap();
    assert_eq!(bolt.view().buckets().unwrap(), Vec::<Bytes>::new());
}
