//! The periodic tasks of the leader: setting the cluster version, ending a downgrade, and removing
//! v2 nodes whose TTL has expired.
//!
//! Owns:       the knowledge whether this member is the leader, and when each task is due next.
//! Uses:       `style` to build the log entries.
//! Never:      raises an existing cluster version, except the placeholder 3.0 of a Go leader.
//! Invariants: the members are asked for their versions at most once per interval; no task is due
//!             while another member is the leader.
//! Source:     internals/peer-protocol.md.

use membership::ClusterVersion;
use proto::v2_request::V2Request;
use types::{Term, limits};

use crate::style::{Proposal, Versions, end_downgrade, set_cluster_version};

/// How often the leader compares the versions of all members, in milliseconds.
const VERSION_INTERVAL_MS: u64 = 4_000;
/// How often the leader proposes a SYNC entry, which removes expired v2 nodes, in milliseconds.
const SYNC_INTERVAL_MS: u64 = 500;
/// How many milliseconds too early a tick may come and still cause a SYNC entry. Ticks have the
/// same interval as SYNC entries. Without this tolerance, a slightly early tick would delay the
/// SYNC entry by a whole interval.
const SYNC_SLACK_MS: u64 = 50;
/// The cluster version that a new cluster gets while the v2 API is enabled. Go etcd 3.4 and later
/// can open its data.
const BASELINE: ClusterVersion = ClusterVersion::V3_4;
/// The cluster version that a Go etcd leader sets until it knows the version of every member.
const GO_PLACEHOLDER: ClusterVersion = ClusterVersion { major: 3, minor: 0 };

/// Settings of this member for the periodic tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Whether this member serves the v2 API. If so, the cluster version must remain a version that
    /// supports v2.
    pub v2_enabled: bool,
    /// Whether this member, as the leader, removes v2 nodes whose TTL has expired. It is false only
    /// for tools that must not change these nodes.
    pub v2_expires: bool,
}

/// An event that the periodic tasks depend on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Time has passed.
    Tick {
        /// The current monotonic time in milliseconds, from any origin.
        now_ms: u64,
    },
    /// This member became leader and applied the first entry of its term.
    BecameLeader {
        /// The term in which this member leads.
        term: Term,
    },
    /// This member is no longer the leader.
    LostLeadership,
    /// The cluster version and the versions of the Go members. The caller passes them at the start
    /// and whenever they change.
    Versions(Versions),
    /// The target of the downgrade in progress, if any. The caller passes it before each tick.
    Downgrade(Option<ClusterVersion>),
    /// The responses to [`Action::AskVersions`]: the server version of every member, including this
    /// one. `None` stands for a member that did not respond.
    ClusterVersionsSeen(Vec<Option<String>>),
    /// The current time for the v2 tree, and whether the tree has nodes with a TTL.
    V2Clock {
        /// The current monotonic time in milliseconds.
        now_ms: u64,
        /// The Unix time in nanoseconds for the SYNC entry. It is the current time, or an earlier
        /// time if more nodes have expired than one entry may remove.
        unix_ns: i64,
        /// Whether any v2 node has a TTL.
        has_ttl: bool,
        /// Whether the TTL of a v2 node has expired. The next SYNC entry is then due at once.
        has_expired: bool,
    },
    /// A SYNC entry, which removes expired v2 nodes, was applied or has failed.
    V2Synced {
        /// Whether the SYNC entry removed as many v2 nodes as one entry may. More nodes may then
        /// have expired, so the next SYNC entry follows without delay, with a higher limit.
        was_full: bool,
    },
}

/// An action that the caller must take.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Request the path `/version` from every member, and pass the responses back with
    /// [`Input::ClusterVersionsSeen`].
    AskVersions,
    /// Propose a log entry, but only if this member is still the leader of `term`. A lost entry
    /// needs no retry, because it will be proposed again later.
    Propose {
        /// The term in which this member must be the leader.
        term: Term,
        /// The log entry to propose.
        proposal: Proposal,
    },
}

/// The state of the leader's periodic tasks.
#[derive(Clone, Debug)]
pub struct Duties {
    settings: Settings,
    leading: Option<Leading>,
    versions: Versions,
    downgrade_target: Option<ClusterVersion>,
}

/// When the periodic tasks are due. This state exists only while this member is the leader. A time
/// of `None` means that the task is due at once.
#[derive(Clone, Copy, Debug)]
struct Leading {
    term: Term,
    /// Maximum number of v2 nodes that the next SYNC entry removes.
    v2_batch_size: usize,
    versions_due_ms: Option<u64>,
    sync_due_ms: Option<u64>,
}

