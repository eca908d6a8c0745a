//! The names of the objects in an archive. A name carries everything that is needed to decide
//! whether to read the object, so objects can be selected from a listing alone.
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
//! Invariants: a name is parsed only if formatting the parsed value yields exactly the same name.

use std::fmt;

use types::{ClusterId, LogIndex};

use crate::label::Label;

/// The largest decimal number in a name. The limit keeps the sum of two numbers from overflowing.
const NUMBER_MAX: u64 = u64::MAX >> 2;

/// The name of a *history*: an unbroken stretch of one cluster's log, which has its own directory
/// in the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HistoryId {
    /// When the history began, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
    /// The cluster that started the history. A restored cluster can have the same ID as the cluster
    /// that it was restored from.
    pub cluster: ClusterId,
    /// Distinguishes histories that began at the same time.
    pub random: u32,
}

/// The name of a *base* (a copy of the database) within its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BaseId {
    /// The index of the last log entry that was applied to the copied database.
    pub index: LogIndex,
    /// The revision of the copied database.
    pub revision: u64,
    /// A time by which the entry at `index` was applied.
    pub unix_ms: u64,
    /// The ID of the member that uploaded the base.
    pub writer: u64,
}

/// The name of a *segment* (an object with consecutive log entries) within its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentId {
    /// The index of its first entry.
    pub first: LogIndex,
    /// The index, time and revision at the segment's last entry.
    pub end: Mark,
    /// The [hash](crate::ArchivedEntry::link) of the segment's last entry. It lets a reader check
    /// that the next segment continues the same log.
    pub link: u64,
    /// The number of the directory that contains the segment. Segments are spread over numbered
    /// directories to keep listings short.
    pub group: u64,
}

/// Records that all writes acknowledged before a given time are among the entries up to an index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark {
    /// The log index up to which the entries contain all writes acknowledged before `until_ms`.
    pub index: LogIndex,
    /// The time in milliseconds since the Unix epoch, by the clock of the archiving member.
    pub until_ms: u64,
    /// The revision at `index`, or an earlier revision.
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

    /// Returns the name of one of the numbered objects (*parts*) that hold the rows of a base,
    /// without the checksum suffix ([`Seal`]).
    pub(crate) fn part(&self, base: &BaseId, number: u64) -> String {
        format!("{}/part-{number:06}", self.base_prefix(base))
    }

    /// Returns the name of the object that completes a base (its *head*), without the checksum
    /// suffix ([`Seal`]). `parts` is the number of objects that hold the rows of the base.
    pub(crate) fn head(&self, base: &BaseId, parts: u64) -> String {
        format!("{}/head-{parts:06}", self.base_prefix(base))
    }

    /// Returns the name of a segment, without the checksum suffix ([`Seal`]).
    pub(crate) fn segment(&self, segment: &SegmentId) -> String {
        format!("{}/{segment}", self.group_prefix(segment.group))
    }

    /// Returns the name of the object with the hash of the database at `index`, without the
    /// checksum suffix ([`Seal`]).
    pub(crate) fn digest(&self, index: LogIndex) -> String {
        format!("{self}/digests/{:06}", index.0)
    }

    /// Returns the name of the object that stores `label` for this history. The object is empty,
    /// because its name has all the information.
    #[must_use]
    pub fn label(&self, label: &Label) -> String {
        format!("{self}/labels/{label}")
    }

    /// Returns the name of the object that stores `mark` for this history. The object is empty,
    /// because its name has all the information.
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
    /// Splits an object name such as `NAME-1a2b3c4d.zst` into `NAME` and the parsed suffix.
    pub(crate) fn split(name: &str) -> Option<(&str, Self)> {
        let (stem, end) = name.rsplit_once('-')?;
        let checksum = u32::from_str_radix(end.get(..8)?, 16).ok()?;
        // Any longer suffix is taken for `.zst.age`. `exact` then rejects all other spellings.
        let seal = Self { checksum, is_encrypted: end.len() > "00000000.zst".len() };
        Some((stem, exact(&name[stem.len()..], seal)?))
    }
}

/// Parses a decimal number that is padded with zeros to six digits, as in `part-000012`. The
/// directories of segments, and the parts, heads and digests of bases are numbered in this way.
pub(crate) fn counter(text: &str) -> Option<u64> {
    let [number] = numbers(text, [10])?;
    (format!("{number:06}") == text).then_some(number)
}

/// Parses the first `N` dash-separated fields of a name, each in its radix. Hexadecimal fields are
/// IDs and hashes, which are never summed, so [`NUMBER_MAX`] does not apply to them.
pub(crate) fn numbers<const N: usize>(name: &str, radixes: [u32; N]) -> Option<[u64; N]> {
    let number = |(field, radix)| {
        u64::from_str_radix(field, radix).ok().filter(|number| radix == 16 || *number <= NUMBER_MAX)
    };
    name.split('-').zip(radixes).map(number).collect::<Option<Vec<_>>>()?.try_into().ok()
}

/// Returns `parsed` only if formatting it yields `name` again. To fetch or delete an object, its
/// name is rebuilt from the parsed value. If `name` were spelled differently, say with an extra
/// leading zero, the rebuilt name would refer to a different object.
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
