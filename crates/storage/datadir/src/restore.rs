//! `snapshot restore`: makes the data directory of a member in a new cluster from a saved database.
//!
//! ```text
//! saved database -> copied and hashed in one pass -> member/snap/db, a few pages changed
//!                   its v2 keys                   -> member/snap/<term>-<index>.snap
//! members        -> a log that adds them          -> member/wal
//! ```
//!
//! To *raise* the revision is to skip many revisions and to mark all earlier ones as compacted. The
//! *origin* is a row that records which cluster and log position the data came from.
//!
//! Owns:       the new data directory.
//! Never:      reads the saved database twice to check it: the checksum is computed while copying.
//! Invariants: those of the module `staging`: a server never starts from an incomplete directory.
//! Source:     internals/disk-formats.md; decision 0035.

use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

use archive::Origin;
use aws_lc_rs::digest::{self, SHA256};
use bolt::Unchecked;
use bytes::Bytes;
use disk::{BlockFile, Disk, OpenMode, Paths};
use membership::bootstrap::new_cluster;
use membership::{Member, json, rows as member_rows, v2_tree};
use platform::WriteBack;
use proto::raftpb::{ConfState, Snapshot, SnapshotMetadata};
use types::{Bucket, ClusterId, LogIndex, NodeId, Op, Revision, Term};
use v2store::Store;
use wal::snap::SnapStore;
use wal::{Metadata, Wal, WalSnapshot};

use crate::rows::{CONSISTENT_INDEX, REVISION_MAX, Rows, TERM};
use crate::staging::StagedDirectory;
use crate::{BackupError, Tail, database, disk_for_copy, tree};

/// Default for how much the revision is raised. It has to be more than the number of writes between
/// the snapshot and the restore; etcd's guide recommends this value.
pub const RAISE_DEFAULT: i64 = 1_000_000_000;

/// Size of one read and of one write; the checksum is computed over chunks of this size.
const CHUNK_BYTES: usize = 1 << 20;
/// Maximum number of chunks that wait for the thread that computes the checksum.
const CHUNKS_MAX: usize = 4;
/// Length of the checksum. A database is a multiple of [`SECTOR_BYTES`] long, so a file that is 32
/// bytes longer than such a multiple ends with a checksum.
pub(crate) const HASH_BYTES: u64 = 32;
pub(crate) const SECTOR_BYTES: u64 = 512;

/// Which file to restore, and where to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The file with the saved database.
    pub file: PathBuf,
    /// `--data-dir`.
    pub data_dir: PathBuf,
    /// `--wal-dir`.
    pub wal_dir: Option<PathBuf>,
    /// `--skip-hash-check`.
    pub skip_hash_check: bool,
    /// `--bump-revision`: by how much the revision is raised; 0 keeps it.
    pub raise_by: i64,
    /// The time to record for the revision that `raise_by` creates, in milliseconds since the Unix
    /// epoch.
    pub unix_ms: u64,
}

/// The new cluster, as one of its members sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialMembers {
    /// The member whose directory is written.
    pub local: NodeId,
    /// ID of the new cluster.
    pub cluster_id: ClusterId,
    /// All members of the new cluster.
    pub members: Vec<Member>,
}

/// The revision before and after a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The newest revision in the saved database.
    pub revision: Revision,
    /// The revision with which the new cluster begins. If it is higher than `revision`, all earlier
    /// revisions count as compacted.
    pub raised: Revision,
}

