//! Fuzz targets: functions that feed arbitrary bytes to the decoders, in process.
//!
//! Owns:       the table of targets, their valid inputs and the regression corpus.
//! Uses:       the decoders and encoders of the other crates; `simdisk` for files.
//! Never:      opens a socket or starts a member.
//! Invariants: a target panics only if it has found a bug.
//! Source:     docs/internals/fuzzing.md.

mod der;
mod fields;
mod samples;
mod targets;

pub use targets::{CORPUS, TARGETS, Target};
