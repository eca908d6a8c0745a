//! The parsed records by path, within a limit for their memory.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::parsed::{Flaw, Parsed};

/// What a record takes beside its key, name, text and group: its place in a node that is half full,
/// and the headers of its allocations.
const RECORD_BYTES: usize = 2 * size_of::<(Box<[u8]>, Parsed)>() + 48;

/// Numbers about the records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The keys in the zones.
    pub records: usize,
    /// Those among them that have a [`Flaw`].
    pub broken: usize,
    /// The memory that they take.
    pub bytes: usize,
    /// Whether further keys were left out for lack of memory.
    pub is_incomplete: bool,
}

/// A path is a key without the prefix. It is empty, or begins with a slash.
pub(crate) struct Index {
    records: BTreeMap<Box<[u8]>, Parsed>,
    counts: Counts,
    bytes_max: usize,
}

impl Index {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { records: BTreeMap::new(), counts: Counts::default(), bytes_max }
    }

    pub(crate) fn counts(&self) -> Counts {
        self.counts
    }

    /// Whether records were left out, and a good part of the memory has become free since.
    pub(crate) fn has_room_again(&self) -> bool {
        self.counts.is_incomplete && self.counts.bytes < self.bytes_max / 4 * 3
    }

    pub(crate) fn put(&mut self, path: &[u8], value: &[u8], lease: i64) -> Result<(), Flaw> {
        self.delete(path);
        let (parsed, outcome) = Parsed::read(path, value, lease);
        let bytes = self.counts.bytes + bytes_of(path, &parsed);
        if bytes > self.bytes_max {
            self.counts.is_incomplete = true;
            return Err(Flaw::Memory);
        }
        self.counts.bytes = bytes;
        self.counts.records += 1;
        self.counts.broken += usize::from(parsed.is_flawed);
        self.records.insert(path.into(), parsed);
        outcome
    }

    pub(crate) fn delete(&mut self, path: &[u8]) {
        let Some(parsed) = self.records.remove(path) else { return };
        self.counts.bytes -= bytes_of(path, &parsed);
        self.counts.records -= 1;
        self.counts.broken -= usize::from(parsed.is_flawed);
    }

    pub(crate) fn at(&self, path: &[u8]) -> Option<&Parsed> {
        self.records.get(path)
    }

    /// Returns the record at a path and those below it, in the order of their keys.
    pub(crate) fn within(&self, path: &[u8]) -> impl Iterator<Item = (&[u8], &Parsed)> + use<'_> {
        let start = [path, b"/"].concat();
        let below = self.records.range::<[u8], _>((Bound::Included(&*start), Bound::Unbounded));
        let below = below.take_while(move |(key, _)| key.starts_with(&start));
        let all = self.records.get_key_value(path).into_iter().chain(below);
        all.map(|(key, parsed)| (&**key, parsed))
    }
}

fn bytes_of(path: &[u8], parsed: &Parsed) -> usize {
    RECORD_BYTES + path.len() + parsed.heap_bytes()
}
