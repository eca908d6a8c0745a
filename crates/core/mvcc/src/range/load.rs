//! Reads the values that a reply needs from the database, within the memory that the caller grants.
//!
//! Invariants: once memory runs out, no further pair is kept. The read still adds up the sizes of
//!             the remaining pairs, so that the caller learns how much memory a retry needs. It
//!             stops at once only if the reply can never fit.
//! Source:     docs/decisions/0050-values-beyond-the-memory-budget.md.

use types::{EtcdError, RevKey, Revision};

use super::{Item, Shape};
use crate::history::{History, HistoryError, indexed_row};
use crate::kv::Pair;
use crate::pair_ref::PairRef;

/// The size of the two reference counts that an `Arc` stores in front of the bytes of a [`Pair`].
const PAIR_HEAD_BYTES: usize = 16;
/// The allocator rounds each allocation up to a size class. This is the smallest distance between
/// two size classes.
const SIZE_STEP_MIN_BYTES: usize = 16;
/// The size of a memory page. Pages that are never touched take no memory, so rounding up an
/// allocation wastes at most this much.
const PAGE_BYTES: usize = 4096;

/// The memory budget for the key-value pairs that one request reads from the database. The caller
/// implements it to bound the size of replies.
pub trait ReplyMemory {
    /// Adds `bytes` to the running total for this reply, and returns whether the new total fits.
    ///
    /// After it has returned `Later` or `Never`, this method must not return [`Room::Now`] for the
    /// same reply. The read has dropped pairs by then, but would take a final `Now` to mean that
    /// the reply is complete.
    fn reserve(&self, bytes: usize) -> Room;
}

/// The result of [`ReplyMemory::reserve`]. Unless it is `Now`, the read fails with
/// `RequestTooManyRequests`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    /// The reply fits so far, and the read continues.
    Now,
    /// The reply does not fit now, but may fit later. The read keeps no further pairs, and
    /// continues only to add up their sizes, so that the caller knows what a retry needs.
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
    /// A compaction has deleted a row since the step that found it.
    Compacted,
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
            Self::Compacted => Ok(Err(EtcdError::Compacted)),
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
    /// A compaction up to this revision deletes no row that the range needs.
    pub(super) whole_revision: Revision,
}

impl Loader<'_> {
    /// Reads one pair, without counting its memory.
    pub(super) fn read(&self, revision: RevKey) -> Result<Pair, Interrupted> {
        let row = indexed_row(self.history, revision, self.whole_revision)?;
        Ok(self.shape.pair_of(&row.ok_or(Interrupted::Compacted)?)?)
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
            // The index does not know the size of a pair from an older revision, and `size` returns
            // 0. The reservation above does not include that pair, so its size is reserved after
            // its row is read.
            let is_counted = items[position].pair.size() > 0;
            match room {
                Room::Never => break,
                // The reply does not fit, so the loop only adds up sizes for a retry. This pair's
                // size is already in the total, so its row need not be read.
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

    // The allocator has four size classes per doubling, for example 1280, 1536, 1792 and 2048
    // bytes. So the classes are an eighth of the next power of two apart.
    let size_step = bytes.next_power_of_two() / 8;
    bytes.next_multiple_of(size_step.clamp(SIZE_STEP_MIN_BYTES, PAGE_BYTES))
}
