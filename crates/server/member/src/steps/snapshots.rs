//! The step that makes snapshots.
//!
//! Invariants: a snapshot becomes durable in this order: the database is committed, the `.snap`
//!             file is written, then its record in the log. Only then may older entries be deleted.

use std::collections::VecDeque;

use apply::Frozen;
use consensus::Input;
use proto::raftpb::{Snapshot, SnapshotMetadata};
use types::LogIndex;
use wal::WalError;
use wal::snap::SnapStore;

use super::{FatalError, Next, Step};
use crate::host::Host;
use crate::message::{Message, ToApply, ToLog, ToRaft, ToSnapshots};
use crate::options::Options;
use crate::steps::handles::SnapshotsHandles;
use crate::steps::purge::Purge;
use crate::steps::snap_file;
use crate::tree_json::tree_json;

/// Saves local snapshots, builds snapshots for followers, and deletes old files. Encoding a large
/// v2 tree is slow, so it has a step of its own, where it delays neither raft nor apply.
pub struct Snapshots {
    shared: SnapshotsHandles,
    snaps: SnapStore,
    jobs: VecDeque<ToSnapshots>,
    /// Index of the newest snapshot, whether it was saved locally or received from the leader.
    newest: LogIndex,
    /// Index and size in bytes of the last `.snap` file that this step has written.
    saved: (LogIndex, u64),
    purge: Purge,
}

impl Snapshots {
    pub(super) fn new(shared: &SnapshotsHandles, snaps: SnapStore, newest: LogIndex) -> Self {
        Self {
            shared: shared.clone(),
            snaps,
            jobs: VecDeque::new(),
            newest,
            saved: (newest, 0),
            purge: Purge::new(shared.tuning.purge_interval, shared.clock.now()),
        }
    }

    fn save(&mut self, frozen: Frozen, host: &dyn Host) -> Result<(), WalError> {
        // A snapshot at this index or a later index exists already, for example because a snapshot
        // from the leader was installed meanwhile. `Apply` still needs a response, or it would
        // never begin another snapshot.
        if frozen.index <= self.newest {
            let (_, bytes) = self.saved;
            host.send(Message::Apply(ToApply::SnapshotSaved(self.newest, bytes)));
            return Ok(());
        }

        let index = frozen.index;
        let snapshot = raft_snapshot(frozen, &self.shared.options, host)?;
        let SnapshotsHandles { clock, stats, .. } = &self.shared;
        let record = snap_file::save(clock.as_ref(), stats, &self.snaps, &snapshot)?;
        self.saved = (index, snapshot.data.len() as u64);

        // Startup uses the file only if the log has a record of it, and ignores a record above the
        // log's commit index. So the record goes through `Raft`, which writes the commit index
        // first.
        host.send(Message::Raft(ToRaft::SnapshotRecord(Box::new(record))));
        Ok(())
    }

    /// Returns the options for a purge. Followers may still need the entries from raft's first
    /// index on, so `--max-wals` is raised to at least the number of segments that hold those
    /// entries.
    fn purge_options(&self) -> Options {
        let mut options = Options::clone(&self.shared.options);
        let first = self.shared.raft.first_index();

        if options.max_wals > 0 {
            // A failure to list the directory is ignored here, because the purge lists it too, and
            // reports the error.
            let needed = wal::segments_from(options.disk.as_ref(), &options.paths.wal, first);
            options.max_wals = options.max_wals.max(needed.unwrap_or(0) as u64);
        }
        options
    }

    /// Lets the other steps drop the entries and files that the last saved snapshot has made
    /// obsolete. Called when the log's record of that snapshot is durable.
    fn release(&mut self, host: &dyn Host) -> Result<(), WalError> {
        let (LogIndex(index), bytes) = self.saved;
        tracing::info!(index, bytes, "saved snapshot to disk");
        let previous = self.newest.0;
        self.newest = self.newest.max(LogIndex(index));

        host.send(Message::Log(ToLog::Release(LogIndex(index))));

        // Some entries before the snapshot stay, so that a lagging follower can still use the log.
        let kept = self.shared.options.catchup_entries;
        host.send(Input::Compact(LogIndex(index.saturating_sub(kept))).into());
        host.send(Message::Apply(ToApply::SnapshotSaved(self.newest, bytes)));

        let options = &self.shared.options;
        wal::drop_cached(
            options.disk.as_ref(),
            &options.paths.wal,
            LogIndex(previous)..LogIndex(index),
        );
        self.snaps.release_snap_dbs(LogIndex(index)).map(drop)
    }
}

impl Step for Snapshots {
    type Message = ToSnapshots;

    fn receive(&mut self, message: ToSnapshots) {
        match message {
            // Jump the queue, because an installed snapshot makes queued ones obsolete.
            ToSnapshots::Installed(_) => self.jobs.push_front(message),
            _ => self.jobs.push_back(message),
        }
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        let fatal = FatalError::during("save snapshot");
        let job = self.jobs.pop_front();

        // A newer snapshot may make older files obsolete.
        if matches!(job, Some(ToSnapshots::Recorded | ToSnapshots::Installed(_))) {
            self.purge.plan(self.shared.clock.now());
        }

        match job {
            None => {}
            Some(ToSnapshots::Save(frozen)) => self.save(*frozen, host).map_err(fatal)?,
            Some(ToSnapshots::Recorded) => self.release(host).map_err(fatal)?,
            Some(ToSnapshots::ForFollower(frozen, view)) => {
                let term_jumps = frozen.term_jumps.clone();
                let snapshot = raft_snapshot(*frozen, &self.shared.options, host).map_err(fatal)?;

                // Corruption must not spread to the follower.
                view.check().map_err(FatalError::during("send snapshot"))?;
                host.send(Message::Raft(ToRaft::Snapshot(snapshot, view, term_jumps)));
            }
            Some(ToSnapshots::Installed(index)) => self.newest = self.newest.max(index),
        }

        let purge_at = self.purge.run(&self.purge_options(), self.newest, self.shared.clock.now());
        Ok(if self.jobs.is_empty() { purge_at.map_or(Next::Idle, Next::At) } else { Next::Again })
    }
}

/// Builds a raft snapshot from the state in `frozen`. Its data is the v2 tree as JSON.
fn raft_snapshot(frozen: Frozen, options: &Options, host: &dyn Host) -> Result<Snapshot, WalError> {
    let Frozen { v2, conf_state, index, term, .. } = frozen;

    // This copy of the tree keeps the values that `Apply` replaces, so `Apply` must know of it.
    host.send(Message::Apply(ToApply::TreeHeld(v2.index())));
    let json = tree_json(&v2, options);
    drop(v2);
    host.send(Message::Apply(ToApply::TreeReleased));

    let metadata = SnapshotMetadata { conf_state, index: index.0, term: term.0 };
    Ok(Snapshot { data: json?, metadata })
}
