//! Whether this member is the only one of its cluster and has applied everything that was ever
//! acknowledged.
//!
//! Owns:       the term that this member leads as the only member; the latest term whose first
//!             entry was applied.
//! Invariants: raft records a second member before any message can tell that member that
//!             it belongs to the cluster.
//! Source:     docs/decisions/0064.

use std::sync::atomic::{AtomicU64, Ordering};

use types::{LogIndex, Term};

/// Tracks whether this member is alone in its cluster. The `Raft` and `Apply` steps write it, and
/// any thread may read it.
#[derive(Debug, Default)]
pub(crate) struct SoleMember {
    /// The term that this member leads as the only member of its cluster; 0 if it does not.
    sole_term: AtomicU64,
    /// Raft's commit index when this member became the only one of its cluster. Other members may
    /// have applied and acknowledged entries up to this index.
    committed: AtomicU64,
    /// The latest term whose first entry this member has applied.
    begun_term: AtomicU64,
}

impl SoleMember {
    /// Records the term that this member leads as the only member of its cluster (`None` if it does
    /// not), and raft's commit index. Called by raft.
    pub(crate) fn set_sole_term(&self, term: Option<Term>, committed: LogIndex) {
        let term = term.map_or(0, |term| term.0);
        if self.sole_term.load(Ordering::SeqCst) != term {
            // In the other order, a reader could pair the new term with an outdated index.
            self.committed.store(committed.0, Ordering::SeqCst);
            self.sole_term.store(term, Ordering::SeqCst);
        }
    }

    /// Called by the `Apply` step when it has applied the first entry of `term`, and thus all
    /// entries of earlier terms.
    pub(crate) fn term_begun(&self, term: Term) {
        self.begun_term.store(term.0, Ordering::SeqCst);
    }

    /// Whether the entries up to `applied` include everything that was ever acknowledged to a
    /// client. That is so if this member is the only one and has applied everything that was
    /// committed before it became the only one: no other member can acknowledge anything now, and
    /// this member acknowledges only what it has applied.
    #[inline]
    pub(crate) fn is_up_to_date(&self, applied: LogIndex) -> bool {
        let term = self.sole_term.load(Ordering::SeqCst);
        term != 0
            && self.begun_term.load(Ordering::SeqCst) == term
            && self.committed.load(Ordering::SeqCst) <= applied.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sole_voter_is_current_only_after_applying_its_terms_first_entry() {
        let sole_member = SoleMember::default();
        for (sole_term, begun_term, expected) in [
            (None, 0, false),
            (Some(0), 0, false),
            (None, 2, false),
            // The member has just become leader. Entries that it acknowledged before a crash might
            // not be applied yet.
            (Some(3), 2, false),
            (Some(3), 3, true),
            // There is a second voter, which may have acknowledged further entries.
            (None, 3, false),
            (Some(4), 3, false),
        ] {
            sole_member.set_sole_term(sole_term.map(Term), LogIndex(7));
            sole_member.term_begun(Term(begun_term));
            assert_eq!(
                sole_member.is_up_to_date(LogIndex(7)),
                expected,
                "{sole_term:?} {begun_term}"
            );
        }
    }

    #[test]
    fn a_newly_sole_voter_is_current_only_after_applying_earlier_entries() {
        let sole_member = SoleMember::default();
        sole_member.term_begun(Term(3));
        sole_member.set_sole_term(Some(Term(3)), LogIndex(100));
        assert!(!sole_member.is_up_to_date(LogIndex(99)));
        sole_member.set_sole_term(Some(Term(3)), LogIndex(200));
        assert!(sole_member.is_up_to_date(LogIndex(100)), "it has been the only member since then");
    }
}
