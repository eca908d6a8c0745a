//! `etcdctl backup`: makes a data directory from which `--force-new-cluster` starts a cluster with
//! all v2 keys.
//!
//! ```text
//! source: newest .snap + log  -> v2 tree at its end    -> <backup>/member/snap/<term>-<S>.snap
//!         database, if wanted -> copy at index S       -> <backup>/member/snap/db
//!         log after S         -> only its v3 requests  -> <backup>/member/wal
//! ```
//!
//! S is the index at which the backup begins: that of the last entry in the copied database or,
//! without a database, that of the last entry in the log. The v2 tree always contains the whole
//! log, so it can be ahead of S. Replaying v2 requests in the backup instead would give other
//! results: the log of the backup lacks the entries about the old members. Those entries increase
//! the v2 index (the counter of changes to the tree), and in-order keys are named after that index.
//!
//! Owns:       the backup directory.
//! Uses:       `past`, `tree`, `database`, `staging`.
//! Never:      prints. What etcd's tool logs is passed to the caller as a [`Note`].
//! Invariants: the backup gets its final name only when it is complete and durable.
//! Source:     etcdctl 3.4; decision 0035.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use apply::Frozen;
use bytes::Bytes;
use disk::{Disk, Paths};
use membership::{Member, json, rows, v2_tree};
use proto::entry::{EntryPayload, decode_payload};
use proto::etcdserverpb::InternalRaftRequest;
use proto::raftpb::{ConfState, Entry, EntryType, HardState, Snapshot, SnapshotMetadata};
use rand::Rng as _;
use types::{Bucket, ClusterId, LogIndex, NodeId, Op, Term};
use v2store::Store;
use wal::snap::SnapStore;
use wal::{CleanStop, Metadata, Wal, WalSnapshot};

use crate::error::reason_of;
use crate::past::{Past, Source};
use crate::restore::InitialMembers;
use crate::rows::Rows;
use crate::staging::StagedDirectory;
use crate::{BackupError, database, disk_for_copy, tree};

/// Name of the only member in a backup. This member does not exist: `--force-new-cluster` replaces
/// it by a real one.
pub(crate) const PLACEHOLDER_NAME: &str = "etcdctl-v2-backup";
/// Peer URL of the only member in a backup. It is a hint for users who have forgotten
/// `--force-new-cluster` and search the server's log messages for the cause of the failure.
const PLACEHOLDER_URL: &str = "http://use-flag--force-new-cluster:2080";
/// While the backup's log is written, it is flushed whenever this many bytes of entries are queued.
const WRITE_BYTES: usize = 4 << 20;
/// Size of a log segment, the same as in etcd.
const SEGMENT_BYTES: u64 = 64_000_000;

/// What to back up, and where to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// `--data-dir`.
    pub data_dir: PathBuf,
    /// `--wal-dir`.
    pub wal_dir: Option<PathBuf>,
    /// `--backup-dir`.
    pub backup_dir: PathBuf,
    /// `--backup-wal-dir`.
    pub backup_wal_dir: Option<PathBuf>,
    /// `--with-v3`.
    pub with_v3: bool,
}

/// A log entry that the backup leaves out, described in the words of etcd's tool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// A conf change of the old cluster.
    ConfChange,
    /// Name and client URLs of a member of the old cluster.
    MemberAttributes {
        /// The v2 path under which the name or the client URLs are stored.
        path: String,
    },
    /// A v3 request, if `--with-v3` is not given.
    V3,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ConfChange => f.write_str("ignoring EntryConfChange raft entry"),
            Self::MemberAttributes { path } => {
                write!(f, "ignoring member attribute update on {path}")
            }
            Self::V3 => f.write_str("ignoring v3 raft entry"),
        }
    }
}

/// Formats a message as a line in the log format of etcd's tool. The time is in UTC.
#[must_use]
pub fn log_line(unix_ns: i64, text: &dyn fmt::Display) -> String {
    let time = v2store::time::format(unix_ns);
    // The time has the form `2006-01-02T15:04:05.5Z`, so neither default below is ever used.
    let (date, time) = time.split_once('T').unwrap_or_default();
    let micros = unix_ns.rem_euclid(1_000_000_000) / 1_000;
    format!("{date} {}.{micros:06} I | {text}", time.get(..8).unwrap_or_default())
}

