//! Checks that an entry committed in a term is in the logs of the leaders of all later terms.
//!
//! Source:     Raft paper 5.4, figure 3 "Leader Completeness".

use types::NodeId;

use super::Verdict;
use super::log_book::Book;
use super::state_machine_safety::Committed;
use crate::Violation;

pub(super) fn check(id: NodeId, term: u64, log: &Book, committed: &Committed) -> Verdict {
    for (index, entry) in committed.entries() {
        // The entry was committed in the term `known_in` or earlier; the exact term is unknown.
        if entry.known_in < term && !log.has(index, entry.term) {
            let detail = format!(
                "{id} leads term {term} without entry {index} of term {}, committed by term {}",
                entry.term, entry.known_in
            );
            return Err(Violation::new("leader completeness", detail));
        }
    }
    Ok(())
}
