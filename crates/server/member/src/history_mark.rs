//! Finds the history mark in this member's log, and makes the member's claim from it.
//!
//! Source:     docs/decisions/0039.

use membership::Membership;
use proto::history::{Claim, Mark};
use proto::raftpb::{Entry, EntryType};
use types::{LogIndex, NodeId, Term};

/// How far a log has come with getting its mark.
///
/// The state machine learns the mark only when it applies the entry. That is too late for votes,
/// because a follower can acknowledge a client's write before it has applied the mark.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LogMark {
    /// The index of the first request; 0 if a snapshot hides it. `None` if the cluster was just
    /// bootstrapped or restored, and has had no request.
    pub(crate) first_request: Option<LogIndex>,
    /// The first mark in the log, with the index of its entry.
    pub(crate) logged: Option<(LogIndex, Mark)>,
    /// Once this is set, the other fields are no longer updated.
    pub(crate) committed: Option<Mark>,
}

impl LogMark {
    /// Follows a write to the log. If it begins with a snapshot, `snapshot` is that snapshot's term.
    pub(crate) fn append(&mut self, snapshot: Option<Term>, entries: &[Entry]) {
        if self.committed.is_some() {
            return;
        }

        // A snapshot replaces the log. Only that of a restore is older than the first election, and
        // so hides no request of this cluster.
        if snapshot.is_some_and(|term| term > Term::BOOTSTRAP) {
            self.first_request = Some(LogIndex(0));
            self.logged = None;
        }

        // The new entries replace all entries from their first index on.
        let Some(first) = entries.first().map(|entry| LogIndex(entry.index)) else { return };
        let requests = || entries.iter().filter(|entry| is_request(entry));
        if self.first_request.is_none_or(|index| index >= first) {
            self.first_request = requests().next().map(|entry| LogIndex(entry.index));
        }
        if self.logged.is_none_or(|(index, _)| index >= first) {
            self.logged =
                requests().find_map(|entry| Some((LogIndex(entry.index), Mark::of(entry)?)));
        }
    }

    /// Follows the commit index. `applied` is the mark of the state machine, which can also have it
    /// from a snapshot.
    pub(crate) fn commit(&mut self, commit: LogIndex, applied: Option<Mark>) {
        let logged = self.logged.filter(|(index, _)| *index <= commit).map(|(_, mark)| mark);
        self.committed = self.committed.or(applied).or(logged);
    }
}

/// Whether an entry can carry a mark.
pub(crate) fn is_request(entry: &Entry) -> bool {
    entry.entry_type == EntryType::Normal && !entry.data.is_empty()
}

/// Returns what the member `local`, with this committed mark, claims in a message to `peer`.
pub(crate) fn claim(
    mark: Option<Mark>,
    local: NodeId,
    peer: NodeId,
    membership: &Membership,
) -> Claim {
    // A member publishes its client URLs when it starts, so they prove a run.
    let has_run = |id| membership.members.get(&id).map(|member| !member.client_urls.is_empty());
    match mark {
        Some(mark) => Claim::Committed { mark, is_receiver_new: has_run(peer) == Some(false) },
        None => Claim::Unmarked { has_run: has_run(local) == Some(true) },
    }
}
