//! Object names. They carry everything needed to select objects, so a listing is enough.
//!
//! ```text
//! <history>/bases/<base>/part-<number>-<checksum>.zst
//! <history>/bases/<base>/head-<parts>-<checksum>.zst
//! <history>/entries/<group>/<segment>-<checksum>.zst
//! <history>/marks/<mark>
//! <history>/labels/<label>
//! <history>/ticks/<tick>
//! <history>/digests/<index>-<checksum>.zst
//! ```
//!
//! Invariants: a name is accepted only if it is spelled exactly as it would be written.

use std::fmt;

use types::{ClusterId, LogIndex};

use crate::label::Label;

/// The largest decimal number in a name. The limit keeps the sum of two numbers from overflowing.
const NUMBER_MAX: u64 = u64::MAX >> 2;

/// The name of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HistoryId {
    /// When it began.
    pub unix_ms: u64,
    /// The cluster that started it. A restored cluster can have the ID of the lost one.
    pub cluster: ClusterId,
    /// Distinguishes histories that began at the same time.
    pub random: u32,
}

/// The name of a base within its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BaseId {
    /// The index of the last entry in it.
    pub index: LogIndex,
    /// Its revision.
    pub revision: u64,
    /// A time by which that entry was applied.
    pub unix_ms: u64,
    /// The member that wrote it.
    pub writer: u64,
}

/// The name of a segment within its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentId {
    /// The index of its first entry.
    pub first: LogIndex,
    /// The index, time and revision at the segment's last entry.
    pub end: Mark,
    /// [`crate::ArchivedEntry::link`] of its last entry.
    pub link: u64,
    /// The group that contains it. Groups keep listings short.
    pub group: u64,
}

/// Records that all writes acknowledged before a given time are among the entries up to an index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark {
    /// The index.
    pub index: LogIndex,
    /// The time, by the clock of the writer.
    pub until_ms: u64,
    /// The revision at that index, or an earlier one.
    pub revision: u64,
}

/// The suffix of a non-empty object's name: its checksum, and whether it is encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Seal {
    /// CRC-32C of the object as it is stored.
    pub(crate) checksum: u32,
    pub(crate) is_encrypted: bool,
}

impl HistoryId {
    /// Parses the name of a history.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let [unix_ms, cluster, random] = numbers(name, [10, 16, 16])?;
        exact(name, Self { unix_ms, cluster: ClusterId(cluster), random: random.try_into().ok()? })
    }

    pub(crate) fn base_prefix(&self, base: &BaseId) -> String {
        format!("{self}/bases/{base}")
    }

    pub(crate) fn group_prefix(&self, group: u64) -> String {
        format!("{self}/entries/{group:06}")
    }

    /// Returns the name of a part of a base, without its seal.
    pub(crate) fn part(&self, base: &BaseId, number: u64) -> String {
        format!("{}/part-{number:06}", self.base_prefix(base))
    }

    /// Returns the name of the head of a base, without its seal.
    pub(crate) fn head(&self, base: &BaseId, parts: u64) -> String {
        format!("{}/head-{parts:06}", self.base_prefix(base))
    }

    /// Returns the name of a segment, without its seal.
    pub(crate) fn segment(&self, segment: &SegmentId) -> String {
        format!("{}/{segment}", self.group_prefix(segment.group))
    }

    /// Returns the name of the digest of the state at an index, without its seal.
    pub(crate) fn digest(&self, index: LogIndex) -> String {
        format!("{self}/digests/{:06}", index.0)
    }

    /// Returns the name of a label. That object is empty.
    #[must_use]
    pub fn label(&self, label: &Label) -> String {
        format!("{self}/labels/{label}")
    }

    /// Returns the name of a mark. That object is empty.
    #[must_use]
    pub fn mark(&self, mark: &Mark) -> String {
        format!("{self}/marks/{mark}")
    }
}

impl BaseId {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let [index, revision, unix_ms, writer] = numbers(name, [10, 10, 10, 16])?;
        exact(name, Self { index: LogIndex(index), revision, unix_ms, writer })
    }
}

impl SegmentId {
    pub(crate) fn parse(name: &str, group: u64) -> Option<Self> {
        let [first, index, revision, until_ms, link] = numbers(name, [10, 10, 10, 10, 16])?;
        let end = Mark { index: LogIndex(index), until_ms, revision };
        let id = Self { first: LogIndex(first), end, link, group };

        // A segment has at least one entry, and log indexes begin at 1.
        if !(1..=index).contains(&first) {
            return None;
        }
        exact(name, id)
    }
}

impl Mark {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let [index, revision, until_ms] = numbers(name, [10; 3])?;
        exact(name, Self { index: LogIndex(index), until_ms, revision })
    }
}

impl Seal {
    /// Splits an object name into its stem and its seal.
    pub(crate) fn split(name: &str) -> Option<(&str, Self)> {
        let (stem, end) = name.rsplit_once('-')?;
        let checksum = u32::from_str_radix(end.get(..8)?, 16).ok()?;
        let seal = Self { checksum, is_encrypted: end.len() > "00000000.zst".len() };
        Some((stem, exact(&name[stem.len()..], seal)?))
    }
}

/// Parses the number in the name of a group, a part, a head or a digest.
pub(crate) fn counter(text: &str) -> Option<u64> {
    let [number] = numbers(text, [10])?;
    (format!("{number:06}") == text).then_some(number)
}

/// Parses the first `N` fields of a name, each in its radix. Hexadecimal fields are IDs and hashes,
/// which are never added, so [`NUMBER_MAX`] does not apply to them.
pub(crate) fn numbers<const N: usize>(name: &str, radixes: [u32; N]) -> Option<[u64; N]> {
    let number = |(field, radix)| {
        u64::from_str_radix(field, radix).ok().filter(|number| radix == 16 || *number <= NUMBER_MAX)
    };
    name.split('-').zip(radixes).map(number).collect::<Option<Vec<_>>>()?.try_into().ok()
}

/// Returns `parsed` only if it is spelled as `name`. Objects are fetched and deleted by names that
/// are formatted again, so any other spelling would refer to a different object.
pub(crate) fn exact<T: fmt::Display>(name: &str, parsed: T) -> Option<T> {
    (parsed.to_string() == name).then_some(parsed)
}

impl fmt::Display for HistoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:013}-{:016x}-{:08x}", self.unix_ms, self.cluster.0, self.random)
    }
}

impl fmt::Display for BaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012}-{}-{}-{:x}", self.index.0, self.revision, self.unix_ms, self.writer)
    }
}

impl fmt::Display for SegmentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012}-{}-{:016x}", self.first.0, self.end, self.link)
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012}-{}-{}", self.index.0, self.revision, self.until_ms)
    }
}

impl fmt::Display for Seal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "-{:08x}.zst{}", self.checksum, if self.is_encrypted { ".age" } else { "" })
    }
}
