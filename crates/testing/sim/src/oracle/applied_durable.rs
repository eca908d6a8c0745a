//! Checks that a member applies an entry only after a majority of the voters has stored it
//! durably.
//!
//! Source:     Raft thesis 10.2.1 (writing to the leader's disk in parallel).

use std::collections::BTreeMap;

use proto::raftpb::Entry;
use types::NodeId;

use super::Verdict;
use super::log_book::LogBooks;
use crate::Violation;
use crate::notes::AppliedNote;

/// Term of the log entries that describe the initial members. Each initial member writes these
/// entries itself.
const BOOTSTRAP_TERM: u64 = 1;

/// The voters after each configuration change, by the log index of the configuration change.
#[derive(Debug, Default)]
pub(super) struct AppliedDurable {
    voters: BTreeMap<u64, Vec<u64>>,
}

impl AppliedDurable {
    pub(super) fn first_applied(&self, id: NodeId, note: &AppliedNote, logs: &LogBooks) -> Verdict {
        let Entry { index, term, .. } = note.entry;
        if term == BOOTSTRAP_TERM {
            return Ok(());
        }
        // A voter that has acknowledged the entry counts even if its disk was replaced afterwards,
        // because the leader cannot know about the replacement.
        let has = |id: u64| logs.has_acknowledged(NodeId(id), index, term);
        // When the leader counted the acknowledgements, it may not have applied the latest
        // configuration change yet. So a majority of the voters before that change is accepted too.
        let mut in_force = self.voters.range(..index).rev().map(|(_, voters)| voters).take(2);
        let is_committed = in_force
            .any(|voters| voters.iter().filter(|voter| has(**voter)).count() > voters.len() / 2);
        if is_committed {
            return Ok(());
        }
        let detail = format!("{id} applied entry {index} of term {term} before it was durable");
        Err(Violation::new("applied before durable", detail))
    }

    /// Records the voters that a configuration change has led to.
    pub(super) fn changed(&mut self, entry: &Entry, voters: Vec<u64>) {
        if entry.term == BOOTSTRAP_TERM {
            self.voters.clear();
        }
        self.voters.insert(entry.index, voters);
    }
}
