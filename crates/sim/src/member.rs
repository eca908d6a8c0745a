//! A simulated member. Its process can be started many times, and only its disk survives a crash.
//!
//! Owns:       the disk of the member, and its running process if there is one.
//! Uses:       `node::boot`, `simdisk`.
//! Never:      knows the time.
//! Invariants: at most one process of a member runs at a time; each process has its own seed for
//!             random numbers.

use std::path::Path;
use std::time::Duration;

use node::boot::{self, Booted, Founding};
use node::{Paths, Timing};
use proto::raftpb::Snapshot;
use simdisk::SimDisk;
use types::NodeId;
use wal::snap::SnapStore;
use wal::{Replay, Wal, WalSnapshot};

use crate::Config;
use crate::chores::Chores;
use crate::schedule::ProcessRun;
use crate::shell::{Limits, Shell, Stop};
use crate::turn::Turn;

/// A simulated member, running or stopped.
pub(crate) struct Member {
    pub(crate) id: NodeId,
    pub(crate) disk: SimDisk,
    founding: Founding,
    pub(crate) shell: Option<Box<Shell>>,
    pub(crate) runs: u64,
    /// Whether the member was removed from the cluster or lost its disk. Such a member is never
    /// started again.
    pub(crate) is_gone: bool,
    /// Number of the disk operation during which the power will fail, if a power loss is scheduled.
    pub(crate) cut_at: Option<u64>,
    /// Whether an injected fault currently makes disk operations fail.
    pub(crate) is_disk_faulty: bool,
    /// The periodic tasks of the current process.
    pub(crate) chores: Chores,
}

/// The content of a member's log on disk.
#[derive(Debug, Default)]
pub(crate) struct LogOnDisk {
    pub(crate) snapshot: (u64, u64),
    /// Index, term and hash of each log entry.
    pub(crate) entries: Vec<(u64, u64, u64)>,
    /// The commit index in the last hard state of the log.
    pub(crate) commit: u64,
}

impl Member {
    pub(crate) fn new(id: NodeId, founding: Founding, disk: SimDisk) -> Self {
        Self {
            id,
            disk,
            founding,
            shell: None,
            runs: 0,
            is_gone: false,
            cut_at: None,
            is_disk_faulty: false,
            chores: Chores::default(),
        }
    }

    pub(crate) fn process(&self) -> ProcessRun {
        ProcessRun { id: self.id, number: self.runs }
    }

    /// Returns whether the power failed during the last step of the member.
    pub(crate) fn is_cut(&self) -> bool {
        self.cut_at.is_some_and(|at| self.disk.write_count() >= at)
    }

    /// Starts the process of the member. The caller must have ended any disk faults.
    pub(crate) fn boot(&mut self, config: &Config, turn: &mut Turn<'_>) -> Result<(), String> {
        self.runs += 1;
        self.chores = Chores::default();
        let options = self.options(config);
        let booted: Booted = boot::open(&options, Some(&self.founding))
            .map_err(|error| format!("{error} ({error:?})"))?;
        let limits = Limits {
            snapshot_count: config.snapshot_count,
            catchup_entries: config.catchup_entries,
            plant: config.plant,
        };
        self.shell = Some(Box::new(Shell::start(booted, options, limits, turn)));
        Ok(())
    }

    fn options(&self, config: &Config) -> node::Options {
        node::Options {
            disk: self.disk.disk(),
            paths: Paths::new(Path::new("/data"), None),
            timing: Timing {
                tick: Duration::from_micros(config.tick_us),
                election_ticks: config.election_ticks,
            },
            pre_vote: config.pre_vote,
            tick_advance: false,
            snapshot_count: config.snapshot_count,
            catchup_entries: config.catchup_entries,
            max_wals: 2,
            max_snapshots: 2,
            quota_bytes: 0,
            // Members may have different limits for the v2 history. The latest 1000 events are
            // always kept, whatever the limit in bytes is.
            v2_history: v2store::HistoryLimits { events: 1000 + self.id.0 % 7, bytes: 1 },
            max_request_bytes: types::limits::REQUEST_SIZE_MAX_BYTES,
            warning_apply_duration: Duration::from_secs(60),
            compaction: node::CompactionBudget::default(),
            max_learners: membership::MAX_LEARNERS_DEFAULT,
            no_sync: false,
            strict_reconfig_check: true,
            force_new_cluster: false,
            server_version: "3.5.12".to_owned(),
            seed: config.seed.wrapping_mul(0x9e37_79b9).wrapping_add(self.id.0 ^ (self.runs << 32)),
            segment_bytes: config.segment_bytes,
            policies: node::Policies::default(),
            start_threads: 1,
        }
    }

    /// Reads the log from a copy of the disk, in the same way as the next start will. Returns
    /// `None` if the member has not created its log yet.
    pub(crate) fn read_log(&self) -> Result<Option<LogOnDisk>, String> {
        let fork = self.disk.fork().disk();
        let paths = Paths::new(Path::new("/data"), None);
        if !Wal::exists(fork.as_ref(), &paths.wal).map_err(text)? {
            return Ok(None);
        }
        let valid = Wal::valid_snapshots(fork.as_ref(), &paths.wal).map_err(text)?;
        let snaps = SnapStore::new(fork.clone(), &paths.snap);
        let snapshot = snaps.load_newest(&valid).map_err(text)?;
        let start = snapshot.map_or_else(WalSnapshot::default, |snapshot: Snapshot| WalSnapshot {
            index: snapshot.metadata.index,
            term: snapshot.metadata.term,
            conf_state: None,
        });
        let (_, replay) =
            Wal::open(fork, &paths.wal, start, wal::Options::default()).map_err(text)?;
        Ok(Some(LogOnDisk::from(replay)))
    }
}

impl From<Replay> for LogOnDisk {
    fn from(replay: Replay) -> Self {
        Self {
            snapshot: (replay.snapshot.index, replay.snapshot.term),
            entries: replay.entries.iter().map(crate::shell::position).collect(),
            commit: replay.hard_state.commit,
        }
    }
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// Returns a text that says why a member stopped.
pub(crate) fn describe(id: NodeId, stop: &Stop) -> String {
    format!("member {id} stopped: {stop}")
}
