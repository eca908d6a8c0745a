//! Stores applied changes in memory until they are written to the database file.
//!
//! Owns:       the overlay (applied changes that are not in the database file yet), and the storage
//!             engine that writes them to the file.
//! Uses:       `types` for rows, `bolt` for the database file, `disk` for file access.
//! Never:      knows raft or requests; starts threads (the flusher thread of `runtime` calls it).
//! Invariants: a row moves from the changes that wait for a flush, to the changes being flushed, to
//!             the database. A reader misses no row if it looks in the same order, and so takes its
//!             view of the database last. A durable batch has all changes of a log entry or none.
//! Source:     decision 0004.

mod engine;
mod memory;
mod overlay;
mod reader;
mod tombstones;

pub use engine::{BoltEngine, Engine, EngineError, Sizes, UncheckedEngine, View, Visit};
pub use memory::MemoryEngine;
pub use overlay::{Overlay, Rows};
pub use reader::Reader;
