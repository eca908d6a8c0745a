//! Lists, totals and searches the keys of the v2 or the v3 store, one page at a time.
//!
//! Owns:       nothing.
//! Uses:       `mvcc` and `v2store` through the trait [`Source`]; `regex`.
//! Never:      uses I/O or clocks (the caller says when time is up); matches a pattern during a
//!             call to the source, because that call holds the store's lock.
//! Invariants: a key outside the readable spans has no effect on any entry or sum. Each page makes
//!             progress. A page is not a snapshot: the store may change between its steps.
//! Source:     docs/reference/console-api.md; docs/decisions/0049-console.md.

mod source;
mod span;
mod view;

mod page;
mod pattern;

pub use page::{Entry, Page, PageSize};
pub use pattern::{Pattern, PatternError, PatternOptions, excerpt};
pub use source::{Fields, Row, Source};
pub use span::Span;
pub use view::{Totals, View};

#[cfg(test)]
mod tests;
