//! Checks that all members apply the same entry at each log index.
//!
//! Source:     Raft paper 5.4.3, figure 3 "State Machine Safety".

use std::collections::BTreeMap;

use types::NodeId;

use crate::Violation;

/// A log entry that at least one member has applied.
#[derive(Clone, Copy, Debug)]
pub(super) struct CommittedEntry {
    pub(super) term: u64,
    fingerprint: u64,
    /// The raft term in which a member first applied the entry. It may be later than the term in
    /// which the entry was committed.
    pub(super) known_in: u64,
    by: NodeId,
}

/// All log entries that at least one member has applied, by index.
#[derive(Debug, Default)]
pub(super) struct Committed {
    entries: BTreeMap<u64, CommittedEntry>,
}

impl Committed {
    /// Returns whether member `id` is the first to apply an entry at this index. Returns an error
    /// if another member has applied a different entry there.
    pub(super) fn applied(
        &mut self,
        id: NodeId,
        (index, term, fingerprint): (u64, u64, u64),
        known_in: u64,
    ) -> Result<bool, Violation> {
        let Some(known) = self.entries.get(&index) else {
            let entry = CommittedEntry { term, fingerprint, known_in, by: id };
            self.entries.insert(index, entry);
            return Ok(true);
        };
        if (known.term, known.fingerprint) == (term, fingerprint) {
            return Ok(false);
        }
        let detail = format!(
            "{id} applies entry {index} of term {term}, {} applied one of term {} there",
            known.by, known.term
        );
        Err(Violation::new("state machine safety", detail))
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (u64, &CommittedEntry)> {
        self.entries.iter().map(|(index, entry)| (*index, entry))
    }

    pub(super) fn last(&self) -> Option<(u64, u64)> {
        self.entries.last_key_value().map(|(index, entry)| (*index, entry.term))
    }
}
