//! A reference to an encoded `KeyValue` message (a *pair*): either the bytes themselves, or the
//! revision under which they can be read from the database later.
//!
//! Owns:       nothing.
//! Uses:       `History` for the rows.
//! Source:     docs/decisions/0050-values-beyond-the-memory-budget.md.

use std::num::NonZeroU32;

use types::RevKey;

use crate::history::{History, HistoryError};
use crate::kv::Pair;

/// Where a stored `KeyValue` message is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PairRef {
    /// The whole pair.
    InMemory(Pair),
    /// Only the database has the pair, until a compaction deletes its row.
    OnDisk {
        /// The revision of the row.
        revision: RevKey,
        /// The size of the pair. The index knows it only for the latest pair of a key.
        bytes: Option<NonZeroU32>,
    },
}

impl PairRef {
    /// Refers to a row with a pair of `bytes` bytes.
    pub(crate) fn on_disk(revision: RevKey, bytes: usize) -> Self {
        Self::OnDisk { revision, bytes: u32::try_from(bytes).ok().and_then(NonZeroU32::new) }
    }

    /// The pair, if it is in memory.
    #[inline]
    #[must_use]
    pub fn in_memory(&self) -> Option<&Pair> {
        match self {
            Self::InMemory(pair) => Some(pair),
            Self::OnDisk { .. } => None,
        }
    }

    /// The size of the pair in bytes, or 0 if the size is unknown until the pair is read from the
    /// database.
    #[inline]
    #[must_use]
    pub fn size(&self) -> usize {
        match self {
            Self::InMemory(pair) => pair.len(),
            Self::OnDisk { bytes, .. } => bytes.map_or(0, |bytes| bytes.get() as usize),
        }
    }

    /// Returns the pair, or `None` if the database has no row for it. In an intact database, that
    /// means that a compaction has deleted the row.
    ///
    /// # Errors
    ///
    /// If the row cannot be read.
    pub fn load(&self, history: &dyn History) -> Result<Option<Pair>, HistoryError> {
        match self {
            Self::InMemory(pair) => Ok(Some(pair.clone())),
            Self::OnDisk { revision, .. } => {
                Ok(history.value(*revision)?.map(|row| Pair::from(&row[..])))
            }
        }
    }
}
