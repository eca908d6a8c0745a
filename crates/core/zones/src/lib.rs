//! The DNS records of a member, parsed once, and the answers that follow from them.
//!
//! Owns:       the index of records, the answers that were costly to find, and their age.
//! Uses:       `skydns` for the layout of keys and records.
//! Never:      I/O, clocks or randomness; DNS packets; keys outside the zones.
//! Invariants: an answer depends only on the keys, the settings and [`Now`], not on the order of
//!             earlier changes, as long as the records fit into their memory limit. A cached answer
//!             is reused within the same second, even if the other fields of [`Now`] differ.
//! Source:     discovery.md; RFC 1034, 2181 and 2782; CoreDNS's plugin `etcd` for the keys.

mod answer;
mod name;

mod index;
mod parsed;

mod cache;
mod lookup;
mod select;
mod weights;
mod zones;

mod staleness;

pub use answer::{Answer, Code, Data, Kind, Set};
pub use index::Counts;
pub use name::Name;
pub use parsed::InvalidRecordError;
pub use staleness::{Staleness, Voter};
pub use zones::{Now, Settings, Zones};

#[cfg(test)]
mod tests;
