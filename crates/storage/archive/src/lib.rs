//! The archive of a cluster: copies of its database, and all log entries that follow them, as
//! immutable objects in a store.
//!
//! A *history* is an unbroken stretch of one cluster's log. It consists of *bases*, which are
//! copies of the database, and *segments*, which are objects with consecutive log entries. A *mark*
//! records the time up to which the history is known to be complete. A history's *labels* say where
//! its data came from. The *writer* is the member that uploads these objects.
//!
//! Owns:       the names and the contents of the objects.
//! Uses:       a [`Store`]; `disk` for the store that is a directory.
//! Never:      reads a clock; takes a time or an order from the store; touches an object whose name
//!             it cannot parse.
//! Invariants: an object's name determines its content. So an upload can be repeated, and two
//!             members that upload at the same time do no harm.
//! Source:     docs/format/archive.md; docs/decisions/0069-archive.md.

mod directory;
mod error;
mod location;
mod store;

mod age;
mod content;
mod digest;
mod label;
mod names;
mod object;

mod catalog;
mod chain;
mod lineage;
mod moment;
mod plan;
mod reader;
mod retention;
mod verify;

#[cfg(test)]
mod tests;

pub use age::{DecryptError, Identities, Recipient};
pub use catalog::{Base, History, RestorableRange, Tail, bases, histories};
pub use chain::{Break, Chain, Scan, Scanned};
pub use content::{ArchivedEntry, Head, Part, Row, Seen, Segment, Skew};
pub use digest::{Digest, delete_old_digests};
pub use directory::DirectoryStore;
pub use error::Error;
pub use label::{Label, Labels, Origin};
pub use lineage::{
    ancestors, began_beside_another, broken, choose, is_rejected, rivals, settling_time, tips,
    without_base,
};
pub use location::Location;
pub use names::{BaseId, HistoryId, Mark, SegmentId};
pub use object::{Object, Sealer};
pub use plan::{Plan, Target};
pub use reader::Reader;
pub use retention::{Retention, delete_unfinished_base};
pub use store::{Store, StoreError};
pub use verify::{Findings, verify};
