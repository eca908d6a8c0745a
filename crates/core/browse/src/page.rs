//! Pages of a folder's children, and of the keys that match a pattern. A page is read in *steps*:
//! each step is one scan of a limited number of keys, and the store may change between steps.

use std::ops::Range;

use crate::pattern::Pattern;
use crate::source::{Row, Source};
use crate::span::Span;
use crate::view::{STEP_KEYS, Totals, View};

/// A page ends once it reaches this size in bytes.
const PAGE_BYTES: usize = 1 << 20;
/// Number of keys that one scan of the store reads when a folder is listed. It is small, because
/// the keys inside a subfolder are not listed: once a scan enters a large subfolder, all further
/// keys that it reads are discarded.
const CHILDREN_STEP_KEYS: usize = 32;

/// How much a page may hold.
#[derive(Clone, Copy, Debug)]
pub struct PageSize {
    /// Maximum number of entries; above 0.
    pub entries: usize,
    /// Whether values are sent, and so count towards the page's size in bytes.
    pub with_values: bool,
}

/// One page of a folder listing or of search results, with its entries in the order of their keys.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// The entries.
    pub entries: Vec<Entry>,
    /// The key at which the next page begins, or `None` if no further entries follow.
    pub next: Option<Vec<u8>>,
    /// Number of keys that were compared with the pattern.
    pub searched: u64,
    bytes: usize,
}

/// One line of a page.
#[derive(Clone, Debug)]
pub enum Entry {
    /// A key, or a v2 directory in a page of [`View::find`].
    Row {
        /// The row.
        row: Row<'static>,
        /// The position of the match in the value, if the key itself does not match.
        found: Option<Range<usize>>,
    },
    /// All keys with a prefix that ends with the separator, such as `/app/`.
    Folder {
        /// The prefix.
        prefix: Vec<u8>,
        /// The number and total size of the keys.
        totals: Totals,
        /// Whether time ran out before all keys were counted.
        is_partial: bool,
    },
}

impl Page {
    fn push(&mut self, entry: Entry, size: PageSize) {
        self.bytes += match &entry {
            Entry::Folder { prefix, .. } => prefix.len(),
            Entry::Row { row, .. } => {
                let fields = row.fields();
                fields.key.len() + if size.with_values { fields.value.size() } else { 0 }
            }
        };
        self.entries.push(entry);
    }

    fn is_full(&self, size: PageSize) -> bool {
        self.entries.len() >= size.entries || self.bytes >= PAGE_BYTES
    }
}

impl<S: Source> View<'_, S> {
    /// Lists the keys and folders directly under `prefix`, starting at the key `from`, until the
    /// page is full or `has_time` returns false. `separator` is the ASCII character that ends a
    /// folder's name. The folders' key counts and sizes are left at zero; [`View::add_totals`]
    /// fills them in.
    pub fn children(
        &self,
        prefix: &[u8],
        separator: u8,
        from: &[u8],
        size: PageSize,
        has_time: &dyn Fn() -> bool,
    ) -> Page {
        let mut page = Page::default();
        let mut rest = Span::below(prefix).starting_at(from);
        loop {
            let mut rows = Vec::new();
            let next = self.scan(&rest, CHILDREN_STEP_KEYS, |row| rows.push(row.keep()));

            for row in rows {
                let fields = row.fields();

                // Two kinds of rows are skipped. The first is a key in a subfolder that the page
                // already lists: `rest` then starts after that subfolder. The second is the row of
                // the v2 directory that is being listed, which is not its own child.
                if !rest.contains(fields.key) || (fields.is_directory && fields.key == prefix) {
                    continue;
                }
                if page.is_full(size) {
                    return Page { next: Some(fields.key.to_vec()), ..page };
                }

                // A key that contains the separator after `prefix` is listed as a subfolder: under
                // the prefix `/app/`, the key `/app/db/host` becomes `/app/db/`. The listing
                // continues after the subfolder, so even a large subfolder costs at most one scan.
                let end = fields.key[prefix.len()..].iter().position(|byte| *byte == separator);
                let entry = match end.map(|at| fields.key[..=prefix.len() + at].to_vec()) {
                    None => Entry::Row { row, found: None },
                    Some(prefix) => {
                        rest.from = Span::below(&prefix).until.expect("the separator is ASCII");
                        Entry::Folder { prefix, totals: Totals::default(), is_partial: true }
                    }
                };
                page.push(entry, size);
            }

            // `has_time` is called only after a scan, so that each page makes progress even if the
            // time was up from the start.
            let Some(next) = next else { return page };
            rest = rest.starting_at(&next);
            if !has_time() {
                return Page { next: Some(rest.from), ..page };
            }
        }
    }

    /// Computes the totals of a page's folders in order, until `has_time` returns false.
    pub fn add_totals(&self, page: &mut Page, has_time: &dyn Fn() -> bool) {
        for entry in &mut page.entries {
            let Entry::Folder { prefix, totals, is_partial } = entry else { continue };
            let span = Span::below(prefix);
            if has_time() {
                let (counted, next) = self.totals(&span, has_time);
                *totals = counted;
                *is_partial = next.is_some();
            }

            // Time ran out before all keys of this folder were visited. This includes a folder that
            // was not visited at all, because `children` creates every folder as partial. The v3
            // store can count keys without visiting them, so for that store, only the size in bytes
            // stays incomplete.
            if *is_partial {
                totals.keys = self.count(&span).unwrap_or(totals.keys);
            }
        }
    }

    /// Lists the rows of a span that match a pattern (all rows if there is no pattern), until the
    /// page is full or `has_time` returns false.
    pub fn find(
        &self,
        span: &Span,
        pattern: Option<&Pattern>,
        size: PageSize,
        has_time: &dyn Fn() -> bool,
    ) -> Page {
        /// The time is checked whenever this many bytes have been searched. The search of a single
        /// value is never interrupted, however large the value is.
        const CHECK_BYTES: usize = 64 * 1024;

        let mut page = Page::default();
        let mut rest = span.clone();
        let mut bytes_since_check = 0;
        let needs_values =
            size.with_values || pattern.is_some_and(|pattern| pattern.searches_values);
        let mut rows = Vec::with_capacity(STEP_KEYS);
        loop {
            // The scan holds the store's lock, so it only collects the rows. Loading values and
            // matching the pattern come afterwards.
            let next = self.scan(&rest, STEP_KEYS, |row| rows.push(row.keep()));

            for row in rows.drain(..) {
                let row = if needs_values { row.with_value(self.source) } else { Some(row) };
                // A value that is not in memory is read from the database, which may have removed
                // it since the scan. The row is then skipped. It is also skipped if the read fails;
                // see `Source::load`.
                let Some(row) = row else { continue };
                let fields = row.fields();

                let is_check_due = bytes_since_check >= CHECK_BYTES;
                if page.is_full(size) || (is_check_due && !has_time()) {
                    return Page { next: Some(fields.key.to_vec()), ..page };
                }
                if is_check_due {
                    bytes_since_check = 0;
                }
                bytes_since_check +=
                    fields.key.len() + if needs_values { fields.value.size() } else { 0 };

                page.searched += u64::from(!fields.is_directory);
                let matched = match pattern {
                    Some(pattern) => pattern.find(&fields),
                    // Without a pattern, every row counts as a match of its key.
                    None => Some(None),
                };
                if let Some(found) = matched {
                    page.push(Entry::Row { row, found }, size);
                }
            }

            match next {
                Some(next) if has_time() => rest.from = next,
                // Either the span is finished and `next` is `None`, or the time is up.
                next => return Page { next, ..page },
            }
        }
    }
}
