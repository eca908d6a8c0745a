//! The parsed records by path, within a limit on their memory.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Bound;

use crate::parsed::{InvalidRecordError, Parsed};

/// A record's memory overhead besides its key, name, text and group: its slot in a B-tree node that
/// is assumed to be half full, and allocation headers.
const RECORD_BYTES: usize = 2 * size_of::<(Box<[u8]>, Parsed)>() + 48;

/// Statistics about the records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of stored records, one for each key in the zones.
    pub records: usize,
    /// The number of these keys that have an [`InvalidRecordError`].
    pub broken: usize,
    /// The estimated memory that all stored records take.
    pub bytes: usize,
    /// Whether further keys were left out for lack of memory. This stays true until the zones are
    /// [cleared](crate::Zones::clear), even if those keys have been deleted since.
    pub is_incomplete: bool,
}

/// The records by path. A *path* is an etcd key without the configured prefix, such as
/// `/lan/shop/web` for the name `web.shop.lan`. It is empty or begins with a slash.
pub(crate) struct Index {
    /// The records, each stored under the [`index_key`] of its path.
    records: BTreeMap<Box<[u8]>, Parsed>,
    /// How many times each tag occurs in the records. A query for `TAG.SERVICE` selects the
    /// service's records that have the tag, and any name without keys could be such a query. This
    /// map avoids scanning the service's records if no record at all has the tag.
    tags: BTreeMap<Box<[u8]>, usize>,
    counts: Counts,
    bytes_max: usize,
}

impl Index {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            records: BTreeMap::new(),
            tags: BTreeMap::new(),
            counts: Counts::default(),
            bytes_max,
        }
    }

    pub(crate) fn counts(&self) -> Counts {
        self.counts
    }

    /// Whether records were dropped for lack of memory, and a quarter of `bytes_max` is now free.
    pub(crate) fn has_room_again(&self) -> bool {
        // If this returns true, the caller reloads all keys to get the dropped records back. A
        // reload is expensive, so it is not worth doing for a little free memory.
        let reload_below_bytes = self.bytes_max / 4 * 3;
        self.counts.is_incomplete && self.counts.bytes < reload_below_bytes
    }

    pub(crate) fn put(
        &mut self,
        path: &[u8],
        zone_labels: usize,
        value: &[u8],
        lease: i64,
    ) -> Result<(), InvalidRecordError> {
        // The former value is stale, so it must go even if the new value does not fit.
        self.delete(path);

        let (parsed, outcome) = Parsed::read(path, zone_labels, value, lease);
        let key = index_key(path);
        let bytes = self.counts.bytes + bytes_of(&key, &parsed);
        if bytes > self.bytes_max {
            self.counts.is_incomplete = true;
            return Err(InvalidRecordError::Memory);
        }

        // An invalid record is stored too, because some of its fields may still be usable.
        self.counts.bytes = bytes;
        self.counts.records += 1;
        self.counts.broken += usize::from(parsed.is_flawed);
        for tag in &parsed.tags {
            *self.tags.entry(tag.clone()).or_default() += 1;
        }
        self.records.insert(key.into(), parsed);
        outcome
    }

    pub(crate) fn delete(&mut self, path: &[u8]) {
        let key = index_key(path);
        // There is no record if the key is new (`put` calls this first), or was left out for lack
        // of memory.
        let Some(parsed) = self.records.remove(&*key) else { return };

        for tag in &parsed.tags {
            match self.tags.get_mut(tag) {
                Some(count) if *count > 1 => *count -= 1,
                // This was the last use of the tag. The tag cannot be missing, because `put`
                // counted it.
                _ => drop(self.tags.remove(tag)),
            }
        }

        self.counts.bytes -= bytes_of(&key, &parsed);
        self.counts.records -= 1;
        self.counts.broken -= usize::from(parsed.is_flawed);
    }

    pub(crate) fn has_tag(&self, tag: &[u8]) -> bool {
        self.tags.contains_key(tag)
    }

    /// Returns the records at and under `path`. Each comes with its own path in the normalized form
    /// that queries use (see [`index_key`]).
    pub(crate) fn within(&self, path: &[u8]) -> impl Iterator<Item = (&[u8], &Parsed)> + use<'_> {
        let from = |start: &[u8]| {
            self.records.range::<[u8], _>((Bound::Included(start), Bound::Unbounded))
        };

        // Keys such as `/a-b` sort between `/a` and `/a/x`, so this takes two ranges.
        let own = path.to_vec();
        let at = from(path).take_while(move |(key, _)| name_path(key) == own);
        let start = [path, b"/"].concat();
        let under = from(&start).take_while(move |(key, _)| key.starts_with(&start));
        at.chain(under).map(|(key, parsed)| (name_path(key), parsed))
    }
}

/// Returns the key under which the index stores the record at `path`.
///
/// Queries look for a normalized path, which is in lower case and has one label per part:
/// `/lan/A.b` becomes `/lan/b/a`. Several paths can have the same normalized form, and must not
/// overwrite each other. So if normalizing may change the path, the key is the normalized path, a
/// zero byte, and the original path.
pub(crate) fn index_key(path: &[u8]) -> Cow<'_, [u8]> {
    if !path.iter().any(|byte| matches!(byte, 0 | b'.' | b'A'..=b'Z')) {
        return path.into();
    }

    let labels =
        path.split(|byte| *byte == b'/').flat_map(|part| part.rsplit(|byte| *byte == b'.'));
    [&labels.collect::<Vec<_>>().join(&b'/').to_ascii_lowercase()[..], b"\0", path].concat().into()
}

/// Returns the normalized path at the start of an [`index_key`], without the appended original
/// path.
fn name_path(key: &[u8]) -> &[u8] {
    // The normalized and the original path have the same length, so the zero byte between them is
    // exactly in the middle. If the middle byte is not zero, nothing was appended.
    let (first, second) = key.split_at(key.len() / 2);
    if second.first() == Some(&0) { first } else { key }
}

fn bytes_of(key: &[u8], parsed: &Parsed) -> usize {
    RECORD_BYTES + key.len() + parsed.heap_bytes()
}