impl Duties {
    /// Creates the state for a member that is not the leader.
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self { settings, leading: None, versions: Versions::default(), downgrade_target: None }
    }

    /// Processes one event, and returns the resulting actions.
    #[must_use]
    pub fn step(&mut self, input: Input) -> Vec<Action> {
        match input {
            Input::BecameLeader { term } => {
                self.leading = Some(Leading::new(term));
                Vec::new()
            }
            Input::LostLeadership => {
                self.leading = None;
                Vec::new()
            }
            Input::Versions(versions) => {
                self.versions = versions;
                Vec::new()
            }
            Input::Downgrade(target) => self.downgrade(target),
            Input::Tick { now_ms } => self.tick(now_ms),
            Input::ClusterVersionsSeen(seen) => self.versions_seen(&seen),
            Input::V2Clock { now_ms, unix_ns, has_ttl, has_expired } => {
                if has_expired && let Some(leading) = &mut self.leading {
                    leading.sync_due_ms = None;
                }
                self.sync(now_ms, unix_ns, has_ttl)
            }
            Input::V2Synced { was_full } => {
                if let Some(leading) = &mut self.leading {
                    leading.synced(was_full);
                }
                Vec::new()
            }
        }
    }

    /// Returns how many v2 nodes the next SYNC entry may remove. The limit starts small, and
    /// doubles each time that an entry reaches it, up to [`limits::V2_EXPIRE_MAX`]. So the leader
    /// keeps up with the expiring nodes even if entries are slow to commit.
    #[must_use]
    pub fn v2_batch_size(&self) -> usize {
        self.leading.map_or(limits::V2_EXPIRE_MIN, |leading| leading.v2_batch_size)
    }

    /// Returns whether a task can become due merely because time passes. `has_ttl` tells whether a
    /// v2 node has a TTL.
    #[must_use]
    pub fn needs_ticks(&self, is_downgrading: bool, has_ttl: bool) -> bool {
        self.leading.is_some() && (may_change(self.versions.cluster) || is_downgrading || has_ttl)
    }

    fn tick(&mut self, now_ms: u64) -> Vec<Action> {
        // The members' versions matter only for setting the first cluster version, and for ending
        // a downgrade.
        if !may_change(self.versions.cluster) && self.downgrade_target.is_none() {
            return Vec::new();
        }

        let Some(leading) = &mut self.leading else { return Vec::new() };
        if !is_due(leading.versions_due_ms, now_ms) {
            return Vec::new();
        }

        leading.versions_due_ms = Some(now_ms.saturating_add(VERSION_INTERVAL_MS));
        vec![Action::AskVersions]
    }

    fn downgrade(&mut self, target: Option<ClusterVersion>) -> Vec<Action> {
        self.downgrade_target = target;

        // Go's 3.5 accepts a request to downgrade to 3.4, but exits once the version is lowered. So
        // that downgrade waits until it is cancelled, or until no member can be running Go's 3.5.
        let may_run_go_3_5 =
            self.versions.oldest_go == Some(ClusterVersion::V3_5) || self.versions.has_unknown;

        // A downgrade begins by lowering the cluster version to its target.
        match target {
            Some(ClusterVersion::V3_4) if may_run_go_3_5 => Vec::new(),
            Some(target) if Some(target) < self.versions.cluster => {
                self.propose(Some(set_cluster_version(target, self.versions)))
            }
            // No downgrade is in progress, the cluster version is already at or below the target,
            // or the cluster has no version yet.
            _ => Vec::new(),
        }
    }

    fn versions_seen(&self, seen: &[Option<String>]) -> Vec<Action> {
        if self.is_downgraded(seen) {
            return self.propose(Some(end_downgrade()));
        }

        let next = next_version(self.settings, self.versions.cluster, seen);
        self.propose(next.map(|next| set_cluster_version(next, self.versions)))
    }

    /// Whether the cluster and all members have reached a downgrade's target version. Go etcd of
    /// that version refuses to join until the downgrade is marked as finished.
    fn is_downgraded(&self, seen: &[Option<String>]) -> bool {
        let Some(target) = self.downgrade_target else { return false };
        let all_announce = |version| {
            seen.iter().all(|text| text.as_deref().and_then(parse_server_version) == Some(version))
        };

        // Go's 3.4 cannot apply the entry that ends a downgrade. So a downgrade to 3.4 must end
        // earlier, when all members run etch, which never announces less than 3.5.
        let has_ended = if target < ClusterVersion::V3_5 {
            self.versions.newest_go.is_none() && all_announce(ClusterVersion::V3_5)
        } else {
            all_announce(target)
        };
        has_ended && self.versions.cluster == Some(target)
    }

    fn propose(&self, proposal: Option<Proposal>) -> Vec<Action> {
        match (self.leading, proposal) {
            (Some(Leading { term, .. }), Some(proposal)) => {
                vec![Action::Propose { term, proposal }]
            }
            // There is nothing to propose, or this member is not the leader. For example, it may
            // have lost its leadership while it waited for the members' versions.
            _ => Vec::new(),
        }
    }

    fn sync(&mut self, now_ms: u64, unix_ns: i64, has_ttl: bool) -> Vec<Action> {
        let Some(leading) = &mut self.leading else { return Vec::new() };

        // Even if this leader does not serve the v2 API, it proposes SYNC entries, because other
        // members may serve the API.
        let may_log = self.versions.has_v2() && self.settings.v2_expires;
        if !has_ttl || !may_log || !is_due(leading.sync_due_ms, now_ms) {
            return Vec::new();
        }

        leading.sync_due_ms = Some(now_ms.saturating_add(SYNC_INTERVAL_MS - SYNC_SLACK_MS));
        let request = V2Request { method: "SYNC".to_owned(), time: unix_ns, ..Default::default() };
        vec![Action::Propose { term: leading.term, proposal: Proposal::V2(request) }]
    }
}

