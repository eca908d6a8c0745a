//! Records that other members have data which raft cannot reconcile with this member's data. The
//! member stores the record on disk, so that a restart does not end the conflict.

use serde::{Deserialize, Serialize};
use types::{LogIndex, NodeId, Term};

use crate::protocol::Listed;
use crate::start_check::Stored;

/// The record that keeps a member from starting, because other members have data which raft cannot
/// reconcile with its own. For example, the others were restored from a backup while this member
/// kept its old data. The member does not start while `rivals` has entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Conflict {
    /// The members whose data conflicts with this member's data.
    pub rivals: Listed,
    /// Whether raft has found that a leader's log contradicts this member's.
    pub has_diverged: bool,
    /// Identifies the data that this member had during the conflict, so that replacing the data
    /// ends the conflict. `None` until the member has restarted and opened its data.
    #[serde(default)]
    data: Option<DataVersion>,
}

/// Identifies the contents of a member's data directory. The value does not change while the member
/// waits to start, so a different value means that the data was replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct DataVersion {
    member: NodeId,
    fingerprint: u64,
    position: (Term, LogIndex),
}

impl DataVersion {
    pub(crate) fn of(member: NodeId, stored: &Stored) -> Self {
        Self { member, fingerprint: stored.source_log.fingerprint, position: stored.position }
    }
}

impl Conflict {
    /// Describes a conflict with these members. Without rivals, there is none.
    #[must_use]
    pub fn new(rivals: Listed, has_diverged: bool) -> Self {
        Self { has_diverged: has_diverged && !rivals.is_empty(), rivals, data: None }
    }

    /// Records that the conflict is about `data`. If the conflict was recorded for other data, it
    /// no longer applies, and an empty conflict is returned.
    ///
    /// The conflict is stored outside the subdirectory `member` of the data directory. So the
    /// record survives if the operator replaces only that subdirectory.
    pub(crate) fn concerning(self, data: DataVersion) -> Self {
        let is_replaced = self.data.is_some_and(|recorded| recorded != data);
        if is_replaced || self.rivals.is_empty() {
            return Self::default();
        }
        Self { data: Some(data), ..self }
    }
}
