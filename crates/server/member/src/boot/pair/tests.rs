//! Combinations of log and database that users or crashes can create.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use apply::Applied;
use backend::{BoltEngine, Engine as _, Overlay};
use bytes::Bytes;
use membership::{Member, json, rows, v2_tree};
use prost::Message as _;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest, RequestHeader};
use proto::raftpb::{ConfState, HardState, Snapshot, SnapshotMetadata};
use simdisk::SimDisk;
use types::{ClusterId, LogIndex, NodeId, Op};
use v2store::{HistoryLimits, Lifetime};
use wal::{Metadata, WalSnapshot};

use super::*;
use crate::boot::{self, Booted, BootstrapData};
use crate::shared::history::OverlayHistory;
use crate::{CompactionBudget, Options, Timing};

const SEGMENT_BYTES: u64 = 1 << 14;

fn members(ids: &[u64]) -> Vec<Member> {
    let member = |id: &u64| Member {
        id: NodeId(*id),
        peer_urls: vec![format!("http://m{id}:2380")],
        ..Member::default()
    };
    ids.iter().map(member).collect()
}

fn options(sim: &SimDisk, data_dir: &str, wal_dir: Option<&str>) -> Options {
    Options {
        archive: None,
        disk: sim.disk(),
        paths: Paths::new(Path::new(data_dir), wal_dir.map(Path::new)),
        timing: Timing { tick: Duration::from_millis(100), election_ticks: 10 },
        pre_vote: true,
        tick_advance: true,
        snapshot_count: 10_000,
        catchup_entries: 5_000,
        max_wals: 5,
        max_snapshots: 5,
        quota_bytes: 0,
        v2_history: HistoryLimits::UNLIMITED,
        store: mvcc::Limits::NONE,
        max_request_bytes: 1 << 20,
        warning_apply_duration: Duration::from_millis(100),
        compaction: CompactionBudget { batch_rows: 1_000, pause: Duration::ZERO },
        max_learners: 1,
        no_sync: false,
        strict_reconfig_check: true,
        force_new_cluster: false,
        server_version: "3.5.33".to_owned(),
        client_version: None,
        seed: 1,
        segment_bytes: SEGMENT_BYTES,
        policies: crate::Policies::default(),
        start_threads: 1,
    }
}

/// A running member, the only one of its cluster. Therefore each entry in its log is committed.
struct Running {
    booted: Booted,
    pending: Vec<Op>,
    last: u64,
}

impl Running {
    /// Opens the member, and creates its files when there is no log.
    fn start(options: &Options, ids: &[u64]) -> Self {
        let bootstrap = BootstrapData {
            local: NodeId(ids[0]),
            cluster_id: ClusterId(9),
            members: members(ids),
        };
        Self::open(options, Some(&bootstrap)).unwrap()
    }

    fn open(options: &Options, bootstrap: Option<&BootstrapData>) -> Result<Self, BootError> {
        let mut booted = boot::open(options, bootstrap)?;
        let pending = std::mem::take(&mut booted.restored.ops);
        let last = booted.snapshot_index.0;
        let mut running = Self { booted, pending, last };
        let disk = options.disk.as_ref();
        let start = Wal::valid_snapshots(disk, &options.paths.wal).unwrap();
        let start = start.into_iter().rfind(|it| it.index == last).unwrap();
        for entry in Wal::read(disk, &options.paths.wal, start).unwrap().entries {
            running.apply(&entry);
        }
        Ok(running)
    }

    fn apply(&mut self, entry: &Entry) {
        let machine = &mut self.booted.machine;
        let applied: Applied = if entry.entry_type == EntryType::Normal {
            let (view, overlay) = (self.booted.engine.view(), Overlay::new());
            let history = OverlayHistory { overlay: &overlay, view: &view };
            machine.apply(entry, &history).unwrap()
        } else {
            let decision = machine.check_conf_change(entry).unwrap();
            machine.apply_conf_change(entry, decision, &ConfState::default()).unwrap()
        };
        self.pending.extend(applied.ops);
        self.last = entry.index;
    }

    fn put(&mut self, key: &str) {
        let put = PutRequest { key: key.to_owned().into(), ..PutRequest::default() };
        self.request(InternalRaftRequest { put: Some(put), ..Default::default() });
    }

    fn request(&mut self, request: InternalRaftRequest) {
        let header = Some(RequestHeader { id: self.last + 1, ..RequestHeader::default() });
        self.log(InternalRaftRequest { header, ..request }.encode_to_vec().into());
    }

