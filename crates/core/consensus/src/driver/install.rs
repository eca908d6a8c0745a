//! Snapshots in both directions, configuration changes and compaction: everything that involves
//! both raft's state and the applied state.
//!
//! Owns:       the snapshot being received and the pending request for a snapshot to send.
//! Uses:       the in-memory log.
//! Never:      keeps a snapshot for later. Each one is created when a follower needs it, so that
//!             its configuration contains that follower.
//! Invariants: a configuration change that a received snapshot already contains is not applied
//!             again; the next snapshot is accepted only after the previous one is installed.
//! Source:     internals/raft-library.md 3 (order), 4 (traps 7 and 8), internals/peer-protocol.md.

use super::*;
use crate::admit;
use proto::raftpb::SnapshotMetadata;

/// The snapshot being received and the snapshot requested for a follower.
#[derive(Default)]
pub(super) struct Snapshots {
    incoming: Incoming,
    /// Index of the last received snapshot. raft adopts a snapshot's configuration on receipt, so
    /// configuration changes up to this index must not be applied to raft again.
    floor: LogIndex,
    /// The configuration that the last received snapshot replaced. The caller may still be applying
    /// configuration changes from before the snapshot. Those changes are applied to this copy
    /// instead of raft's configuration.
    replaced: ConfState,
    asked_for: Option<NodeId>,
}

#[derive(Default)]
enum Incoming {
    #[default]
    None,
    /// The received snapshot was passed to the caller, but its log record is not durable yet.
    Persisting { number: u64, index: LogIndex, installed: bool },
    /// The log record of the received snapshot is durable, but the snapshot is not installed yet.
    Installing { index: LogIndex },
}

impl Snapshots {
    /// Whether a received snapshot's log record is not durable yet.
    pub(super) fn is_persisting(&self) -> bool {
        matches!(self.incoming, Incoming::Persisting { .. })
    }

    /// Whether a received snapshot is not installed yet, or its log record is not durable yet.
    pub(super) fn is_installing(&self) -> bool {
        !matches!(self.incoming, Incoming::None)
    }

    /// Records that all writes up to the number `durable` are durable. Returns the index of the
    /// received snapshot if its installation is now complete.
    fn persisted(&mut self, durable: u64) -> Option<LogIndex> {
        let Incoming::Persisting { number, index, installed } = self.incoming else { return None };
        if durable < number {
            return None;
        }

        if installed {
            self.incoming = Incoming::None;
            Some(index)
        } else {
            self.incoming = Incoming::Installing { index };
            None
        }
    }

    /// Records that the snapshot at index `confirmed` is installed, and returns that index if the
    /// snapshot's WAL record is known to be durable too. Different threads report the installation
    /// and the durable record, so the two reports can arrive in either order.
    fn installed(&mut self, confirmed: LogIndex) -> Option<LogIndex> {
        match &mut self.incoming {
            Incoming::Persisting { index, installed, .. } if *index == confirmed => {
                *installed = true;
                None
            }
            Incoming::Installing { index } if *index == confirmed => {
                self.incoming = Incoming::None;
                Some(confirmed)
            }
            _ => panic!(
                "snapshot {confirmed} was reported as installed, but never passed to the \
                caller"
            ),
        }
    }
}

/// Applies a change, by raft's rules, to the configuration that a snapshot replaced.
fn change_replaced(conf_state: &mut ConfState, change: &eraftpb::ConfChange) {
    let mut changed = conf_state.clone();
    for (ids, added_by) in [
        (&mut changed.voters, eraftpb::ConfChangeType::AddNode),
        (&mut changed.learners, eraftpb::ConfChangeType::AddLearnerNode),
    ] {
        ids.retain(|id| *id != change.node_id);
        if change.get_change_type() == added_by {
            ids.push(change.node_id);
        }
        ids.sort_unstable();
    }

    // Raft refuses a change that would leave no voter.
    if !changed.voters.is_empty() {
        *conf_state = changed;
    }
}

impl Driver {
    /// Passes a snapshot to raft. If raft accepts the snapshot, raft immediately adopts the
    /// snapshot's configuration.
    pub(super) fn receive_snapshot(&mut self, message: eraftpb::Message) {
        // The caller may still be applying configuration changes from before the snapshot, and must
        // be told the configuration after each change. So save the configuration before raft
        // replaces it. If raft still holds an earlier snapshot that no `Ready` has returned yet,
        // the configuration was already saved when the earlier snapshot arrived.
        let before =
            if self.node.unstable_snapshot().is_none() { Some(self.conf_state()) } else { None };

        self.deliver(message);
        // Raft may have ignored this snapshot, for example because the snapshot is outdated. Raft
        // then holds no snapshot, or still holds the earlier one.
        if let Some(index) = self.node.unstable_snapshot() {
            self.snapshots.floor = index;
            if let Some(before) = before {
                self.snapshots.replaced = before;
            }
        }
    }

