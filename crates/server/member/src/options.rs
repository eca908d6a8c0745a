//! Validated settings of a member.

pub(crate) mod archive;
pub(crate) mod memory_budget;
pub(crate) mod tuning;

use std::sync::Arc;
use std::time::Duration;

use disk::Disk;
use membership::ClusterVersion;
use types::limits;

pub use disk::Paths;

/// The part of the request timeout that does not depend on the election timeout.
const REQUEST_TIMEOUT_BASE: Duration = Duration::from_secs(5);

/// Whether and how the leader writes *checkpoints*: log entries with the remaining time of leases,
/// from which the next leader continues instead of restarting each TTL (decision 0010).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseCheckpoints {
    /// The leader writes no checkpoints, and clears those that exist.
    Off,
    /// The default. The leader writes checkpoints in a form that Go's etcd ignores, with the
    /// remaining time negated. After a rollback to Go's etcd with the same settings, Go's etcd
    /// would obey an ordinary checkpoint but never clear it, so each renewal would give too little
    /// time.
    HiddenFromGo,
    /// The operator has turned checkpoints on explicitly, so Go's etcd would write and clear them
    /// too. The leader writes them in Go's form.
    AsInGo,
}

/// Timing of raft and of requests.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// One raft tick: `--heartbeat-interval`.
    pub tick: Duration,
    /// Number of raft ticks without a leader before an election starts.
    pub election_ticks: usize,
}

impl Timing {
    /// Returns how long a member waits without a leader before it starts an election, not counting
    /// the random part.
    #[must_use]
    #[inline]
    pub fn election_timeout(&self) -> Duration {
        self.tick * u32::try_from(self.election_ticks).unwrap_or(u32::MAX)
    }

    /// Returns the time that a new leader adds to each lease. The old leader might not know yet
    /// that it was replaced, and may confirm renewals for up to this long (decision 0025). The new
    /// leader must not let those leases expire early.
    pub(crate) fn lease_grace(&self) -> Duration {
        2 * self.election_timeout()
    }

    /// Returns how long a request waits for its outcome: 5 s plus two election timeouts.
    #[must_use]
    #[inline]
    pub fn request_timeout(&self) -> Duration {
        REQUEST_TIMEOUT_BASE + 2 * self.election_timeout()
    }
}

/// Limits how fast a compaction deletes rows.
#[derive(Clone, Copy, Debug)]
pub struct CompactionBudget {
    /// `--compaction-batch-limit`: number of rows that are checked in one batch; above 0.
    pub batch_rows: usize,
    /// `--compaction-sleep-interval`: interval between batches.
    pub pause: Duration,
}

/// The defaults of etcd's flags.
impl Default for CompactionBudget {
    fn default() -> Self {
        Self { batch_rows: 1000, pause: Duration::from_millis(10) }
    }
}

/// Settings for a member's automatic background work.
#[derive(Clone, Copy, Debug)]
pub struct Policies {
    /// How much history automatic compactions keep; `None` turns them off.
    pub retention: Option<duties::Retention>,
    /// `--quota-alarm`: whether the member disarms its NOSPACE alarm when there is space again.
    pub clears_quota_alarm: bool,
    /// `--compact-before-quota`; false if there is no quota.
    pub compacts_before_quota: bool,
    /// Whether and how the leader writes the remaining time of leases to the log.
    pub lease_checkpoints: LeaseCheckpoints,
    /// `--auth-token-ttl`: how long a simple token is valid after its last use.
    pub token_ttl: Duration,
    /// `--scrub-interval`: the wait before each background scan of the files for corruption; `None`
    /// turns the scans off.
    pub scrub_interval: Option<Duration>,
    /// `--scrub-bytes-per-second`: how fast the scan for corruption reads.
    pub scrub_bytes_per_second: u64,
    /// `--corrupt-check-time`: how often the leader compares the hashes of all members.
    pub hash_check: Option<Duration>,
    /// `--compact-hash-check-time`: how often the leader compares the hashes that the members have
    /// computed during compactions. With `None`, this member does not compute such hashes.
    pub compaction_hash_check: Option<Duration>,
    /// `--auto-promote`: while this member leads, it promotes learners that have caught up.
    pub promotes_learners: bool,
    /// `--initial-cluster-state=auto`.
    pub is_automatic: bool,
    /// Whether `--force-new-cluster` is set, even if this start has ignored it.
    pub has_force_flag: bool,
    /// `--learner-serves-clients`: as a learner, this member serves all calls, and is never
    /// promoted automatically.
    pub is_standby: bool,
    /// `--leader-priority`: while healthy, this member takes over from a leader with a lower value.
    pub leader_priority: u64,
    /// `--record-authors`: whether the time, user and address of each change are kept.
    pub records_authors: bool,
}

