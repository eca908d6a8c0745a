//! The part of a store that one user may read.

use crate::source::{Row, Source};
use crate::span::Span;

/// Number of keys that one call of [`Source::scan`] may read when totalling or searching keys. It
/// is limited because the call holds the store's lock, which blocks writes.
pub(crate) const STEP_KEYS: usize = 1024;

/// A store without the keys that its user is not allowed to read.
#[derive(Debug)]
pub struct View<'a, S> {
    /// The whole store.
    pub source: &'a S,
    /// What the user may read: ascending spans that do not overlap.
    pub readable: &'a [Span],
}

/// The totals for a set of keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Number of keys, without v2 directories.
    pub keys: u64,
    /// Size of these keys and their values.
    pub bytes: u64,
}

impl<S: Source> View<'_, S> {
    /// Counts the readable keys of a span and adds up their sizes. If `has_time` returns false
    /// before the end of the span, the result also has the key at which to continue.
    pub fn totals(&self, span: &Span, has_time: &dyn Fn() -> bool) -> (Totals, Option<Vec<u8>>) {
        let mut totals = Totals::default();
        let mut rest = span.clone();
        loop {
            let next = self.scan(&rest, STEP_KEYS, |row| {
                let fields = row.fields();
                if !fields.is_directory {
                    totals.keys += 1;
                    totals.bytes += (fields.key.len() + fields.value.size()) as u64;
                }
            });

            match next {
                Some(next) if has_time() => rest.from = next,
                // Either the span is finished and `next` is `None`, or the time is up.
                next => return (totals, next),
            }
        }
    }

    /// Like [`Source::scan`], but visits only the keys that the user may read.
    pub(crate) fn scan(
        &self,
        span: &Span,
        keys_max: usize,
        visit: impl FnMut(Row<'_>),
    ) -> Option<Vec<u8>> {
        // The span can overlap several of the user's readable ranges, but one call scans only the
        // first overlap. When that overlap is exhausted, the start of the next overlap is returned
        // as the key at which to continue, so the caller never sees the keys in between.
        let mut parts = self.parts(span);
        self.source.scan(&parts.next()?, keys_max, visit).or_else(|| Some(parts.next()?.from))
    }

    /// Like [`Source::count`], but counts only the keys that the user may read.
    pub(crate) fn count(&self, span: &Span) -> Option<u64> {
        self.parts(span).map(|part| self.source.count(&part)).sum()
    }

    /// The readable parts of a span, in ascending order.
    fn parts(&self, span: &Span) -> impl Iterator<Item = Span> {
        let first = self.readable.partition_point(|readable| readable.ends_before(&span.from));
        self.readable[first..].iter().map_while(|readable| readable.overlap(span))
    }
}
