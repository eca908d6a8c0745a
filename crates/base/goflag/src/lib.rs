//! Command-line flags and their values, as Go programs read them.
//!
//! Owns:       nothing; all functions are pure.
//! Uses:       the standard library.
//! Never:      knows which flags a program has.
//! Invariants: a value that Go accepts has the same meaning here.
//! Source:     Go's packages `flag`, `strconv` and `time`.

mod argument;
pub mod duration;
mod scalar;

pub use argument::{FlagArgument, UNDEFINED};
pub use scalar::{parse_bool, parse_signed, parse_unsigned};
