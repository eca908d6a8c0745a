//! Decides whether a restored or recovered cluster has the writes of a member of the old cluster.
//! The *source* is the snapshot or data directory from which the new cluster was made.
//!
//! Invariants: entries are compared by term and index. The same index can hold different entries,
//!             if the source was an old leader with uncommitted entries, or had been rolled back.
//! Source:     raft thesis 3.5 (log matching); docs/guides/volumes.md,
//!             "Writes that a recovery lacks".

use serde::{Deserialize, Serialize};
use types::{LogIndex, Term, TermJumps};

/// Where the log ended in the *source*, the snapshot or data directory from which a cluster was
/// restored or recovered. It tells whether the new cluster has the writes of a member of the old
/// cluster. The default value stands for an unknown log, which counts as having no entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct SourceLog {
    /// The last entry that was known to be committed. The term is 0 after a restore by etch 0.5.
    pub committed: (Term, LogIndex),
    /// The last entry, which may be uncommitted.
    pub last: (Term, LogIndex),
    /// The encoded [`TermJumps`] of the log.
    pub term_jumps: Vec<u8>,
    /// A hash of the restored snapshot's contents, which tells different snapshots apart. 0 if
    /// unknown.
    pub fingerprint: u64,
    /// If the old cluster had itself been restored from a snapshot: the `fingerprint` of that
    /// earlier snapshot. Otherwise 0.
    pub source_fingerprint: u64,
}

impl SourceLog {
    /// Whether the source's log contains all acknowledged writes of a member of the old cluster,
    /// given the term and index of that member's last write.
    pub(crate) fn has_writes_up_to(&self, (term, index): (Term, LogIndex)) -> bool {
        let (committed_term, committed_index) = self.committed;
        let (last_term, last_index) = self.last;

        // Once the source has committed an entry, each entry of an earlier term is either in its
        // log or can never be committed. Without a recorded term, only the indexes can be compared.
        let is_decided = (term, index) <= self.committed
            || (committed_term == Term(0) && index <= committed_index);
        // By raft's log matching, two logs that end with entries of the same term agree up to the
        // end of the shorter log.
        let is_from_last_leader = index <= last_index && term == last_term;
        // Both tests above assume that the two logs belong to one run of raft. That is false if the
        // source or the member has continued from an old copy of the data. Members that may have
        // old data skip terms, so the skipped terms in the source's log can reveal this case.
        let is_from_other_history = TermJumps::decode(&self.term_jumps).excludes(index, term);

        (is_decided || is_from_last_leader) && !is_from_other_history
    }
}

#[test]
fn a_log_has_only_the_entries_that_log_matching_proves() {
    // The source's log has term 2 at indexes 1 to 4, term 40 at index 5, and term 41 at 6 to 9.
    // It is known to be committed up to index 7.
    let mut jumps = TermJumps::default();
    jumps.record(LogIndex(5), Term(2), Term(40));
    let log = SourceLog {
        committed: (Term(41), LogIndex(7)),
        last: (Term(41), LogIndex(9)),
        term_jumps: jumps.encode(),
        ..SourceLog::default()
    };

    for (term, index, expected, case) in [
        (2, 4, true, "a member that lagged"),
        (40, 20, true, "an old leader's entries that were never committed"),
        (41, 7, true, "the last committed entry"),
        (41, 9, true, "an entry whose commit the source has missed"),
        (41, 10, false, "a later write"),
        (42, 8, false, "a later leader has replaced the source's tail"),
        (2, 6, false, "the source has continued from old data"),
        (90, 6, false, "the member has continued from old data"),
    ] {
        assert_eq!(log.has_writes_up_to((Term(term), LogIndex(index))), expected, "{case}");
    }

    let without_terms = SourceLog { committed: (Term(0), LogIndex(7)), ..SourceLog::default() };
    assert!(without_terms.has_writes_up_to((Term(2), LogIndex(7))));
    assert!(!without_terms.has_writes_up_to((Term(2), LogIndex(8))));
    assert!(!SourceLog::default().has_writes_up_to((Term(0), LogIndex(1))));
}
