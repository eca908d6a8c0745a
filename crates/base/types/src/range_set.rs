//! The union of key ranges.

use bytes::Bytes;

use crate::KeyRange;

/// Sorted intervals of keys that neither overlap nor touch. An end is exclusive, or `None` if the
/// interval is open.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeSet(Vec<(Bytes, Option<Bytes>)>);

impl RangeSet {
    /// Returns the start and the end of each interval.
    pub fn intervals(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.0.iter().map(|(start, end)| (&**start, end.as_deref()))
    }

    /// Whether the set contains a key.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        self.covers(key, Some(key))
    }

    /// Whether the set contains `start`, and all later keys before `end`.
    #[must_use]
    pub fn covers(&self, start: &[u8], end: Option<&[u8]>) -> bool {
        match self.last_interval_from(start) {
            None => false,
            Some((_, None)) => true,
            Some((_, Some(limit))) => *start < **limit && end.is_some_and(|end| *end <= **limit),
        }
    }

    /// Whether the set contains every key of a sorted collection. `first_from(key)` must return the
    /// collection's first key at or after `key`. It is called once per interval, not once per key.
    #[must_use]
    pub fn contains_all<'a>(&self, first_from: impl Fn(&[u8]) -> Option<&'a [u8]>) -> bool {
        let mut from: &[u8] = &[];
        while let Some(key) = first_from(from) {
            match self.last_interval_from(key) {
                Some((_, None)) => break,
                Some((_, Some(end))) if *key < **end => from = end,
                None | Some((_, Some(_))) => return false,
            }
        }
        true
    }

    /// Returns the only interval that can contain `key`: the last one that starts at or before it.
    fn last_interval_from(&self, key: &[u8]) -> Option<&(Bytes, Option<Bytes>)> {
        let after = self.0.partition_point(|(start, _)| **start <= *key);
        self.0[..after].last()
    }

    /// Adds the keys of another set.
    pub fn add(&mut self, other: Self) {
        self.0.extend(other.0);
        self.merge();
    }

    fn merge(&mut self) {
        self.0.retain(|(start, end)| end.as_ref().is_none_or(|end| start < end));
        self.0.sort();
        self.0.dedup_by(|(start, end), (_, last_end)| {
            let touches = last_end.as_ref().is_none_or(|last_end| *start <= *last_end);
            if touches {
                *last_end = last_end.take().zip(end.take()).map(|(one, other)| one.max(other));
            }
            touches
        });
    }
}

impl FromIterator<KeyRange> for RangeSet {
    fn from_iter<I: IntoIterator<Item = KeyRange>>(ranges: I) -> Self {
        let mut set = Self(ranges.into_iter().map(|it| (it.start().clone(), it.end())).collect());
        set.merge();
        set
    }
}
