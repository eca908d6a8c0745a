//! The step that owns the log files.
//!
//! Never:      retries a failed write.
//! Invariants: writes happen in the order of their messages; whatever depends on a write follows
//!             its sync.
//! Source:     docs/decisions/0067.

use std::time::Instant;

use proto::raftpb;
use types::LogIndex;
use wal::snap::SnapStore;
use wal::{CleanStop, Wal, WalError};

use super::{FatalError, Next, Step};
use crate::host::{Host, Observed};
use crate::message::{ApplyJob, LogWrite, Message, ToLog, ToPeers, ToRaft, ToSnapshots};
use crate::receipt::Receipt;
use crate::steps::handles::LogHandles;
use crate::steps::snap_file;

/// Writes the log in groups: everything that has arrived is written in one run and synced in the
/// next.
pub struct Log {
    shared: LogHandles,
    wal: Wal,
    stop: CleanStop,
    snaps: SnapStore,
    jobs: Vec<ToLog>,
    /// Index of the last entry that was written. The log is durable up to this index whenever
    /// `unsynced` is `None`.
    last_index: LogIndex,
    /// The batch of writes that was passed to the log files but not synced yet, and the time at
    /// which writing it began.
    unsynced: Option<(Group, Instant)>,
}

/// What must be done after a batch of log writes: whether to sync, which messages to send after the
/// sync, and which old segments to release.
#[derive(Default)]
struct Group {
    must_sync: bool,
    /// The sequence number that raft gave to its last write in this batch, if the batch has any.
    last: Option<u64>,
    to_peers: Vec<raftpb::Message>,
    to_steps: Vec<Message>,
    release: Option<LogIndex>,
}

impl Log {
    pub(super) fn new(
        shared: &LogHandles,
        wal: Wal,
        stop: CleanStop,
        snaps: SnapStore,
        start: Receipt,
    ) -> Self {
        Self {
            shared: shared.clone(),
            wal,
            stop,
            snaps,
            jobs: Vec::new(),
            last_index: start.index(),
            unsynced: None,
        }
    }

    /// Checks the log files' invariants.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn check_invariants(&self) {
        self.wal.check_invariants();
    }

    /// Returns a [`Receipt`], which tells other steps that everything written so far is durable. So
    /// the receipt may be sent only after the sync.
    fn receipt(&self) -> Receipt {
        Receipt::new(&self.wal, self.last_index)
    }

    fn write(&mut self, jobs: Vec<ToLog>) -> Result<(Group, Instant), WalError> {
        let mut group = Group::default();
        for job in jobs {
            match job {
                ToLog::Write(write) => self.append(write, &mut group)?,
                ToLog::SnapshotRecord(record) => {
                    self.wal.save_snapshot(&record)?;
                    group.to_steps.push(Message::Snapshots(ToSnapshots::Recorded));
                }
                ToLog::Release(index) => group.release = Some(index),
                ToLog::Scrub => group.to_steps.push(Message::Scrub(self.wal.scrubber().into())),
            }
        }

        // Write without syncing. The next run syncs the group, if raft requires that. A snapshot
        // record does not depend on this, because `save_snapshot` has synced it already.
        let began = self.shared.clock.now();
        let sync = false;
        self.wal.flush(sync)?;
        self.shared.stats.wal_writes.observe(self.shared.clock.now() - began);
        Ok((group, began))
    }

    fn append(&mut self, write: LogWrite, group: &mut Group) -> Result<(), WalError> {
        let LogWrite { number, entries, hard_state, received, must_sync, then } = write;
        // A crash may interrupt the installation of a snapshot from the leader. A restart can
        // finish the installation only if the `.snap` file and the log's record of that snapshot
        // are durable. So the message that tells `Apply` to install the snapshot is sent after the
        // sync.
        if let Some(snapshot) = received {
            let LogHandles { clock, stats, .. } = &self.shared;
            let record = snap_file::save(clock.as_ref(), stats, &self.snaps, &snapshot)?;
            self.wal.save_snapshot(&record)?;
            self.last_index = LogIndex(record.index);
            group.to_steps.push(ApplyJob::Install(snapshot, self.receipt()).into());
        }

        if let Some(last) = entries.last() {
            assert!(must_sync, "entry {} would get a receipt without a sync", last.index);
            self.last_index = LogIndex(last.index);
        }
        self.wal.append(&entries, hard_state.as_ref())?;
        self.stop.appended(&entries);

        group.must_sync |= must_sync;
        group.last = Some(number);
        group.to_peers.extend(then);
        Ok(())
    }

    /// Syncs a batch of writes if raft requires that, and sends the messages that have waited for
    /// the sync. Returns the sequence number of raft's last write in the batch, if there is any.
    fn sync(
        &mut self,
        (group, began): (Group, Instant),
        host: &dyn Host,
    ) -> Result<Option<u64>, WalError> {
        let stats = &self.shared.stats;
        if group.must_sync {
            self.wal.flush(true)?;
            // In etcd, the sync metric includes transferring the data to the device. Here the
            // transfer happens during the write, so the time is measured from the start of the
            // write.
            stats.wal_syncs.observe(self.shared.clock.now() - began);
        }
        stats.wal_bytes.set(self.wal.written_bytes());

        if let Some(index) = group.release {
            self.wal.release_to(index)?;
        }

        if let Some(number) = group.last {
            host.observe(Observed::Synced(number));
        }
        if !group.to_peers.is_empty() {
            host.send(Message::Peers(ToPeers::Send(group.to_peers)));
        }
        group.to_steps.into_iter().for_each(|message| host.send(message));
        Ok(group.last)
    }
}

impl Step for Log {
    type Message = ToLog;

    fn receive(&mut self, job: ToLog) {
        self.jobs.push(job);
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        let fatal = FatalError::during("write log");
        // The receipt that is sent to raft declares every written entry durable. So each batch with
        // entries is synced before the next batch is written. Jobs that arrive meanwhile share the
        // next sync.
        if let Some(written) = self.unsynced.take() {
            if let Some(number) = self.sync(written, host).map_err(fatal)? {
                host.send(Message::Raft(ToRaft::Persisted(number, self.receipt())));
            }
        } else if !self.jobs.is_empty() {
            let jobs = std::mem::take(&mut self.jobs);
            let (group, began) = self.write(jobs).map_err(fatal)?;
            self.unsynced = Some((group, began));
        }

        Ok(if self.unsynced.is_none() && self.jobs.is_empty() { Next::Idle } else { Next::Again })
    }

    fn finish(&mut self, _: &dyn Host) -> Result<(), FatalError> {
        if let Err(error) = self.stop.save(self.shared.raft.committed()) {
            tracing::warn!(%error, "failed to record the clean stop");
        }
        Ok(())
    }
}