    /// Makes the log begin after a received snapshot.
    pub(super) fn begin_after(&mut self, number: u64, snapshot: &eraftpb::Snapshot) {
        let snapshot = translate::snapshot_out(snapshot.clone());
        let index = LogIndex(snapshot.metadata.index);
        self.node.log_mut().restart_after(LogEnd { term: Term(snapshot.metadata.term), index });
        self.apply.replace_by_snapshot();

        assert!(!self.snapshots.is_installing(), "snapshot {index} overtakes another one");
        self.snapshots.incoming = Incoming::Persisting { number, index, installed: false };
        self.effects.push(Effect::InstallSnapshot(snapshot));
    }

    /// Records a durable write, which may contain the log record of a snapshot.
    pub(super) fn snapshot_persisted(&mut self, durable: u64) {
        if let Some(index) = self.snapshots.persisted(durable) {
            self.jump_to(index);
        }
    }

    pub(super) fn snapshot_installed(&mut self, metadata: &SnapshotMetadata) {
        if let Some(index) = self.snapshots.installed(LogIndex(metadata.index)) {
            self.jump_to(index);
        }
    }

    fn jump_to(&mut self, index: LogIndex) {
        self.apply.jump_to(index);
        self.node.report_applied(index);
    }

    /// Requests the snapshot that raft needs, for one follower at a time.
    pub(super) fn ask_for_snapshot(&mut self) {
        if !self.node.leads() {
            self.node.log_mut().forget_wanted();
        } else if self.snapshots.asked_for.is_none()
            && let Some(to) = self.node.log().wanted()
        {
            self.snapshots.asked_for = Some(to);
            self.effects.push(Effect::WantSnapshot { to });
        }
    }

    pub(super) fn snapshot_ready(&mut self, snapshot: Snapshot) {
        let Some(to) = self.snapshots.asked_for.take() else { return };
        self.node.log_mut().forget_wanted();

        // The leadership, the members and the log may have changed while the snapshot was created.
        if self.node.leads() && self.is_useful(&snapshot.metadata, to) {
            self.node.send_snapshot(to, snapshot);
        }
    }

    /// Whether a follower that installs this snapshot can continue from the log, and would accept
    /// the snapshot.
    fn is_useful(&self, metadata: &SnapshotMetadata, to: NodeId) -> bool {
        let members = &metadata.conf_state;
        let index = LogIndex(metadata.index);
        let includes_receiver = members.voters.contains(&to.0) || members.learners.contains(&to.0);
        // The log may have been compacted beyond the snapshot while the snapshot was created.
        let log_continues_it = || index.next() >= self.node.log().first();

        self.node.has_member(to)
            && admit::metadata_is_sane(metadata)
            && includes_receiver
            && log_continues_it()
            && index <= self.committed()
    }

    pub(super) fn snapshot_unavailable(&mut self) {
        // raft requests the snapshot again at the follower's next heartbeat response.
        self.snapshots.asked_for = None;
        self.node.log_mut().forget_wanted();
    }

    pub(super) fn conf_change_applied(&mut self, index: LogIndex, change: Option<ConfChange>) {
        let asked = self.apply.responded(index);
        assert!(asked, "the change at {index} was decided, but never passed to the caller");

        // Raft's configuration stays the same if the caller refused the change, or if the change
        // only updates a member's URLs or has the member ID 0.
        let change = change.as_ref().and_then(translate::conf_change_in);
        let conf_state = if index > self.snapshots.floor {
            if let Some(change) = change {
                self.change_configuration(index, &change);
            }
            self.conf_state()
        } else {
            // A snapshot with a higher index arrived while the caller was applying this change, so
            // raft's configuration already contains the change. The caller still needs the
            // configuration as of `index`.
            if let Some(change) = change {
                change_replaced(&mut self.snapshots.replaced, &change);
            }
            self.snapshots.replaced.clone()
        };

        self.effects.push(Effect::ConfState { index, conf_state });
    }

    fn change_configuration(&mut self, index: LogIndex, change: &eraftpb::ConfChange) {
        let was_member = self.node.has_member(self.id);
        // An error means that no voter would remain. All members get the same error, so the
        // configuration stays as it is on all of them.
        if self.node.apply_conf_change(change).is_err() {
            return;
        }

        // A joining member applies changes from before its own addition. It is in none of those
        // configurations, but it has not been removed.
        let is_member = self.node.has_member(self.id);
        self.removed = !is_member && (was_member || self.removed);

        if change.get_change_type() == eraftpb::ConfChangeType::RemoveNode {
            // If the removed member was the leader, its heartbeats will stop. Treat the removal
            // like the exit of its process, so that an election starts before the election timeout.
            self.peer_exited(NodeId(change.node_id));
            self.last_removed = Some(NodeId(change.node_id));
            // This member may be the only voter that is left, so have `campaign_if_sole_voter`
            // check again. After a restart, the field may already hold the index of a later
            // committed change. The higher index is kept, because the later change may add a voter.
            self.sole_voter_change = self.sole_voter_change.max(Some(index));
        }

        if self.removed && self.node.leads() {
            self.step_down_after_removal();
        }
    }

    /// Drops the log up to `index`, and more if the rest is too large, but never entries
    /// that are not applied yet.
    pub(super) fn compact(&mut self, index: LogIndex) {
        let kept_max_bytes = self.limits.log_bytes / 2;
        let index_by_size = self.node.log().index_leaving(kept_max_bytes);
        let index = index.max(index_by_size).min(self.apply.applied());
        self.node.log_mut().compact(index);
    }
}
