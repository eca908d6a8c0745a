//! The space, the writes and the reads that rows of about a page need.

use bolt::{Bolt, BoltError, Cursor, SortedBatch};
use bytes::Bytes;
use disk::OpenMode;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use simdisk::SimDisk;

use crate::common::*;

fn open_default(sim: &SimDisk) -> Bolt {
    open(&sim.disk(), Shape { page_size: 4096, ..Shape::small() })
}

/// Puts rows of the given sizes, and deletes those without a size.
fn commit(bolt: &mut Bolt, rows: impl IntoIterator<Item = (u64, Option<usize>)>) {
    let op = |(number, bytes): (u64, Option<usize>)| {
        (Bytes::copy_from_slice(&number.to_be_bytes()), bytes.map(|it| vec![7; it].into()))
    };
    let buckets = vec![("key".into(), rows.into_iter().map(op).collect())];
    bolt.commit(&SortedBatch { buckets }).unwrap();
}

#[test]
fn large_rows_need_little_padding_and_deletes_do_not_increase_usage() {
    for (row_bytes, percent_max) in [(2100, 125), (4200, 110), (6000, 115)] {
        let sim = SimDisk::new(1);
        let mut bolt = open_default(&sim);
        for first in (0..1000).step_by(250) {
            commit(&mut bolt, (first..first + 250).map(|number| (number, Some(row_bytes))));
        }
        let percent = sim.written_bytes() * 100 / (1000 * row_bytes as u64);
        assert!(percent <= percent_max, "{row_bytes}: {percent} %");
        let before = bolt.sizes().in_use_bytes;
        commit(&mut bolt, (0..1000).step_by(7).map(|number| (number, None)));
        assert!(bolt.sizes().in_use_bytes <= before, "{row_bytes}");
    }
}

#[test]
fn lookups_in_shared_leaves_find_the_rows_of_each_commit_in_any_order() {
    let (sim, mut rng) = (SimDisk::new(1), StdRng::seed_from_u64(1));
    let mut bolt = open_default(&sim);
    let mut sizes = std::collections::BTreeMap::new();
    for _commit in 0..20 {
        let change = |rng: &mut StdRng| rng.random_bool(0.8).then(|| rng.random_range(2050..2300));
        let changes: std::collections::BTreeMap<u64, _> =
            (0..500).map(|_| (rng.random::<u64>() >> 52 << 20, change(&mut rng))).collect();
        commit(&mut bolt, changes.clone());
        sizes.extend(changes);

        let (view, mut cursor) = (bolt.view(), Cursor::default());
        let scattered = (0..5000).map(|_| rng.random::<u64>() >> 52 << 20);
        for number in sizes.keys().copied().chain(scattered) {
            let found = view.get_with(b"key", &number.to_be_bytes(), &mut cursor).unwrap();
            let expected = sizes.get(&number).copied().flatten();
            assert_eq!(found.map(|value| value.len()), expected, "{number}");
        }
    }
}

#[test]
fn corruption_of_a_row_is_detected_also_if_only_that_row_is_read() {
    let sim = SimDisk::new(1);
    let mut bolt = open_default(&sim);
    commit(&mut bolt, (0..100).map(|number| (number, Some(2100))));
    let view = bolt.view();
    let get = |number: u64| view.get(b"key", &number.to_be_bytes());
    (0..100).for_each(|number| assert!(get(number).unwrap().is_some()));

    let row = [&50_u64.to_be_bytes()[..], &[7; 2100]].concat();
    let bytes = &sim.snapshot_files()[db_path()];
    let start = bytes.windows(row.len()).position(|window| window == row).unwrap();
    let file = sim.disk().open(db_path(), OpenMode::CreateOrOpen).unwrap();
    for at in [start, start + 8, start + row.len() - 1] {
        file.write_at(at as u64, &[bytes[at] ^ 1]).unwrap();
        assert!(matches!(get(50), Err(BoltError::Corrupt { .. })), "byte {}", at - start);
        assert!(get(51).unwrap().is_some());
        file.write_at(at as u64, &[bytes[at]]).unwrap();
    }
}

/// As under Kubernetes: sizes differ, and each compaction leaves a few rows for a while.
#[test]
fn pages_freed_by_compaction_are_reused() {
    let (sim, mut rng) = (SimDisk::new(1), StdRng::seed_from_u64(1));
    let mut bolt = open_default(&sim);
    let (mut live, mut next, mut most_in_use) = (Vec::new(), 0, 0);
    for _compaction in 0..20 {
        let old = next;
        for _commit in 0..5 {
            let size = |rng: &mut StdRng| match rng.random() {
                true => rng.random_range(300..900),
                false => rng.random_range(2_000..9_000),
            };
            commit(&mut bolt, (next..next + 100).map(|it| (it, Some(size(&mut rng)))));
            live.extend(next..next + 100);
            next += 100;
        }
        most_in_use = most_in_use.max(bolt.sizes().in_use_bytes);
        let dead = live.extract_if(.., |number| *number < old && rng.random_bool(0.7));
        commit(&mut bolt, dead.map(|number| (number, None)));
    }
    let total_bytes = bolt.sizes().total_bytes;
    assert!(total_bytes < most_in_use * 3 / 2, "{total_bytes} bytes for {most_in_use}");
}
