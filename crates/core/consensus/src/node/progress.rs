//! A leader's view of replication. In other roles, only the member IDs have a meaning.

use proto::raftpb::{Entry, Snapshot};
use raft::SnapshotStatus;
use types::{LogIndex, NodeId};

use super::Node;
use crate::{ProgressState, ProgressStatus, translate};

impl Node {
    /// All voters and learners, with their progress. The order is that of a hash map, so the
    /// driver's effects must not depend on it.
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

    /// Records that the member `id` is alive, when the driver has handled a response of that member
    /// without passing it to raft-rs. Assumes that raft-rs reads only `recent_active` when it
    /// checks whether the leader still has a quorum.
    pub(crate) fn mark_active(&mut self, id: NodeId) {
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(id.0) {
            progress.recent_active = true;
        }
    }

    /// Sets the match index of a restarted member to 0, because the member may have lost entries,
    /// and probes its log, which ends at `last`. Assumes that raft-rs does not lower the commit
    /// index when a match index falls, and that the commit index in a heartbeat never exceeds the
    /// receiver's match index.
    pub(crate) fn reset_progress(&mut self, id: NodeId, last: LogIndex) {
        let next = self.last_index().min(last).next();
        let Some(progress) = self.raw.raft.mut_prs().get_mut(id.0) else { return };
        progress.matched = 0;

        // A snapshot transfer that is under way continues. raft-rs starts to probe when the
        // transfer ends.
        if progress.state != raft::ProgressState::Snapshot {
            progress.become_probe();
            progress.next_idx = next.0;
        }
    }

    /// Sets how many appends a member may leave unacknowledged. Assumes that raft-rs uses its list
    /// of appends in flight only to throttle sending, so that the acknowledgement of an append
    /// still counts after the append was removed from that list.
    pub(crate) fn limit_appends_in_flight(&mut self, id: NodeId, appends_max: usize) {
        let Some(progress) = self.raw.raft.mut_prs().get_mut(id.0) else { return };

        // raft-rs sends nothing while too many appends are in flight. If those appends were lost,
        // it forgets only one of them per heartbeat, so replication would stall for a long time
        // after the limit is lowered. Therefore remove the oldest appends from its list here.
        while progress.ins.count() > appends_max {
            progress.ins.free_first_one();
        }
        progress.ins.set_cap(appends_max);
    }

    /// Sends appends to the member `to`, with entries from `fetched` (read back from the WAL) and
    /// from memory. Stops when raft-rs's flow control allows no more appends, or when the next
    /// entries are neither in `fetched` nor in memory. Assumes that raft-rs reads the entries
    /// during the call to `send_append`, which panics unless `to` is a member.
    pub(crate) fn send_appends(&mut self, to: NodeId, fetched: Vec<Entry>) {
        self.log_mut().lend(fetched.into_iter().map(translate::entry_in).collect());

        // raft-rs sends one append per call. It has no more to send when the next index stays put.
        // If `to` is not a member, `next` is `None` and the loop ends before the first call.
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

    /// Sends `snapshot` to the member `to`, if that member still needs a snapshot. Assumes that
    /// raft-rs reads the snapshot during the call to `send_append`, which panics unless `to` is a
    /// member.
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
