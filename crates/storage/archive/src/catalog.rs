//! The contents of an archive, as derived from its object names.
//!
//! A base is stored as numbered *parts* and a *head*, which is written last. Segments are stored in
//! directories called *groups*. A *span* is a [`RestorableRange`]. The crate's header defines
//! *history*, *base*, *segment* and *mark*.

use types::LogIndex;

use crate::digest::digests;
use crate::label::Labels;
use crate::names::{BaseId, HistoryId, Mark, Seal, SegmentId, counter};
use crate::store::{Store, StoreError};

/// Returns the histories of an archive, oldest first.
///
/// # Errors
/// The store failed.
pub fn histories(store: &dyn Store) -> Result<Vec<HistoryId>, StoreError> {
    list(store, "", HistoryId::parse)
}

/// Returns the bases of a history, oldest first, including incomplete ones.
///
/// # Errors
/// The store failed.
pub fn bases(store: &dyn Store, history: &HistoryId) -> Result<Vec<Base>, StoreError> {
    base_ids(store, history)?.into_iter().map(|id| Base::of(store, history, id)).collect()
}

pub(crate) fn base_ids(store: &dyn Store, history: &HistoryId) -> Result<Vec<BaseId>, StoreError> {
    list(store, &format!("{history}/bases"), BaseId::parse)
}

pub(crate) fn groups(store: &dyn Store, history: &HistoryId) -> Result<Vec<u64>, StoreError> {
    list(store, &format!("{history}/entries"), counter)
}

pub(crate) fn segments(
    store: &dyn Store,
    history: &HistoryId,
    group: u64,
) -> Result<Vec<(SegmentId, Seal)>, StoreError> {
    list(store, &history.group_prefix(group), |name| {
        let (stem, seal) = Seal::split(name)?;
        Some((SegmentId::parse(stem, group)?, seal))
    })
}

fn marks(store: &dyn Store, history: &HistoryId) -> Result<Vec<Mark>, StoreError> {
    list(store, &format!("{history}/marks"), Mark::parse)
}

/// Lists a directory, and returns the parsed names in ascending order. Names that do not parse,
/// such as those of unfinished files, are skipped without an error.
pub(crate) fn list<T: Ord>(
    store: &dyn Store,
    dir: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Vec<T>, StoreError> {
    let mut found: Vec<T> = store.list(dir)?.iter().filter_map(|name| parse(name)).collect();
    found.sort_unstable();
    Ok(found)
}

/// The stored objects of one *base*, which is a copy of the database. The rows are in numbered
/// *parts*. The *head* is written last, and its name says how many parts there are.
#[derive(Clone, Debug)]
pub struct Base {
    /// Its name.
    pub id: BaseId,
    /// The total number of parts, from the name of the head object, and that name's checksum
    /// suffix. `None` if the head, which is written last, is not in the store.
    pub(crate) head: Option<(u64, Seal)>,
    pub(crate) parts: Vec<(u64, Seal)>,
}

impl Base {
    /// Lists the objects of a base.
    ///
    /// # Errors
    /// The store failed.
    pub fn of(store: &dyn Store, history: &HistoryId, id: BaseId) -> Result<Self, StoreError> {
        let object = |name: &str| {
            let (stem, seal) = Seal::split(name)?;
            let (kind, number) =
                stem.split_once('-').filter(|(kind, _)| matches!(*kind, "head" | "part"))?;
            Some((kind == "head", counter(number)?, seal))
        };

        let mut base = Self { id, head: None, parts: Vec::new() };
        for (is_head, number, seal) in list(store, &history.base_prefix(&id), object)? {
            if is_head { base.head = Some((number, seal)) } else { base.parts.push((number, seal)) }
        }
        Ok(base)
    }

    /// Whether the base can be restored: the store has its head object, and all the parts that the
    /// head's name counts.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.head.is_some() && self.missing_parts().next().is_none()
    }

    pub(crate) fn missing_parts(&self) -> impl Iterator<Item = u64> {
        let is_missing =
            |number: &u64| self.parts.binary_search_by_key(number, |(part, _)| *part).is_err();
        (0..self.head.map_or(0, |(parts, _)| parts)).filter(is_missing)
    }

    pub(crate) fn head_name(&self, history: &HistoryId) -> Option<String> {
        self.head.map(|(parts, seal)| format!("{}{seal}", history.head(&self.id, parts)))
    }

    pub(crate) fn part_names(&self, history: &HistoryId) -> Vec<String> {
        let name =
            |(number, seal): &(u64, Seal)| format!("{}{seal}", history.part(&self.id, *number));
        self.parts.iter().map(name).collect()
    }
}