/// Makes a backup of a member, stopped or running, and returns the index of its last entry.
///
/// # Errors
/// See [`BackupError`]. After an error, there is no backup.
pub fn run(options: &Options, note: &mut dyn FnMut(&Note)) -> Result<LogIndex, BackupError> {
    run_on(&disk_for_copy(&options.backup_dir, &options.data_dir), options, note)
}

/// Like [`run`], on any disk.
///
/// # Errors
/// As [`run`].
pub fn run_on(
    disk: &Arc<dyn Disk>,
    options: &Options,
    note: &mut dyn FnMut(&Note),
) -> Result<LogIndex, BackupError> {
    let staged = prepare(disk, options)?;
    let source = Source::new(Arc::clone(disk), &options.data_dir, options.wal_dir.as_deref());
    let backup = Backup {
        disk,
        paths: &staged.unfinished,
        cluster: NewCluster::of_placeholder(),
        keeps_whole_log: false,
    };

    let mut make = || {
        if options.data_dir == options.backup_dir {
            // The error for a missing source must match that of Go's `etcdctl backup`. If the
            // source and the backup are one directory, Go's tool has created the snapshot directory
            // before it reads the source, so its error names the log directory. The log directory
            // is therefore checked first.
            drop(disk.list(&source.wal).map_err(BackupError::io("open", &source.wal))?);
        }
        let index = backup.make(&source, options.with_v3, note)?;
        staged.finish().map(|()| index)
    };
    make().inspect_err(|_| staged.discard())
}

/// Creates the directories into which a backup is written. A restore needs an empty data directory,
/// but the backup directory may contain other files, as long as it has no log and its snapshot
/// directory is empty.
fn prepare(disk: &Arc<dyn Disk>, options: &Options) -> Result<StagedDirectory, BackupError> {
    let staged =
        StagedDirectory::plan(disk, &options.backup_dir, options.backup_wal_dir.as_deref());
    let Paths { snap, wal } = &staged.finished;
    let failed = |reason| BackupError::Destination { path: snap.clone(), reason };

    let names = match staged.contents(snap) {
        Ok(names) => names,
        Err(error) if disk::is_failure(&error) => return Err(failed(reason_of(&error))),
        // A file is in the way. `create` reports that below, in the words of etcd's tool.
        Err(_) => Vec::new(),
    };
    if !names.is_empty() {
        let names: Vec<String> = names.iter().map(|name| format!("{name:?}")).collect();
        let found = names.join(" ");
        return Err(failed(format!("expected {snap:?} to be empty, got [{found}]")));
    }
    if Wal::exists(disk.as_ref(), wal).map_err(BackupError::io("open", wal))? {
        return Err(BackupError::LogExists);
    }

    // The error message for a failed `mkdir` names the topmost missing directory. That directory is
    // looked up beforehand, because `create` may create some directories before it fails.
    let missing = first_missing(disk.as_ref(), &options.backup_dir);
    let created = staged.create();
    created
        .map_err(|error| failed(format!("mkdir {}: {}", missing.display(), reason_of(&error))))?;
    Ok(staged)
}

/// Copies the data of a member into the directories of a new cluster's member.
pub(crate) struct Backup<'a> {
    pub(crate) disk: &'a Arc<dyn Disk>,
    pub(crate) paths: &'a Paths,
    pub(crate) cluster: NewCluster,
    /// True for the command `recover`, false for a backup.
    ///
    /// A backup drops the last entries if the member recorded at shutdown that it never
    /// acknowledged them (see [`CleanStop`]). `recover` keeps those entries, because a lost member
    /// may have acknowledged them. `recover` also records where the data came from (see
    /// [`archive::Origin`]), and keeps the history of v2 changes if it can.
    pub(crate) keeps_whole_log: bool,
}

