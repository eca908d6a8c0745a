//! Opens or creates the files of a member, and returns the member ready to run.
//!
//! Owns:       the order in which the files of a data directory are opened at start.
//! Uses:       `wal`, `backend`, `consensus`, `apply`, over any [`disk::Disk`].
//! Never:      uses clocks or the network, because the simulation starts its members here too.
//!             Threads are started only if the options allow them, to read the database.
//! Invariants: raft starts at the newest valid snapshot record of the log; no entry is applied
//!             twice.
//! Source:     internals/disk-formats.md.

mod adoption;
mod error;
mod from_database;
mod keys;
mod log;
pub mod lost_log;
mod pair;
mod received;
pub mod repair;
mod stored;
#[cfg(test)]
mod tests;
pub mod volume;

use std::path::Path;
use std::sync::Arc;

use apply::{Machine, Restored, Settings, SnapshotBase};
use backend::{Engine, EngineError, UncheckedEngine, View};
use bolt::BoltError;
use consensus::{Driver, Recovered};
use disk::Disk;
use membership::{ClusterVersion, Member};
use proto::raftpb::{ConfState, HardState, Snapshot};
use types::{Bucket, ClusterId, LogIndex, NodeId, Term};
use wal::snap::SnapStore;
use wal::{CleanStop, Metadata, Replay, Wal, WalSnapshot};

use self::adoption::Adoption;
use self::keys::KeysAhead;
use self::log::OpenLog;
use self::pair::Pair;
use self::repair::Promises;
use crate::history_mark::LogMark;
use crate::options::Options;
use crate::shared::history::ViewSource;

pub(crate) use self::adoption::adoption_op;
pub use self::error::{BootError, ContradictionError};
pub(crate) use self::received::replace_database;
pub(crate) use self::stored::{read_origin, source_log};

/// How many directories above `member/snap` the first start may have created: `member`, the data
/// directory and its parent.
const LEVELS_SYNCED: usize = 3;

/// The data from which a member's log is created when the data directory has none.
#[derive(Clone, Debug)]
pub struct BootstrapData {
    /// ID of this member.
    pub local: NodeId,
    /// ID of the cluster.
    pub cluster_id: ClusterId,
    /// Members of a new cluster. Empty when this member joins a running cluster.
    pub members: Vec<Member>,
}

/// The opened files of a member, and the state restored from them.
pub struct Booted {
    /// The member ID and cluster ID recorded in the log.
    pub metadata: Metadata,
    /// The raft log, ready for appending entries.
    pub wal: Wal,
    /// Used when the member stops, to record which entries at the end of the log the member has not
    /// acknowledged to clients. `--force-new-cluster` may leave those entries out.
    pub clean_stop: CleanStop,
    /// The snapshot files.
    pub snaps: SnapStore,
    /// The database.
    pub engine: Box<dyn Engine>,
    /// The replicated state after the last entry that was applied to the database.
    pub machine: Machine,
    /// Changes that resulted from restoring the state. They must be written to the database before
    /// any others.
    pub restored: Restored,
    /// The raft driver. It has the log entries that follow the newest snapshot.
    pub driver: Driver,
    /// Index of the snapshot that the log starts from.
    pub snapshot_index: LogIndex,
    /// The settings with which the state machine was restored. They are needed again when a
    /// snapshot is received.
    pub settings: Settings,
    /// The state in which this start found the data directory.
    pub found: Found,
    /// The membership and log position according to the files, for comparison with the peers.
    pub stored: joining::Stored,
    /// Where the data came from, if the cluster was restored or recovered.
    pub origin: Option<archive::Origin>,
    pub(crate) log_mark: LogMark,
}

impl Booted {
    /// Whether the data has a history mark. It has none after a run of Go's etcd or etch 0.6.
    #[must_use]
    pub fn is_marked(&self) -> bool {
        self.log_mark.committed.is_some()
    }

