//! A conflict of histories, as a member stores it so that a restart does not end it.

use serde::{Deserialize, Serialize};
use types::{LogIndex, NodeId, Term};

use crate::protocol::Listed;
use crate::start_check::Stored;

/// A recorded conflict of histories. The member does not start while `rivals` has entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Conflict {
    /// The members with another history.
    pub rivals: Listed,
    /// Whether raft has found that a leader's log contradicts this member's.
    pub has_diverged: bool,
    /// The data that is in conflict. `None` until the member has restarted and opened it.
    #[serde(default)]
    data: Option<DataVersion>,
}

/// Identifies the data of a member. It does not change while the member waits.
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

    /// Ties the conflict to `data`, or returns no conflict if it was recorded for other data. That
    /// happens if the operator replaces only the directory `member`, because the conflict is stored
    /// outside that directory.
    pub(crate) fn concerning(self, data: DataVersion) -> Self {
        let is_replaced = self.data.is_some_and(|recorded| recorded != data);
        if is_replaced || self.rivals.is_empty() {
            return Self::default();
        }
        Self { data: Some(data), ..self }
    }
}