    fn log(&mut self, data: Bytes) {
        let entry = Entry { term: 2, index: self.last + 1, data, ..Entry::default() };
        let hard_state = HardState { term: 2, vote: 1, commit: entry.index };
        self.booted.wal.append(std::slice::from_ref(&entry), Some(&hard_state)).unwrap();
        self.booted.wal.flush(true).unwrap();
        self.apply(&entry);
    }

    fn put_all(&mut self, prefix: &str, count: usize) {
        (0..count).for_each(|number| self.put(&format!("{prefix}{number}")));
    }

    /// Commits the applied entries to the database file, as a running member does from time to time.
    fn flush(&mut self) {
        let mut changes = Overlay::new();
        changes.extend(std::mem::take(&mut self.pending));
        changes.extend(self.booted.machine.meta_ops());
        self.booted.engine.commit(&changes.begin_flush().to_first_batch()).unwrap();
    }

    fn snapshot(&mut self) -> Snapshot {
        let frozen = self.booted.machine.freeze().unwrap();
        let conf_state = ConfState { voters: vec![1], ..ConfState::default() };
        let metadata = SnapshotMetadata { conf_state, index: frozen.index.0, term: frozen.term.0 };
        Snapshot { data: frozen.v2.to_json().into(), metadata }
    }

    /// Writes the file of a snapshot and its record in the log.
    fn save(&mut self, snapshot: &Snapshot) {
        self.booted.snaps.save(snapshot).unwrap();
        let SnapshotMetadata { conf_state, index, term } = snapshot.metadata.clone();
        let record = WalSnapshot { index, term, conf_state: Some(conf_state) };
        self.booted.wal.save_snapshot(&record).unwrap();
    }

    fn revision(&self) -> i64 {
        self.booted.machine.store().current_revision().0
    }
}

/// Does what `etcdctl snapshot restore` does: creates a data directory with a log from a database
/// (internals/disk-formats.md).
fn restore(sim: &SimDisk, from: &str, to: &str, ids: &[u64]) {
    let disk = sim.disk();
    let paths = Paths::new(Path::new(to), None);
    disk.create_dir_all(&paths.snap).unwrap();
    let (entries, hard_state) = consensus::bootstrap::new_cluster(&members(ids));
    let (index, term) = (hard_state.commit, 1);
    let mut changes = Overlay::new();
    let source = BoltEngine::open(disk.as_ref(), &Paths::new(Path::new(from), None).db(), false);
    let view = source.unwrap().view();
    for bucket in Bucket::ALL.into_iter().filter(|bucket| *bucket != Bucket::Members) {
        view.scan(bucket, b"", &mut |key, value| {
            changes.extend([Op::put(bucket, key.to_vec(), value.to_vec())]);
            ControlFlow::Continue(())
        })
        .unwrap();
    }
    changes.extend(members(ids).iter().map(rows::member_row));
    let number = |number: u64| number.to_be_bytes().to_vec();
    changes.extend([
        Op::put(Bucket::Meta, &b"consistent_index"[..], number(index)),
        Op::put(Bucket::Meta, &b"term"[..], number(term)),
    ]);
    let mut engine = BoltEngine::open(disk.as_ref(), &paths.db(), false).unwrap();
    engine.commit(&changes.begin_flush().to_first_batch()).unwrap();

    let mut tree = v2store::Store::new();
    for Member { id, peer_urls, .. } in members(ids) {
        let attributes = json::raft_attributes_to_json(&peer_urls, false);
        let _ = tree.create(
            &v2_tree::raft_attributes_path(id),
            false,
            &attributes,
            Lifetime::default(),
        );
    }
    let conf_state = ConfState { voters: ids.to_vec(), ..ConfState::default() };
    let metadata = SnapshotMetadata { conf_state: conf_state.clone(), index, term };
    let snapshot = Snapshot { data: tree.to_json().into(), metadata };
    SnapStore::new(Arc::clone(&disk), &paths.snap).save(&snapshot).unwrap();
    let metadata = Metadata { node_id: NodeId(ids[0]), cluster_id: ClusterId(9) };
    let wal_options = wal::Options { segment_bytes: SEGMENT_BYTES, no_sync: false };
    let mut log = Wal::create(disk, &paths.wal, metadata, wal_options).unwrap();
    log.append(&entries, Some(&hard_state)).unwrap();
    log.save_snapshot(&WalSnapshot { index, term, conf_state: Some(conf_state) }).unwrap();
}

