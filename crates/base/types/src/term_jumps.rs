//! The positions at which a committed log skips terms. They identify a history after its log has
//! been compacted, because members that may have old data skip terms when they start.

use bytes::Buf as _;

use crate::{LogIndex, Term};

/// Older jumps are forgotten.
const COUNT_MAX: usize = 32;
const JUMP_BYTES: usize = 24;

/// The entry at `index` has the term `to`, and its predecessor the term `from`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Jump {
    index: LogIndex,
    from: Term,
    to: Term,
}

/// Up to 32 jumps of one log, oldest first. The list may be incomplete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TermJumps(Vec<Jump>);

impl TermJumps {
    /// Records the terms of an entry's predecessor (0 if unknown) and of the entry itself.
    pub fn record(&mut self, index: LogIndex, from: Term, to: Term) {
        if from.0 > 0 && to.0.saturating_sub(from.0) > 1 {
            self.0.push(Jump { index, from, to });
            self.0.drain(..self.0.len().saturating_sub(COUNT_MAX));
        }
    }

    /// Whether the log certainly lacks this entry. False for the term 0, which means unknown.
    #[must_use]
    pub fn excludes(&self, index: LogIndex, term: Term) -> bool {
        let contradicts = |it: &Jump| if index < it.index { term > it.from } else { term < it.to };
        term.0 > 0 && self.0.iter().any(contradicts)
    }

    /// Returns the index and both terms of each jump, as big-endian numbers.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        self.0
            .iter()
            .flat_map(|it| [it.index.0, it.from.0, it.to.0])
            .flat_map(u64::to_be_bytes)
            .collect()
    }

    /// Reverses [`Self::encode`], and ignores anything malformed.
    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Self {
        let mut jumps = Self::default();
        while bytes.len() >= JUMP_BYTES {
            jumps.record(LogIndex(bytes.get_u64()), Term(bytes.get_u64()), Term(bytes.get_u64()));
        }
        jumps
    }
}

#[test]
fn term_jumps_exclude_only_index_and_term_pairs_absent_from_the_log() {
    let log = [0, 2, 2, 3, 9, 9, 10, 20].map(Term);
    let mut jumps = TermJumps::default();
    (1..).zip(log.windows(2)).for_each(|(index, it)| jumps.record(LogIndex(index), it[0], it[1]));
    assert_eq!(TermJumps::decode(&jumps.encode()), jumps);
    assert!((0..).zip(log).all(|(index, term)| !jumps.excludes(LogIndex(index), term)));
    for (index, term) in [(4, 3), (3, 4), (100, 10), (6, 15)] {
        assert!(jumps.excludes(LogIndex(index), Term(term)), "{index} {term}");
    }
}