    /// Tells raft what the startup check (`joining::StartCheck`) has learned from the peers.
    ///
    /// The data directory may be an old copy, which raft cannot detect by itself. So raft is told
    /// of an entry that is known to be committed, and votes for no candidate that lacks this entry.
    /// If the member could reuse a term that the cluster has already had, raft also skips a random
    /// number of terms.
    pub fn take_precautions(&mut self, precautions: joining::Precautions) {
        self.driver.expect_entry(precautions.committed);
        if precautions.skips_terms {
            self.driver.skip_terms();
        }
    }
}

/// The state of the data directory at startup.
///
/// A directory is *adopted* if another etcd implementation created it. In an adopted directory, the
/// v2 API is on by default only if the directory holds v2 keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// No log. The files were just created.
    Fresh,
    /// The files of a first start that was interrupted before this member took part in its cluster.
    /// A member of a new cluster must open them with a [`BootstrapData`].
    Unbootstrapped,
    /// The files of a member that has taken part in its cluster.
    Existing {
        /// Whether the directory is adopted.
        is_adopted: bool,
    },
    /// A [`repair`] has renamed the corrupt files to `*.damaged`, and the member has not yet
    /// fetched all of their content from the leader.
    Repairing {
        /// Whether the directory is adopted.
        is_adopted: bool,
    },
}

impl Found {
    /// Whether another etcd implementation created the data directory.
    #[must_use]
    pub fn is_adopted(self) -> bool {
        matches!(self, Self::Existing { is_adopted: true } | Self::Repairing { is_adopted: true })
    }

    /// Whether the member is waiting for data to replace its corrupt files.
    #[must_use]
    pub fn is_repairing(self) -> bool {
        matches!(self, Self::Repairing { .. })
    }
}

/// Whether the data directory already holds a log, or a repair is replacing it. If so, the settings
/// for bootstrapping a cluster are ignored.
///
/// # Errors
/// File system errors.
pub fn has_log(options: &Options) -> std::io::Result<bool> {
    let Options { disk, paths, .. } = options;
    Ok(Wal::exists(disk.as_ref(), &paths.wal)? || disk.exists(&paths.snap.join(repair::BEGUN))?)
}

