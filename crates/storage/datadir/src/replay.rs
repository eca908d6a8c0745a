//! Applies log entries without a server, whether they come from a WAL or from an archive.
//!
//! The *base* is the state with which a replay begins. A *sweep* deletes the rows that replayed
//! compactions have made obsolete. A *stamp* records the time and the author of a revision.
//!
//! Uses:       `apply`, with the same rules as a member.
//! Invariants: memory use grows with the store's keys and revisions, not with the number of
//!             entries.

use std::ops::ControlFlow;

use apply::{Applied, FatalError, Machine, Settings, SnapshotBase, StampRows};
use authors::Pruner;
use backend::Overlay;
use bolt::Bolt;
use bytes::Bytes;
use membership::Member;
use mvcc::{History, HistoryError};
use proto::etcdserverpb::AlarmMember;
use proto::raftpb::{ConfChangeType, Entry, EntryType};
use types::{Bucket, LogIndex, Op, RevKey, Revision};

use crate::BackupError;
use crate::rows::{Rows, SCHEDULED_COMPACT};

/// Pending changes are committed when they reach this many rows, or [`BATCH_BYTES`].
const BATCH_ROWS: usize = 20_000;
const BATCH_BYTES: usize = 16 << 20;
/// Deleting compacted rows reads all keys, so it is done rarely: after this many revisions (or one
/// per key, if that is more), or after [`SWEEP_BYTES`] were committed.
const SWEEP_REVISIONS: i64 = 50_000;
const SWEEP_BYTES: u64 = 1 << 30;

/// Limits the total size of the values that a replay keeps in memory. Values beyond the limit are
/// read from the database file when they are needed.
pub(crate) const STORE_LIMITS: mvcc::Limits =
    mvcc::Limits { memory_bytes: 16 << 20, ..mvcc::Limits::NONE };

/// What a replay does with the revisions that the replayed log entries compact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compacted {
    /// The rows of the compacted revisions are deleted, as in the cluster.
    Removed,
    /// The compacted revisions stay readable, so the file grows with every replayed revision.
    Kept,
    /// The compacted revisions cannot be read, but their rows stay in the file. A server that
    /// starts from the file deletes them.
    Pending,
}

/// The state in a restored file.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The index of the last log entry that was applied to the file.
    pub index: LogIndex,
    /// The revision after the last applied entry.
    pub revision: Revision,
    /// The members of the cluster after the last applied entry.
    pub members: Vec<Member>,
    /// The alarms that were active after the last applied entry. A restored cluster inherits them.
    pub alarms: Vec<AlarmMember>,
}

/// Applies entries to a database, and commits their changes in batches.
pub(crate) struct Replay {
    file: Bolt,
    machine: Machine,
    changes: Changes,
    /// The revision to restore, if any. The replay ends before the first entry that would create a
    /// higher revision.
    last_revision: Option<Revision>,
    /// Set when an entry has exceeded `last_revision`. `machine` cannot undo that entry, so this
    /// field keeps what `finish` needs from just before it: the bookkeeping rows of
    /// `Machine::meta_ops`, such as the consistent index, and the outcome to report.
    end: Option<(Vec<Op>, Outcome)>,
    compacted: Compacted,
    /// With [`Compacted::Kept`], the change that resets the database's compaction revision to its
    /// value before the replay. `finish` writes it, so that the later revisions stay readable.
    first_compaction: Option<Op>,
    /// The revision at the last deletion of compacted rows.
    swept_revision: Revision,
    /// The bytes committed since that deletion.
    unswept_bytes: u64,
}

/// The database as the next entry must see it: the committed rows, overlaid with the changes that
/// are not committed yet.
struct Changes {
    overlay: Overlay,
    committed: Rows,
}

