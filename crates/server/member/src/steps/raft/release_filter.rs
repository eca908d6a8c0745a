//! Withholds entries and snapshots from peers whose release would stop on receiving them.
//!
//! Invariants: it only drops messages and proposals, which the network may do too. So raft's
//!             guarantees do not depend on it.
//! Source:     docs/decisions/0048-members-of-other-releases.md.

use std::time::{Duration, Instant};

use proto::raftpb::{Message, MessageType};
use types::{LogIndex, NodeId};

use crate::steps::handles::RaftHandles;

/// Interval between log lines about a follower that gets no snapshot.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Decides what may be sent to members of other releases.
#[derive(Default)]
pub(super) struct ReleaseFilter {
    /// The highest index of an entry that was not sent to a follower, because the follower's
    /// release cannot apply that entry.
    withheld: Option<LogIndex>,
    complained_at: Option<Instant>,
}

impl ReleaseFilter {
    /// Drops the messages with an entry that their receiver cannot apply.
    pub(super) fn outgoing(&mut self, shared: &RaftHandles, messages: &mut Vec<Message>) {
        if !shared.releases.any_limited() {
            return;
        }

        messages.retain(|message| {
            let is_append = message.message_type == MessageType::App;
            let has_log_entries = is_append || message.message_type == MessageType::Prop;
            if !has_log_entries {
                return true;
            }
            // The release is unknown until this member has heard from the peer. Nothing is withheld
            // from such a peer.
            let Some(release) = shared.releases.of(NodeId(message.to)) else { return true };

            // Raft would resend a dropped append forever. So the entry's index is recorded: `Raft`
            // truncates the log up to it, and the follower gets a snapshot instead. A forwarded
            // proposal is not in the log, and is simply lost.
            let harmful = message.entries.iter().rfind(|entry| !release.can_apply(entry));
            if is_append && let Some(entry) = harmful {
                self.withheld = self.withheld.max(Some(LogIndex(entry.index)));
            }
            harmful.is_none()
        });
    }

    /// Returns the index up to which the log must be truncated, so that raft sends a snapshot in
    /// place of the entries that were dropped.
    pub(super) fn take_withheld(&mut self) -> Option<LogIndex> {
        self.withheld.take()
    }

    /// Whether a follower is allowed to get a snapshot. The snapshot is withheld if the cluster has
    /// v2 data and the follower's release has no v2 store. Go's etcd 3.6 stops when it receives a
    /// snapshot with v2 data. Later releases silently drop the v2 data, and if a member with such a
    /// release became the leader, its snapshots would erase the v2 data on other members too.
    pub(super) fn allows_snapshot(&mut self, shared: &RaftHandles, to: NodeId) -> bool {
        // The follower's release has a v2 store, or is unknown because this member has not heard
        // from the follower. The snapshot is allowed in both cases.
        let Some(release) = shared.releases.of(to).filter(|it| !it.has_v2()) else { return true };
        if !shared.summary.has_v2_data() {
            return true;
        }

        let now = shared.clock.now();
        if self.complained_at.is_none_or(|at| now - at >= LOG_INTERVAL) {
            self.complained_at = Some(now);
            tracing::error!(
                member = %to,
                %release,
                "not replicating to a member because its release would lose the v2 keys and users \
                 of this cluster; run etch or etcd 3.5 there, or remove the member, delete the v2 \
                 data and add the member again"
            );
        }
        false
    }
}

/// Drops the v2 writes from a forwarded proposal while some member cannot apply them. A follower
/// forwards such writes if it runs Go's etcd, or does not know that member's release yet. Returns
/// whether anything is left of the message.
pub(super) fn drop_forwarded_v2_writes(shared: &RaftHandles, message: &mut Message) -> bool {
    let is_restricted = message.message_type == MessageType::Prop
        && shared.releases.any_limited()
        && shared.releases.without_v2(&shared.summary.membership()).is_some();
    if !is_restricted {
        return true;
    }

    // A 3.5 member publishes its name and client URLs with a v2 request, so requests about members
    // do not count as v2 writes.
    message.entries.retain(|entry| !membership::is_v2_write(entry));
    !message.entries.is_empty()
}
