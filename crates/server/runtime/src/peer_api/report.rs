//! This member's own view of the cluster, from which `diagnosis` computes findings.

use std::time::{Duration, Instant};

use diagnosis::{ELECTION_WINDOW, Follower, Report, Syncs};

use crate::handle::{Handle, Status};

/// Connected peers send messages, and rejected peers retry, at shorter intervals than this.
const SILENCE_MAX: Duration = Duration::from_secs(3);

impl Handle {
    /// Takes a reading of the log syncs, and returns their recent mean in milliseconds. The more
    /// often this is called, the more recent the mean is.
    pub fn measure_syncs(&self) -> Option<u64> {
        let (count, total) = self.stats().wal_syncs.total();
        self.inner().syncs.add(Syncs { count, total })
    }
}

pub(super) fn own(handle: &Handle, status: &Status) -> Report {
    let (transport, raft) = (handle.transport(), handle.raft_status());
    let is_recent = |at: Option<Instant>| at.is_some_and(|at| at.elapsed() < SILENCE_MAX);
    let connected =
        transport.connected_peers().into_iter().filter(|id| is_recent(transport.heard_at(*id)));
    let followers = raft.iter().flat_map(|raft| &raft.progress).map(|(id, progress)| Follower {
        id: id.0,
        matched: progress.matched,
        is_silent: !progress.recent_active,
    });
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
        elections: handle.inner().shared.raft.leader_changes(Instant::now(), ELECTION_WINDOW)
            as u64,
        is_damaged: handle.stats().damaged.value() > 0,
        has_foreign_peers: is_recent(transport.foreign_peer_at()),
        has_archive: handle.options().archive.is_some(),
        unready: handle.why_unready(),
    }
}
