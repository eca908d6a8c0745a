//! Makes a snapshot file from an archive: writes the rows of a base, and applies the entries behind it.
//!
//! Owns:       the file that it writes.
//! Uses:       `archive` for the objects; `apply`, with the same rules as a member.
//! Never:      reads a clock, so nothing expires during a replay.
//! Invariants: the file appears only when it is complete and durable.
//! Source:     docs/decisions/0069-archive.md.

mod replay;

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use apply::{Settings, SnapshotBase};
use archive::{Head, Plan, Row};
use bolt::Bolt;
use disk::{Disk, OpenMode};
use membership::Member;
use proto::etcdserverpb::AlarmMember;
use proto::raftpb::ConfState;
use types::{Bucket, LogIndex, NodeId, Op, Revision, Term};
use v2store::HistoryLimits;

use crate::{BackupError, database, snapshot_file, tree};
use replay::Replay;

/// Limit for the values that a replay keeps in memory. It reads the others from the file.
const VALUE_MEMORY_BYTES: usize = 16 << 20;

/// What becomes of the revisions that the cluster has compacted since the base.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compacted {
    /// They are gone, as in the cluster.
    Removed,
    /// They can be read in the file, which grows with each of them.
    Kept,
}

/// The state in a restored file.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The index of its last entry.
    pub index: LogIndex,
    /// Its revision.
    pub revision: Revision,
    /// The members of the cluster at that moment.
    pub members: Vec<Member>,
    /// The alarms that were raised then, which a restored cluster has too.
    pub alarms: Vec<AlarmMember>,
}

/// Writes the state that a plan leads to as a snapshot file. `progress` gets the number of objects
/// that are done, and that of all.
///
/// # Errors
/// The file exists or cannot be written, or the archive cannot be read. No file is left then.
pub fn run(
    disk: &dyn Disk,
    (plan, compacted): (&Plan<'_>, Compacted),
    path: &Path,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Outcome, BackupError> {
    let head = plan.head()?;
    if disk.exists(path).map_err(BackupError::io("stat", path))? {
        return Err(BackupError::io("create", path)(io::Error::new(
            ErrorKind::AlreadyExists,
            "file exists",
        )));
    }
    let unfinished = PathBuf::from(OsString::from_iter([path.as_os_str(), ".part".as_ref()]));
    drop(
        disk.open(&unfinished, OpenMode::CreateNew)
            .map_err(BackupError::io("create", &unfinished))?,
    );
    let written = write(disk, (plan, compacted), head, &unfinished, progress).and_then(|outcome| {
        disk.rename(&unfinished, path).map_err(BackupError::io("rename", &unfinished))?;
        disk::sync_names_above(disk, path, 1).map_err(BackupError::io("sync", path))?;
        Ok(outcome)
    });
    written.inspect_err(|_| drop(disk.remove_file(&unfinished)))
}

fn write(
    disk: &dyn Disk,
    (plan, compacted): (&Plan<'_>, Compacted),
    head: Head,
    path: &Path,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Outcome, BackupError> {
    let (mut done, total) = (0, plan.objects());
    let mut count = || {
        done += 1;
        progress(done, total);
    };
    let options = bolt::Options { no_sync: true, ..bolt::Options::default() };
    let mut file = Bolt::create_or_open(disk, path, options)?;
    plan.parts(|part| {
        count();
        let ops = part.rows.into_iter().map(row_op).collect::<Result<_, _>>()?;
        Ok::<_, BackupError>(file.commit(&database::batch(ops))?)
    })?;
    let (settings, base) = start(plan, head);
    let mut replay = Replay::begin(file, settings, base, (plan.revision, compacted))?;
    plan.entries(|entries| {
        count();
        for entry in entries {
            if replay.apply(&entry)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok::<_, BackupError>(ControlFlow::Continue(()))
    })?;
    let (outcome, length) = replay.finish()?;
    snapshot_file::append_hash(disk, path, length)?;
    Ok(outcome)
}

fn row_op(Row { bucket, key, value }: Row) -> Result<Op, BackupError> {
    let known = Bucket::ALL.into_iter().find(|known| known.name() == bucket);
    let unknown = || BackupError::UnknownBucket(bucket.escape_ascii().to_string());
    known.map(|bucket| Op::put(bucket, key, value)).ok_or_else(unknown)
}

/// Returns the settings of the member that has written the base, and raft's state there.
fn start(plan: &Plan<'_>, head: Head) -> (Settings, SnapshotBase) {
    let (history, base) = plan.start();
    let settings = Settings {
        max_learners: usize::try_from(head.max_learners).unwrap_or(usize::MAX),
        election_timeout_ms: head.election_timeout_ms,
        v2_history: HistoryLimits { events: head.v2_history_events, bytes: head.v2_history_bytes },
        store: mvcc::Limits { memory_bytes: VALUE_MEMORY_BYTES, ..mvcc::Limits::NONE },
        ..tree::settings(NodeId(0), history.cluster)
    };
    let conf_state =
        ConfState { voters: head.voters, learners: head.learners, ..ConfState::default() };
    (
        settings,
        SnapshotBase { index: LogIndex(base.index), term: Term(head.term), v2: None, conf_state },
    )
}
