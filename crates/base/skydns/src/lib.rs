//! SkyDNS's layout of DNS records in keys, which CoreDNS, registrator and external-dns share.
//!
//! Owns:       nothing.
//! Uses:       `serde_json` to read records, `gojson` to write them.
//! Never:      reads a store or answers a query.
//! Invariants: a record that is written here is read by CoreDNS with the same fields.
//! Source:     discovery.md.

mod name;
mod record;

pub use name::{NameError, check_name, key, label};
pub use record::{Record, RecordError};

/// The default prefix under which records are stored.
pub const PREFIX: &str = "/skydns";
/// The default zone for services.
pub const ZONE: &str = "service.internal";