/// The default turns all background work off, so that a tool can run a member without that work
/// adding entries to its log.
impl Default for Policies {
    fn default() -> Self {
        let token_ttl = Duration::from_secs(300);
        Self {
            retention: None,
            clears_quota_alarm: false,
            compacts_before_quota: false,
            lease_checkpoints: LeaseCheckpoints::Off,
            token_ttl,
            scrub_interval: None,
            scrub_bytes_per_second: 0,
            hash_check: None,
            compaction_hash_check: None,
            promotes_learners: false,
            is_automatic: false,
            has_force_flag: false,
            is_standby: false,
            leader_priority: 0,
            records_authors: false,
        }
    }
}

/// The settings that a member needs to run.
#[derive(Clone)]
pub struct Options {
    /// The file system that holds the data directory.
    pub disk: Arc<dyn Disk>,
    /// Paths of the files in the data directory.
    pub paths: Paths,
    /// Timing of raft and of requests.
    pub timing: Timing,
    /// `--pre-vote`.
    pub pre_vote: bool,
    /// `--initial-election-tick-advance`.
    pub tick_advance: bool,
    /// `--snapshot-count`.
    pub snapshot_count: u64,
    /// `--snapshot-catchup-entries`.
    pub catchup_entries: u64,
    /// `--max-wals`: number of log segments to keep; 0 keeps all.
    pub max_wals: u64,
    /// `--max-snapshots`: number of snapshot files to keep; 0 keeps all.
    pub max_snapshots: u64,
    /// `--quota-backend-bytes`: size limit for the database in bytes; 0 or less disables it.
    pub quota_bytes: i64,
    /// `--v2-history-events` and `--v2-history-bytes`.
    pub v2_history: v2store::HistoryLimits,
    /// Limits of the key-value store: `--value-memory-bytes`, and how many keys a large delete
    /// removes at a time.
    pub store: mvcc::Limits,
    /// `--max-request-bytes`.
    pub max_request_bytes: u64,
    /// `--warning-apply-duration`.
    pub warning_apply_duration: Duration,
    /// How fast a compaction deletes rows.
    pub compaction: CompactionBudget,
    /// Settings for automatic background work.
    pub policies: Policies,
    /// The settings of the continuous backup (`--archive-url`); `None` if it is off.
    pub archive: Option<archive::ArchiveOptions>,
    /// `--max-learners`.
    pub max_learners: usize,
    /// `--unsafe-no-fsync`.
    pub no_sync: bool,
    /// `--strict-reconfig-check`.
    pub strict_reconfig_check: bool,
    /// Whether this start makes the member the only one of its cluster, for `--force-new-cluster`.
    pub force_new_cluster: bool,
    /// The version that this member reports to peers, as `major.minor.patch`. If the cluster
    /// version is higher, the member reports the cluster version instead.
    pub server_version: String,
    /// Takes the place of `server_version` for clients. With `None`, clients and peers are told the
    /// same version.
    pub client_version: Option<&'static str>,
    /// Seed for random choices, such as the random part of election timeouts and the IDs of raft's
    /// read requests.
    pub seed: u64,
    /// Target size of a log segment in bytes.
    pub segment_bytes: u64,
    /// Number of threads that read and check the keys, at startup and when a snapshot is installed.
    /// With 1, the calling thread does all the work, which the simulation requires.
    pub start_threads: usize,
}

impl Options {
    /// Returns the size up to which the JSON of a snapshot's v2 tree is held in memory, and not in a
    /// temporary file. That is about a 28th of the memory limit.
    #[must_use]
    pub fn tree_json_memory_bytes(&self) -> usize {
        self.store.total_bytes / 16
    }

    /// Returns the memory for the log's entries at a start, which is about a 14th of the memory limit.
    #[must_use]
    pub fn replay_memory_bytes(&self) -> usize {
        self.store.total_bytes / 8
    }

    /// Returns settings for a member that a tool runs briefly, without other members and without
    /// listeners.
    #[must_use]
    pub fn alone(disk: Arc<dyn Disk>, paths: Paths, server_version: ClusterVersion) -> Self {
        Self {
            disk,
            paths,
            timing: Timing { tick: Duration::from_millis(10), election_ticks: 10 },
            pre_vote: true,
            tick_advance: true,
            snapshot_count: 10_000,
            catchup_entries: 5_000,
            max_wals: 0,
            max_snapshots: 0,
            quota_bytes: 0,
            v2_history: v2store::HistoryLimits::UNLIMITED,
            store: mvcc::Limits::NONE,
            // A value of the v2 API may be as large as a form body, and is proposed in a single
            // request.
            max_request_bytes: limits::V2_FORM_MAX_BYTES as u64 + limits::REQUEST_SIZE_MAX_BYTES,
            warning_apply_duration: Duration::from_secs(1),
            compaction: CompactionBudget::default(),
            policies: Policies::default(),
            archive: None,
            max_learners: membership::MAX_LEARNERS_DEFAULT,
            no_sync: false,
            strict_reconfig_check: true,
            force_new_cluster: false,
            server_version: server_version.to_string(),
            client_version: None,
            seed: 0,
            segment_bytes: wal::Options::default().segment_bytes,
            start_threads: 1,
        }
    }
}
