//! A simulated member. Its process can be started many times, and only its disk survives a crash.
//!
//! Owns:       the disk of the member, and its running process if there is one.
//! Uses:       `member::boot`, `simdisk`.
//! Never:      knows the time.
//! Invariants: at most one process of a member runs at a time; each process has its own seed for
//!             random numbers.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use member::boot::{self, BootError, Booted, BootstrapData};
use member::steps::{Attributes, Setup};
use member::{ArchiveOptions, Paths, Timing};
use proto::raftpb::Snapshot;
use simdisk::SimDisk;
use types::{LogIndex, NodeId};
use wal::snap::SnapStore;
use wal::{Replay, Wal, WalSnapshot};

use crate::Config;
use crate::Shape;
use crate::host::SimHost;
use crate::policies;
use crate::process::Process;
use crate::schedule::ProcessRun;

/// The true wall-clock time at the start of a run, in microseconds.
pub(crate) const EPOCH_US: u64 = 1_700_000_000_000_000;

/// A simulated member, running or stopped.
pub(crate) struct Member {
    pub(crate) id: NodeId,
    pub(crate) name: String,
    pub(crate) disk: SimDisk,
    pub(crate) bootstrap_data: BootstrapData,
    pub(crate) running: Option<Box<Process>>,
    pub(crate) runs: u64,
    /// Whether the member was removed from the cluster or lost its disk. Such a member is never
    /// started again.
    pub(crate) is_gone: bool,
    /// Number of the disk operation during which the power will fail, if a power loss is scheduled.
    pub(crate) cut_at: Option<u64>,
    /// Whether an injected fault currently makes disk operations fail.
    pub(crate) is_disk_faulty: bool,
    /// Whether synced bytes may have changed since the last repair.
    pub(crate) may_be_damaged: bool,
    /// How far the wall clock is ahead.
    pub(crate) clock_offset_us: i64,
    /// The quota of the current process; 0 means no quota.
    pub(crate) quota_bytes: i64,
    pub(crate) archive: Option<ArchiveOptions>,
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
    pub(crate) fn new(id: NodeId, bootstrap_data: BootstrapData, disk: SimDisk) -> Self {
        Self {
            id,
            name: format!("m{id}"),
            disk,
            bootstrap_data,
            running: None,
            runs: 0,
            is_gone: false,
            cut_at: None,
            is_disk_faulty: false,
            may_be_damaged: false,
            clock_offset_us: (id.0 % 60_000).cast_signed(),
            quota_bytes: 0,
            archive: None,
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
    pub(crate) fn boot(&mut self, config: &Config, now_us: u64) -> Result<(), BootError> {
        self.runs += 1;
        let options = self.options(config);
        let booted = boot::open(&options, Some(&self.bootstrap_data))?;
        if options.policies.is_automatic {
            let spent = crate::machines::volume(&self.disk).spend_id();
            spent.map_err(|source| BootError::Io { operation: "spend ID", source })?;
        }
        self.running = Some(self.start(config, booted, now_us));
        Ok(())
    }

    /// Makes a process from opened files.
    pub(crate) fn start(&self, config: &Config, booted: Booted, now_us: u64) -> Box<Process> {
        let options = self.options(config);
        let host = Arc::new(SimHost::new());
        host.set_time(now_us, self.wall_us(now_us));
        let duties = duties::Settings { v2_enabled: true, v2_expires: true };
        let (id, clock) = (self.id, Arc::clone(&host) as _);
        let attributes = Attributes {
            name: self.name.clone(),
            client_urls: vec![format!("http://client.{id}")],
        };
        let setup = Setup { options, tuning: config.tuning, duties, attributes, clock };
        Box::new(Process::start(booted, setup, host))
    }

    /// Returns the time that the wall clock of this member shows.
    pub(crate) fn wall_us(&self, now_us: u64) -> u64 {
        (EPOCH_US + now_us).saturating_add_signed(self.clock_offset_us)
    }

    /// Returns the release that the member announces. It changes with each start.
    fn version(&self) -> String {
        format!("3.{}.0", 4 + (self.id.0 % 4 + self.runs) % 4)
    }

    pub(crate) fn options(&self, config: &Config) -> member::Options {
        member::Options {
            disk: self.disk.disk(),
            paths: Paths::new(Path::new("/data"), None),
            timing: Timing {
                // The members tick at different speeds.
                tick: Duration::from_micros(config.tick_us * (90 + self.id.0 % 21) / 100),
                election_ticks: config.election_ticks,
            },
            pre_vote: config.pre_vote,
            tick_advance: false,
            snapshot_count: config.snapshot_count,
            catchup_entries: config.catchup_entries,
            max_wals: 2,
            max_snapshots: 2,
            quota_bytes: self.quota_bytes,
            // Members may have different limits for the v2 history. The latest 1000 events are
            // always kept, whatever the limit in bytes is.
            v2_history: v2store::HistoryLimits { events: 1000 + self.id.0 % 7, bytes: 1 },
            // The limits differ between members, and must not change any result.
            store: match config.shape {
                Shape::Tight => mvcc::Limits {
                    memory_bytes: [0, 300, usize::MAX][(self.id.0 % 3) as usize],
                    total_bytes: usize::MAX,
                    sort_bytes: 5000,
                    restored_bytes: usize::MAX,
                    keys_at_once: usize::from(self.id.0.is_multiple_of(4)),
                },
                _ => mvcc::Limits::NONE,
            },
            max_request_bytes: types::limits::REQUEST_SIZE_MAX_BYTES,
            warning_apply_duration: Duration::from_secs(60),
            compaction: member::CompactionBudget {
                batch_rows: 16,
                pause: Duration::from_millis(1),
            },
            max_learners: membership::MAX_LEARNERS_DEFAULT,
            no_sync: false,
            strict_reconfig_check: true,
            force_new_cluster: false,
            server_version: self.version(),
            client_version: None,
            seed: config.seed.wrapping_mul(0x9e37_79b9).wrapping_add(self.id.0 ^ (self.runs << 32)),
            segment_bytes: config.segment_bytes,
            policies: member::Policies {
                compacts_before_quota: policies::of(config).compacts_before_quota
                    && self.quota_bytes > 0,
                leader_priority: if config.shape == Shape::Auto { self.id.0 % 3 } else { 0 },
                ..policies::of(config)
            },
            archive: self.archive.clone(),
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
        let snaps = SnapStore::new(fork.clone(), &paths.snap);
        // Corruption in a segment before the newest snapshot does not matter.
        let valid = Wal::valid_snapshots(fork.as_ref(), &paths.wal).or_else(|_| {
            Wal::valid_snapshots_from(
                fork.as_ref(),
                &paths.wal,
                snaps.newest_index()?.unwrap_or(LogIndex(0)),
            )
        });
        let valid = valid.map_err(text)?;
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
            entries: replay.entries.iter().map(crate::notes::position).collect(),
            commit: replay.hard_state.commit,
        }
    }
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}