/// Copies all files below a directory, as `cp -a` does.
fn copy(sim: &SimDisk, from: &str, to: &str) {
    let disk = sim.disk();
    for (path, bytes) in sim.snapshot_files() {
        let Ok(inside) = path.strip_prefix(from) else { continue };
        let target = Path::new(to).join(inside);
        disk.create_dir_all(target.parent().unwrap()).unwrap();
        let file = disk.open(&target, disk::OpenMode::CreateNew).unwrap();
        file.write_at(0, &bytes).unwrap();
        file.sync_data().unwrap();
    }
}

#[track_caller]
fn contradiction(options: &Options) -> ContradictionError {
    match Running::open(options, None).map(|running| running.revision()) {
        Err(error @ BootError::Mismatch { .. }) => {
            let text = error.to_string();
            for path in [&options.paths.wal, &options.paths.db()] {
                assert!(text.contains(&path.display().to_string()), "{text}");
            }
            let BootError::Mismatch { why, .. } = error else { unreachable!() };
            why
        }
        other => panic!("not refused as mismatched: {other:?}"),
    }
}

/// A member with 10 keys in `/old` and its log in `/wal`.
fn old_member(sim: &SimDisk) {
    let mut member = Running::start(&options(sim, "/old", Some("/wal")), &[1]);
    // The three empty entries stand for the leader's first entry, the member's name and the cluster
    // version.
    (0..3).for_each(|_| member.log(Bytes::new()));
    member.put_all("old", 10);
    member.flush();
}

#[test]
fn a_freshly_restored_database_refuses_the_wal_from_before_the_restore() {
    for ids in [&[1][..], &[1, 2, 3], &[4, 5]] {
        let sim = SimDisk::new(1);
        old_member(&sim);
        restore(&sim, "/old", "/new", ids);
        let database = ids.len() as u64;
        let wrong = options(&sim, "/new", Some("/wal"));
        assert_eq!(
            contradiction(&wrong),
            ContradictionError::KeysFromElsewhere { database: LogIndex(database) }
        );
        // The log created by a restore is accepted both where the restore has created it and in a
        // directory to which it was copied, also after a crash at any time.
        copy(&sim, "/new/member/wal", "/moved");
        let right = options(&sim, "/new", Some("/moved"));
        let mut member = Running::open(&right, None).unwrap();
        assert_eq!(member.revision(), 11);
        member.put("new");
        drop(member);
        let mut member = Running::open(&right, None).unwrap();
        assert_eq!(member.revision(), 12);
        member.flush();
        drop(member);
        assert_eq!(Running::open(&right, None).unwrap().revision(), 12);
    }
}

#[test]
fn a_restored_database_with_new_writes_still_refuses_the_old_wal() {
    let sim = SimDisk::new(1);
    old_member(&sim);
    restore(&sim, "/old", "/new", &[1]);
    let right = options(&sim, "/new", None);
    let mut member = Running::open(&right, None).unwrap();
    member.put_all("new", 8);
    member.flush();
    drop(member);
    assert_eq!(contradiction(&options(&sim, "/new", Some("/wal"))), ContradictionError::OtherLog);
    assert_eq!(Running::open(&right, None).unwrap().revision(), 19);
}

/// The log of the earlier restore and the log of the later one begin with the same entries.
#[test]
fn the_log_of_an_earlier_restore_is_refused() {
    let sim = SimDisk::new(1);
    old_member(&sim);
    restore(&sim, "/old", "/first", &[1]);
    copy(&sim, "/first/member/wal", "/again");
    let first = options(&sim, "/first", Some("/again"));
    let mut member = Running::open(&first, None).unwrap();
    member.put_all("first", 5);
    member.flush();
    drop(member);
    restore(&sim, "/first", "/second", &[1]);
    let mut second = Running::open(&options(&sim, "/second", None), None).unwrap();
    assert_eq!(second.revision(), 16);
    second.put_all("second", 3);
    second.flush();
    drop(second);
    assert_eq!(
        contradiction(&options(&sim, "/second", Some("/again"))),
        ContradictionError::OtherLog
    );
    assert_eq!(Running::open(&first, None).unwrap().revision(), 16);
}

