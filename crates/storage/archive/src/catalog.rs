//! What an archive has, as far as the names of its objects tell.

use crate::names::{BaseId, HistoryId, Mark, Seal, SegmentId, counter};
use crate::store::{Store, StoreError};

/// Returns the histories of an archive, oldest first.
///
/// # Errors
/// The store has failed.
pub fn histories(store: &dyn Store) -> Result<Vec<HistoryId>, StoreError> {
    list(store, "", HistoryId::parse)
}

/// Returns the bases of a history, oldest first, also those that are not complete.
///
/// # Errors
/// The store has failed.
pub fn bases(store: &dyn Store, history: &HistoryId) -> Result<Vec<Base>, StoreError> {
    let ids = list(store, &format!("{history}/bases"), BaseId::parse)?;
    ids.into_iter().map(|id| Base::of(store, history, id)).collect()
}

pub(crate) fn groups(store: &dyn Store, history: &HistoryId) -> Result<Vec<u64>, StoreError> {
    list(store, &format!("{history}/entries"), counter)
}

pub(crate) fn segments(
    store: &dyn Store,
    history: &HistoryId,
    group: u64,
) -> Result<Vec<(SegmentId, Seal)>, StoreError> {
    list(store, &history.group_folder(group), |name| {
        let (stem, seal) = Seal::split(name)?;
        Some((SegmentId::parse(stem, group)?, seal))
    })
}

fn marks(store: &dyn Store, history: &HistoryId) -> Result<Vec<Mark>, StoreError> {
    list(store, &format!("{history}/marks"), Mark::parse)
}

fn list<T: Ord>(
    store: &dyn Store,
    folder: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Vec<T>, StoreError> {
    let mut found: Vec<T> = store.list(folder)?.iter().filter_map(|name| parse(name)).collect();
    found.sort_unstable();
    Ok(found)
}

/// The objects of one base.
#[derive(Clone, Debug)]
pub struct Base {
    /// Its name.
    pub id: BaseId,
    /// The number of parts that the head names.
    pub(crate) head: Option<(u64, Seal)>,
    pub(crate) parts: Vec<(u64, Seal)>,
}

impl Base {
    /// Lists the objects of a base.
    ///
    /// # Errors
    /// The store has failed.
    pub fn of(store: &dyn Store, history: &HistoryId, id: BaseId) -> Result<Self, StoreError> {
        let object = |name: &str| {
            let (stem, seal) = Seal::split(name)?;
            let (kind, number) =
                stem.split_once('-').filter(|it| matches!(it.0, "head" | "part"))?;
            Some((kind == "head", counter(number)?, seal))
        };
        let mut base = Self { id, head: None, parts: Vec::new() };
        for (is_head, number, seal) in list(store, &history.base_folder(&id), object)? {
            if is_head { base.head = Some((number, seal)) } else { base.parts.push((number, seal)) }
        }
        Ok(base)
    }

    /// Whether it has its head and all its parts.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.head.is_some() && self.missing_parts().next().is_none()
    }

    pub(crate) fn missing_parts(&self) -> impl Iterator<Item = u64> {
        let is_missing = |number: &u64| self.parts.binary_search_by_key(number, |it| it.0).is_err();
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

/// The end of a history, which takes few listings to find.
#[derive(Clone, Debug)]
pub struct Tail {
    /// The segment of the last group that reaches furthest.
    pub last: Option<SegmentId>,
    /// The number of segments in that group.
    pub group_len: usize,
    /// All marks, ascending.
    pub marks: Vec<Mark>,
}

impl Tail {
    /// Finds the end of a history.
    ///
    /// # Errors
    /// The store has failed.
    pub fn of(store: &dyn Store, history: &HistoryId) -> Result<Self, StoreError> {
        let mut tail = Self { last: None, group_len: 0, marks: marks(store, history)? };
        for group in groups(store, history)?.into_iter().rev() {
            let segments = segments(store, history, group)?;
            tail.group_len = segments.len();
            tail.last = segments.into_iter().map(|(id, _)| id).max_by_key(|id| id.end);
            if tail.last.is_some() {
                break;
            }
        }
        Ok(tail)
    }

    /// Returns the latest time that the history names.
    pub(crate) fn until_ms(&self) -> u64 {
        let ends = self.last.iter().map(|last| &last.end).chain(&self.marks);
        ends.map(|mark| mark.until_ms).max().unwrap_or(0)
    }
}

/// All objects of a history.
#[derive(Clone, Debug)]
pub struct History {
    /// Its name.
    pub id: HistoryId,
    pub(crate) bases: Vec<Base>,
    /// By their first index.
    pub(crate) segments: Vec<(SegmentId, Seal)>,
    pub(crate) marks: Vec<Mark>,
}

/// States that can all be restored: those of a base, and of the entries that follow without a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The history that they belong to.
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
    /// The store has failed.
    pub fn all(store: &dyn Store) -> Result<Vec<Self>, StoreError> {
        histories(store)?.into_iter().map(|id| Self::of(store, id)).collect()
    }

    /// A mark is listed before the segments, so that it never lies beyond them.
    fn of(store: &dyn Store, id: HistoryId) -> Result<Self, StoreError> {
        let (marks, bases, mut all) = (marks(store, &id)?, bases(store, &id)?, Vec::new());
        for group in groups(store, &id)? {
            all.extend(segments(store, &id, group)?);
        }
        all.sort_unstable();
        Ok(Self { id, bases, segments: all, marks })
    }

    /// Returns what can be restored, oldest first. There are several spans if objects are missing.
    #[must_use]
    pub fn spans(&self) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        for base in self.bases.iter().filter(|base| base.is_complete()).map(|base| base.id) {
            if spans.last().is_some_and(|span| base.index <= span.end.index) {
                continue;
            }
            let mut end = Mark { index: base.index, until_ms: 0, revision: base.revision };
            let reached = self.after(base.index).map(|(segment, _)| segment.end).last();
            end.index = reached.map_or(end.index, |reached| reached.index);
            let ends = self.segments.iter().map(|(segment, _)| &segment.end).chain(&self.marks);
            for mark in ends.filter(|mark| mark.index <= end.index) {
                end.until_ms = end.until_ms.max(mark.until_ms);
                end.revision = end.revision.max(mark.revision);
            }
            spans.push(Span { history: self.id, base, end });
        }
        spans
    }

    /// Returns the newest state that its segments name, if that cannot be restored.
    #[must_use]
    pub fn out_of_reach(&self) -> Option<Mark> {
        let reached = self.spans().last().map_or(0, |span| span.end.index);
        self.segments.iter().map(|(segment, _)| segment.end).max().filter(|end| end.index > reached)
    }

    /// Returns the segments with the entries after an index, up to the first gap. Each has some that
    /// those before it lack.
    pub(crate) fn after(&self, mut index: u64) -> impl Iterator<Item = &(SegmentId, Seal)> {
        self.segments.iter().filter(move |(segment, _)| {
            let continues = segment.first <= index + 1 && index < segment.end.index;
            index = if continues { segment.end.index } else { index };
            continues
        })
    }

    pub(crate) fn name_of(&self, (segment, seal): &(SegmentId, Seal)) -> String {
        format!("{}{seal}", self.id.segment(segment))
    }
}