/// Opens the data directory of a member. If there is no log yet, creates the files first.
///
/// # Errors
/// See [`BootError`]. A failed start may have changed files already, for example by cutting a torn
/// record off the log or by continuing a repair.
pub fn open(options: &Options, bootstrap: Option<&BootstrapData>) -> Result<Booted, BootError> {
    let disk = Arc::clone(&options.disk);
    for dir in [&options.paths.snap, &options.paths.wal] {
        create_durably(disk.as_ref(), dir)?;
    }

    // If an earlier start has decided to repair corrupt files, they are replaced by an empty log
    // before any file is opened. `promises` holds the term, the vote and the last log position that
    // were saved from the corrupt files, because other members rely on them.
    let promises = Promises::resume(options)?;

    let snaps = SnapStore::new(Arc::clone(&disk), &options.paths.snap);
    let database = open_database(options)?;
    // The database is locked, so no other process can be using the temporary files of snapshots.
    snaps.remove_temp_files()?;

    let had_log = has_log(options).map_err(io("look for log"))?;
    if !had_log {
        // Entries are durable in the log before they are applied. So a database with applied
        // entries means that the log was lost or is elsewhere, and not that this is a first start.
        let end = consistent_index(database.view().as_ref())?;
        let has_applied_entries = end > LogIndex(0);
        if has_applied_entries {
            return Err(mismatch(options, ContradictionError::NoLog { database: end }));
        }

        let bootstrap = bootstrap
            .ok_or_else(|| BootError::NoBootstrapData { path: options.paths.wal.clone() })?;
        create_log(options, bootstrap)?;
    }

    let (keys, opened) = KeysAhead::read_during(options, &snaps, database.view().as_ref(), || {
        log::open(options, &snaps, database)
    });
    let (OpenLog { mut wal, mut replay, snapshot }, mut database) = opened?;

    // A crash may have interrupted the installation of a received snapshot. The database may be
    // replaced only after the snapshot's record in the log is durable, which opening the log has
    // ensured.
    if let Some(snapshot) = &snapshot {
        database = catch_up_database(options, &snaps, database, LogIndex(snapshot.metadata.index))?;
    }

    // With `--wal-dir`, the log and the database might not belong together: for example, the
    // database was restored from a backup, and the old log was left in place. A mismatch must be
    // detected before any entry of the log is applied.
    Pair {
        disk: options.disk.as_ref(),
        paths: &options.paths,
        snaps: &snaps,
        view: database.view().as_ref(),
        end: consistent_index(database.view().as_ref())?,
        log: &replay,
    }
    .check()?;

    // A repair is over once the new log reaches the last entry of the corrupt log that it replaces.
    let promises = match promises {
        Some(promises) => promises.unless_kept(options, &replay)?,
        None => None,
    };
    let found = match &promises {
        Some(promises) => Found::Repairing { is_adopted: promises.is_adopted },
        None if !had_log => Found::Fresh,
        None if is_unbootstrapped(&replay) => Found::Unbootstrapped,
        None => Found::Existing { is_adopted: false },
    };

    // Forcing a new cluster and writing the bootstrap entries both append to the log, so they come
    // before raft is built from the log. Only an `Existing` member has a cluster to replace. For a
    // member under repair, `unless_kept` has refused `--force-new-cluster` above.
    if options.force_new_cluster && matches!(found, Found::Existing { .. }) {
        let conf_state = conf_state_of(&replay, snapshot.as_ref());
        let consistent = consistent_index(database.view().as_ref())?;
        force_new_cluster(options, &mut wal, &mut replay, &conf_state, consistent)?;
    }
    if let Some(bootstrap) = bootstrap.filter(|bootstrap| lacks_first_entries(bootstrap, &replay)) {
        append_bootstrap_entries(&mut wal, &mut replay, bootstrap)?;
    }

    let log = OpenLog { wal, replay, snapshot };
    let mut booted = assemble(options, found, log, snaps, database, keys)?;

    if let Some(Promises { last_entry: (term, index), voters, is_adopted, .. }) = promises {
        // The member is under repair, so its new log lacks entries that it may have acknowledged.
        // If it compared the candidates' logs against that short log, it could help to elect a
        // leader that lacks those entries too. So it votes as if it still had the log from before
        // the repair.
        booted.driver.recall_log(term, index, &voters);

        // A row of the database records that another etcd implementation created the directory.
        // The repair has replaced the database, so the row must be written again.
        booted.restored.ops.extend(is_adopted.then(|| adoption_op(true)));
    } else if let Found::Existing { is_adopted } = &mut booted.found {
        // `Adoption::look` reads rows, so it comes after `assemble`, which has checked that all
        // rows of the database are readable.
        let adoption = Adoption::look(booted.engine.view().as_ref())?;
        *is_adopted = adoption != Adoption::Ours;
        booted.restored.ops.extend((adoption == Adoption::New).then(|| adoption_op(true)));
    }

    Ok(booted)
}

fn mismatch(options: &Options, why: ContradictionError) -> BootError {
    pair::refuse(options.disk.as_ref(), &options.paths, why)
}

/// Creates a directory under the data directory, and syncs the directories above it. Without these
/// syncs, a crash could remove the directory together with the files synced inside it. The syncs
/// are repeated at each start, because an earlier start may have been killed before it got to them.
fn create_durably(disk: &dyn Disk, dir: &Path) -> Result<(), BootError> {
    disk.create_dir_all(dir)
        .map_err(|source| BootError::Directory { path: dir.to_owned(), source })?;
    disk::sync_names_above(disk, dir, LEVELS_SYNCED).map_err(io("sync directory"))
}

