//! The configuration of a simulation run, derived from its seed.
//!
//! Owns:       the ranges from which random settings are chosen.
//! Uses:       `rand`.
//! Never:      holds the state of a run.
//! Invariants: the seed and the requested kind of cluster determine the whole run.

use std::time::Duration;

use consensus::ByteLimits;
use member::{MemoryBudget, Tuning};
use planted::Bug;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::{known_bugs, policies};

/// The kind of cluster that a run simulates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// One, three or five members. The seed decides how many, and whether members are added and
    /// removed.
    Any,
    /// One member. No other member is added.
    Single,
    /// Three members. No other member is added.
    Three,
    /// Three members, some of which are replaced continuously.
    Changing,
    /// Two members, so that both are needed for a quorum. Now and then, one of them is removed and
    /// replaced.
    Pair,
    /// Three or five members. Now and then, a member is restarted with an older copy of its data
    /// directory.
    OldDirectory,
    /// Like `OldDirectory`, but the disk of the member flips a bit, misdirects a write or lies about
    /// syncs.
    Damage,
    /// Three members with the default timing, for an hour, with few requests and faults.
    Long,
    /// Like `Any`, but most members read values from the database and delete in steps, and the log
    /// in memory is small.
    Tight,
    /// Three members with the default timing. The leader's disk stalls at regular intervals.
    Stalls,
    /// Three members with the default timing. The leader changes at regular intervals.
    Elections,
    /// Three members with the default timing and slow syncs. Streams renew thousands of leases
    /// through leader changes, long entries and client pauses.
    Renewals,
    /// Three or five machines with `--initial-cluster-state=auto`, which lose their volumes.
    Auto,
    /// Such machines, whose volumes are copied, rolled back, moved and damaged.
    Volumes,
    /// Three or five machines without `auto`. A majority loses its volumes and bootstraps again,
    /// and the other members return at any moment.
    Reinstalled,
}

impl Shape {
    /// All kinds of clusters with their names.
    pub const ALL: [(&'static str, Self); 15] = [
        ("any", Self::Any),
        ("single", Self::Single),
        ("three", Self::Three),
        ("changing", Self::Changing),
        ("pair", Self::Pair),
        ("old-directory", Self::OldDirectory),
        ("damage", Self::Damage),
        ("long", Self::Long),
        ("tight", Self::Tight),
        ("stalls", Self::Stalls),
        ("elections", Self::Elections),
        ("renewals", Self::Renewals),
        ("auto", Self::Auto),
        ("volumes", Self::Volumes),
        ("reinstalled", Self::Reinstalled),
    ];
}

/// The faults of the shapes `Stalls`, `Elections` and `Renewals`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Repeated {
    /// Time from one fault to the next, in microseconds.
    pub period_us: u64,
    /// Length of a stall in microseconds; 0 for elections.
    pub stall_us: u64,
}

/// How often messages are lost, duplicated or delayed, in cases per thousand messages, and the
/// usual delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NetworkConfig {
    /// Number of lost messages per thousand.
    pub loss: u32,
    /// Number of messages delivered twice, per thousand.
    pub duplicate: u32,
    /// Number of late messages per thousand. They take up to fifty times as long as usual, which
    /// changes the order of messages.
    pub late: u32,
    /// Longest usual delay of a message, in microseconds.
    pub delay_us: u64,
}

/// Mean times between faults, in milliseconds of virtual time. The value 0 disables a kind of
/// fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultConfig {
    /// Mean time between crashes of any kind, of any member.
    pub crash_ms: u64,
    /// Mean time between changes of the network partition.
    pub partition_ms: u64,
    /// Mean time between disk failures.
    pub disk_ms: u64,
    /// Mean time between stalls of a thread, a disk, links, a process or a machine.
    pub stall_ms: u64,
    /// Mean time between jumps of a wall clock.
    pub clock_ms: u64,
    /// Mean time between leadership transfers.
    pub transfer_ms: u64,
    /// Mean time between faults by which a member loses synced data.
    pub data_loss_ms: u64,
}