impl Backup<'_> {
    /// Writes all files, and returns the index of the last entry.
    pub(crate) fn make(
        &self,
        source: &Source,
        with_v3: bool,
        note: &mut dyn FnMut(&Note),
    ) -> Result<LogIndex, BackupError> {
        let db = self.paths.db();
        let mut database_index = None;
        if with_v3 {
            let disk = self.disk.as_ref();
            let from = source.snap.join("db");
            // Without a database, a backup is still complete if the log reaches back to the first
            // entry of the cluster. The database's index is then taken as 0, so `source.read` below
            // reads the log from its beginning, and fails if the first segments were purged.
            let is_there = disk.exists(&from).map_err(BackupError::io("stat", &from))?;
            if is_there {
                database::copy(disk, &from, &db)?;
            }

            // The log is read after the database, so that the log cannot be behind the database.
            let (index, _) =
                if is_there { Rows::open(disk, &db)?.position()? } else { Default::default() };
            database_index = Some(index);
        }

        // Reading of the log starts at a raft snapshot, and that snapshot must not be newer than
        // the copied database. Otherwise the entries between the two would be missing from the
        // backup.
        let mut past = source.read(database_index)?;

        // The backup marks its whole log as committed, so its cluster would apply even writes that
        // never succeeded. The last entries are therefore left out if the member recorded at
        // shutdown that it never acknowledged them. Entries that are applied to the database always
        // stay: they are committed, even if the log's commit index lags behind.
        if !self.keeps_whole_log {
            let commit = past.commit.max(database_index.unwrap_or_default());
            CleanStop::split_off_unacknowledged(
                &**self.disk,
                &source.wal,
                &mut past.entries,
                commit,
            );
        }
        let is_log_empty = past.last_index() == LogIndex(0);
        if is_log_empty {
            return Err(BackupError::NothingLogged { path: source.wal.clone() });
        }

        for ignored in past.entries.iter().filter_map(|entry| left_out(entry, with_v3)) {
            note(&ignored);
        }

        let start = match database_index {
            Some(index) => start_after(&past, index)?,
            // Without `with_v3` no v3 request is kept, and the v2 tree already contains all other
            // entries, so the backup begins at the end of the log.
            None => (past.last_index(), past.last_term()),
        };
        let state = tree::end_state(&past)?;
        self.write(&past, state, start, &db)?;
        Ok(past.last_index())
    }

    fn write(
        &self,
        past: &Past,
        mut state: Frozen,
        start: (LogIndex, Term),
        db: &Path,
    ) -> Result<(), BackupError> {
        let (start_index, start_term) = start;
        assert_eq!(
            past.term_at(start_index),
            Some(start_term),
            "the backup starts outside the log"
        );
        let mut rows = self.cluster.rows();
        rows.extend(state.membership.version.map(rows::version_row));

        let snapshot = self.cluster.snapshot(start, &mut state.v2);
        SnapStore::new(Arc::clone(self.disk), &self.paths.snap).save(&snapshot)?;

        database::assign_to_new_cluster(self.disk.as_ref(), db, start, |old| {
            let cluster = self.cluster.identity.cluster_id;
            let is_recovery = self.keeps_whole_log;
            if is_recovery {
                rows.push(origin(cluster, past, old)?.to_op());
            }

            // The database holds a history of v2 changes (events and authors), which the server
            // drops if it has to rebuild the v2 tree. To keep the history, a recovery stores the
            // finished tree itself. That works only if etch wrote the database last, because Go's
            // etcd does not update the history.
            if is_recovery && old.v2_position()?.is_some() {
                rows.extend(tree::history_rows(old, past)?);
                rows.extend(tree::adopt(old, &state.v2, cluster, start)?);
            } else {
                // Delete the v2 tree and its events from the database. The server rebuilds them
                // from the snapshot and the log.
                rows.extend(old.deletions(&[Bucket::V2, Bucket::V2Events])?);
                rows.push(database::distrust_v2_rows());
            }
            Ok(rows)
        })?;

        self.write_log(past, &snapshot.metadata)
    }

    fn write_log(&self, past: &Past, start: &SnapshotMetadata) -> Result<(), BackupError> {
        let options = wal::Options { segment_bytes: SEGMENT_BYTES, no_sync: false };
        let identity = self.cluster.identity;
        let mut log = Wal::create(Arc::clone(self.disk), &self.paths.wal, identity, options)?;

        // A member that starts up ignores a snapshot record above the log's commit index, so the
        // commit index is written first.
        let committed = |commit| HardState { term: past.term.0, vote: 0, commit };
        log.append(&[], Some(&committed(start.index)))?;
        log.save_snapshot(&WalSnapshot {
            index: start.index,
            term: start.term,
            conf_state: Some(start.conf_state.clone()),
        })?;

        let mut queued_bytes = 0;
        for entry in past.entries.iter().filter(|entry| entry.index > start.index).map(only_v3) {
            queued_bytes += size_of::<Entry>() + entry.data.len();
            log.append(&[entry], None)?;
            if queued_bytes >= WRITE_BYTES {
                queued_bytes = 0;
                log.flush(false)?;
            }
        }

        // The source stores its commit index late, so it may have acknowledged entries beyond that
        // index to clients. All copied entries are therefore marked as committed.
        log.append(&[], Some(&committed(past.last_index().0)))?;
        Ok(log.flush(true)?)
    }
}

