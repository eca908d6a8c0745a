//! Reads the values that a reply needs from the database, within the memory that the caller grants.
//!
//! Invariants: once memory runs out, no further pair is kept. Unless the reply can never fit, the
//!             read goes on to measure it, so that the caller learns how much memory a retry needs.
//! Source:     docs/decisions/0050-values-beyond-the-memory-budget.md.

use types::{EtcdError, RevKey};

use super::{Item, Shape};
use crate::history::{History, HistoryError};
use crate::kv::Pair;
use crate::pair_ref::PairRef;

/// The size of the reference counts in front of a pair.
const PAIR_HEAD_BYTES: usize = 16;
/// The smallest distance between two block sizes of the allocator.
const SIZE_STEP_MIN_BYTES: usize = 16;
/// The size of a memory page. Pages that are never touched take no memory, so rounding up an
/// allocation wastes at most this much.
const PAGE_BYTES: usize = 4096;

/// The memory for the pairs that one request reads from the database.
pub trait ReplyMemory {
    /// Adds `bytes` to the size of the reply, and tells whether there is room for the sum.
    fn reserve(&self, bytes: usize) -> Room;
}

/// The result of [`ReplyMemory::reserve`]. Without room, the read ends with `RequestTooManyRequests`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    /// The reply may grow.
    Now,
    /// The reply does not fit now, but may fit later. The read continues only to measure the rest.
    Later,
    /// The reply needs more than this [`ReplyMemory`] will ever grant, so the read stops.
    Never,
}

/// Memory without a limit.
pub struct Unlimited;

impl ReplyMemory for Unlimited {
    fn reserve(&self, _: usize) -> Room {
        Room::Now
    }
}

/// Why a reply is incomplete.
pub(super) enum Interrupted {
    /// A compaction has deleted this row.
    Missing(RevKey),
    NoRoom,
    History(HistoryError),
}

impl From<HistoryError> for Interrupted {
    fn from(fault: HistoryError) -> Self {
        Self::History(fault)
    }
}

impl Interrupted {
    /// Separates the errors for the client from the faults of this member.
    pub(super) fn into_result<T>(self) -> Result<Result<T, EtcdError>, HistoryError> {
        match self {
            Self::Missing(_) => Ok(Err(EtcdError::Compacted)),
            Self::NoRoom => Ok(Err(EtcdError::RequestTooManyRequests)),
            Self::History(fault) => Err(fault),
        }
    }
}

/// Reads pairs for one range.
pub(super) struct Loader<'a> {
    pub(super) history: &'a dyn History,
    pub(super) memory: &'a dyn ReplyMemory,
    pub(super) shape: Shape,
}

impl Loader<'_> {
    /// Reads one pair, without counting its memory.
    pub(super) fn read(&self, revision: RevKey) -> Result<Pair, Interrupted> {
        let row = self.history.value(revision)?.ok_or(Interrupted::Missing(revision))?;
        Ok(self.shape.pair_of(&row)?)
    }

    /// Brings the pairs of all items into memory.
    pub(super) fn load(&self, items: &mut [Item]) -> Result<(), Interrupted> {
        let row_of = |(position, item): (usize, &Item)| match item.pair {
            PairRef::InMemory(_) => None,
            PairRef::OnDisk { revision, .. } => Some((revision, position)),
        };
        let mut rows: Vec<(RevKey, usize)> = items.iter().enumerate().filter_map(row_of).collect();
        if rows.is_empty() {
            return Ok(());
        }

        // The database stores rows in revision order. Reading them in that order lets rows on the
        // same page share one disk read.
        rows.sort_unstable();

        // The index knows the size of each key's latest pair, so the memory for those pairs is
        // reserved up front. If there is no room, the read usually fails without touching the
        // database.
        let sizes = rows.iter().map(|(_, position)| items[*position].pair.size());
        let mut room = self.memory.reserve(sizes.filter(|size| *size > 0).map(allocated).sum());

        for (revision, position) in rows {
            // A size of 0 means unknown. Such a pair is missing from the reservation above.
            let is_counted = items[position].pair.size() > 0;
            match room {
                Room::Never => break,
                // The read only measures the reply, and this pair's size is already included.
                Room::Later if is_counted => continue,
                Room::Now | Room::Later => {}
            }

            let pair = self.read(revision)?;
            if !is_counted {
                room = self.memory.reserve(allocated(pair.len()));
            }
            if room == Room::Now {
                items[position].pair = PairRef::InMemory(pair);
            }
        }

        if room == Room::Now { Ok(()) } else { Err(Interrupted::NoRoom) }
    }
}

/// The memory that a pair of `len` bytes takes, after the allocator has rounded it up.
pub(super) fn allocated(len: usize) -> usize {
    let bytes = PAIR_HEAD_BYTES + len;

    // The allocator has four sizes between two powers of two, so these sizes are an eighth of the
    // upper power apart.
    let size_step = bytes.next_power_of_two() / 8;
    bytes.next_multiple_of(size_step.clamp(SIZE_STEP_MIN_BYTES, PAGE_BYTES))
}
