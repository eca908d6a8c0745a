//! Backups of a member that is running on a simulated disk.

use std::io;

use backend::{BoltEngine, Engine as _};
use bolt::SortedBatch;
use disk::OpenMode;
use membership::ClusterVersion;
use prost::Message as _;
use proto::etcdserverpb::{PutRequest, RequestHeader};
use proto::raftpb::{ConfChange, ConfChangeType};
use proto::v2_request::V2Request;
use runtime::boot;
use simdisk::{Access, SimDisk};
use types::{LogIndex, Term};

use super::*;
use crate::V2State;
use crate::rows::CONSISTENT_INDEX;

const MEMBER: NodeId = NodeId(7);
const OPTIONS: wal::Options = wal::Options { segment_bytes: 1 << 16, no_sync: false };

/// A running member, which keeps its files open.
pub(crate) struct Running {
    pub(crate) sim: SimDisk,
    wal: Wal,
    last: u64,
    term: u64,
    engine: BoltEngine,
}

impl Running {
    pub(crate) fn start() -> Self {
        let sim = SimDisk::new(1);
        let disk = sim.disk();
        disk.create_dir_all(Path::new("/d/member/snap")).unwrap();
        let metadata = Metadata { node_id: MEMBER, cluster_id: ClusterId(9) };
        let wal = Wal::create(sim.disk(), Path::new("/d/member/wal"), metadata, OPTIONS).unwrap();
        let engine =
            BoltEngine::open(disk.as_ref(), Path::new("/d/member/snap/db"), false).unwrap();
        let mut running = Self { sim, wal, last: 0, term: 2, engine };
        let member =
            Member { id: MEMBER, peer_urls: vec!["http://m:2380".to_owned()], ..Member::default() };
        let (bootstrap_entries, hard_state) = membership::bootstrap::new_cluster(&[member]);
        running.last = hard_state.commit;
        running.wal.append(&bootstrap_entries, Some(&hard_state)).unwrap();
        running.v2_put("/0/members/7/attributes", r#"{"name":"m","clientURLs":["http://m:2379"]}"#);
        running.v2_put("/0/version", "3.4.0");
        running.v2_put("/1/early", "1");
        running
    }

    fn log(&mut self, data: Bytes) {
        self.append(EntryType::Normal, data);
    }

    fn append(&mut self, entry_type: EntryType, data: Bytes) {
        self.last += 1;
        let entry = Entry { term: self.term, index: self.last, data, entry_type };
        // The only voter of a real cluster writes the same: it stores its new commit index with the
        // next write.
        let hard_state = HardState { term: self.term, vote: MEMBER.0, commit: self.last - 1 };
        self.wal.append(&[entry], Some(&hard_state)).unwrap();
        self.wal.flush(true).unwrap();
    }

    /// Logs the empty entry with which a leader begins its term.
    pub(crate) fn begin_term(&mut self, term: u64) {
        self.term = term;
        self.log(Bytes::new());
    }

    pub(crate) fn v2_put(&mut self, path: &str, value: &str) {
        let request = V2Request {
            id: self.last,
            method: "PUT".to_owned(),
            path: path.to_owned(),
            val: value.to_owned(),
            ..V2Request::default()
        };
        self.log(request.encode());
    }

    fn v2_post(&mut self, path: &str) {
        let request = V2Request {
            id: self.last,
            method: "POST".to_owned(),
            path: path.to_owned(),
            ..V2Request::default()
        };
        self.log(request.encode());
    }

    fn conf_change(&mut self, change_type: ConfChangeType, member: &Member) {
        let context = json::conf_change_context(member, false);
        let change = ConfChange { id: self.last, change_type, node_id: member.id.0, context };
        self.append(EntryType::ConfChange, change.encode());
    }

    pub(crate) fn v3_put(&mut self) {
        let put = PutRequest { key: "k".into(), value: "v".into(), ..PutRequest::default() };
        let header = Some(RequestHeader { id: self.last, ..RequestHeader::default() });
        let request = InternalRaftRequest { header, put: Some(put), ..Default::default() };
        self.log(request.encode_to_vec().into());
    }

    /// Commits rows to the database.
    pub(crate) fn commit(&mut self, ops: impl IntoIterator<Item = Op>) {
        let mut rows = backend::Overlay::new();
        rows.extend(ops);
        self.engine.commit(&rows.begin_flush().to_batch()).unwrap();
    }

    /// Stops the member and returns its disk.
    pub(crate) fn stop(self) -> SimDisk {
        self.sim
    }

    /// Stores the last entry's index and term in the database, as if all entries had been applied.
    pub(crate) fn flush(&mut self) {
        let number = |number: u64| Some(Bytes::copy_from_slice(&number.to_be_bytes()));
        let meta = vec![
            (Bytes::from_static(CONSISTENT_INDEX), number(self.last)),
            (Bytes::from_static(b"term"), number(self.term)),
        ];
        let members = vec![(Bytes::from_static(b"7"), Some(Bytes::from_static(b"{}")))];
        let ours = vec![(Bytes::from_static(b"/1/early"), Some(Bytes::from_static(b"x")))];
        let buckets = [("etchV2", ours), ("members", members), ("meta", meta)];
        let buckets = buckets.map(|(name, rows)| (Bytes::from_static(name.as_bytes()), rows));
        self.engine.commit(&SortedBatch { buckets: buckets.into() }).unwrap();
    }
}

/// Returns a disk on which all reads and listings under `dir` fail.
pub(crate) fn failing_under(sim: &SimDisk, dir: &'static str) -> Arc<dyn Disk> {
    sim.intercepted(move |access, path| match access {
        Access::Read | Access::List if path.starts_with(dir) => Err(io::ErrorKind::Other.into()),
        _ => Ok(()),
    })
}

fn to(dir: &str, with_v3: bool) -> Options {
    Options { data_dir: "/d".into(), backup_dir: dir.into(), with_v3, ..Options::default() }
}

fn backed_up(sim: &SimDisk, options: &Options) -> Result<Vec<String>, BackupError> {
    let mut notes = Vec::new();
    let _ = run_on(&sim.disk(), options, &mut |note| notes.push(note.to_string()))?;
    Ok(notes)
}

fn files(sim: &SimDisk, dir: &str) -> Vec<(PathBuf, Vec<u8>)> {
    sim.snapshot_files().into_iter().filter(|(path, _)| path.starts_with(dir)).collect()
}

fn read(sim: &SimDisk, dir: &str) -> (Past, V2State) {
    let past = Past::read(sim.disk(), Path::new(dir), None).unwrap();
    let state = V2State::of(&past).unwrap();
    (past, state)
}

const ABOUT_MEMBERS: [&str; 2] = [
    "ignoring EntryConfChange raft entry",
    "ignoring member attribute update on /0/members/7/attributes",
];

#[test]
fn backing_up_a_running_member_does_not_modify_its_files() {
    let mut member = Running::start();
    member.v3_put();
    member.v2_put("/1/dir/last", "2");
    let before = files(&member.sim, "/d");
    let notes = backed_up(&member.sim, &to("/b", false)).unwrap();
    assert_eq!(notes, [ABOUT_MEMBERS[0], ABOUT_MEMBERS[1], "ignoring v3 raft entry"]);
    assert!(files(&member.sim, "/d") == before);
    let (past, state) = read(&member.sim, "/b");
    assert_eq!((past.start(), past.entries.len()), ((LogIndex(member.last), Term(2)), 0));
    assert_ne!(past.metadata.node_id, MEMBER);
    let files = state.tree.files("/1");
    let expected = [("/1/dir/last", "2"), ("/1/early", "1")];
    assert_eq!(files, expected.map(|(path, value)| (path.to_owned(), value.to_owned())));
    let (_, source) = read(&member.sim, "/d");
    let key = |state: &V2State| state.tree.get("/1/early", false, false).unwrap().node;
    assert_eq!(key(&state), key(&source), "indexes stay");
    assert!(state.tree.index() >= source.tree.index(), "the index never goes back");
    assert_eq!(state.membership.version, source.membership.version);
}

#[test]
fn a_backup_ignores_a_torn_log_tail() {
    let mut member = Running::start();
    member.v2_put("/1/whole", "1");
    let wal = PathBuf::from("/d/member/wal/0000000000000000-0000000000000000.wal");
    let file = member.sim.disk().open(&wal, OpenMode::ReadWrite).unwrap();
    let end = member.wal.tail_bytes();
    member.v2_put("/1/half", &"x".repeat(2_000));
    // Simulates a crash in which the last write never reached the disk.
    file.write_at(end.next_multiple_of(512) + 512, &[0; 4_096]).unwrap();
    let before = files(&member.sim, "/d");
    backed_up(&member.sim, &to("/b", false)).unwrap();
    assert!(files(&member.sim, "/d") == before);
    let names: Vec<String> =
        read(&member.sim, "/b").1.tree.files("/1").into_iter().map(|(path, _)| path).collect();
    assert_eq!(names, ["/1/early", "/1/whole"]);
}

#[test]
fn a_v3_backup_includes_log_entries_not_yet_in_the_database() {
    let mut member = Running::start();
    member.v3_put();
    member.flush();
    let flushed = member.last;
    member.v3_put();
    member.v2_put("/0/members/7/attributes", r#"{"name":"other","clientURLs":[]}"#);
    member.v2_put("/1/late", "2");
    let notes = backed_up(&member.sim, &to("/b", true)).unwrap();
    assert_eq!(notes, [ABOUT_MEMBERS[0], ABOUT_MEMBERS[1], ABOUT_MEMBERS[1]]);
    let (past, state) = read(&member.sim, "/b");
    let late = |state: &V2State| state.tree.get("/1/late", false, false).unwrap().node;
    assert_eq!(late(&state), late(&read(&member.sim, "/d").1));
    assert_eq!(past.start(), (LogIndex(flushed), Term(2)));
    let lengths: Vec<bool> = past.entries.iter().map(|entry| entry.data.is_empty()).collect();
    assert_eq!(lengths, [false, true, true]);
    assert_eq!(state.tree.files("/1").len(), 2);
    let disk = member.sim.disk();
    let db = BoltEngine::open(disk.as_ref(), Path::new("/b/member/snap/db"), false).unwrap();
    let view = db.view();
    let index = view.get(Bucket::Meta, CONSISTENT_INDEX).unwrap().unwrap();
    assert_eq!(index, flushed.to_be_bytes().as_slice());
    for (bucket, key) in [(Bucket::V2, "/1/early"), (Bucket::Members, "7")] {
        assert_eq!(view.get(bucket, key.as_bytes()).unwrap(), None, "{bucket:?}");
    }
}

#[test]
fn a_backup_has_the_same_v2_keys_regardless_of_flush_timing() {
    // Entries that change the v2 index but do not belong in a backup, each followed by an in-order key.
    let other =
        Member { id: NodeId(8), peer_urls: vec!["http://o:2380".into()], ..Member::default() };
    let steps: [&dyn Fn(&mut Running); 6] = [
        &|member| member.v2_put("/0/members/7/attributes", r#"{"name":"n","clientURLs":[]}"#),
        &|member| member.conf_change(ConfChangeType::AddNode, &other),
        &|member| member.v2_put("/0/members/8/attributes", r#"{"name":"o","clientURLs":[]}"#),
        &|member| member.conf_change(ConfChangeType::RemoveNode, &other),
        &|member| member.v2_put("/0/version", "3.5.0"),
        &|member| member.v3_put(),
    ];
    for flushed in 0..=steps.len() {
        let mut member = Running::start();
        for (done, step) in steps.iter().enumerate() {
            if done == flushed {
                member.flush();
            }
            step(&mut member);
            member.v2_post("/1/queue");
        }
        if flushed == steps.len() {
            member.flush();
        }
        backed_up(&member.sim, &to("/b", true)).unwrap();
        let (source, backup) = (read(&member.sim, "/d").1, read(&member.sim, "/b").1);
        let all = |state: &V2State| state.tree.get("/1", true, true).unwrap().node;
        assert_eq!(all(&backup), all(&source), "flushed after {flushed} steps");
        assert_eq!(backup.tree.index(), source.tree.index());
        assert_eq!(all(&source).nodes.unwrap().len(), 2, "the early key and the queue");
    }
}

#[test]
fn a_v3_backup_succeeds_before_the_first_database_flush() {
    let member = Running::start();
    backed_up(&member.sim, &to("/b", true)).unwrap();
    let (past, state) = read(&member.sim, "/b");
    assert_eq!((past.start(), past.entries.len()), ((LogIndex(member.last), Term(2)), 0));
    assert_eq!(state.tree.files("/1"), read(&member.sim, "/d").1.tree.files("/1"));
}

#[test]
fn a_failed_backup_leaves_no_files() {
    let mut member = Running::start();
    member.v2_put("/1/k", "v");
    backed_up(&member.sim, &to("/b", false)).unwrap();
    let again = backed_up(&member.sim, &to("/b", false)).unwrap_err().to_string();
    let expected = "failed creating backup snapshot dir /b/member/snap: \
                    expected \"/b/member/snap\" to be empty, got [";
    assert!(again.starts_with(expected), "{again}");
    let nowhere = Options { data_dir: "/nope".into(), ..to("/c", false) };
    let error = backed_up(&member.sim, &nowhere).unwrap_err().to_string();
    assert!(error.starts_with("open /nope/member/snap: "), "{error}");
    assert_eq!(files(&member.sim, "/c"), []);
    let used: usize = member.sim.snapshot_files().values().map(Vec::len).sum();
    member.sim.set_space_limit(used as u64 + 10_000);
    backed_up(&member.sim, &to("/c", false)).unwrap_err();
    assert_eq!(files(&member.sim, "/c"), []);
    member.sim.set_space_limit(u64::MAX);
    backed_up(&member.sim, &to("/c", false)).unwrap();
}

#[test]
fn a_backup_keeps_unrelated_files_in_the_target_wal_directory() {
    let member = Running::start();
    let disk = member.sim.disk();
    let with_log =
        |dir: &str, wal: &str| Options { backup_wal_dir: Some(wal.into()), ..to(dir, false) };
    disk.create_dir_all(Path::new("/mnt/photos")).unwrap();
    let photo = disk.open(Path::new("/mnt/photo"), OpenMode::CreateNew).unwrap();
    photo.write_at(0, b"cat").unwrap();
    let only_photo = [(PathBuf::from("/mnt/photo"), b"cat".to_vec())];
    let mistyped = Options { data_dir: "/nope".into(), ..with_log("/b", "/mnt") };
    backed_up(&member.sim, &mistyped).unwrap_err();
    assert_eq!(files(&member.sim, "/mnt"), only_photo);
    let used: usize = member.sim.snapshot_files().values().map(Vec::len).sum();
    member.sim.set_space_limit(used as u64 + 10_000);
    backed_up(&member.sim, &with_log("/b", "/mnt")).unwrap_err();
    assert_eq!(files(&member.sim, "/mnt"), only_photo);
    member.sim.set_space_limit(u64::MAX);
    backed_up(&member.sim, &with_log("/b", "/mnt")).unwrap();
    assert_eq!(files(&member.sim, "/mnt").len(), 2);
    backed_up(&member.sim, &with_log("/b", "/mnt")).unwrap_err();
    backed_up(&member.sim, &with_log("/e", "/mnt/log")).unwrap();
    assert_eq!(files(&member.sim, "/mnt/log").len(), 1);
    // `--backup-wal-dir` may also name the path that the log has without this flag.
    backed_up(&member.sim, &with_log("/c", "/c/member/wal")).unwrap();
    assert_eq!(read(&member.sim, "/c").1.tree.files("/1").len(), 1);
}

#[test]
fn a_member_starts_from_a_backup_with_force_new_cluster() {
    let mut member = Running::start();
    member.v2_put("/1/k", "v");
    backed_up(&member.sim, &to("/b", false)).unwrap();
    let paths = Paths::new(Path::new("/b"), None);
    let mut options = runtime::Options::alone(member.sim.disk(), paths, ClusterVersion::new(3, 4));
    options.force_new_cluster = true;
    let booted = boot::open(&options, None).unwrap();
    assert_ne!(booted.metadata.node_id, MEMBER);
    let key = booted.machine.v2().get("/1/k", false, false).unwrap();
    assert_eq!(key.node.value.as_deref(), Some("v"));
}

#[test]
fn backup_log_lines_have_the_same_format_as_go_etcdctl() {
    let line = log_line(1_795_327_890_012_345_678, &Note::ConfChange);
    assert_eq!(line, "2026-11-22 06:11:30.012345 I | ignoring EntryConfChange raft entry");
}

#[test]
fn a_backup_directory_that_cannot_be_listed_does_not_count_as_empty() {
    let member = Running::start();
    member.sim.disk().create_dir_all(Path::new("/b/member/snap/precious")).unwrap();

    let disk = failing_under(&member.sim, "/b/member/snap");
    let error = run_on(&disk, &to("/b", false), &mut |_| {}).unwrap_err();
    assert_eq!(
        error.to_string(),
        "failed creating backup snapshot dir /b/member/snap: other error"
    );
}
