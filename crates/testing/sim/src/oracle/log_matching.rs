//! Checks that two logs which contain an entry with the same index and term are identical up to
//! this entry.
//!
//! The check works by induction: entries with the same index and term must have the same content
//! and the same predecessor. Only durable entries count, because of clusters with a single voter.
//! Such a voter may lose power before its vote for itself is durable. It can then lead the same
//! term again with other entries, and no other member has seen the first ones.
//!
//! Source:     Raft paper 5.3, figure 3 "Log Matching".

use std::collections::BTreeMap;

use types::NodeId;

use super::Verdict;
use super::log_book::Book;
use crate::Violation;
use crate::notes::LogNote;

/// The hash of each log entry and the term of the entry before it, by the index and term of the
/// entry.
#[derive(Debug, Default)]
pub(super) struct LogMatching {
    entries: BTreeMap<(u64, u64), (u64, Option<u64>)>,
}

impl LogMatching {
    pub(super) fn synced(&mut self, id: NodeId, log: &Book, write: &LogNote) -> Verdict {
        let first = write.entries.first().map_or(0, |entry| entry.0);
        let mut before = match write.snapshot {
            Some((index, term)) => (index + 1 == first).then_some(term),
            None => log.term(first.saturating_sub(1)),
        };
        for &(index, term, fingerprint) in &write.entries {
            let known = *self.entries.entry((index, term)).or_insert((fingerprint, before));
            let same_before = known.1.is_none() || before.is_none() || known.1 == before;
            if known.0 != fingerprint || !same_before {
                let detail = format!(
                    "{id} has a different entry {index} of term {term} than \
                    others"
                );
                return Err(Violation::new("log matching", detail));
            }
            before = Some(term);
        }
        Ok(())
    }
}
