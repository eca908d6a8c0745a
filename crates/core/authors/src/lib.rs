//! The *stamp* (time and author) of each revision and v2 event, and the queries over the stamps.
//!
//! Owns:       the rows of the bucket `etchAuthors`.
//! Uses:       `proto::stamp`; `mvcc` for the changes of keys.
//! Never:      I/O or a clock; changes a time that it was given.
//! Invariants: a missing or malformed row only makes authors unknown.
//! Source:     docs/format/authors.md.

mod block;
mod log;
mod prune;

mod authorship;
mod changes;
mod moment;
mod reader;

#[cfg(test)]
mod tests;

pub use authorship::Authorship;
pub use block::Series;
pub use changes::{CHANGES_MAX, Selection, VALUE_MAX_BYTES, change};
pub use log::Log;
pub use moment::find_moment;
pub use prune::Pruner;
pub use reader::{Reader, Rows, Visit};
