//! This member's own view of the cluster, from which `diagnosis` computes findings.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use diagnosis::{ELECTION_WINDOW, Follower, HeldPrefix, Report, SnapshotFailure, Syncs};
use peers::stats::Transfers;
use v2auth::paths::{ROLES, entry};
use v2auth::{GUEST, KeyAccess, Role};

use crate::handle::{Handle, Status};

/// Connected peers send messages, and rejected peers retry, at shorter intervals than this.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// A report names this many limited prefixes. `etcdctl limit list` shows all.
const HELD_PREFIXES_MAX: usize = 20;

impl Handle {
    /// Takes a reading of the log syncs, and returns their recent mean in milliseconds. The more
    /// often this is called, the more recent the mean is.
    pub fn measure_syncs(&self) -> Option<u64> {
        let (count, total) = self.stats().wal_syncs.total();
        self.inner().syncs.add(Syncs { count, total })
    }

    /// Records that v2 requests bypass v3 auth, for [`Handle::has_open_v2`].
    pub fn exempt_v2_from_auth(&self) {
        self.inner().is_v2_exempt.store(true, Ordering::Relaxed);
    }

    /// Whether v3 auth is on, but a client without a login may write all v2 keys.
    pub async fn has_open_v2(&self) -> bool {
        if self.auth_revision().is_none() || !self.inner().is_v2_exempt.load(Ordering::Relaxed) {
            return false;
        }
        if !self.is_v2_auth_on() {
            return true;
        }

        // Enabling v2 auth creates a role that lets guests write everything.
        let everything = KeyAccess { key: "/", writes: true, recursive: true };
        self.v2_guest_role().await.is_some_and(|role| role.allows(everything))
    }

    async fn v2_guest_role(&self) -> Option<Role> {
        let event = self.v2_get(&entry(ROLES, GUEST)?, false, false).await.ok()?;
        Role::parse(&event.node.value?).ok()
    }
}

/// Returns this member's report.
pub(super) async fn own(handle: &Handle, status: &Status) -> Report {
    let has_open_v2 = handle.has_open_v2().await;
    let shared = &handle.inner().shared;
    let transport = handle.transport();
    let raft = handle.raft_status();

    // A frozen process keeps its connections, so a peer counts only if it has sent something lately.
    let is_recent = |at: Option<Instant>| at.is_some_and(|at| at.elapsed() < SILENCE_MAX);
    let connected =
        transport.connected_peers().into_iter().filter(|id| is_recent(transport.heard_at(*id)));
    let followers = raft.iter().flat_map(|raft| &raft.progress).map(|(id, progress)| Follower {
        id: id.0,
        matched: progress.matched,
        is_silent: !progress.recent_active,
    });
    let origin = shared.state.origin();

    Report {
        id: status.member_id.0,
        leader: status.leader.unwrap_or_default().0,
        term: status.term,
        last_index: raft.as_ref().map(|raft| raft.last_index).unwrap_or_default(),
        commit: status.commit,
        applied: status.applied,
        connected: Some(connected.map(|id| id.0).collect()),
        inbound: transport.posting_peers(SILENCE_MAX).iter().map(|id| id.0).collect(),
        followers: followers.collect(),
        sync_ms: handle.measure_syncs(),
        elections: shared.raft.leader_changes(Instant::now(), ELECTION_WINDOW) as u64,
        is_damaged: handle.stats().damaged.value() > 0,
        panics: crate::panic_count(),
        snapshot_fingerprint: origin.map_or(0, |origin| origin.fingerprint),
        has_foreign_peers: is_recent(transport.foreign_peer_at()),
        rivals: shared.raft.rivals(Instant::now()).iter().map(|id| id.0).collect(),
        has_archive: handle.options().archive.is_some(),
        has_open_v2,
        key_memory_percent: handle.key_memory().percent(),
        quota_cause: shared.quota.cause(),
        held_prefixes: held_prefixes(handle),
        skips_syncs: handle.options().no_sync,
        forces_new_cluster: handle.options().policies.has_force_flag,
        snapshot_failures: snapshot_failures(handle),
        unready: handle.why_unready(),
    }
}

fn held_prefixes(handle: &Handle) -> Vec<HeldPrefix> {
    let held = handle.prefix_usage().into_iter().filter(|usage| !usage.held_writers.is_empty());
    held.take(HELD_PREFIXES_MAX)
        .map(|usage| HeldPrefix {
            prefix: crate::key_text(&usage.prefix),
            writers: usage.held_writers,
        })
        .collect()
}

fn snapshot_failures(handle: &Handle) -> Vec<SnapshotFailure> {
    let peers = handle.transport().stats();
    let transfers = peers.iter().flat_map(|(_, peer)| [&peer.snapshots_in, &peer.snapshots_out]);
    let failures = transfers.filter_map(Transfers::last_failure);
    failures
        .map(|last| SnapshotFailure { to: last.to.0, index: last.index, error: last.error })
        .collect()
}
