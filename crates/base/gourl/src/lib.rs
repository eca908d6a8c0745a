//! URLs, as Go's `net/url` and etcd's `types.NewURLs` read them.
//!
//! Owns:       all splitting of URLs, and the rule for the URLs of members.
//! Uses:       the standard library. The crate `url` follows browsers: it rewrites hosts, drops
//!             default ports and refuses zones.
//! Never:      resolves names; normalizes more than the scheme, because member IDs are derived from
//!             the text.
//! Invariants: the text of an [`EndpointUrl`] parses to the same URL.
//! Source:     Go's package `net/url`; docs/internals/differences.md.

mod endpoint;
mod parts;
#[cfg(test)]
mod tests;

pub use endpoint::{EndpointUrl, Scheme, UrlError};
pub use parts::{Url, split_host, without_password};
