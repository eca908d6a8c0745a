//! A former path of `crates/net/etch-tls`. New programs use `etch_client::ClientSettings`.
//!
//! Owns:       nothing.
//! Uses:       `crates/net/etch-tls`.
//! Never:      adds anything.
//! Invariants: its types are those that `client` takes.
//! Source:     docs/guides/rust-client.md.

pub use current::*;