fn open_database(options: &Options) -> Result<UncheckedEngine, BootError> {
    let path = options.paths.db();
    match UncheckedEngine::open(options.disk.as_ref(), &path, options.no_sync) {
        Ok(database) => Ok(database),
        Err(EngineError::Bolt(BoltError::Locked)) => Err(BootError::InUse { path }),
        Err(error) => Err(error.into()),
    }
}

fn wal_options(options: &Options) -> wal::Options {
    wal::Options { segment_bytes: options.segment_bytes, no_sync: options.no_sync }
}

fn create_log(options: &Options, bootstrap: &BootstrapData) -> Result<(), BootError> {
    let metadata = Metadata { node_id: bootstrap.local, cluster_id: bootstrap.cluster_id };
    let disk = Arc::clone(&options.disk);
    drop(Wal::create(disk, &options.paths.wal, metadata, wal_options(options))?);
    Ok(())
}

/// Writes the first entries of a new cluster's log, which every initial member writes for itself. A
/// crash after the log was created and before this step leaves an empty log. The next start then
/// writes the same entries.
fn append_bootstrap_entries(
    wal: &mut Wal,
    replay: &mut Replay,
    bootstrap: &BootstrapData,
) -> Result<(), BootError> {
    // A member that joins a running cluster gets all entries from the leader.
    if bootstrap.members.is_empty() {
        return Ok(());
    }

    let (entries, hard_state) = consensus::bootstrap::new_cluster(&bootstrap.members);
    wal.append(&entries, Some(&hard_state))?;
    wal.flush(true)?;

    replay.entries = entries;
    replay.hard_state = hard_state;
    Ok(())
}

/// Whether this member has never voted or acknowledged anything, which is the case if its log has
/// no hard state and starts at no snapshot. The log may still have entries, if a crash interrupted
/// [`append_bootstrap_entries`].
fn is_unbootstrapped(replay: &Replay) -> bool {
    replay.hard_state.is_empty() && replay.snapshot.index == 0
}

/// Whether the log was created for the member described by `bootstrap`, and still lacks the first
/// entries.
fn lacks_first_entries(bootstrap: &BootstrapData, replay: &Replay) -> bool {
    let Metadata { node_id, cluster_id } = replay.metadata;
    let is_same_member = node_id == bootstrap.local && cluster_id == bootstrap.cluster_id;
    is_unbootstrapped(replay) && is_same_member
}

/// Returns the newest snapshot that has both a record in the log and a `.snap` file. Usually it is
/// enough to read the log from the index of the newest file on. Only if that finds no such snapshot
/// is the whole log read.
fn newest_snapshot(
    disk: &dyn Disk,
    wal: &Path,
    snaps: &SnapStore,
) -> Result<Option<Snapshot>, BootError> {
    let Some(index) = snaps.newest_index()? else { return Ok(None) };
    let newest = snaps.load_newest(&Wal::valid_snapshots_from(disk, wal, index)?)?;
    if newest.is_some() {
        return Ok(newest);
    }

    Ok(snaps.load_newest(&Wal::valid_snapshots(disk, wal)?)?)
}

/// Returns the position in the log from which entries are read: directly after the snapshot.
fn start_of(snapshot: Option<&Snapshot>) -> WalSnapshot {
    snapshot.map_or_else(WalSnapshot::default, |snapshot| WalSnapshot {
        index: snapshot.metadata.index,
        term: snapshot.metadata.term,
        conf_state: None,
    })
}

