//! Basic types shared by all crates: identifiers, limits and the error tables.
//!
//! Owns:       nothing; its types are plain values.
//! Uses:       `std`, `bytes`, `thiserror`.
//! Never:      contains I/O, clocks, wire types or serialisation.
//! Invariants: identifiers of different kinds have different types.
//! Source:     etcd's names for these values.

pub mod error;
pub mod grpc_text;
pub mod http_text;
pub mod limits;
pub mod v2_error;

pub mod bucket;

mod causes;
mod ids;
mod key_range;
mod range_set;
mod revision;
mod term_jumps;
mod time_search;

pub use bucket::{Bucket, Op};
pub use causes::with_causes;
pub use error::EtcdError;
pub use ids::{ClusterId, LeaseId, LogIndex, NodeId, RequestId, Term};
pub use key_range::KeyRange;
pub use range_set::RangeSet;
pub use revision::{RevKey, Revision};
pub use term_jumps::TermJumps;
pub use time_search::{CLOCK_SKEW_MS, TimeSearch};
pub use v2_error::{V2Code, V2Error};
