//! Limits for the writes under a prefix: how they are stored, which apply to a key, and when a write
//! may pass.
//!
//! Owns:       the encoding of limits as the permissions of one role.
//! Uses:       nothing.
//! Never:      reads a clock; changes the result of a log entry.
//! Invariants: every limit whose prefix covers a key applies to it.
//! Source:     docs/decisions/0084-limits-for-prefixes.md.

mod bucket;
mod limit;
mod prefixes;

pub use bucket::Bucket;
pub use limit::{LIMITS_MAX, Limit, ROLE, StoredLimit, limits_in};
pub use prefixes::Prefixes;
