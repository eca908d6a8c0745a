//! A leader's view of replication. In other roles, only the member IDs have a meaning.

use proto::raftpb::{Entry, Snapshot};
use raft::SnapshotStatus;
use types::{LogIndex, NodeId};

use super::Node;
use crate::{ProgressState, ProgressStatus, translate};

impl Node {
    /// All voters and learners, in an order that no effect may depend on.
    pub(crate) fn members(&self) -> impl Iterator<Item = (NodeId, ProgressStatus)> {
        self.raw.raft.prs().iter().map(|(&id, progress)| (NodeId(id), status(progress)))
    }

    /// Like [`Self::members`], without this member.
    pub(crate) fn peers(&self) -> impl Iterator<Item = (NodeId, ProgressStatus)> {
        self.members().filter(|(id, _)| id.0 != self.raw.raft.id)
    }

    pub(crate) fn progress(&self, id: NodeId) -> Option<ProgressStatus> {
        self.raw.raft.prs().get(id.0).map(status)
    }

    /// Whether a member must respond before it gets another append.
    pub(crate) fn is_paused(&self, id: NodeId) -> bool {
        self.raw.raft.prs().get(id.0).is_some_and(raft::Progress::is_paused)
    }

    pub(crate) fn report_unreachable(&mut self, id: NodeId) {
        self.raw.report_unreachable(id.0);
    }

    /// Reports the end of a snapshot transfer. Until then the member gets no entries.
    pub(crate) fn report_snapshot(&mut self, to: NodeId, ok: bool) {
        let status = if ok { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
        self.raw.report_snapshot(to.0, status);
    }

    /// Counts a response that raft-rs does not get to see. Assumes that the leader's quorum check
    /// reads only `recent_active`.
    pub(crate) fn mark_active(&mut self, id: NodeId) {
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(id.0) {
            progress.recent_active = true;
        }
    }

    /// Discards what a member has acknowledged, and probes its log, which ends at `last`. Assumes
    /// that the commit index does not fall with a match index, and that the commit index in a
    /// heartbeat never exceeds the receiver's match index.
    pub(crate) fn reset_progress(&mut self, id: NodeId, last: LogIndex) {
        let next = self.last_index().min(last).next();
        let Some(progress) = self.raw.raft.mut_prs().get_mut(id.0) else { return };
        progress.matched = 0;

        // A snapshot transfer that is under way continues; its end starts the probing.
        if progress.state != raft::ProgressState::Snapshot {
            progress.become_probe();
            progress.next_idx = next.0;
        }
    }

    /// Sets how many appends a member may leave unacknowledged. Assumes that the window only
    /// throttles, so that an append still counts when it is acknowledged after its slot was freed.
    pub(crate) fn limit_appends_in_flight(&mut self, id: NodeId, appends_max: usize) {
        let Some(progress) = self.raw.raft.mut_prs().get_mut(id.0) else { return };

        // After lost appends, raft-rs frees only one slot per heartbeat, and sends nothing while
        // too many are in flight. So free the oldest slots here.
        while progress.ins.count() > appends_max {
            progress.ins.free_first_one();
        }
        progress.ins.set_cap(appends_max);
    }

    /// Sends appends, from `fetched` and from memory, until `to` cannot be sent more or the next
    /// entries are in neither. Assumes that raft-rs reads the entries within `send_append`, which
    /// panics unless `to` is a member.
    pub(crate) fn send_appends(&mut self, to: NodeId, fetched: Vec<Entry>) {
        self.log_mut().lend(fetched.into_iter().map(translate::entry_in).collect());

        // raft-rs sends one append per call. It has no more to send when the next index stays put.
        let mut before = None;
        loop {
            let next = self.progress(to).map(|progress| progress.next);
            if next == before {
                break;
            }
            before = next;
            self.raw.raft.send_append(to.0);
        }

        self.log_mut().lend(Vec::new());
    }

    /// Sends a snapshot if `to` still needs one, with the assumption of [`Self::send_appends`].
    pub(crate) fn send_snapshot(&mut self, to: NodeId, snapshot: Snapshot) {
        self.log_mut().offer(to, translate::snapshot_in(snapshot));
        self.raw.raft.send_append(to.0);
        self.log_mut().withdraw_offer();
    }
}

fn status(progress: &raft::Progress) -> ProgressStatus {
    ProgressStatus {
        matched: LogIndex(progress.matched),
        next: LogIndex(progress.next_idx),
        state: match progress.state {
            raft::ProgressState::Probe => ProgressState::Probe,
            raft::ProgressState::Replicate => ProgressState::Replicate,
            raft::ProgressState::Snapshot => ProgressState::Snapshot,
        },
        recent_active: progress.recent_active,
    }
}