/// The configuration of a simulation run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The seed from which all random choices of the run follow.
    pub seed: u64,
    /// The kind of cluster that was requested for the run.
    pub shape: Shape,
    /// Number of members with which the cluster starts.
    pub members: usize,
    /// Whether members are added and removed during the run.
    pub membership: bool,
    /// Whether a member asks for pre-votes before it starts an election.
    pub pre_vote: bool,
    /// Length of a raft tick in microseconds.
    pub tick_us: u64,
    /// Number of ticks without a leader before an election starts.
    pub election_ticks: usize,
    /// Number of applied log entries between two snapshots.
    pub snapshot_count: u64,
    /// Number of log entries before a snapshot that stay in the log for slow followers.
    pub catchup_entries: u64,
    /// Size in bytes at which a new log segment is started.
    pub segment_bytes: u64,
    /// Maximum duration of a write to the log, and also of a sync of the log, in microseconds.
    pub sync_us: u64,
    /// Sizes and intervals of the members.
    pub tuning: Tuning,
    /// Whether clients set up users and switch auth on and off.
    pub auth: bool,
    /// Whether the run is long and quiet enough for checkpoints of leases.
    pub is_long: bool,
    /// Number of clients that read and write keys.
    pub clients: usize,
    /// Longest pause of a client between two requests, in microseconds.
    pub think_us: u64,
    /// Factor by which clients' pauses are stretched while faults are injected.
    pub pause_factor: u64,
    /// Interval between two passes of the scrub, in milliseconds.
    pub scrub_ms: u64,
    /// Network faults. They happen only in the first phase of the run.
    pub network: NetworkConfig,
    /// Faults of members and disks. They happen only in the first phase of the run.
    pub faults: FaultConfig,
    /// A fault that hits the leader at regular intervals in the first phase of the run.
    pub repeated: Option<Repeated>,
    /// Duration of the first phase of the run, in which faults happen, in microseconds of virtual
    /// time.
    pub safety_us: u64,
    /// The bug that is added on purpose, if any.
    pub plant: Option<Bug>,
    /// Whether to check only what clients and other members can observe, and not the internal state
    /// of members. An intentional bug that is detected nevertheless has visible consequences.
    pub outside_only: bool,
    /// Whether to keep a readable trace of the run.
    pub verbose: bool,
}

impl Config {
    /// Derives the configuration of a run from a seed and the requested kind of cluster.
    #[must_use]
    pub fn new(seed: u64, shape: Shape) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed ^ 0x51b0_u64.rotate_left(40));
        let members = match shape {
            Shape::Volumes => [1, 3][rng.random_range(0..2)],
            Shape::Any | Shape::Tight => [1, 3, 3, 3, 5][rng.random_range(0..5)],
            Shape::Single => 1,
            Shape::Three
            | Shape::Changing
            | Shape::Long
            | Shape::Stalls
            | Shape::Elections
            | Shape::Renewals => 3,
            Shape::Pair => 2,
            Shape::OldDirectory | Shape::Damage | Shape::Auto | Shape::Reinstalled => {
                [3, 3, 3, 5][rng.random_range(0..4)]
            }
        };
        let membership = match shape {
            Shape::Any | Shape::Tight | Shape::OldDirectory | Shape::Damage => rng.random_bool(0.5),
            Shape::Changing | Shape::Pair => true,
            _ => false,
        };
        let is_long = rng.random_ratio(1, 16);
        let slowdown = if is_long { 6 } else { 1 };
        let config = Self {
            seed,
            shape,
            members,
            membership,
            pre_vote: rng.random_bool(0.7),
            tick_us: rng.random_range(10_000..=30_000),
            election_ticks: rng.random_range(5..=10),
            snapshot_count: rng.random_range(5..=60),
            catchup_entries: rng.random_range(0..=20),
            segment_bytes: [4 << 10, 16 << 10, 64 << 10][rng.random_range(0..3)],
            sync_us: [500, 5_000, 40_000][rng.random_range(0..3)],
            tuning: tuning(rng, shape),
            auth: rng.random_bool(0.4),
            is_long,
            clients: rng.random_range(2..=5),
            think_us: if is_long { 500_000 } else { [5_000, 50_000][rng.random_range(0..2)] },
            network: network(rng),
            faults: faults(rng, seed, shape),
            repeated: None,
            safety_us: slowdown * rng.random_range(3_000_000..=8_000_000),
            plant: None,
            outside_only: false,
            verbose: false,
            pause_factor: 1,
            scrub_ms: if shape == Shape::Damage { 100 } else { 2_000 },
        };
        match shape {
            Shape::Long => config.stretched(),
            Shape::Stalls => config.repeating(rng.random_range(1_200_000..2_800_000), rng),
            Shape::Elections => config.repeating(0, rng),
            Shape::Renewals => config.repeating(7_000_000, rng).for_many_leases(),
            Shape::Auto => {
                Self { safety_us: 12_000_000, think_us: 100_000, pause_factor: 3, ..config }
            }
            Shape::Volumes => {
                Self { tick_us: 100_000, election_ticks: 10, pre_vote: true, ..config }
            }
            Shape::Reinstalled => Self { tick_us: 100_000, election_ticks: 10, ..config },
            _ => config,
        }
    }

    fn repeating(self, stall_us: u64, rng: &mut StdRng) -> Self {
        Self {
            tick_us: 100_000,
            election_ticks: 10,
            sync_us: 5_000,
            auth: false,
            think_us: 1_000_000,
            network: NetworkConfig { loss: 0, duplicate: 0, late: 0, ..self.network },
            faults: FaultConfig::default(),
            repeated: Some(Repeated {
                period_us: rng.random_range(3_100_000..12_000_000),
                stall_us,
            }),
            safety_us: 75_000_000,
            ..self
        }
    }

    fn for_many_leases(self) -> Self {
        Self {
            sync_us: 20_000,
            snapshot_count: 2_000,
            segment_bytes: 1 << 20,
            tuning: Tuning::default(),
            scrub_ms: 60_000,
            ..self
        }
    }

    fn stretched(self) -> Self {
        const FACTOR: u64 = 100;
        let faults = self.faults;
        Self {
            tick_us: 100_000,
            election_ticks: 10,
            snapshot_count: self.snapshot_count * 10,
            tuning: Tuning::default(),
            is_long: true,
            think_us: 200_000,
            pause_factor: FACTOR,
            scrub_ms: self.scrub_ms * FACTOR,
            faults: FaultConfig {
                crash_ms: faults.crash_ms * FACTOR,
                partition_ms: faults.partition_ms * FACTOR,
                disk_ms: faults.disk_ms * FACTOR,
                stall_ms: faults.stall_ms * FACTOR,
                clock_ms: faults.clock_ms * FACTOR,
                transfer_ms: faults.transfer_ms * FACTOR,
                data_loss_ms: 0,
            },
            safety_us: 3_600_000_000,
            ..self
        }
    }

    /// Returns the election timeout in microseconds.
    pub(crate) fn election_us(&self) -> u64 {
        self.tick_us * self.election_ticks as u64
    }

    /// Whether the members of this run have small quotas, and compact to stay under them.
    #[must_use]
    pub fn compacts_before_quota(&self) -> bool {
        policies::of(self).compacts_before_quota
    }

    /// Returns the same configuration with an intentional bug added.
    #[must_use]
    pub fn with_plant(self, plant: Bug) -> Self {
        Self { plant: Some(plant), ..self }
    }

    /// Returns the command that repeats this run and prints its trace.
    #[must_use]
    pub fn replay_command(&self) -> String {
        let program = if self.plant.is_some() { ".ci/planted" } else { "cargo xtask sim" };
        let mut command = format!("{program} --seed {} --trace", self.seed);
        for (name, shape) in Shape::ALL {
            if shape == self.shape && shape != Shape::Any {
                command += &format!(" --shape {name}");
            }
        }
        if let Some(bug) = self.plant {
            command += &format!(" --plant {}", known_bugs::name(bug));
        }
        if self.outside_only {
            command += " --outside-only";
        }
        command
    }
}

