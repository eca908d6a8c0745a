//! Tests how small a defragmentation makes a database, and what it needs on the way.

use std::path::Path;

use crate::common::{Model, Shape, apply, assert_checked, assert_same, db_path, open, read_all};
use bolt::{Bolt, Defragmenter, Progress, SortedBatch, bulk};
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use simdisk::SimDisk;

const PAGE_BYTES: u64 = 4096;
const STEP_BYTES: u64 = 64 * PAGE_BYTES;

fn shape() -> Shape {
    Shape { page_size: 4096, ..Shape::small() }
}

fn rows(ops: impl Iterator<Item = (u64, Option<usize>)>) -> SortedBatch {
    let row = |(number, bytes): (u64, Option<usize>)| {
        (Bytes::copy_from_slice(&number.to_be_bytes()), bytes.map(|bytes| vec![7; bytes].into()))
    };
    SortedBatch { buckets: vec![(Bytes::from("key"), ops.map(row).collect())] }
}

/// Appends rows of these sizes, and deletes every other one.
fn half_empty(sim: &SimDisk, sizes: &[usize]) -> (Bolt, Model) {
    let (mut bolt, mut model) = (open(&sim.disk(), shape()), Model::new());
    let deletes = rows((0..sizes.len() as u64).step_by(2).map(|number| (number, None)));
    for batch in [rows((0..).zip(sizes.iter().copied().map(Some))), deletes] {
        bolt.commit(&batch).unwrap();
        apply(&mut model, &batch);
    }
    (bolt, model)
}

/// Defragments to the end. `between` is called after each step.
fn defragment(bolt: &mut Bolt, mut between: impl FnMut(&mut Bolt, u64)) {
    let mut position = Defragmenter::new(STEP_BYTES);
    for step in 0..2000 {
        match position.advance(bolt).unwrap() {
            Progress::Made => between(bolt, step),
            Progress::Blocked => panic!("there is no view"),
            Progress::NoRoomToErase => panic!("overwriting needs no room here"),
            Progress::Done => return,
        }
    }
    panic!("no end: {:?}", bolt.sizes());
}

/// The size of a new file with these rows.
fn copied_bytes(model: &Model) -> u64 {
    bulk::write(&*SimDisk::new(0).disk(), Path::new("/copy"), model.clone()).unwrap()
}

#[test]
fn in_place_defragmentation_nearly_matches_a_fresh_copy_using_little_extra_space() {
    let mut rng = StdRng::seed_from_u64(1);
    let ranges = [(100, 100), (1000, 1000), (1900, 1900), (4200, 4200), (10, 9000), (10, 90_000)];
    let mut cases: Vec<Vec<usize>> = ranges
        .map(|(min, max)| {
            (0..6_000_000 / (min + max + 200)).map(|_| rng.random_range(min..=max)).collect()
        })
        .into();
    // No gap is large enough for one of the values that stay.
    cases.push([30_000, 40_000].repeat(50));
    for sizes in cases {
        let (sim, what) = (SimDisk::new(1), format!("{:?}", &sizes[..4]));
        let (mut bolt, model) = half_empty(&sim, &sizes);
        let before = bolt.sizes().total_bytes;
        defragment(&mut bolt, |bolt, _| {
            assert!(bolt.sizes().total_bytes <= before + 2 * STEP_BYTES, "{what}: grew");
        });
        let (after, copied) = (bolt.sizes().total_bytes, copied_bytes(&model));
        assert!(after <= copied * 9 / 8 + 32 * PAGE_BYTES, "{what}: {after}, a copy {copied}");
        assert_checked(&sim.disk(), &model, &what);
        assert_same(&bolt.view(), &model, &what);
        assert_eq!(bolt::check(&*sim.disk(), db_path()).unwrap().lone_branches, 0, "{what}");
        let txid = bolt.view().txid();
        defragment(&mut bolt, |_, _| {});
        assert!(bolt.view().txid() < txid + 20, "{what}: packed pages are left alone");
    }
}

#[test]
fn rows_slightly_larger_than_a_page_take_less_than_two_pages_each() {
    let model: Model = half_empty(&SimDisk::new(1), &[4200; 400]).1;
    assert!(copied_bytes(&model) < 310 * PAGE_BYTES);
}