/// Describes the newest objects of a history. Finding them takes only a few listings, because the
/// segments (objects with log entries) are stored in numbered directories, called *groups*, and
/// usually only the last group is listed.
#[derive(Clone, Debug, Default)]
pub struct Tail {
    /// The segment with the highest end index in the last directory that has segments.
    pub last: Option<SegmentId>,
    /// The number of segments in the directory of `last`.
    pub group_len: usize,
    /// The segments in the directory of `last` whose entries overlap those of an adjacent segment.
    /// Segments overlap when two writers have archived the same indexes.
    pub overlapping: Vec<SegmentId>,
    /// Whether any segment in the directory of `last` is encrypted.
    pub is_encrypted: bool,
    /// All [`Mark`]s of the history, in ascending order.
    pub marks: Vec<Mark>,
}

impl Tail {
    /// Finds the end of a history.
    ///
    /// # Errors
    /// The store failed.
    pub fn of(store: &dyn Store, history: &HistoryId) -> Result<Self, StoreError> {
        let mut tail = Self { marks: marks(store, history)?, ..Self::default() };

        // The last directory may have no complete segment, for example after an interrupted write.
        // So go back through the directories until one has a segment.
        for group in groups(store, history)?.into_iter().rev() {
            let segments = segments(store, history, group)?;
            tail.group_len = segments.len();
            tail.is_encrypted = segments.iter().any(|(_, seal)| seal.is_encrypted);

            let pairs = segments.windows(2).filter(|pair| {
                let (earlier, _) = &pair[0];
                let (later, _) = &pair[1];
                later.first <= earlier.end.index
            });
            tail.overlapping = pairs.flatten().map(|(id, _)| *id).collect();

            tail.last = segments.into_iter().map(|(id, _)| id).max_by_key(|id| id.end);
            if tail.last.is_some() {
                break;
            }
        }
        Ok(tail)
    }

    /// Returns the highest log index in the name of the last segment or of any [`Mark`].
    #[must_use]
    pub fn index(&self) -> LogIndex {
        let ends = self.last.iter().map(|last| &last.end).chain(&self.marks);
        ends.map(|mark| mark.index).max().unwrap_or_default()
    }
}

/// The listed objects of a *history*: an unbroken stretch of one cluster's log, with the copies of
/// the database (*bases*) from which that log can be replayed.
#[derive(Clone, Debug)]
pub struct History {
    /// Its name.
    pub id: HistoryId,
    /// Where it came from.
    pub labels: Labels,
    /// The newest state that appears in the name of a segment or of a [`Mark`]. If objects are
    /// missing, this state might not be restorable.
    pub end: Mark,
    pub(crate) digests: Vec<(LogIndex, String)>,
    pub(crate) bases: Vec<Base>,
    /// The segments, sorted by their first index.
    pub(crate) segments: Vec<(SegmentId, Seal)>,
    pub(crate) marks: Vec<Mark>,
}

/// A range of states that can all be restored. It begins with a copy of the database (a *base*),
/// and continues as far as the archived log entries follow that copy without a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestorableRange {
    /// The history that the states belong to.
    pub history: HistoryId,
    /// The oldest state.
    pub base: BaseId,
    /// The newest state.
    pub end: Mark,
}

impl History {
    /// Lists all histories of an archive, oldest first.
    ///
    /// # Errors
    /// The store failed.
    pub fn all(store: &dyn Store) -> Result<Vec<Self>, StoreError> {
        histories(store)?.into_iter().map(|id| Self::of(store, id)).collect()
    }

    /// Like [`Self::all`], but lists only the newest complete base and the newest segments of each
    /// history, which usually takes six listings. That is enough to compare histories, not to
    /// restore them.
    pub(crate) fn outlines(store: &dyn Store) -> Result<Vec<Self>, StoreError> {
        let outline = |id| {
            let tail = Tail::of(store, &id)?;

            // To save requests, the objects of a base are listed only until the newest complete
            // base is found. Older bases are included without their objects, and so look
            // incomplete.
            let unlisted = |id| Base { id, head: None, parts: Vec::new() };
            let mut bases = Vec::from_iter(base_ids(store, &id)?.into_iter().map(unlisted));
            for base in bases.iter_mut().rev() {
                *base = Base::of(store, &id, base.id)?;
                if base.is_complete() {
                    break;
                }
            }

            let end = last_mark(tail.last.iter(), &tail.marks, LogIndex(u64::MAX));
            let labels = Labels::of(store, &id)?;
            Ok(Self {
                id,
                labels,
                end,
                digests: Vec::new(),
                bases,
                segments: Vec::new(),
                marks: tail.marks,
            })
        };
        histories(store)?.into_iter().map(outline).collect()
    }