fn tuning(rng: &mut StdRng, shape: Shape) -> Tuning {
    let tail_bytes = [300, 3_000, 1 << 20][rng.random_range(0..3)];
    let raft = ByteLimits { tail_bytes, ..ByteLimits::default() };
    let ample = MemoryBudget { raft, ..MemoryBudget::default() };
    let tight = MemoryBudget {
        raft: ByteLimits { log_bytes: 8_000, backlog_bytes: 2_000, in_flight_bytes: 500, ..raft },
        overlay_bytes: 2_000,
        ..ample
    };
    Tuning {
        flush_interval: Duration::from_millis([10, 100, 500][rng.random_range(0..3)]),
        flush_pause: Duration::from_millis(50),
        flush_bytes: 1_000,
        flush_rows: [10, 10_000][rng.random_range(0..2)],
        apply_entries: rng.random_range(1..=16),
        follower_catch_up: Duration::from_millis(rng.random_range(0..300)),
        purge_interval: Duration::from_millis(rng.random_range(300..2_000)),
        watch_responses: 6,
        watch_min_bytes: if shape == Shape::Tight { 1 } else { 1 << 20 },
        watch_revisions: 8,
        watch_chunk_bytes: [200, 1 << 20][rng.random_range(0..2)],
        caches_v2_events: rng.random_bool(0.3),
        memory: if shape == Shape::Tight { tight } else { ample },
    }
}

fn network(rng: &mut StdRng) -> NetworkConfig {
    NetworkConfig {
        loss: [0, 10, 100][rng.random_range(0..3)],
        duplicate: [0, 20, 100][rng.random_range(0..3)],
        late: [0, 20, 200][rng.random_range(0..3)],
        delay_us: [300, 2_000, 10_000][rng.random_range(0..3)],
    }
}

fn faults(rng: &mut StdRng, seed: u64, shape: Shape) -> FaultConfig {
    FaultConfig {
        crash_ms: [0, 200, 600, 2_000][rng.random_range(0..4)],
        partition_ms: [0, 300, 1_000][rng.random_range(0..3)],
        disk_ms: [0, 0, 2_000][rng.random_range(0..3)],
        stall_ms: match shape {
            Shape::OldDirectory | Shape::Damage => 0,
            _ => [0, 0, 500, 1_200][rng.random_range(0..4)],
        },
        clock_ms: [0, 0, 1_000][rng.random_range(0..3)],
        transfer_ms: [0, 0, 1_000][rng.random_range(0..3)],
        data_loss_ms: match shape {
            Shape::OldDirectory | Shape::Damage => 100,
            Shape::Any if seed.is_multiple_of(3) => 1_500,
            _ => 0,
        },
    }
}
