//! Makes a snapshot file from an archive: writes the rows of a *base*, which is an archived copy of
//! the database, and applies the log entries after it.
//!
//! Owns:       the file that it writes.
//! Uses:       `archive` for the objects; `apply`, with the same rules as a member.
//! Never:      reads a clock, so nothing expires during a replay.
//! Invariants: the file appears only when it is complete and durable.
//! Source:     docs/decisions/0069-archive.md.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use apply::{Settings, SnapshotBase};
use archive::{Digest, Head, Plan, Row};
use bolt::Bolt;
use disk::{Disk, LockKind, OpenMode};
use proto::raftpb::ConfState;
use types::{Bucket, NodeId, Op, Term};
use v2store::HistoryLimits;

pub use crate::replay::{Compacted, Outcome};
use crate::replay::{Replay, STORE_LIMITS};
use crate::rows::{REVISION_SEEN, Rows};
use crate::{BackupError, database, defrag, snapshot_file, tree};

/// How to write the file.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Whether the revisions that the replayed log compacts stay readable in the file.
    pub compacted: Compacted,
    /// The highest revision that clients may have seen. It is stored in the file, so that by
    /// default `snapshot restore` starts the new cluster at a higher revision.
    pub revision_seen: u64,
}

/// What happens during a restore.
#[derive(Clone, Copy, Debug)]
pub enum Event<'a> {
    /// The number of archive objects processed so far, and the total number needed.
    Progress(u64, u64),
    /// An object in the archive is corrupt or cannot be decrypted. The restore starts over, and
    /// uses other objects that lead to the same state.
    Avoiding(&'a archive::Error),
}

/// Restores the state that `plan` selects from the archive, and writes it to `path` as a snapshot
/// file. This needs disk space for two copies of the database.
///
/// # Errors
/// The file exists or cannot be written, or the archive cannot be read. No partial file is left.
pub fn run(
    disk: &dyn Disk,
    plan: &mut Plan<'_>,
    options: Options,
    path: &Path,
    observe: &mut dyn FnMut(Event<'_>),
) -> Result<Outcome, BackupError> {
    let in_the_way =
        |why| BackupError::io("create", path)(io::Error::new(ErrorKind::AlreadyExists, why));
    if disk.exists(path).map_err(BackupError::io("stat", path))? {
        return Err(in_the_way("file exists"));
    }

    let [lock_path, replayed, packed] = [".part", ".replayed.part", ".packed.part"]
        .map(|suffix| PathBuf::from(OsString::from_iter([path.as_os_str(), suffix.as_ref()])));

    // Temporary files for this path may exist already. If another restore holds the lock, it is
    // still writing them. Otherwise an interrupted restore left them, and they can be deleted. If
    // the attempt to lock fails with an error, the restore goes on without the lock.
    let lock = disk
        .open(&lock_path, OpenMode::CreateOrOpen)
        .map_err(BackupError::io("create", &lock_path))?;
    if lock.try_lock(LockKind::Flock).is_ok_and(|is_ours| !is_ours) {
        return Err(in_the_way("another restore is writing it"));
    }

    // If an object is unusable, the plan may find another way to the same state. The replay then
    // starts over with an empty database. `avoid` removes the object from the plan, so each retry
    // has fewer objects to choose from, and the loop ends.
    let remove = |paths: &[&PathBuf]| paths.iter().for_each(|path| drop(disk.remove_file(path)));
    let result = loop {
        remove(&[&replayed, &packed]);
        match replay(disk, plan, options, &replayed, observe) {
            Err(BackupError::Archive(error)) if plan.avoid(&error) => {
                observe(Event::Avoiding(&error))
            }
            result => break result,
        }
    };

    let result = result.and_then(|(outcome, database)| {
        // The replay leaves free pages in the database, and free pages count against a member's
        // storage quota. So the rows are copied into a second file without free pages.
        let length = defrag::write(disk, &database.view(), &packed)?;
        snapshot_file::append_hash(disk, &packed, length)?;

        disk.rename(&packed, path).map_err(BackupError::io("rename", &packed))?;
        disk::sync_names_above(disk, path, 1).map_err(BackupError::io("sync", path))?;
        Ok(outcome)
    });

    remove(&[&replayed, &packed, &lock_path]);
    result
}

/// Returns the hash of a restored file's rows, for comparison with the hash that the cluster
/// recorded in the archive. The file must have been restored with [`Compacted::Removed`], because
/// the rows of compacted revisions would change the hash.
///
/// # Errors
/// The file cannot be read.
pub fn digest(disk: &dyn Disk, path: &Path) -> Result<Digest, BackupError> {
    let rows = Rows::open(disk, path)?;
    let mut digest = Digest::default();
    for bucket in Bucket::ALL {
        rows.0.scan(bucket.name(), b"", &mut |key, value| {
            digest.add(bucket, key, value);
            ControlFlow::Continue(())
        })?;
    }
    Ok(digest)
}

fn replay(
    disk: &dyn Disk,
    plan: &Plan<'_>,
    Options { compacted, revision_seen }: Options,
    path: &Path,
    observe: &mut dyn FnMut(Event<'_>),
) -> Result<(Outcome, Bolt), BackupError> {
    let head = plan.head()?;
    let total = plan.objects();
    let mut done = 0;
    let mut report_object = || {
        done += 1;
        observe(Event::Progress(done, total));
    };

    // Write the rows of the base, which is the archived copy of the database. The file is
    // temporary, so its commits need no sync.
    let options = bolt::Options { no_sync: true, ..bolt::Options::default() };
    let mut file = Bolt::create_or_open(disk, path, options)?;
    plan.parts(|part| {
        report_object();
        let ops = part.rows.into_iter().map(row_op).collect::<Result<_, _>>()?;
        Ok::<_, BackupError>(file.commit(&database::batch(ops))?)
    })?;

    // Clients may have seen revisions beyond the restored state. `snapshot restore` reads this row
    // to raise the revision past them.
    let seen = Op::put(Bucket::V2Meta, REVISION_SEEN, revision_seen.to_be_bytes().to_vec());
    file.commit(&database::batch(vec![seen]))?;

    let (settings, base) = start(plan, head);
    let mut replay = Replay::begin(file, settings, base, plan.revision, compacted)?;
    plan.entries(|entries| {
        report_object();
        replay.apply_all(entries)
    })?;
    replay.finish()
}

fn row_op(Row { bucket, key, value }: Row) -> Result<Op, BackupError> {
    let known = Bucket::ALL.into_iter().find(|known| known.name() == bucket);
    let unknown = || BackupError::UnknownBucket(bucket.escape_ascii().to_string());
    known.map(|bucket| Op::put(bucket, key, value)).ok_or_else(unknown)
}

/// Returns what the replay starts with: the settings of the member that wrote the *base* (the
/// archived copy of the database), and raft's state at the last entry in the base.
fn start(plan: &Plan<'_>, head: Head) -> (Settings, SnapshotBase) {
    let (history, base) = plan.start();
    let settings = Settings {
        max_learners: usize::try_from(head.max_learners).unwrap_or(usize::MAX),
        election_timeout_ms: head.election_timeout_ms,
        v2_history: HistoryLimits { events: head.v2_history_events, bytes: head.v2_history_bytes },
        store: STORE_LIMITS,
        ..tree::settings(NodeId(0), history.cluster)
    };
    let conf_state =
        ConfState { voters: head.voters, learners: head.learners, ..ConfState::default() };
    (settings, SnapshotBase { index: base.index, term: Term(head.term), v2: None, conf_state })
}