/// Returns the topmost missing directory in the path `dir`. It is created first, so the error
/// message of a failed `mkdir` names it.
fn first_missing(disk: &dyn Disk, dir: &Path) -> PathBuf {
    let is_missing =
        |dir: &&Path| !dir.as_os_str().is_empty() && !disk.exists(dir).unwrap_or(false);
    dir.ancestors().take_while(is_missing).last().unwrap_or(dir).to_path_buf()
}

/// Returns the [`Note`] for an entry that etcd's tool leaves out; `None` for other entries, and for
/// an entry that cannot be decoded.
fn left_out(entry: &Entry, with_v3: bool) -> Option<Note> {
    if entry.entry_type != EntryType::Normal {
        return Some(Note::ConfChange);
    }
    match decode_payload(&entry.data).ok()? {
        EntryPayload::V2(request) if is_about_member(&request.method, &request.path) => {
            Some(Note::MemberAttributes { path: request.path })
        }
        EntryPayload::V3(_) if !with_v3 => Some(Note::V3),
        EntryPayload::Empty | EntryPayload::V2(_) | EntryPayload::V3(_) => None,
    }
}

fn is_about_member(method: &str, path: &str) -> bool {
    method == "PUT" && v2_tree::attributes_owner(path).is_some()
}

/// Returns index and term at which the log of a backup begins, given that the database contains all
/// entries up to `index`.
///
/// The log begins just before the next v3 request, which still has to be applied to the database.
/// If there is no such request, it begins at the last entry. The result is never index 0, because
/// the first entries of a cluster add its members and are not v3 requests.
fn start_after(past: &Past, index: LogIndex) -> Result<(LogIndex, Term), BackupError> {
    // If the log does not contain the database's last entry, the two do not belong together.
    past.term_at(index).ok_or_else(|| past.apart_from(index))?;

    let missing = past.entries.iter().find(|entry| entry.index > index.0 && is_v3(entry));
    let start = missing.map_or(past.last_index(), |entry| LogIndex(entry.index - 1));
    assert!(start >= index, "entries after {start} would be applied twice, up to {index}");
    // `start` lies between `index` and the last entry, so the log has its term.
    Ok((start, past.term_at(start).unwrap_or_default()))
}

/// Whether the entry changes v3 data other than the rows about the cluster itself.
pub(crate) fn is_v3(entry: &Entry) -> bool {
    let is_about_cluster = |request: &InternalRaftRequest| {
        request.cluster_version_set.is_some()
            || request.cluster_member_attr_set.is_some()
            || request.downgrade_info_set.is_some()
    };
    entry.entry_type == EntryType::Normal
        && matches!(decode_payload(&entry.data),
            Ok(EntryPayload::V3(request)) if !is_about_cluster(&request))
}

