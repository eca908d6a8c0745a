//! The proof that log entries are durable. Without it, the changes that those entries make cannot
//! be committed to the database.

use types::LogIndex;
use wal::Wal;

/// States that this member's log is durable up to an index. It travels with the entries from `Log`
/// through `Raft` and `Apply` to `Flush`.
#[derive(Clone, Copy, Debug)]
pub struct Receipt(LogIndex);

impl Receipt {
    /// For tests that apply entries without a log.
    #[cfg(test)]
    pub(crate) const UNLIMITED: Self = Self(LogIndex(u64::MAX));

    /// The unused `Wal` argument ensures that only the owner of the log can issue a receipt: first
    /// the startup code, then the `Log` step.
    pub(crate) fn new(_: &Wal, index: LogIndex) -> Self {
        Self(index)
    }

    /// Returns the receipt for the entries up to `index`. Panics unless `self` covers them.
    pub(crate) fn up_to(self, index: LogIndex) -> Self {
        let Self(end) = self;
        assert!(index <= end, "entry {index} is applied, but the durable log ends at {end}");
        Self(index)
    }

    pub(crate) fn index(self) -> LogIndex {
        self.0
    }
}
