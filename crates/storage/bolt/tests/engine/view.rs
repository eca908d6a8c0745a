//! Tests of views of the database, and of copies made from them, during commits.

use std::ops::ControlFlow;
use std::path::Path;

use crate::common::{
    Model, Shape, apply, assert_checked, assert_same, db_path, open, random_batch, read_all,
};
use bolt::{Bolt, Options, UnlockedReader, View};
use disk::{Disk, OpenMode};
use rand::SeedableRng;
use rand::rngs::StdRng;
use simdisk::SimDisk;

fn image(view: &View, chunk: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    loop {
        let mut buf = vec![0; chunk];
        let got = view.read_image(bytes.len() as u64, &mut buf).unwrap();
        bytes.extend_from_slice(&buf[..got]);
        if got < chunk {
            return bytes;
        }
    }
}

fn open_image(disk: &dyn Disk, name: &str, bytes: &[u8]) -> Bolt {
    let path = Path::new(name);
    let file = disk.open(path, OpenMode::CreateOrOpen).unwrap();
    file.set_len(0).unwrap();
    file.write_at(0, bytes).unwrap();
    drop(file);
    bolt::check(disk, path).unwrap();
    Bolt::create_or_open(disk, path, Options::default()).unwrap()
}

#[test]
fn a_view_does_not_change_during_hundreds_of_commits() {
    let shape = Shape::small();
    let sim = SimDisk::new(1);
    let disk = sim.disk();
    let mut rng = StdRng::seed_from_u64(1);
    let mut bolt = open(&disk, shape);
    let mut model = Model::new();
    let mut pinned: Vec<(View, Model)> = Vec::new();
    for commit in 0..400 {
        let batch = random_batch(&mut rng, &model, shape);
        bolt.commit(&batch).unwrap();
        apply(&mut model, &batch);
        if commit % 90 == 20 {
            pinned.push((bolt.view(), model.clone()));
        }
        if commit % 10 == 0 {
            bolt.shrink_step(16).unwrap();
        }
        if commit % 50 == 0 {
            for (view, old) in &pinned {
                assert_same(&view.clone(), old, &format!("commit {commit}"));
            }
        }
    }
    assert_checked(&disk, &model, "with pins");
    for (index, (view, old)) in pinned.iter().enumerate() {
        let bytes = image(view, 1000 + index * 777);
        assert_eq!(bytes.len() as u64, view.len());
        let other = open_image(&*disk, "/image", &bytes);
        assert!(read_all(&other.view()) == *old);
    }
    let with_pins = bolt.sizes();
    drop(pinned);
    while bolt.shrink_step(64).unwrap() > 0 {}
    assert!(bolt.sizes().total_bytes < with_pins.total_bytes);
    assert_checked(&disk, &model, "without pins");
}

/// In a copy of a database, the newest metadata may be in the page that bbolt would use for the
/// next commit.
#[test]
fn a_snapshot_of_a_view_opens_as_a_writable_database() {
    let shape = Shape::small();
    let sim = SimDisk::new(2);
    let disk = sim.disk();
    let mut rng = StdRng::seed_from_u64(2);
    let mut bolt = open(&disk, shape);
    let mut model = Model::new();
    for round in 0..6 {
        let batch = random_batch(&mut rng, &model, shape);
        bolt.commit(&batch).unwrap();
        apply(&mut model, &batch);
        let bytes = image(&bolt.view(), 4096);
        let mut copy = open_image(&*disk, "/copy", &bytes);
        let mut copied = model.clone();
        for _ in 0..5 {
            let batch = random_batch(&mut rng, &copied, shape);
            copy.commit(&batch).unwrap();
            apply(&mut copied, &batch);
        }
        drop(copy);
        let copy = Bolt::create_or_open(&*disk, Path::new("/copy"), shape.options()).unwrap();
        assert_same(&copy.view(), &copied, &format!("round {round}"));
    }
}

