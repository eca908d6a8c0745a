//! Stores applied changes in memory until they are written to the database file.
//!
//! Owns:       the overlay (applied changes that are not in the database file yet), and the storage
//!             engine that writes them to the file.
//! Uses:       `types` for rows, `bolt` for the database file, `disk` for file access.
//! Never:      knows raft or requests; starts threads (the flusher thread of `runtime` calls it).
//! Invariants: a reader misses no row if it first reads the changes that wait for a flush, then
//!             those being flushed, and takes its view of the database last. A durable batch always
//!             ends at the boundary of a log entry.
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