#[test]
fn defragmentation_ends_despite_concurrent_commits() {
    for appended_bytes in [100, 100_000] {
        let sim = SimDisk::new(1);
        let (mut bolt, mut model) = half_empty(&sim, &[500; 4000]);
        defragment(&mut bolt, |bolt, step| {
            let batch =
                rows([(step * 97 % 4000, None), (5000 + step, Some(appended_bytes))].into_iter());
            bolt.commit(&batch).unwrap();
            apply(&mut model, &batch);
        });
        assert!(bolt.sizes().total_bytes < copied_bytes(&model) * 5 / 4, "{:?}", bolt.sizes());
        assert_checked(&sim.disk(), &model, "busy");
        assert_same(&bolt.view(), &model, "busy");
    }
}

/// The pages that a commit has freed become available only with the commit after it.
#[test]
fn shrinking_reclaims_pages_freed_by_the_last_commit() {
    let mut bolt = open(&SimDisk::new(1).disk(), shape());
    bolt.commit(&rows((0..400).map(|number| (number, Some(3000))))).unwrap();
    bolt.commit(&rows((0..300).map(|number| (number, None)))).unwrap();
    while bolt.shrink_step(16).unwrap() > 0 {}
    assert!(bolt.sizes().total_bytes < 150 * PAGE_BYTES, "{:?}", bolt.sizes());
}

#[test]
fn defragmentation_waits_for_a_view_instead_of_growing_the_file() {
    let (mut bolt, model) = half_empty(&SimDisk::new(1), &[500; 8000]);
    let (view, before) = (bolt.view(), bolt.sizes());
    let mut position = Defragmenter::new(STEP_BYTES);
    while position.advance(&mut bolt).unwrap() == Progress::Made {}
    assert_eq!(position.advance(&mut bolt).unwrap(), Progress::Blocked);
    assert!(bolt.sizes().total_bytes <= before.total_bytes + 2 * STEP_BYTES);
    assert_same(&view, &model, "pinned");
    drop(view);
    while position.advance(&mut bolt).unwrap() == Progress::Made {}
    assert!(bolt.sizes().total_bytes < before.in_use_bytes * 2 / 3, "{:?}", bolt.sizes());
}

#[test]
fn defragmenting_on_a_full_disk_leaves_the_database_usable() {
    let sim = SimDisk::new(1);
    let (mut bolt, mut model) = (open(&sim.disk(), shape()), Model::new());
    // Five such rows fit into a page, but only four are appended to one. They fill a file of 1 MiB.
    let batch = rows((0..980).map(|number| (number, Some(780))));
    bolt.commit(&batch).unwrap();
    apply(&mut model, &batch);
    sim.set_space_limit(1 << 20);
    let before = bolt.sizes().in_use_bytes;
    defragment(&mut bolt, |_, _| {});
    assert_checked(&sim.disk(), &model, "full disk");
    sim.set_space_limit(u64::MAX);
    defragment(&mut bolt, |_, _| {});
    assert!(bolt.sizes().total_bytes < before * 7 / 8, "{:?}", bolt.sizes());
    assert_same(&bolt.view(), &model, "room again");
}

#[test]
fn a_power_failure_at_any_write_loses_no_row() {
    // The small rows are packed, and the large ones have to be slid down.
    let sizes = [&[500; 300][..], &[30_000, 40_000].repeat(20)].concat();
    let start = SimDisk::new(1);
    let (bolt, model) = half_empty(&start, &sizes);
    drop(bolt);
    for write in 1.. {
        let sim = start.fork();
        sim.reseed(write);
        let (mut bolt, mut position) = (open(&sim.disk(), shape()), Defragmenter::new(STEP_BYTES));
        sim.crash_at_write(sim.write_count() + write);
        let end = std::iter::repeat_with(|| position.advance(&mut bolt).ok())
            .find(|progress| *progress != Some(Progress::Made));
        drop(bolt);
        sim.crash();
        let bolt = open(&sim.disk(), shape());
        assert!(read_all(&bolt.view()) == model, "write {write}");
        if end == Some(Some(Progress::Done)) {
            assert!(write > 50 && bolt.sizes().free_bytes < 32 * PAGE_BYTES, "{:?}", bolt.sizes());
            return;
        }
    }
}

#[test]
fn packing_alone_does_not_wait_for_a_view() {
    let (mut bolt, model) = half_empty(&SimDisk::new(1), &[500; 4000]);
    let (view, before) = (bolt.view(), bolt.sizes().in_use_bytes);

    let mut position = Defragmenter::packing(STEP_BYTES);
    let steps = std::iter::repeat_with(|| position.advance(&mut bolt).unwrap());
    assert_eq!(steps.take(2000).find(|step| *step != Progress::Made), Some(Progress::Done));

    assert!(bolt.sizes().in_use_bytes < before * 2 / 3, "{:?} of {before}", bolt.sizes());
    assert_same(&view, &model, "pinned");
    assert_same(&bolt.view(), &model, "packed");
}
