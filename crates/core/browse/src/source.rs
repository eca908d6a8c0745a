//! Both stores, seen as ordered lists of rows.

use std::borrow::Cow;

use mvcc::kv::{KvView, Pair};
use mvcc::{Latest, Value};
use v2store::NodeView;

use crate::span::Span;

/// The v2 or v3 store, seen as a list of rows in key order. A long listing consists of many short
/// calls of [`Source::scan`], and the store may change between the calls.
pub trait Source {
    /// Passes the rows at the beginning of a span to `visit`, and looks at no more than `keys_max`
    /// keys, deleted ones included. Returns the key at which to continue, if any.
    fn scan(&self, span: &Span, keys_max: usize, visit: impl FnMut(Row<'_>)) -> Option<Vec<u8>>;

    /// Returns the number of keys in a span, if the store knows it without visiting them.
    fn count(&self, span: &Span) -> Option<u64>;

    /// Reads a v3 key-value pair from the database, because its value is not in memory. If a
    /// compaction has removed that pair, the result may be a newer pair of the same key. Returns
    /// `None` if no pair was found, or if the database cannot be read; the server's implementation
    /// stops the member after such a read error. The default implementation suits stores that keep
    /// all values in memory.
    fn load(&self, _: &Latest) -> Option<Pair> {
        None
    }
}

/// A key with its value, or a v2 directory.
#[derive(Clone, Debug)]
pub enum Row<'a> {
    /// A key-value pair from the in-memory index. Its value may be only in the database.
    V3(Cow<'a, Latest>),
    /// A pair that was read from the database.
    Loaded(Pair),
    /// A key or directory of the v2 tree, as listed by [`v2store::FlatKeys`].
    V2(Box<NodeView>),
}

/// The content of a [`Row`].
#[derive(Clone, Copy, Debug)]
pub struct Fields<'a> {
    /// The key; that of a directory ends with a slash.
    pub key: &'a [u8],
    /// The value, or just its size if it is only in the database. [`crate::View::find`] loads the
    /// value if the page shows or searches values.
    pub value: Value<'a>,
    /// Whether the row is a v2 directory.
    pub is_directory: bool,
    /// The revision or v2 index of the last change.
    pub mod_revision: i64,
    /// The lease of a v3 key, or 0.
    pub lease: i64,
    /// When a v2 node expires, in unix nanoseconds.
    pub expiration: Option<i64>,
}

impl Row<'_> {
    /// Returns the content of this row.
    #[must_use]
    pub fn fields(&self) -> Fields<'_> {
        fn of_pair<'a>(view: KvView<'a>, value: Value<'a>) -> Fields<'a> {
            let KvView { key, mod_revision, lease, .. } = view;
            Fields {
                key,
                value,
                is_directory: false,
                mod_revision: mod_revision.0,
                lease,
                expiration: None,
            }
        }

        match self {
            Self::V3(pair) => of_pair(pair.without_value(), pair.value()),
            Self::Loaded(pair) => {
                // `Source::load` may return a row that it has not parsed. If that row is corrupt,
                // it appears with an empty key and value.
                let view = KvView::parse(pair).unwrap_or_default();
                of_pair(view, Value::InMemory(view.value))
            }
            Self::V2(node) => Fields {
                key: node.key.as_bytes(),
                value: Value::InMemory(node.value.as_deref().unwrap_or_default().as_bytes()),
                is_directory: node.dir,
                mod_revision: node.modified_index.cast_signed(),
                lease: 0,
                expiration: node.expiration,
            },
        }
    }

    /// Returns a row that outlives the scan. It shares its value with the store.
    pub(crate) fn keep(self) -> Row<'static> {
        match self {
            Self::V3(pair) => Row::V3(Cow::Owned(pair.into_owned())),
            Self::Loaded(pair) => Row::Loaded(pair),
            Self::V2(node) => Row::V2(node),
        }
    }

    /// Returns this row with its value loaded, or `None` if [`Source::load`] could not load it.
    pub(crate) fn with_value(self, source: &impl Source) -> Option<Self> {
        match &self {
            Self::V3(pair) if pair.whole().is_none() => source.load(pair).map(Self::Loaded),
            // The value is already in memory: in the v3 index, in a loaded pair, or in a v2 node.
            _ => Some(self),
        }
    }
}

impl Source for mvcc::Store {
    fn scan(
        &self,
        span: &Span,
        keys_max: usize,
        mut visit: impl FnMut(Row<'_>),
    ) -> Option<Vec<u8>> {
        let visit = |pair| visit(Row::V3(Cow::Borrowed(pair)));
        self.scan_latest(&span.from, span.until.as_deref(), keys_max, visit)
    }

    fn count(&self, span: &Span) -> Option<u64> {
        Some(self.count_between(&span.from, span.until.as_deref()) as u64)
    }
}

impl Source for v2store::FlatKeys<'_> {
    fn scan(
        &self,
        span: &Span,
        keys_max: usize,
        mut visit: impl FnMut(Row<'_>),
    ) -> Option<Vec<u8>> {
        let mut left = keys_max;
        let mut next = None;
        self.visit_from(&span.from, &mut |node| {
            let key = node.key.as_bytes();
            if span.ends_before(key) || left == 0 {
                // If the key is still inside the span, then `keys_max` has ended this step, and the
                // next step begins at this key.
                next = span.contains(key).then(|| key.to_vec());
                return None;
            }

            left -= 1;
            visit(Row::V2(Box::new(node)));
            Some(())
        });
        next
    }

    fn count(&self, _: &Span) -> Option<u64> {
        None
    }
}