/// Builds the row that tells the recovered `cluster` where its data came from: the old cluster's ID
/// and positions in its log. `rows` is the old member's database, and `past` is its log.
fn origin(cluster: ClusterId, past: &Past, rows: &Rows) -> Result<archive::Origin, BackupError> {
    // The default is never used: every index that is looked up below lies between the snapshot of
    // `past` and its last entry.
    let term_at = |index| past.term_at(index).unwrap_or_default();

    // A *term jump* is a position at which the log skips a term. The jumps identify the old
    // cluster's log even after it is compacted. The database lists the jumps among its applied
    // entries, and the later jumps are added from the log.
    let (database_index, _) = rows.position()?;
    let mut term_jumps = apply::read_term_jumps(rows)?;
    for index in database_index.0 + 1..=past.last_index().0 {
        term_jumps.record(LogIndex(index), term_at(LogIndex(index - 1)), term_at(LogIndex(index)));
    }

    // Applied entries are committed, even if the log's commit index lags behind.
    let committed = past.commit.max(database_index).min(past.last_index());
    Ok(archive::Origin {
        cluster: cluster.0,
        source: past.metadata.cluster_id.0,
        index: past.last_index().0,
        is_recovered: true,
        term: past.last_term().0,
        committed_index: committed.0,
        committed_term: term_at(committed).0,
        term_jumps: term_jumps.encode(),
        fingerprint: 0,
        source_fingerprint: rows.restored_fingerprint(past.metadata.cluster_id)?,
    })
}

/// Converts an entry for the backup's log. A v3 request stays as it is. Any other entry becomes an
/// empty entry, because the v2 tree in the backup's snapshot already contains its effects.
fn only_v3(entry: &Entry) -> Entry {
    if is_v3(entry) {
        entry.clone()
    } else {
        Entry { entry_type: EntryType::Normal, data: Bytes::new(), ..entry.clone() }
    }
}

/// The new cluster for which a copy is made.
pub(crate) struct NewCluster {
    /// IDs of the cluster and its member, for the log's metadata record.
    identity: Metadata,
    /// The only member of the new cluster.
    member: Member,
    conf_state: ConfState,
}

pub(crate) fn draw_identity() -> Metadata {
    Metadata { node_id: draw_id(), cluster_id: ClusterId(draw_id().0) }
}

impl NewCluster {
    /// Returns the cluster of a backup, whose only member does not exist.
    fn of_placeholder() -> Self {
        let mut cluster = Self::new(
            draw_identity(),
            PLACEHOLDER_NAME.to_owned(),
            vec![PLACEHOLDER_URL.to_owned()],
        );

        // The member ID in the log's metadata is made to differ from the placeholder's ID, so that
        // the directory belongs to no member of its cluster. `V2State::owner` recognizes a backup
        // by this mismatch.
        cluster.identity.node_id = draw_id();
        cluster
    }

    pub(crate) fn new(identity: Metadata, name: String, peer_urls: Vec<String>) -> Self {
        let member = Member { id: identity.node_id, peer_urls, name, ..Member::default() };
        Self {
            identity,
            conf_state: ConfState { voters: vec![member.id.0], ..ConfState::default() },
            member,
        }
    }

    pub(crate) fn initial_members(&self) -> InitialMembers {
        let Metadata { node_id, cluster_id } = self.identity;
        InitialMembers { local: node_id, cluster_id, members: vec![self.member.clone()] }
    }

    fn rows(&self) -> Vec<Op> {
        let conf_state = json::conf_state_to_json(&self.conf_state);
        vec![rows::member_row(&self.member), Op::put(Bucket::Meta, &b"confState"[..], conf_state)]
    }

    /// Makes the snapshot with which the backup begins: the v2 tree, with the members of the new
    /// cluster instead of the old ones.
    fn snapshot(&self, (index, term): (LogIndex, Term), tree: &mut Store) -> Snapshot {
        let Member { id, peer_urls, name, client_urls, .. } = &self.member;
        let is_learner = false;
        let attributes = json::raft_attributes_to_json(peer_urls, is_learner);
        let published = json::attributes_to_json(name, client_urls);
        let files = [
            (v2_tree::raft_attributes_path(*id), attributes),
            (v2_tree::attributes_path(*id), published),
        ];

        // Replacing the members must not change the v2 index (the counter of changes to the tree),
        // because clients depend on it: in-order keys are named after it, and compare-and-swap
        // requests refer to its values.
        tree.replace(v2_tree::MEMBERS_PATH, &files);
        tree.replace(v2_tree::REMOVED_PATH, &[]);

        let conf_state = self.conf_state.clone();
        Snapshot {
            data: Bytes::from(tree.to_json()),
            metadata: SnapshotMetadata { conf_state, index: index.0, term: term.0 },
        }
    }
}

fn draw_id() -> NodeId {
    NodeId(rand::rng().next_u64().max(1))
}

#[cfg(test)]
pub(crate) mod tests;
