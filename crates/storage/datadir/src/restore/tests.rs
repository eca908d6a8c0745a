//! Restores on a simulated disk: checks what members start from, and what is left after a power loss or with a full
//! disk.

use membership::ClusterVersion;
use membership::bootstrap::initial_members;
use prost::Message as _;
use proto::mvccpb::KeyValue;
use runtime::boot::{self, Booted};
use simdisk::SimDisk;
use types::RevKey;

use super::*;

const FILE: &str = "/saved.db";
const REVISION: i64 = 4;

/// Returns a disk with a saved database of an old cluster.
fn with_file() -> SimDisk {
    let sim = SimDisk::new(1);
    let disk = sim.disk();
    let row = |revision: i64, key: &'static str| {
        let pair = KeyValue {
            key: key.into(),
            value: "v".into(),
            create_revision: revision,
            mod_revision: revision,
            version: 1,
            lease: 0,
        };
        (RevKey::new(Revision(revision), 0).to_live().to_vec().into(), pair.encode_to_vec().into())
    };
    let number =
        |name: &'static str, number: u64| (name.into(), number.to_be_bytes().to_vec().into());
    let buckets: Vec<(Bytes, Vec<(Bytes, Bytes)>)> = vec![
        ("key".into(), vec![row(2, "a"), row(3, "b"), row(REVISION, "c")]),
        ("members".into(), vec![("7".into(), r#"{"id":7,"peerURLs":["http://old:1"]}"#.into())]),
        ("meta".into(), vec![number("consistent_index", 40), number("term", 3)]),
    ];
    let len = bolt::bulk::write(disk.as_ref(), Path::new(FILE), buckets).unwrap();
    let file = disk.open(Path::new(FILE), OpenMode::ReadWrite).unwrap();
    let mut image = vec![0; usize::try_from(len).unwrap()];
    file.read_exact_at(0, &mut image).unwrap();
    file.write_at(len, digest::digest(&SHA256, &image).as_ref()).unwrap();
    file.sync_data().unwrap();
    disk.sync_dir(Path::new("/")).unwrap();
    sim
}

fn options(raise_by: i64) -> Options {
    let (file, data_dir) = (FILE.into(), "/new/m".into());
    Options { file, data_dir, wal_dir: None, skip_hash_check: false, raise_by, unix_ms: 1 }
}

fn new_cluster() -> InitialMembers {
    let urls = |url: &str| vec![url.to_owned()];
    let cluster = [("m".to_owned(), urls("http://m:1")), ("n".to_owned(), urls("http://n:1"))];
    let (members, cluster_id) = initial_members(&cluster.into(), "token").unwrap();
    InitialMembers { local: members[0].id, cluster_id, members }
}

fn restored(sim: &SimDisk, options: &Options) -> Result<Restored, BackupError> {
    run_on(&sim.disk(), options, &new_cluster(), &mut |_, _| {})
}

fn start(sim: &SimDisk, options: &Options) -> Result<Booted, boot::BootError> {
    let paths = Paths::new(&options.data_dir, options.wal_dir.as_deref());
    boot::open(&runtime::Options::alone(sim.disk(), paths, ClusterVersion::new(3, 5)), None)
}

#[track_caller]
fn assert_starts(sim: &SimDisk, options: &Options) {
    let booted = start(sim, options).unwrap();
    assert_eq!(booted.metadata.node_id, new_cluster().local);
    let store = booted.machine.store();
    let revision = REVISION + options.raise_by;
    assert_eq!((store.current_revision().0, store.key_count()), (revision, 3));
    let compacted = if options.raise_by > 0 { revision } else { -1 };
    assert_eq!(store.compacted_revision(), Revision(compacted));
    let members: Vec<_> = booted.machine.membership().members.keys().copied().collect();
    assert_eq!(members, new_cluster().members.iter().map(|member| member.id).collect::<Vec<_>>());
}

#[test]
fn a_restored_member_starts_with_the_old_keys_and_new_membership() {
    for raise_by in [0, 1, RAISE_DEFAULT] {
        let sim = with_file();
        let expected =
            Restored { revision: Revision(REVISION), raised: Revision(REVISION + raise_by) };
        assert_eq!(restored(&sim, &options(raise_by)).unwrap(), expected);
        assert_starts(&sim, &options(raise_by));
        let report = bolt::check(sim.disk().as_ref(), Path::new("/new/m/member/snap/db")).unwrap();
        assert!(report.free_pages > 0, "{report:?}");
    }
}

#[test]
fn a_restore_does_not_overwrite_existing_files() {
    let sim = with_file();
    let _ = restored(&sim, &options(0)).unwrap();
    let before = sim.snapshot_files();
    let elsewhere = Options { data_dir: "/other".into(), ..options(0) };
    for (options, expected) in [
        (options(0), "data-dir \"/new/m\" not empty or could not be read"),
        (Options { wal_dir: Some("/new".into()), ..elsewhere.clone() }, "wal-dir \"/new\" exists"),
        (Options { file: "/none".into(), ..elsewhere.clone() }, "open /none: "),
        (Options { raise_by: i64::MAX, ..elsewhere }, "revision 4 cannot be raised by "),
    ] {
        let refused = restored(&sim, &options).unwrap_err().to_string();
        assert!(refused.starts_with(expected), "{refused}");
        assert!(sim.snapshot_files() == before && !sim.disk().exists(Path::new("/other")).unwrap());
    }
}

/// Mount points exist before the member does, and a new file system has `lost+found`.
fn with_volumes(volumes: &[&str]) -> SimDisk {
    let sim = with_file();
    for volume in volumes {
        let dir = Path::new(volume).join("lost+found");
        sim.disk().create_dir_all(&dir).unwrap();
        disk::sync_names_above(sim.disk().as_ref(), &dir, usize::MAX).unwrap();
    }
    sim
}

#[test]
fn a_restore_succeeds_when_target_directories_are_mount_points() {
    for (volumes, wal_dir) in [
        (&["/new/m"][..], None),
        (&["/new/m/member"], None),
        (&["/new/m/member/wal"], None),
        (&["/new/m", "/new/m/member", "/new/m/member/snap", "/new/m/member/wal"], None),
        (&["/new/m", "/fast"], Some("/fast")),
        (&["/new/m/log"], Some("/new/m/log/")),
        (&["/fast"], Some("/fast/log/")),
    ] {
        let (sim, wal_dir) = (with_volumes(volumes), wal_dir.map(PathBuf::from));
        let options = Options { wal_dir, ..options(1) };
        let _ = restored(&sim, &options).unwrap_or_else(|error| panic!("{volumes:?}: {error}"));
        sim.crash();
        assert_starts(&sim, &options);
        for volume in volumes {
            assert!(sim.disk().exists(&Path::new(volume).join("lost+found")).unwrap(), "{volume}");
        }
        assert!(matches!(restored(&sim, &options), Err(BackupError::NotEmpty { .. })));
    }
}

#[test]
fn a_restore_drops_the_state_that_auto_has_left_and_keeps_its_data() {
    for (left, is_restored) in
        [("retired-1/snap", true), ("staged", true), ("staged/member", false)]
    {
        let (sim, options) = (with_volumes(&[&format!("/new/m/auto/{left}")]), options(1));
        let state = Path::new("/new/m/auto/state");
        sim.disk().open(state, OpenMode::CreateNew).unwrap().sync_data().unwrap();
        sim.disk().sync_dir(Path::new("/new/m/auto")).unwrap();

        assert_eq!(restored(&sim, &options).is_ok(), is_restored, "{left}");
        sim.crash();
        assert_eq!(sim.disk().exists(state).unwrap(), !is_restored, "{left}");
        assert!(sim.disk().exists(&Path::new("/new/m/auto").join(left)).unwrap(), "{left}");
        if is_restored {
            assert_starts(&sim, &options);
        }
    }
}

#[test]
fn a_snapshot_with_a_wrong_or_missing_checksum_is_refused() {
    let sim = with_file();
    let disk = sim.disk();
    let file = disk.open(Path::new(FILE), OpenMode::ReadWrite).unwrap();
    let mut original = [0];
    file.read_at(9_000, &mut original).unwrap();
    file.write_at(9_000, b"x").unwrap();
    let refused = restored(&sim, &options(0)).unwrap_err().to_string();
    assert!(refused.starts_with("expected sha256 [") && refused.contains("], got ["), "{refused}");
    file.set_len(file.len().unwrap() - HASH_BYTES).unwrap();
    let refused = restored(&sim, &options(0)).unwrap_err().to_string();
    assert_eq!(refused, "snapshot missing hash but --skip-hash-check=false");
    assert!(!disk.exists(Path::new("/new")).unwrap());
    let unchecked = Options { skip_hash_check: true, ..options(0) };
    assert!(
        matches!(restored(&sim, &unchecked), Err(BackupError::Bolt(_))),
        "pages have checksums"
    );
    file.write_at(9_000, &original).unwrap();
    let _ = restored(&sim, &unchecked).unwrap();
}

#[test]
fn a_restore_on_a_full_disk_leaves_no_files() {
    let sim = with_file();
    let before = sim.snapshot_files();
    let used: usize = before.values().map(Vec::len).sum();
    for room in [0, 5_000, 30_000, 1 << 20] {
        for wal_dir in [None, Some("/fast/log".into())] {
            sim.set_space_limit((used + room) as u64);
            let _ = restored(&sim, &Options { wal_dir, ..options(1) }).unwrap_err();
            assert!(sim.snapshot_files() == before, "{room}");
            for dir in ["/new", "/fast"] {
                assert!(!sim.disk().exists(Path::new(dir)).unwrap(), "{dir} with {room}");
            }
        }
    }
}

/// After a power loss at any time, there is either no member or a complete one. The remains of an incomplete one do not
/// disturb the next restore.
#[test]
fn a_member_never_starts_from_a_partial_restore_after_power_loss() {
    let volumes = ["/new/m/member/snap", "/fast/log"];
    let elsewhere = || Some("/fast/log".into());
    for (volumes, wal_dir) in [(&[][..], None), (&[], elsewhere()), (&volumes, elsewhere())] {
        let options = Options { wal_dir, ..options(1) };
        let fresh = with_volumes(volumes);
        let first = fresh.write_count();
        let _ = restored(&fresh, &options).unwrap();
        let last = fresh.write_count();
        let mut whole = 0;
        for at in first + 1..=last {
            let sim = with_volumes(volumes);
            sim.crash_at_write(at);
            sim.reseed(at);
            let is_told = restored(&sim, &options).is_ok();
            sim.crash();
            let disk = sim.disk();
            let has = |path: &Path| disk.exists(path).unwrap();
            let paths = Paths::new(&options.data_dir, options.wal_dir.as_deref());
            match (has(&paths.db()), Wal::exists(disk.as_ref(), &paths.wal).unwrap()) {
                (true, true) => {
                    assert_starts(&sim, &options);
                    whole += 1;
                }
                (true, false) => assert!(start(&sim, &options).is_err(), "no log at {at}"),
                (false, has_log) => {
                    assert!(!has_log && !is_told, "{at}");
                    let _ = restored(&sim, &options).unwrap();
                    assert_starts(&sim, &options);
                }
            }
        }
        assert!(whole < last - first, "{whole}");
    }
}