/// Restores a database. `progress` is called with the number of bytes copied so far and the total.
///
/// # Errors
/// See [`BackupError`]. After an error, no files are left behind.
pub fn run(
    options: &Options,
    initial_members: &InitialMembers,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Restored, BackupError> {
    run_on(&disk_for_copy(&options.data_dir, &options.file), options, initial_members, progress)
}

/// Like [`run`], for a member's database file that lacks the `tail` of its WAL.
///
/// # Errors
/// As [`run`].
pub fn run_with_tail(
    options: &Options,
    initial_members: &InitialMembers,
    tail: &Tail,
) -> Result<Restored, BackupError> {
    let disk = disk_for_copy(&options.data_dir, &options.file);
    stage(&disk, options, |paths| {
        tail.complete_on(disk.as_ref(), &options.file, &paths.db())?;
        make_member(&disk, paths, options, initial_members)
    })
}

/// Like [`run`], on any disk.
///
/// # Errors
/// As [`run`].
pub fn run_on(
    disk: &Arc<dyn Disk>,
    options: &Options,
    initial_members: &InitialMembers,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Restored, BackupError> {
    stage(disk, options, |paths| restore(disk, paths, options, initial_members, progress))
}

/// Lets `write` fill the new directories, which appear only if it succeeds.
fn stage(
    disk: &Arc<dyn Disk>,
    options: &Options,
    write: impl FnOnce(&Paths) -> Result<Restored, BackupError>,
) -> Result<Restored, BackupError> {
    let staged = StagedDirectory::begin(disk, &options.data_dir, options.wal_dir.as_deref())?;
    let restored =
        write(&staged.unfinished).and_then(|restored| staged.finish().map(|()| restored));
    restored.inspect_err(|_| staged.discard())
}

/// Writes the files of the member into `paths`, instead of the directories that `options` name.
pub(crate) fn restore(
    disk: &Arc<dyn Disk>,
    paths: &Paths,
    options: &Options,
    initial_members: &InitialMembers,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Restored, BackupError> {
    copy(disk.as_ref(), options, &paths.db(), progress)?;
    make_member(disk, paths, options, initial_members)
}

/// Assigns the database in `paths` to the new cluster, and writes the member's other files.
fn make_member(
    disk: &Arc<dyn Disk>,
    paths: &Paths,
    options: &Options,
    initial_members: &InitialMembers,
) -> Result<Restored, BackupError> {
    let db = paths.db();

    // The new log has only the entries that add the initial members. The snapshot covers them all.
    let (entries, hard_state) = new_cluster(&initial_members.members);
    assert_eq!(hard_state.commit, entries.len() as u64, "the snapshot must cover the whole log");
    let mut voters: Vec<u64> = initial_members.members.iter().map(|member| member.id.0).collect();
    voters.sort_unstable();
    let conf_state = ConfState { voters, ..ConfState::default() };
    let metadata = SnapshotMetadata { conf_state, index: hard_state.commit, term: hard_state.term };

    let database = Unchecked::create_or_open(disk.as_ref(), &db, bolt::Options::default())?;
    let rows = Rows(database.view());

    // If Go's etcd was the last to write the database, the database has no current v2 tree. The new
    // cluster then starts with a tree that has only its members.
    let tree = with_members(tree::of_rows(&rows)?.unwrap_or_default(), &initial_members.members);
    let revision = rows.revision()?;

    // Clients may have seen revisions of the old cluster that are later than the snapshot. Raising
    // the revision keeps the new cluster from using those revision numbers again for other contents
    // (decision 0035).
    let (raised, mut changes) = match options.raise_by {
        0 => (revision, Vec::new()),
        by => rows.raise(by, options.unix_ms)?,
    };

    // The copy still has the old cluster's members and log position, so replace them. If the old
    // cluster was itself restored, its `Origin` row says where its data came from. That row does
    // not apply to the new cluster, so delete it.
    changes.extend(rows.deletions(&[Bucket::Members, Bucket::MembersRemoved])?);
    changes.extend(initial_members.members.iter().map(member_rows::member_row));
    changes.extend(position(&metadata));
    let (origin_bucket, origin_key) = Origin::ROW;
    changes.push(Op::delete(origin_bucket, origin_key));

    // If etch wrote the snapshot, the database contains the v2 tree. Store that tree with the new
    // cluster's ID and log position. Otherwise the server would consider the stored tree outdated
    // and rebuild it, which drops the history of v2 events and the record of who made each change.
    let cluster = initial_members.cluster_id;
    let is_from_etch = rows.v2_position()?.is_some();
    if is_from_etch {
        let start = (LogIndex(metadata.index), Term(metadata.term));
        changes.extend(tree::adopt(&rows, &tree, cluster, start)?);
    }

    // Record where the new cluster's data came from. The exception is a snapshot that Go's etcd
    // wrote, if its revision is not raised: that database gets no rows that Go's restore tool would
    // not write.
    if is_from_etch || options.raise_by != 0 {
        let fingerprint = rows.fingerprint(raised, &tree)?;
        changes.push(Origin { cluster: cluster.0, fingerprint, ..origin(&rows)? }.to_op());
    }
    drop(rows);

    let mut database = database.check()?;
    database.commit(&database::batch(changes))?;

    // If Go's etcd or an older release of etch wrote the snapshot, its unused pages may still
    // contain values that a compaction has deleted.
    database.erase_unused()?;
    drop(database);

    let data = Bytes::from(tree.to_json());
    let snapshot = Snapshot { data, metadata };
    SnapStore::new(Arc::clone(disk), &paths.snap).save(&snapshot)?;

    let identity =
        Metadata { node_id: initial_members.local, cluster_id: initial_members.cluster_id };
    let mut log = Wal::create(Arc::clone(disk), &paths.wal, identity, wal::Options::default())?;
    log.append(&entries, Some(&hard_state))?;
    let SnapshotMetadata { conf_state, index, term } = snapshot.metadata;
    log.save_snapshot(&WalSnapshot { index, term, conf_state: Some(conf_state) })?;

    Ok(Restored { revision, raised })
}

/// Verifies the checksum of a snapshot file, if it has a checksum. Returns the file's revision, and
/// an [`Origin`] that describes the cluster and the log position at which the snapshot was taken.
///
/// # Errors
/// The file cannot be read, or is corrupt.
pub fn examine(disk: &dyn Disk, path: &Path) -> Result<(Revision, Origin), BackupError> {
    crate::snapshot_file::check_hash(disk, path)?;
    let rows = Rows::open(disk, path)?;
    Ok((rows.revision()?, origin(&rows)?))
}

/// Returns the checksum at the end of a snapshot file, without checking it.
///
/// # Errors
/// The file cannot be read, or has no checksum.
pub fn checksum(disk: &dyn Disk, path: &Path) -> Result<[u8; 32], BackupError> {
    let file = disk.open(path, OpenMode::Read).map_err(BackupError::io("open", path))?;
    let len = file.len().map_err(BackupError::io("stat", path))?;
    if !has_hash(len) {
        return Err(BackupError::MissingHash);
    }

    let mut sum = [0; 32];
    file.read_exact_at(len - HASH_BYTES, &mut sum).map_err(BackupError::io("read", path))?;
    Ok(sum)
}

/// Returns by how much a restore raises `revision` by default, if clients may have seen revisions
/// up to `seen`.
///
/// The result is [`RAISE_DEFAULT`] plus the gap from `revision` to `seen`. Each member of the new
/// cluster computes the result by itself, possibly from a slightly different `seen`, but all need
/// the same result. So the gap is rounded to the nearest multiple of [`RAISE_DEFAULT`], which makes
/// different results rare.
#[must_use]
pub fn raise_past(revision: Revision, seen: u64) -> i64 {
    // `seen` is 0 if it is unknown, and the gap must not be negative. The upper limit keeps the
    // sums below from overflowing, and `max` keeps `clamp` from panicking if `revision` is above
    // that limit.
    let seen = seen.cast_signed().clamp(revision.0, REVISION_MAX.max(revision.0));
    let gap = seen - revision.0;
    let rounded_gap = (gap + RAISE_DEFAULT / 2) / RAISE_DEFAULT * RAISE_DEFAULT;
    RAISE_DEFAULT + rounded_gap
}

/// Describes the cluster that wrote a saved database. The caller fills in the new cluster's fields.
fn origin(rows: &Rows) -> Result<Origin, BackupError> {
    let (LogIndex(index), Term(term)) = rows.position()?;
    // Only etch records the cluster ID in its database. The ID 0 means that Go's etcd was the last
    // to apply entries to the database, even if etch created the database.
    let source = rows.v2_position()?.map_or(ClusterId(0), |position| position.cluster_id);
    Ok(Origin {
        source: source.0,
        source_fingerprint: rows.restored_fingerprint(source)?,
        index,
        term,
        committed_index: index,
        committed_term: term,
        term_jumps: apply::read_term_jumps(rows)?.encode(),
        ..Origin::default()
    })
}

/// Returns the changes that give the database the log position and the voters of the new cluster.
/// They also mark the v2 tree in the database as outdated, so that the server rebuilds it.
fn position(metadata: &SnapshotMetadata) -> Vec<Op> {
    vec![
        Op::put(Bucket::Meta, CONSISTENT_INDEX, metadata.index.to_be_bytes().to_vec()),
        Op::put(Bucket::Meta, TERM, metadata.term.to_be_bytes().to_vec()),
        Op::put(Bucket::Meta, &b"confState"[..], json::conf_state_to_json(&metadata.conf_state)),
        database::distrust_v2_rows(),
    ]
}

/// Replaces the members in the v2 tree. The new members have not started yet, so they have no names
/// or client URLs there.
fn with_members(mut tree: Store, members: &[Member]) -> Store {
    let file = |member: &Member| {
        let is_learner = false;
        let attributes = json::raft_attributes_to_json(&member.peer_urls, is_learner);
        (v2_tree::raft_attributes_path(member.id), attributes)
    };
    tree.replace(v2_tree::MEMBERS_PATH, &members.iter().map(file).collect::<Vec<_>>());
    tree.replace(v2_tree::REMOVED_PATH, &[]);
    tree
}

/// Copies the database out of a snapshot file. A wrong checksum is an error.
fn copy(
    disk: &dyn Disk,
    options: &Options,
    to: &Path,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<(), BackupError> {
    let Options { file: path, skip_hash_check, .. } = options;
    let from = disk.open(path, OpenMode::Read).map_err(BackupError::io("open", path))?;
    let len = from.len().map_err(BackupError::io("stat", path))?;

    let has_hash = has_hash(len);
    if !has_hash && !skip_hash_check {
        return Err(BackupError::MissingHash);
    }

    // The checksum is not part of the database.
    let len = if has_hash { len - HASH_BYTES } else { len };
    let copy = disk.open(to, OpenMode::CreateNew).map_err(BackupError::io("open", to))?;
    let is_summed = has_hash && !skip_hash_check;
    if !is_summed {
        copy_chunks((&from, path), (&copy, to), len, &mut |_| {}, progress)?;
        return Ok(());
    }

    let mut expected = [0; 32];
    from.read_exact_at(len, &mut expected).map_err(BackupError::io("read", path))?;

    // Hashing accounts for roughly half of the total running time, so another thread hashes while
    // the calling thread reads and writes.
    let found = std::thread::scope(|scope| {
        let (sender, chunks) = mpsc::sync_channel::<Bytes>(CHUNKS_MAX);
        let sum = scope.spawn(move || {
            let mut sum = digest::Context::new(&SHA256);
            chunks.iter().for_each(|chunk| sum.update(&chunk));
            crate::snapshot_file::finish_hash(sum)
        });

        let mut send = |chunk: &Bytes| {
            // Sending cannot fail: the hashing thread receives until `sender` is dropped.
            let _ = sender.send(chunk.clone());
        };
        let copied = copy_chunks((&from, path), (&copy, to), len, &mut send, progress);

        // The hashing thread ends only when the channel closes, so close it even if the copy
        // failed.
        drop(sender);
        let found = sum.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        copied.map(|()| found)
    })?;

    if found == expected { Ok(()) } else { Err(BackupError::WrongHash { expected, found }) }
}

/// Whether a snapshot file of this length ends with a checksum.
pub(crate) fn has_hash(len: u64) -> bool {
    len % SECTOR_BYTES == HASH_BYTES
}

/// A file and its path, which is needed for error messages.
type Named<'a> = (&'a Arc<dyn BlockFile>, &'a Path);

/// Copies the first `len` bytes of a file, and passes each chunk to `on_chunk`.
fn copy_chunks(
    (from, from_path): Named<'_>,
    (to, to_path): Named<'_>,
    len: u64,
    on_chunk: &mut dyn FnMut(&Bytes),
    progress: &mut dyn FnMut(u64, u64),
) -> Result<(), BackupError> {
    let file = Arc::clone(to);
    let mut write_back = WriteBack::new(move || file.sync_data());

    let mut done = 0;
    while done < len {
        let size = usize::try_from(len - done).unwrap_or(CHUNK_BYTES).min(CHUNK_BYTES);
        let mut chunk = vec![0; size];
        from.read_exact_at(done, &mut chunk).map_err(BackupError::io("read", from_path))?;
        let chunk = Bytes::from(chunk);
        on_chunk(&chunk);

        let written = to.write_at(done, &chunk).and_then(|()| write_back.wrote(size));
        written.map_err(BackupError::io("write", to_path))?;
        done += size as u64;
        progress(done, len);
    }

    write_back.wait().map_err(BackupError::io("write", to_path))
}

#[cfg(test)]
mod tests;