/// Finishes the installation of the snapshot with this index, if a crash interrupted it: replaces
/// the file `db` with the received database. Fails if the database is older than the snapshot and
/// no received database exists.
fn catch_up_database(
    options: &Options,
    snaps: &SnapStore,
    database: UncheckedEngine,
    snapshot: LogIndex,
) -> Result<UncheckedEngine, BootError> {
    let consistent = consistent_index(database.view().as_ref())?;
    if snapshot <= consistent {
        return Ok(database);
    }

    // The log already records the snapshot, but the database is older. The entries in between are
    // not replayed, so only the received database can close the gap.
    let received = snaps.db_snapshot_path(snapshot);
    let disk = options.disk.as_ref();
    if !disk.exists(&received).map_err(io("look for received database"))? {
        let why =
            ContradictionError::OlderThanSnapshot { database: consistent, snapshot, received };
        return Err(mismatch(options, why));
    }

    let old = database.view();
    let passwords = received::read_passwords(&*old, &options.paths.db())?;
    replace_database(options, &received, &*old, passwords.as_ref())?;
    open_database(options)
}

/// Returns the index of the last entry applied to the database; 0 when the database is empty.
fn consistent_index(view: &dyn View) -> Result<LogIndex, BootError> {
    let row = view.get(Bucket::Meta, b"consistent_index")?;
    // A row of the wrong length also counts as 0 here. `Machine::restore` rejects such a row.
    let bytes = row.and_then(|row| <[u8; 8]>::try_from(row.as_ref()).ok());
    Ok(LogIndex(bytes.map_or(0, u64::from_be_bytes)))
}

/// Returns the cluster configuration at the snapshot from which the log was read.
fn conf_state_of(replay: &Replay, snapshot: Option<&Snapshot>) -> ConfState {
    // Snapshot records from before etcd 3.5 have no configuration, so it is taken from the `.snap`
    // file. A log without any snapshot starts from the empty configuration.
    let recorded = replay.snapshot.conf_state.clone();
    let of_file = || snapshot.map(|snapshot| snapshot.metadata.conf_state.clone());
    recorded.or_else(of_file).unwrap_or_default()
}

/// Restores the state machine from the database, and raft from the log.
fn assemble(
    options: &Options,
    found: Found,
    OpenLog { mut wal, replay, snapshot }: OpenLog,
    snaps: SnapStore,
    database: UncheckedEngine,
    keys: KeysAhead,
) -> Result<Booted, BootError> {
    let consistent = consistent_index(database.view().as_ref())?;
    let conf_state = conf_state_of(&replay, snapshot.as_ref());
    let metadata = replay.metadata;
    let settings = settings_of(options, metadata);
    let base = snapshot_base(snapshot.as_ref(), conf_state.clone())?;
    let snapshot_index = base.index;

    let restored = {
        let view = database.view();
        let threads = options.start_threads;
        let source = keys.with(ViewSource { view: view.as_ref(), threads });
        Machine::restore(&source, settings.clone(), base)
    };

    // `database.check()` looks for corrupt pages. It comes second, because restoring the state has
    // already checked most pages. If both fail, the check's error is returned, because it
    // identifies the corruption.
    let engine = Box::new(database.check()?);
    let (machine, restored) = restored?;

    let origin = read_origin(engine.view().as_ref(), metadata.cluster_id)?;
    let stored = stored::read(&machine, origin.as_ref(), &replay);
    let clean_stop = CleanStop::open(Arc::clone(&options.disk), &options.paths.wal, &replay);

    let mut log_mark = LogMark { committed: machine.history_mark(), ..LogMark::default() };
    log_mark.append(Some(Term(replay.snapshot.term)), &replay.entries);
    log_mark.commit(stored.position.1, None);

    let recovered = Recovered {
        snapshot: proto::raftpb::SnapshotMetadata {
            conf_state,
            index: replay.snapshot.index,
            term: replay.snapshot.term,
        },
        hard_state: replay.hard_state,
        entries: replay.entries,
        consistent_index: consistent,
    };
    let driver = Driver::new(driver_options(options, metadata.node_id), recovered)?;

    // A crash may have lost the newest commit index, in which case raft has just derived a higher
    // one from the files. Raft itself does not write that index to the log. The index is written
    // here, because the next start would ignore a snapshot above the commit index in the log.
    if replay.hard_state.commit < driver.committed().0 {
        let status = driver.status();
        let state = HardState { term: status.term.0, vote: status.vote.0, commit: status.commit.0 };
        wal.append(&[], Some(&state))?;
        wal.flush(true)?;
    }

    Ok(Booted {
        metadata,
        wal,
        clean_stop,
        snaps,
        engine,
        machine,
        restored,
        driver,
        snapshot_index,
        settings,
        found,
        stored,
        origin,
        log_mark,
    })
}