#[test]
fn a_member_starts_from_a_moved_wal_despite_a_leftover_copy() {
    for is_restored in [false, true] {
        for (before, after) in [(0, 0), (0, 1), (3, 0), (3, 1), (3, 9)] {
            let sim = SimDisk::new(1);
            old_member(&sim);
            let inside = options(&sim, "/new", None);
            if is_restored {
                restore(&sim, "/old", "/new", &[1]);
            } else {
                drop(Running::start(&inside, &[1]));
            }
            let mut member = Running::open(&inside, None).unwrap();
            member.put_all("before", before);
            member.flush();
            let revision = member.revision();
            drop(member);
            copy(&sim, "/new/member/wal", "/moved");
            let moved = options(&sim, "/new", Some("/moved"));
            for start in 0..3 {
                let mut member = Running::open(&moved, None).unwrap();
                let added = i64::try_from(after).unwrap() * start;
                assert_eq!(member.revision(), revision + added, "{is_restored} {before} {after}");
                member.put_all("after", after);
                if start == 1 {
                    member.flush();
                }
            }
        }
    }
}

#[test]
fn a_restored_member_starts_without_its_snapshot_file() {
    let sim = SimDisk::new(1);
    old_member(&sim);
    restore(&sim, "/old", "/new", &[1]);
    let options = options(&sim, "/new", None);
    let snaps = SnapStore::new(sim.disk(), &options.paths.snap);
    for name in snaps.names().unwrap() {
        sim.disk().remove_file(&options.paths.snap.join(name)).unwrap();
    }
    assert_eq!(Running::open(&options, None).unwrap().revision(), 11);
}

#[test]
fn a_missing_wal_is_an_error_but_a_missing_database_is_rebuilt() {
    let sim = SimDisk::new(1);
    old_member(&sim);
    let lost = contradiction(&options(&sim, "/old", Some("/empty")));
    assert_eq!(lost, ContradictionError::NoLog { database: LogIndex(14) });
    // The log has all entries, so a lost database can be rebuilt from it.
    let member = Running::open(&options(&sim, "/lost", Some("/wal")), None).unwrap();
    assert_eq!(member.revision(), 11);
}

#[test]
fn replaying_the_wal_brings_an_older_database_up_to_date() {
    let sim = SimDisk::new(1);
    let live = options(&sim, "/old", Some("/wal"));
    let mut member = Running::start(&live, &[1, 2]);
    for revision in 1..12 {
        let copied = format!("/copy{revision}");
        copy(&sim, "/old", &copied);
        member.put("k");
        if revision % 3 == 0 {
            member.flush();
        }
    }
    drop(member);
    for revision in 1..12 {
        let copied = options(&sim, &format!("/copy{revision}"), Some("/wal"));
        assert_eq!(Running::open(&copied, None).unwrap().revision(), 12, "copy at {revision}");
    }
}

#[test]
fn a_database_older_than_the_start_of_the_wal_is_refused() {
    let sim = SimDisk::new(1);
    let live = options(&sim, "/old", Some("/wal"));
    let mut member = Running::start(&live, &[1]);
    member.put_all("k", 5);
    member.flush();
    copy(&sim, "/old", "/early");
    member.put_all("k", 600);
    member.flush();
    let snapshot = member.snapshot();
    member.save(&snapshot);
    member.put_all("k", 1);
    member.booted.wal.release_to(LogIndex(snapshot.metadata.index)).unwrap();
    drop(member);
    assert_ne!(
        wal::purge(live.disk.as_ref(), Path::new("/wal"), 1, drop).unwrap(),
        Vec::<String>::new()
    );
    assert_eq!(Running::open(&live, None).unwrap().revision(), 607);

    let early = options(&sim, "/early", Some("/wal"));
    assert_eq!(contradiction(&early), ContradictionError::BeginsLater);
    // Only the database is replaced with an older copy; the log and the snapshot files stay.
    SnapStore::new(sim.disk(), &early.paths.snap).save(&snapshot).unwrap();
    let why = contradiction(&early);
    let is_older = matches!(
        why,
        ContradictionError::OlderThanSnapshot {
            database: LogIndex(6),
            snapshot: LogIndex(606),
            ..
        }
    );
    assert!(is_older, "{why:?}");
}

#[test]
fn a_snapshot_is_used_even_if_a_crash_lost_the_commit_index() {
    let live = options(&SimDisk::new(0), "/data", None);
    let mut member = Running::start(&live, &[1]);
    member.put_all("k", 5);
    member.flush();
    member.booted.wal.append(&[], Some(&HardState { term: 2, vote: 1, commit: 3 })).unwrap();
    member.booted.wal.flush(true).unwrap();
    drop(member);

    let mut member = Running::open(&live, None).unwrap();
    let snapshot = member.snapshot();
    member.save(&snapshot);
    drop(member);
    assert_eq!(boot::open(&live, None).unwrap().snapshot_index.0, 6);
}

