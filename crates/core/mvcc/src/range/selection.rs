//! Selects the items that a sorted range with a limit can still return, while the range is read.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

use types::RevKey;

use super::load::{Interrupted, Loader, Room, allocated};
use super::{Item, PairRef, SortTarget};

/// The best candidates for the reply to a sorted range with a limit. The range offers its items one
/// by one, and the selection keeps only those that sort first, instead of the whole range.
#[derive(Clone, Debug)]
pub(super) struct Selection {
    target: SortTarget,
    descending: bool,
    limit: usize,
    offered: usize,
    /// The items that sort first so far, at most `limit + 1`. The extra item shows that the reply
    /// must set `more`. The top of the heap is the item that sorts last, and is replaced first.
    kept: BinaryHeap<Candidate>,
    /// In a sort by value, the items whose values are not in memory: the revision of each row, and
    /// the item's position in key order. [`RangeCursor::step`](super::RangeCursor::step) never
    /// reads the database, so these items are compared only in [`Selection::finish`].
    unread: Vec<(RevKey, usize)>,
}

#[derive(Clone, Debug)]
struct Candidate {
    item: Item,
    /// The position in key order, which breaks ties.
    position: usize,
    target: SortTarget,
    descending: bool,
}

impl Selection {
    pub(super) fn new(target: SortTarget, descending: bool, limit: usize) -> Self {
        Self { target, descending, limit, offered: 0, kept: BinaryHeap::new(), unread: Vec::new() }
    }

    /// Considers the next item in key order.
    pub(super) fn offer(&mut self, item: Item) {
        self.offered += 1;
        match (self.target, &item.pair) {
            (SortTarget::Value, PairRef::OnDisk { revision, .. }) => {
                self.unread.push((*revision, self.offered));
            }
            // The item can be compared at once: its value is in memory, or the sort needs no value.
            _ => self.insert(self.offered, item),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.kept.len() + self.unread.len()
    }

    pub(super) fn needs_history(&self) -> bool {
        !self.unread.is_empty() || self.kept.iter().any(|candidate| candidate.item.is_stored())
    }

    /// Returns the selected items in sort order. In a sort by value, first reads the values that
    /// are not in memory, one at a time, and keeps those that sort among the first.
    pub(super) fn finish(mut self, loader: &Loader<'_>) -> Result<Vec<Item>, Interrupted> {
        // The database stores rows in revision order. Reading them in that order lets rows on the
        // same page share one disk read.
        let mut unread = std::mem::take(&mut self.unread);
        unread.sort_unstable();

        // `kept` holds at most `limit + 1` values at a time, and in the worst case they are the
        // largest values. So memory is reserved for the `limit + 1` largest sizes read so far,
        // which are in `largest`. When a size displaces a smaller one, the difference is reserved.
        let mut largest = BinaryHeap::new();
        let mut room = Room::Now;
        for (revision, position) in unread {
            let pair = loader.read(revision)?;

            let bytes = allocated(pair.len());
            largest.push(Reverse(bytes));
            let is_over = largest.len() > self.limit.saturating_add(1);
            let smallest = if is_over { largest.pop() } else { None };
            let dropped = smallest.map_or(0, |Reverse(bytes)| bytes);

            room = loader.memory.reserve(bytes - dropped);
            match room {
                Room::Now => self.insert(position, Item { pair: PairRef::InMemory(pair), rank: 0 }),
                // The read continues only to tell `memory` how much the reply needs.
                Room::Later => {}
                Room::Never => break,
            }
        }

        if room != Room::Now {
            return Err(Interrupted::NoRoom);
        }
        Ok(self.kept.into_sorted_vec().into_iter().map(|candidate| candidate.item).collect())
    }

    fn insert(&mut self, position: usize, item: Item) {
        let new = Candidate { item, position, target: self.target, descending: self.descending };
        if self.kept.len() <= self.limit {
            self.kept.push(new);
        } else if let Some(mut last) = self.kept.peek_mut()
            && new < *last
        {
            *last = new;
        }
    }
}

impl Ord for Candidate {
    fn cmp(&self, other: &Self) -> Ordering {
        let by_key = self.position.cmp(&other.position);
        let order = match self.target {
            SortTarget::Key => by_key,
            SortTarget::Value => self.item.value().cmp(other.item.value()),
            SortTarget::Version | SortTarget::Create | SortTarget::Mod => {
                self.item.rank.cmp(&other.item.rank)
            }
        };

        // Ties stay in ascending key order even in a descending sort. This matches `range::sort`,
        // which sorts the ranges that do not use a `Selection`.
        if self.descending { order.reverse() } else { order }.then(by_key)
    }
}

impl PartialOrd for Candidate {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Candidate {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Candidate {}
