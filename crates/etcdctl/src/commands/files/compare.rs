//! Finds the differences between a source and the store.

use std::iter::Peekable;
use std::slice;

use cli::Stop;
use keyfile::Entry;

use super::source::Wanted;
use super::store::Stored;
use crate::shared::writer::Step;

/// A key that is not as the source wants it.
#[derive(Clone, Copy)]
pub(super) enum Difference<'a> {
    /// Only the source has the key.
    Missing(&'a Entry),
    /// The values differ.
    Changed(&'a Stored, &'a Entry),
    /// Only the store has the key.
    Extra(&'a Stored),
    /// The values differ, but the key has a lease.
    Leased(&'a Stored),
}

impl<'a> Difference<'a> {
    pub(super) fn key(self) -> &'a [u8] {
        match self {
            Self::Missing(entry) => &entry.key,
            Self::Changed(stored, _) | Self::Extra(stored) | Self::Leased(stored) => &stored.key,
        }
    }

    /// Returns the write that removes the difference; `None` if the key must be left alone.
    pub(super) fn step(self) -> Option<Step> {
        let (key, value, seen) = match self {
            Self::Missing(entry) => (entry.key.clone(), Some(entry.value.clone()), 0),
            Self::Changed(stored, entry) => {
                (entry.key.clone(), Some(entry.value.clone()), stored.revision)
            }
            // A copy, because the stored key would keep its whole page in memory.
            Self::Extra(stored) => (stored.key.to_vec().into(), None, stored.revision),
            Self::Leased(_) => return None,
        };
        Some(Step { key, value, lease: 0, seen })
    }
}

/// Receives the differences, in the order of their keys.
pub(super) trait Report {
    fn add(&mut self, difference: Difference<'_>) -> Result<(), Stop>;

    /// Called after each page of stored keys, so that output can be printed in chunks.
    fn flush(&mut self) -> Result<(), Stop>;
}

/// Which of the keys that only the store has are differences.
#[derive(Clone, Copy)]
pub(super) enum Extras<'a> {
    Reported,
    /// Only those that this earlier source had.
    ReportedIfIn(&'a Wanted),
    Ignored,
}

impl Extras<'_> {
    fn includes(self, key: &[u8]) -> bool {
        match self {
            Self::Reported => true,
            Self::ReportedIfIn(earlier) => earlier.find(key).is_some(),
            Self::Ignored => false,
        }
    }
}

/// Merges the sorted entries of a source with the sorted pages of the store.
pub(super) struct Comparison<'a> {
    entries: Peekable<slice::Iter<'a, Entry>>,
    wanted: &'a Wanted,
    extras: Extras<'a>,
    report: &'a mut dyn Report,
    /// The number of keys that only the store has, and that were not reported.
    ignored: usize,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(wanted: &'a Wanted, extras: Extras<'a>, report: &'a mut dyn Report) -> Self {
        Self { entries: wanted.entries.iter().peekable(), wanted, extras, report, ignored: 0 }
    }

    pub(super) fn add_page(&mut self, page: &[Stored]) -> Result<(), Stop> {
        for stored in page {
            while let Some(entry) = self.entries.next_if(|entry| entry.key < stored.key) {
                self.report.add(Difference::Missing(entry))?;
            }

            match self.entries.next_if(|entry| entry.key == stored.key) {
                Some(entry) if entry.value == stored.value => {}
                Some(_) if stored.is_leased => self.report.add(Difference::Leased(stored))?,
                Some(entry) => self.report.add(Difference::Changed(stored, entry))?,
                // Locks and registrations under the prefix are not settings.
                None if stored.is_leased => {}
                // The source has something in this place that was not read.
                None if self.wanted.skipped.contains(&stored.key) => {}
                None if !self.extras.includes(&stored.key) => self.ignored += 1,
                None => self.report.add(Difference::Extra(stored))?,
            }
        }
        self.report.flush()
    }

    /// Reports the entries after the last stored key. Returns the number of ignored extra keys.
    pub(super) fn finish(self) -> Result<usize, Stop> {
        for entry in self.entries {
            self.report.add(Difference::Missing(entry))?;
        }
        self.report.flush()?;
        Ok(self.ignored)
    }
}
