//! Tests that deleted rows leave the file and its copies.

use bolt::{Bolt, Defragmenter, Progress, SortedBatch, View};
use bytes::Bytes;
use disk::OpenMode;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use simdisk::SimDisk;

use crate::common::{Model, Shape, apply, assert_checked, assert_same, db_path, open};

const SECRET: &[u8] = b"<secret>";
const ROWS: u32 = 600;

/// Writes rows in many commits, of which some have secrets, and then deletes or replaces those.
fn with_deleted_secrets(sim: &SimDisk, seed: u64) -> (Bolt, Model) {
    let rng = &mut StdRng::seed_from_u64(seed);
    let (mut bolt, mut model) = (open(&sim.disk(), Shape::small()), Model::new());
    let mut commit = |rows: Vec<(u32, Option<Bytes>)>| {
        let rows = rows.into_iter().map(|(key, value)| (key.to_be_bytes().to_vec().into(), value));
        let batch = SortedBatch { buckets: vec![(Bytes::from("key"), rows.collect())] };
        bolt.commit(&batch).unwrap();
        apply(&mut model, &batch);
    };

    let one_in = rng.random_range(1..40);
    for first in (0..ROWS).step_by(50) {
        let mut value = |key: u32| {
            let content = if key.is_multiple_of(one_in) { SECRET } else { b"ordinary" };
            Some(content.repeat(rng.random_range(1..300)).into())
        };
        commit((first..first + 50).map(|key| (key, value(key))).collect());
    }
    let replacement = rng.random_bool(0.5).then(|| Bytes::from("encrypted"));
    commit((0..ROWS).step_by(one_in as usize).map(|key| (key, replacement.clone())).collect());
    (bolt, model)
}

fn has_secret(bytes: &[u8]) -> bool {
    bytes.windows(SECRET.len()).any(|window| window == SECRET)
}

fn file_of(sim: &SimDisk) -> Vec<u8> {
    let file = sim.disk().open(db_path(), OpenMode::Read).unwrap();
    let mut bytes = vec![0; file.len().unwrap().try_into().unwrap()];
    file.read_exact_at(0, &mut bytes).unwrap();
    bytes
}

/// Reads the image in pieces that do not line up with the pages.
fn image_of(view: &View) -> Vec<u8> {
    let mut image = vec![0; view.len().try_into().unwrap()];
    for (offset, piece) in (0..).step_by(3000).zip(image.chunks_mut(3000)) {
        assert_eq!(view.read_image(offset, piece).unwrap(), piece.len());
    }
    image
}

fn run(position: &mut Defragmenter, bolt: &mut Bolt) -> Progress {
    let steps = std::iter::repeat_with(|| position.advance(bolt).unwrap());
    steps.take(2000).find(|progress| *progress != Progress::Made).expect("an end")
}

#[test]
fn a_copy_has_all_rows_and_none_that_were_deleted() {
    for seed in 0..10 {
        let (bolt, model) = with_deleted_secrets(&SimDisk::new(seed), seed);
        assert!(has_secret(&image_of(&bolt.view())), "seed {seed} tests nothing");
        let image = image_of(&bolt.view_for_copy());
        assert!(!has_secret(&image), "seed {seed}");

        let copy = SimDisk::new(0).disk();
        copy.open(db_path(), OpenMode::CreateNew).unwrap().write_at(0, &image).unwrap();
        assert_checked(&copy, &model, "the copy");
        assert_same(&open(&copy, Shape::small()).view(), &model, "the copy");
    }
}

#[test]
fn a_defragmentation_durably_removes_deleted_rows_from_the_file() {
    for seed in 0..10 {
        let sim = SimDisk::new(seed);
        let (mut bolt, model) = with_deleted_secrets(&sim, seed);
        assert_eq!(run(&mut Defragmenter::new(64 << 10), &mut bolt), Progress::Done);
        assert_same(&bolt.view(), &model, "defragmented");
        drop(bolt);

        sim.crash();
        assert!(!has_secret(&file_of(&sim)), "seed {seed}");
        assert_checked(&sim.disk(), &model, "erased");
    }
}

#[test]
fn a_view_keeps_its_rows_and_delays_the_end_of_a_defragmentation() {
    let sim = SimDisk::new(1);
    let (mut bolt, mut model) = with_deleted_secrets(&sim, 1);
    let row = |value| SortedBatch { buckets: vec![("key".into(), vec![("last".into(), value)])] };
    let secret = row(Some(SECRET.into()));
    bolt.commit(&secret).unwrap();
    apply(&mut model, &secret);
    let view = bolt.view();
    bolt.commit(&row(None)).unwrap();

    let mut position = Defragmenter::new(64 << 10);
    assert_eq!(run(&mut position, &mut bolt), Progress::Blocked);
    assert_same(&view, &model, "pinned");
    drop(view);
    assert_eq!(run(&mut position, &mut bolt), Progress::Done);
    assert!(!has_secret(&file_of(&sim)));
}

#[test]
fn a_defragmentation_never_reports_success_if_a_full_disk_has_left_deleted_rows() {
    let start = SimDisk::new(1);
    let (bolt, model) = with_deleted_secrets(&start, 1);
    drop(bolt);

    // The disk becomes full at each write in turn, and then rejects overwrites too.
    let mut unerased = 0;
    for writes in 0.. {
        let sim = start.fork();
        let (mut bolt, mut position) =
            (open(&sim.disk(), Shape::small()), Defragmenter::new(64 << 10));
        sim.fail_after_writes(writes);
        let end = std::iter::repeat_with(|| position.advance(&mut bolt).ok())
            .find(|progress| *progress != Some(Progress::Made));
        match end.flatten() {
            Some(Progress::Done) => {
                assert!(!has_secret(&file_of(&sim)), "after {writes} writes");
                break;
            }
            Some(Progress::NoRoomToErase) => {
                unerased += 1;
                sim.fail_after_writes(u64::MAX);
                assert_eq!(run(&mut Defragmenter::new(64 << 10), &mut bolt), Progress::Done);
                assert!(!has_secret(&file_of(&sim)), "second attempt after {writes} writes");
                assert_same(&bolt.view(), &model, "second attempt");
            }
            // A commit has failed.
            other => assert_eq!(other, None),
        }
    }
    assert!(unerased > 0);
}