impl Replay {
    pub(crate) fn begin(
        file: Bolt,
        settings: Settings,
        base: SnapshotBase,
        last_revision: Option<u64>,
        compacted: Compacted,
    ) -> Result<Self, BackupError> {
        let mut changes = Changes { overlay: Overlay::new(), committed: Rows(file.view()) };
        let (machine, restored) = Machine::restore(&changes.committed, settings, base)?;
        changes.overlay.extend(restored.ops);

        // Each replayed compaction overwrites the row that stores the compaction revision, and so
        // makes earlier revisions unreadable. Save the row as it is before the replay, so that
        // `finish` can write it back for `Compacted::Kept`.
        let value = changes.committed.0.get(Bucket::Meta.name(), SCHEDULED_COMPACT)?;
        let compaction =
            Op { bucket: Bucket::Meta, key: Bytes::from_static(SCHEDULED_COMPACT), value };

        Ok(Self {
            file,
            swept_revision: machine.store().current_revision(),
            unswept_bytes: 0,
            machine,
            changes,
            last_revision: last_revision.map(|revision| Revision(revision.cast_signed())),
            end: None,
            compacted,
            first_compaction: (compacted == Compacted::Kept).then_some(compaction),
        })
    }

    /// Applies consecutive entries. Returns `Break` at the first entry that would create a revision
    /// above `last_revision`; that entry's changes are not written.
    pub(crate) fn apply_all(
        &mut self,
        entries: impl IntoIterator<Item = Entry>,
    ) -> Result<ControlFlow<()>, BackupError> {
        for entry in entries {
            if self.apply(&entry)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn apply(&mut self, entry: &Entry) -> Result<ControlFlow<()>, BackupError> {
        assert!(self.end.is_none(), "entry {} follows the end of the replay", entry.index);

        // Entries that change no key create no revision, so the replay goes on after it has reached
        // `last_revision`. Only applying an entry shows whether it creates a revision, and the
        // machine cannot undo an entry. So record the state before the entry, and discard the
        // entry's changes if it exceeds `last_revision`.
        let is_at_last_revision =
            Some(self.machine.store().current_revision()) == self.last_revision;
        let before = is_at_last_revision.then(|| (self.machine.meta_ops(), self.outcome()));
        let applied = apply_entry(&mut self.machine, entry, &self.changes)?;
        if is_at_last_revision && Some(applied.revision) > self.last_revision {
            self.end = before;
            return Ok(ControlFlow::Break(()));
        }

        self.changes.overlay.extend(applied.ops);
        let waiting = self.changes.overlay.active();
        if waiting.ops() >= BATCH_ROWS || waiting.bytes() >= BATCH_BYTES {
            self.commit()?;
            if self.is_sweep_due() {
                self.sweep()?;
            }
        }

        Ok(ControlFlow::Continue(()))
    }

    /// Ends the replay and commits the remaining changes. Returns a description of the final state,
    /// and the database.
    pub(crate) fn finish(mut self) -> Result<(Outcome, Bolt), BackupError> {
        // If the replay stopped at `last_revision`, the machine has applied one more entry, whose
        // changes were discarded. The machine's state then does not match the rows, so use the
        // state that `apply` recorded before that entry.
        let (ops, outcome) =
            self.end.take().unwrap_or_else(|| (self.machine.meta_ops(), self.outcome()));
        self.changes.overlay.extend(ops.into_iter().chain(self.first_compaction.clone()));

        self.commit()?;
        self.sweep()?;
        Ok((outcome, self.file))
    }

    fn outcome(&self) -> Outcome {
        Outcome {
            index: self.machine.consistent_index(),
            revision: self.machine.store().current_revision(),
            members: self.machine.membership().members.values().cloned().collect(),
            alarms: self.machine.alarms(),
        }
    }

    fn commit(&mut self) -> Result<(), BackupError> {
        let waiting = std::mem::take(&mut self.changes.overlay);
        self.unswept_bytes += waiting.active().bytes() as u64;
        self.file.commit(&waiting.active().to_first_batch())?;
        self.changes.committed = Rows(self.file.view());
        Ok(())
    }

    fn is_sweep_due(&self) -> bool {
        let store = self.machine.store();
        let keys = store.key_count().try_into().unwrap_or(i64::MAX);
        let unswept_revisions = store.current_revision().0 - self.swept_revision.0;
        unswept_revisions >= SWEEP_REVISIONS.max(keys) || self.unswept_bytes >= SWEEP_BYTES
    }

    /// Deletes the rows that the last compaction has made obsolete, and the *stamps* (time and
    /// author) of their revisions. Does so only for [`Compacted::Removed`]. All pending changes
    /// must have been committed before the call.
    fn sweep(&mut self) -> Result<(), BackupError> {
        assert_eq!(self.changes.overlay.active().ops(), 0, "a sweep would miss uncommitted rows");

        if self.compacted != Compacted::Removed {
            return Ok(());
        }
        let Some(at) = self.machine.store().pending_compaction() else { return Ok(()) };
        let mut pruner = Pruner::default();
        let first_row = RevKey::default();
        let mut from = Some(first_row);
        while let Some(start) = from.take() {
            // Read one batch of rows, to bound memory use. `from` is set again only if more rows
            // remain up to the compacted revision.
            let mut rows = Vec::new();
            let scanned =
                self.changes.committed.scan(start, &mut |revision, is_tombstone, value| {
                    if revision.main > at || rows.len() == BATCH_ROWS {
                        from = Some(revision).filter(|revision| revision.main <= at);
                        return ControlFlow::Break(());
                    }

                    // Copy the key, because a slice of the row would keep the whole row in memory.
                    // If the value cannot be decoded, `extend` adds nothing, so the row stays in
                    // the file.
                    let key = mvcc::kv::key_of(value).map(|key| Bytes::copy_from_slice(&key));
                    rows.extend(key.map(|key| (revision, is_tombstone, key)));
                    ControlFlow::Continue(())
                });
            scanned.map_err(FatalError::from)?;

            // If the compaction keeps a row of a revision, the revision's time and author must stay
            // too. `prune_before` deletes them for revisions that were not passed to `keep`, so
            // `keep` is called first.
            for (revision, is_tombstone, key) in &rows {
                if self.machine.store().compaction_keeps(key, (*revision, *is_tombstone), at) {
                    pruner.keep(revision.main.0.cast_unsigned());
                }
            }
            let passed = from.map_or(at, |next| next.main).0.cast_unsigned();
            let stamps = pruner.prune_before(passed, &StampRows(&self.changes.committed));
            self.changes.overlay.extend(stamps.map_err(FatalError::from)?);

            self.changes.overlay.extend(self.machine.compact_step(&rows, at));
            self.commit()?;
        }

        self.changes.overlay.extend(self.machine.compact_finish(at));
        self.swept_revision = self.machine.store().current_revision();
        self.unswept_bytes = 0;
        self.commit()
    }
}

/// Applies an entry of any type to the state machine. The resulting changes of rows are returned,
/// not written to the database.
pub(crate) fn apply_entry(
    machine: &mut Machine,
    entry: &Entry,
    history: &dyn History,
) -> Result<Applied, FatalError> {
    match entry.entry_type {
        EntryType::Normal => machine.apply(entry, history),
        EntryType::ConfChange | EntryType::ConfChangeV2 => change_members(machine, entry),
    }
}

/// Applies a membership change, with the same result as in raft.
fn change_members(machine: &mut Machine, entry: &Entry) -> Result<Applied, FatalError> {
    let decision = machine.check_conf_change(entry)?;

    // A rejected change leaves voters and learners as they are, and so does an update of a member.
    // Any other change takes the member out of both lists, and an addition then puts it into the
    // list of voters or that of learners.
    let mut changed = machine.conf_state().clone();
    if let Some(change) = &decision.change
        && change.change_type != ConfChangeType::UpdateNode
    {
        for (ids, added_by) in [
            (&mut changed.voters, ConfChangeType::AddNode),
            (&mut changed.learners, ConfChangeType::AddLearnerNode),
        ] {
            ids.retain(|id| *id != change.node_id);
            if change.change_type == added_by {
                ids.push(change.node_id);
            }
            ids.sort_unstable();
        }
    }

    // A cluster without voters could never commit again, so a change that would leave no voter has
    // no effect on the two lists.
    if changed.voters.is_empty() {
        changed.clone_from(machine.conf_state());
    }

    machine.apply_conf_change(entry, decision, &changed)
}

impl History for Changes {
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryError> {
        match self.overlay.get(Bucket::Key, &revision.to_live()) {
            Some(change) => Ok(change),
            None => self.committed.value(revision),
        }
    }

    fn scan(
        &self,
        _: RevKey,
        _: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        Err(HistoryError("no entry scans the history".to_owned()))
    }
}