fn settings_of(options: &Options, metadata: Metadata) -> Settings {
    Settings {
        records_authors: options.policies.records_authors,
        local: metadata.node_id,
        cluster_id: metadata.cluster_id,
        max_learners: options.max_learners,
        quota_bytes: options.quota_bytes,
        election_timeout_ms: election_timeout_ms(options),
        v2_history: options.v2_history,
        store: options.store,
        server_version: ClusterVersion::NEWEST,
    }
}

fn driver_options(options: &Options, id: NodeId) -> consensus::Options {
    consensus::Options {
        id,
        election_ticks: options.timing.election_ticks,
        heartbeat_ticks: 1,
        pre_vote: options.pre_vote,
        seed: options.seed,
    }
}

fn election_timeout_ms(options: &Options) -> u64 {
    u64::try_from(options.timing.election_timeout().as_millis()).unwrap_or(u64::MAX)
}

fn snapshot_base(
    snapshot: Option<&Snapshot>,
    conf_state: ConfState,
) -> Result<SnapshotBase, BootError> {
    let Some(snapshot) = snapshot else { return Ok(SnapshotBase::default()) };
    let index = LogIndex(snapshot.metadata.index);
    let base = SnapshotBase::of(snapshot)
        .map_err(|error| BootError::BadTree { index, reason: error.to_string() })?;
    Ok(SnapshotBase { conf_state, ..base })
}

/// Rewrites the end of the log so that this member is the only one of its cluster, for
/// `--force-new-cluster` (internals/disk-formats.md).
fn force_new_cluster(
    Options { disk, paths, .. }: &Options,
    wal: &mut Wal,
    replay: &mut Replay,
    conf_state: &ConfState,
    consistent: LogIndex,
) -> Result<(), BootError> {
    // A crash may have lost the newest commit index, but whatever was applied is committed. If the
    // member stopped cleanly, it has recorded which entries after `commit` it never acknowledged to
    // clients, and those entries are dropped here. Among the remaining entries after `commit`,
    // `bootstrap::force_new_cluster` drops the first configuration change and everything after it.
    let commit = replay.hard_state.commit.max(consistent.0);
    let tail = CleanStop::split_off_unacknowledged(
        &**disk,
        &paths.wal,
        &mut replay.entries,
        LogIndex(commit),
    );
    if let Some(requests) = apply::summarize_requests(&tail) {
        tracing::info!(requests, "discarding uncommitted WAL entries");
    }

    let forced = consensus::bootstrap::force_new_cluster(
        replay.metadata.node_id,
        replay.hard_state,
        LogIndex(replay.snapshot.index),
        std::mem::take(&mut replay.entries),
        conf_state,
        consistent,
    );

    // A member that was killed has no record of a clean stop, and may have acknowledged entries
    // after its commit index. So `forced.kept` may include such entries, although their requests
    // may also have failed.
    let tail = &forced.kept[forced.kept.partition_point(|entry| entry.index <= commit)..];
    if let Some(requests) = apply::summarize_requests(tail) {
        tracing::warn!(requests, "no clean stop recorded: applying requests that may have failed");
    }

    wal.append(&forced.appended, Some(&forced.hard_state))?;
    wal.flush(true)?;

    replay.entries = forced.kept;
    replay.entries.extend(forced.appended);
    replay.hard_state = forced.hard_state;
    Ok(())
}

fn io(operation: &'static str) -> impl Fn(std::io::Error) -> BootError {
    move |source| BootError::Io { operation, source }
}
