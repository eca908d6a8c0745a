//! The facts about one member from which findings are computed.

use std::ops::RangeInclusive;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use types::{LogIndex, Term};

/// The period in which elections are counted.
pub const ELECTION_WINDOW: Duration = Duration::from_secs(15 * 60);
/// A log sync that takes at least as long as the default heartbeat interval is slow.
const SLOW_SYNC_MS: u64 = 100;
/// The fewest log syncs from which a mean duration is computed. Fewer syncs say nothing about a
/// disk.
const SYNCS_MIN: u64 = 5;

/// What was learned from the server that responds at a member's address.
#[derive(Clone, Debug, Default)]
pub struct Observation {
    /// The cluster to which it belongs, if it says so.
    pub cluster_id: Option<u64>,
    /// Bounds for how far its clock is ahead of the clock of the observer (the member or `etcdctl`
    /// process that collects the reports).
    pub clock_offset_ms: Option<RangeInclusive<i64>>,
    /// `None` if it does not report its state to this observer.
    pub report: Option<Report>,
    /// Why the report is missing or incomplete.
    pub gap: String,
}

/// What a member reports about its own state. It is part of `/etch/status` on the peer port.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Report {
    /// Its member ID.
    pub id: u64,
    /// The leader that it follows; 0 for none.
    pub leader: u64,
    /// Its raft term.
    pub term: Term,
    /// The last index in its log; 0 if unknown.
    pub last_index: LogIndex,
    /// Its commit index.
    pub commit: LogIndex,
    /// Its applied index.
    pub applied: LogIndex,
    /// The members to which it has a working raft connection; `None` if unknown.
    pub connected: Option<Vec<u64>>,
    /// The members that have recently sent this member raft messages with `POST /raft`. Peers use
    /// that path while this member cannot open a stream to them.
    pub inbound: Vec<u64>,
    /// A leader's view of replication, with an entry for the leader itself.
    pub followers: Vec<Follower>,
    /// The mean duration of its recent log syncs, if there were enough of them.
    pub sync_ms: Option<u64>,
    /// The leader changes that it has seen within [`ELECTION_WINDOW`].
    pub elections: u64,
    /// Whether its last scrub, a background check of its files, found a corrupt or unreadable file.
    pub is_damaged: bool,
    /// The number of panics that its process has survived.
    pub panics: u64,
    /// A hash of the contents of the snapshot from which its data was restored; 0 if it was not
    /// restored, or the hash is unknown.
    pub snapshot_fingerprint: u64,
    /// Whether members of another cluster try to connect to it.
    pub has_foreign_peers: bool,
    /// The members that it ignores, because their data has another history with the same IDs.
    pub rivals: Vec<u64>,
    /// Whether it has `--archive-url`.
    pub has_archive: bool,
    /// Whether v3 auth is on, but it lets anybody write v2 keys.
    pub has_open_v2: bool,
    /// The memory of its keys, in percent of the size from which it refuses new keys.
    pub key_memory_percent: u64,
    /// Which prefix and writer take the most space, if its quota is nearly full.
    pub quota_cause: Option<String>,
    /// The prefixes whose limits have delayed or refused writes at this member in the last seconds.
    pub held_prefixes: Vec<HeldPrefix>,
    /// Whether it runs with `--unsafe-no-fsync`.
    pub skips_syncs: bool,
    /// Whether it runs with `--force-new-cluster`.
    pub forces_new_cluster: bool,
    /// The snapshots that it has failed to store or to send, unless a later attempt succeeded.
    pub snapshot_failures: Vec<SnapshotFailure>,
    /// Why it does not serve clients.
    pub unready: Option<String>,
}

impl Report {
    /// Removes the names of keys and writers, which only root may see.
    #[must_use]
    pub fn without_names(self) -> Self {
        Self { quota_cause: None, held_prefixes: Vec::new(), ..self }
    }

    pub(crate) fn slow_sync_ms(&self) -> Option<u64> {
        self.sync_ms.filter(|ms| *ms >= SLOW_SYNC_MS)
    }

    /// Whether the cluster can rely on this member when others fail, so that the member counts
    /// towards `may_fail`. A member with a slow disk does not count: it must sync its vote before
    /// sending it, so the vote may come too late in every election.
    pub(crate) fn is_dependable(&self) -> bool {
        self.slow_sync_ms().is_none() && !self.is_damaged && self.unready.is_none()
    }
}

/// What a leader knows about a member's log.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Follower {
    /// The member's ID.
    pub id: u64,
    /// The last index that it has acknowledged.
    pub matched: LogIndex,
    /// Whether it is known not to have responded since the leader's last quorum check.
    pub is_silent: bool,
}

/// A prefix whose limit holds writers back.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct HeldPrefix {
    /// The prefix, with unprintable bytes escaped.
    pub prefix: String,
    /// Names such as `ann@10.0.0.7`.
    pub writers: Vec<String>,
}

/// A snapshot that did not reach the disk of the member that needs it.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct SnapshotFailure {
    /// The ID of that member.
    pub to: u64,
    /// The snapshot's index. The failure no longer matters once the member has reached it.
    pub index: LogIndex,
    /// What went wrong.
    pub error: String,
}

/// The log syncs since a member's start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Syncs {
    /// Their number.
    pub count: u64,
    /// Their total duration.
    pub total: Duration,
}

impl Syncs {
    /// Returns the mean duration of the syncs after `earlier`, or `None` if there were too few.
    #[must_use]
    pub fn mean_ms_since(self, earlier: Self) -> Option<u64> {
        // Both counters only grow while a member runs. They are below `earlier` only if the member
        // has restarted since that reading, and the difference then means nothing.
        let count = self.count.checked_sub(earlier.count).filter(|count| *count >= SYNCS_MIN)?;
        u64::try_from(self.total.checked_sub(earlier.total)?.as_millis() / u128::from(count)).ok()
    }
}