#[test]
fn a_scan_starts_at_the_given_key_and_stops_on_break() {
    let shape = Shape::small();
    let sim = SimDisk::new(3);
    let disk = sim.disk();
    let mut rng = StdRng::seed_from_u64(3);
    let mut bolt = open(&disk, shape);
    let mut model = Model::new();
    for _ in 0..20 {
        let batch = random_batch(&mut rng, &model, shape);
        bolt.commit(&batch).unwrap();
        apply(&mut model, &batch);
    }
    let view = bolt.view();
    let rows = &model[&b"key"[..]];
    for from in ["", "k000100", "k0001005", "k000299", "z", "zzz"] {
        for limit in [1, 3, usize::MAX] {
            let mut found = Vec::new();
            let mut visit = |key: &[u8], _value: &[u8]| {
                found.push(key.to_vec());
                if found.len() == limit {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            };
            view.scan(b"key", from.as_bytes(), &mut visit).unwrap();
            let keys = rows.keys().filter(|key| &key[..] >= from.as_bytes()).take(limit);
            assert!(keys.eq(&found), "{from} {limit}");
        }
    }
    let mut never = |_: &[u8], _: &[u8]| panic!("no rows");
    view.scan(b"missing", b"", &mut never).unwrap();
    assert_eq!(view.get(b"missing", b"k").unwrap(), None);
}

#[test]
fn views_can_be_read_by_other_threads_during_commits() {
    fn shared<T: Send + Sync + Clone>(value: T) -> T {
        value
    }
    fn movable<T: Send>(value: T) -> T {
        value
    }
    let shape = Shape::small();
    let sim = SimDisk::new(4);
    let disk = sim.disk();
    let mut rng = StdRng::seed_from_u64(4);
    let mut bolt = movable(open(&disk, shape));
    let mut model = Model::new();
    for _ in 0..10 {
        let batch = random_batch(&mut rng, &model, shape);
        bolt.commit(&batch).unwrap();
        apply(&mut model, &batch);
    }
    let old = model.clone();
    std::thread::scope(|scope| {
        for _ in 0..2 {
            let (view, old) = (shared(bolt.view()), &old);
            scope.spawn(move || {
                for round in 0..15 {
                    assert_same(&view.clone(), old, &format!("round {round}"));
                }
            });
        }
        for _ in 0..60 {
            let batch = random_batch(&mut rng, &model, shape);
            bolt.commit(&batch).unwrap();
            apply(&mut model, &batch);
        }
    });
    assert_same(&bolt.view(), &model, "after the threads");
}

#[test]
fn a_partitioned_scan_returns_all_rows_in_order_in_even_parts() {
    let sim = SimDisk::new(1);
    let disk = sim.disk();
    let mut bolt = Bolt::create_or_open(&*disk, Path::new("/db"), Options::default()).unwrap();
    let rows = |count: u32| {
        let row = |n: u32| (n.to_be_bytes().to_vec().into(), Some(vec![7; 300].into()));
        bolt::SortedBatch { buckets: vec![("key".into(), (0..count).map(row).collect())] }
    };
    bolt.view().scan_part(b"none", (0, 1), &mut |key, _| panic!("{key:?}")).unwrap();
    for count in [1, 10, 30, 1_000, 30_000] {
        bolt.commit(&rows(count)).unwrap();
        let mut keys = Vec::new();
        for part in 0..4 {
            let mut add = |key: &[u8], _: &[u8]| keys.push(key.to_vec());
            bolt.view().scan_part(b"key", (part as usize, 4), &mut add).unwrap();
            let off = keys.len().abs_diff(((part + 1) * count / 4) as usize);
            assert!(off <= 24 + count as usize / 20, "part {part} of {count} is off by {off}");
        }
        assert!(keys.iter().eq(&Vec::from_iter((0..count).map(u32::to_be_bytes))), "{count}");
    }
}

/// Committing does not overwrite the pages of the previous commit until the new commit is complete.
#[test]
fn a_reader_without_a_lock_detects_later_commits() {
    let shape = Shape::small();
    let sim = SimDisk::new(3);
    let disk = sim.disk();
    let mut rng = StdRng::seed_from_u64(3);
    let mut bolt = open(&disk, shape);
    let mut model = Model::new();
    for commit in 0..60 {
        let batch = random_batch(&mut rng, &model, shape);
        bolt.commit(&batch).unwrap();
        apply(&mut model, &batch);
        let reader = UnlockedReader::open(&*disk, db_path()).unwrap();
        let before = sim.snapshot_files();
        assert_same(&reader.view(), &model, &format!("commit {commit}"));
        assert!(reader.is_current().unwrap());
        assert_eq!(sim.snapshot_files(), before);
        let next = random_batch(&mut rng, &model, shape);
        bolt.commit(&next).unwrap();
        let mut after = model.clone();
        apply(&mut after, &next);
        assert_same(&reader.view(), &model, &format!("after commit {commit}"));
        assert!(!reader.is_current().unwrap() || after == model);
        model = after;
    }
}
