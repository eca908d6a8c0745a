//! What the checks learn about the steps of a member.

use std::sync::Arc;

use apply::Machine;
use consensus::Role;
use proto::raftpb::{Entry, EntryType};
use types::{NodeId, RequestId};

use crate::requests::ClientResponse;
use crate::trace::fingerprint;

/// A write to a member's log, reported for the checks.
#[derive(Clone, Debug)]
pub(crate) struct LogNote {
    /// Index, term and content hash of each written entry.
    pub(crate) entries: Vec<(u64, u64, u64)>,
    /// Term, vote and commit index, if this write contains them.
    pub(crate) hard_state: Option<(u64, u64, u64)>,
    /// Index and term of a snapshot received from the leader, if this write records one.
    pub(crate) snapshot: Option<(u64, u64)>,
}

/// An entry that a member has applied, reported for the checks.
#[derive(Debug)]
pub(crate) struct AppliedNote {
    pub(crate) entry: Entry,
    pub(crate) revision: i64,
    pub(crate) request: RequestId,
    pub(crate) reply: Option<ClientResponse>,
    /// Hash of the replicated state after the entry. `None` during a replay or a large delete.
    pub(crate) state_hash: Option<u64>,
    pub(crate) voters: Vec<u64>,
}

/// The replicated state of a member in brief.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StateNote {
    pub(crate) index: u64,
    pub(crate) revision: i64,
    /// `None` during a replay or a large delete.
    pub(crate) hash: Option<u64>,
}

impl StateNote {
    pub(crate) fn of(machine: &Machine) -> Self {
        Self {
            index: machine.consistent_index().0,
            revision: machine.store().current_revision().0,
            hash: (!machine.is_replaying() && machine.store().unfinished_delete().is_none())
                .then(|| machine.state_hash()),
        }
    }
}

/// A report from a member for the checks.
#[derive(Debug)]
pub(crate) enum Note {
    Role {
        term: u64,
        leader: Option<NodeId>,
        role: Role,
    },
    Handed(LogNote),
    Synced(LogNote),
    Applied(Box<AppliedNote>),
    /// The member has applied an event of the v2 tree. The report contains the event and the paths
    /// of the removed nodes.
    V2Event(Arc<v2store::Event>, Vec<String>),
    Installed(StateNote),
    /// The log lacks entries that the member had acknowledged, or the member has received such
    /// entries again.
    LostEntries(String),
}

/// Returns index, term and content hash of a log entry.
pub(crate) fn position(entry: &Entry) -> (u64, u64, u64) {
    let kind = u64::from(entry.entry_type != EntryType::Normal);
    (entry.index, entry.term, fingerprint(&entry.data).wrapping_add(kind))
}