impl Leading {
    fn new(term: Term) -> Self {
        let v2_batch_size = limits::V2_EXPIRE_MIN;
        Self { term, v2_batch_size, versions_due_ms: None, sync_due_ms: None }
    }

    fn synced(&mut self, was_full: bool) {
        if was_full {
            // More nodes may have expired, so the next SYNC entry is due at once and is larger.
            self.sync_due_ms = None;
            self.v2_batch_size = (2 * self.v2_batch_size).min(limits::V2_EXPIRE_MAX);
        } else {
            self.v2_batch_size = limits::V2_EXPIRE_MIN;
        }
    }
}

fn is_due(due_ms: Option<u64>, now_ms: u64) -> bool {
    due_ms.is_none_or(|due| due <= now_ms)
}

/// Returns whether this leader may set or raise the cluster version. The leader must not raise an
/// existing version, because a higher version would prevent older releases from joining. The
/// exception is [`GO_PLACEHOLDER`], which a Go leader sets only until it knows every member's
/// version.
fn may_change(current: Option<ClusterVersion>) -> bool {
    current.is_none_or(|version| version <= GO_PLACEHOLDER)
}

/// Returns the cluster version to propose, if it must change.
fn next_version(
    settings: Settings,
    current: Option<ClusterVersion>,
    seen: &[Option<String>],
) -> Option<ClusterVersion> {
    if !may_change(current) {
        return None;
    }

    let versions: Vec<Option<ClusterVersion>> =
        seen.iter().map(|text| text.as_deref().and_then(parse_server_version)).collect();
    let all_known = !versions.is_empty() && versions.iter().all(Option::is_some);
    let lowest = versions.into_iter().flatten().min();

    // The cluster version exceeds 3.4 (`BASELINE`) only if every member is known to support the
    // higher version, and the v2 API is not needed.
    let next = match lowest {
        Some(lowest) if all_known && !settings.v2_enabled => lowest,
        // The version of some member is unknown, or the v2 API is enabled.
        Some(lowest) => lowest.min(BASELINE),
        // No version could be parsed, not even this member's own, which the caller always includes.
        None => BASELINE,
    };

    // A cluster without a version gets one at once. The provisional 3.0 that a Go leader has set
    // (`GO_PLACEHOLDER`) is raised only when the versions of all members are known.
    let must_change = current.is_none_or(|version| all_known && version < next);
    must_change.then_some(next)
}

/// Returns the cluster version for a server version: the first two numbers of `text`.
fn parse_server_version(text: &str) -> Option<ClusterVersion> {
    let mut parts = text.split('.');
    let major = parts.next()?.parse().ok()?;
    let minor = parts.next()?.parse().ok()?;
    Some(ClusterVersion { major, minor })
}

#[cfg(test)]
mod tests;