    /// Lists a history's objects.
    ///
    /// A writer may add objects meanwhile. It first stores segments of entries, and then a
    /// [`Mark`], which says up to which index the history is complete. If the marks were listed
    /// last, a new mark could cover segments that the listing has missed, and their entries would
    /// look lost. So the marks are listed first.
    fn of(store: &dyn Store, id: HistoryId) -> Result<Self, StoreError> {
        let marks = marks(store, &id)?;
        let bases = bases(store, &id)?;

        let mut all = Vec::new();
        for group in groups(store, &id)? {
            all.extend(segments(store, &id, group)?);
        }
        all.sort_unstable();

        let mut history = Self {
            id,
            labels: Labels::of(store, &id)?,
            end: Mark::default(),
            digests: digests(store, &id)?,
            bases,
            segments: all,
            marks,
        };
        history.end = history.mark_at(LogIndex(u64::MAX));
        Ok(history)
    }

    fn mark_at(&self, index: LogIndex) -> Mark {
        last_mark(self.segments.iter().map(|(segment, _)| segment), &self.marks, index)
    }

    /// Whether the history has a complete copy of the database (a *base*), without which nothing
    /// can be restored.
    #[must_use]
    pub fn has_base(&self) -> bool {
        self.bases.iter().any(Base::is_complete)
    }

    /// Whether one of its bases is encrypted.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.bases.iter().filter_map(|base| base.head).any(|(_, seal)| seal.is_encrypted)
    }

    /// Removes an unreadable object from this listing, so that a restore can be planned without it.
    /// If the object belongs to a base, the whole base is removed. The store is not changed.
    pub(crate) fn forget(&mut self, object: &str) {
        let id = self.id;
        self.bases.retain(|base| !object.starts_with(&format!("{}/", id.base_prefix(&base.id))));
        self.segments.retain(|(segment, seal)| object != format!("{}{seal}", id.segment(segment)));
    }

    /// Returns the ranges of states that can be restored, oldest first. There are several ranges if
    /// entries are missing between two bases.
    #[must_use]
    pub fn spans(&self) -> Vec<RestorableRange> {
        let mut spans: Vec<RestorableRange> = Vec::new();
        for base in self.bases.iter().filter(|base| base.is_complete()).map(|base| base.id) {
            // The previous range already reaches this base's index. The base makes restores faster,
            // because fewer entries are replayed, but it adds no restorable state.
            if spans.last().is_some_and(|span| base.index <= span.end.index) {
                continue;
            }

            // If no segment continues the base, the range has only the base's own state.
            let index =
                self.after(base.index).last().map_or(base.index, |(segment, _)| segment.end.index);
            let last = self.mark_at(index);
            let end = Mark { index, revision: last.revision.max(base.revision), ..last };
            spans.push(RestorableRange { history: self.id, base, end });
        }
        spans
    }

    /// Returns the history's newest known state, if that state cannot be restored.
    #[must_use]
    pub fn out_of_reach(&self) -> Option<Mark> {
        let reached = self.spans().last().map_or(LogIndex(0), |span| span.end.index);

        // A base can be newer than all segments. Its head is written last, so a base with a head
        // was once restorable. One without a head may only have been interrupted.
        let finished = self.bases.iter().filter(|base| base.head.is_some());
        let states = finished.map(|Base { id, .. }| Mark {
            index: id.index,
            revision: id.revision,
            until_ms: id.unix_ms,
        });
        states.chain([self.end]).max_by_key(|state| state.index).filter(|it| it.index > reached)
    }

    /// Returns the segments with the entries after an index, up to the first gap. Each segment adds
    /// at least one new entry.
    pub(crate) fn after(&self, mut index: LogIndex) -> impl Iterator<Item = &(SegmentId, Seal)> {
        self.segments.iter().filter(move |(segment, _)| {
            let continues = segment.first <= index.next() && index < segment.end.index;
            if continues {
                index = segment.end.index;
            }
            continues
        })
    }

    pub(crate) fn name_of(&self, (segment, seal): &(SegmentId, Seal)) -> String {
        format!("{}{seal}", self.id.segment(segment))
    }
}

/// Returns the newest known position of a history at or before `index`, taken from the marks and
/// from the ends of the segments. "Newest" is decided by index, not by time, because a clock may
/// have been wrong.
fn last_mark<'a>(
    segments: impl Iterator<Item = &'a SegmentId> + Clone,
    marks: &[Mark],
    index: LogIndex,
) -> Mark {
    let ends = segments.map(|segment| (segment.end, false));
    let all =
        ends.chain(marks.iter().map(|mark| (*mark, true))).filter(|(mark, _)| mark.index <= index);

    // The revision in a name may be older than the true revision at that index. So the highest
    // revision of all names up to `index` is the best estimate.
    let revision = all.clone().map(|(mark, _)| mark.revision).max().unwrap_or(0);

    // A mark and a segment may end at the same index. The mark was written after the segment, so
    // the mark is preferred.
    let last = all.max_by_key(|(mark, is_mark)| (mark.index, *is_mark, mark.until_ms));
    // If the history has no segment or mark up to `index`, the position is all zeros.
    let (last, _) = last.unwrap_or_default();
    Mark { revision, ..last }
}