#[test]
fn snapshot_installation_at_startup_survives_a_power_loss_at_any_write() {
    for (writes, seed) in (1..30).flat_map(|writes| (0..4).map(move |seed| (writes, seed))) {
        let sim = SimDisk::new(seed);
        let (ahead, behind) = (options(&sim, "/ahead", None), options(&sim, "/behind", None));
        let (mut leader, mut member) =
            (Running::start(&ahead, &[1]), Running::start(&behind, &[1]));
        leader.put_all("k", 5);
        leader.flush();
        let snapshot = leader.snapshot();
        drop(leader);
        behind
            .disk
            .rename(&ahead.paths.db(), &member.booted.snaps.db_snapshot_path(LogIndex(6)))
            .unwrap();
        member.save(&snapshot);
        // The process is killed before it syncs the commit index that makes the snapshot valid.
        member.booted.wal.append(&[], Some(&HardState { term: 2, vote: 1, commit: 6 })).unwrap();
        member.booted.wal.flush(false).unwrap();
        drop(member);

        sim.crash_at_write(sim.write_count() + writes);
        assert!(boot::open(&behind, None).is_ok() || writes < 29, "not all writes were tried");
        sim.crash();
        let member = Running::open(&options(&sim, "/behind", None), None).unwrap();
        assert!([1, 6].contains(&member.revision()), "write {writes}, seed {seed}");
    }
}

#[test]
fn multithreaded_startup_loads_the_local_database_or_a_received_snapshot() {
    let sim = SimDisk::new(1);
    let on_threads = |dir| Options { start_threads: 2, ..options(&sim, dir, None) };
    let (ahead, behind) = (on_threads("/ahead"), on_threads("/behind"));
    let (mut leader, mut member) = (Running::start(&ahead, &[1]), Running::start(&behind, &[1]));
    for (running, count) in [(&mut leader, 5), (&mut member, 2)] {
        running.put_all("k", count);
        running.flush();
    }
    drop(member);
    let mut member = Running::open(&behind, None).unwrap();
    assert_eq!(member.revision(), 3);

    let snapshot = leader.snapshot();
    drop(leader);
    behind
        .disk
        .rename(&ahead.paths.db(), &member.booted.snaps.db_snapshot_path(LogIndex(6)))
        .unwrap();
    member.booted.wal.append(&[], Some(&HardState { term: 2, vote: 1, commit: 6 })).unwrap();
    member.save(&snapshot);
    drop(member);
    assert_eq!(Running::open(&behind, None).unwrap().revision(), 6);
}

#[test]
fn password_revisions_survive_a_power_loss_while_a_go_snapshot_is_installed() {
    use proto::etcdserverpb::AuthUserAddRequest;
    let add_user = |name: &str| {
        let hashed_password = "aGFzaA==".into();
        let user = AuthUserAddRequest { name: name.into(), hashed_password, ..Default::default() };
        InternalRaftRequest { auth_user_add: Some(user), ..Default::default() }
    };
    for writes in 1..40 {
        let sim = SimDisk::new(writes);
        let (ahead, behind) = (options(&sim, "/ahead", None), options(&sim, "/behind", None));
        let mut member = Running::start(&behind, &[1]);
        member.request(add_user("known"));
        member.flush();
        let mut leader = Running::start(&ahead, &[1]);
        leader.request(add_user("known"));
        leader.request(add_user("new"));
        leader.pending.retain(|op| !op.key.starts_with(b"passwordRevision/"));
        leader.flush();
        let snapshot = leader.snapshot();
        drop(leader);
        let received = member.booted.snaps.db_snapshot_path(LogIndex(3));
        behind.disk.rename(&ahead.paths.db(), &received).unwrap();
        member.booted.wal.append(&[], Some(&HardState { term: 2, vote: 1, commit: 3 })).unwrap();
        member.save(&snapshot);
        drop(member);

        sim.crash_at_write(sim.write_count() + writes);
        assert!(boot::open(&behind, None).is_ok() || writes < 39, "not all writes were tried");
        sim.crash();
        let booted = boot::open(&options(&sim, "/behind", None), None).unwrap();
        let revisions = ["known", "new"].map(|it| booted.machine.password_revision(it.as_bytes()));
        assert_eq!(revisions, [2, 3], "write {writes}");
    }
}
