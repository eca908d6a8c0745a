//! Checks that members which have applied the same entries have the same state.
//!
//! Source:     Raft paper 2 (replicated state machines).

use std::collections::BTreeMap;

use types::NodeId;

use super::Verdict;
use crate::Violation;

/// The state hash at each applied index, and the first member that reported this hash.
#[derive(Debug, Default)]
pub(super) struct StateHashes {
    hashes: BTreeMap<u64, (u64, NodeId)>,
    revisions: BTreeMap<u64, i64>,
}

impl StateHashes {
    /// Unlike the hash, the revision can also be compared while a member replays its log.
    pub(super) fn check_revision(&mut self, id: NodeId, index: u64, revision: i64) -> Verdict {
        let known = *self.revisions.entry(index).or_insert(revision);
        if known == revision {
            return Ok(());
        }
        let detail = format!("{id} has revision {revision} after entry {index}, not {known}");
        Err(Violation::new("revision", detail))
    }

    pub(super) fn check(&mut self, id: NodeId, index: u64, hash: u64) -> Verdict {
        let (known, by) = *self.hashes.entry(index).or_insert((hash, id));
        if known == hash {
            return Ok(());
        }
        let detail = format!("{id} has a different state than {by} after entry {index}");
        Err(Violation::new("state hash", detail))
    }
}
