//! Judges certificates as Go's `crypto/x509` does, for servers and clients alike.
//!
//! Owns:       the parsing of certificates, the search for a chain, and every rule for a chain.
//! Uses:       `aws-lc-rs` for keys and signatures.
//! Never:      reads a file or a clock.
//! Invariants: nothing that Go 1.26 refuses is accepted; the work for one handshake is bounded.
//! Source:     RFC 5280; docs/decisions/0053-certificates-as-go-judges-them.md.

mod certificate;
mod chain;
mod constraints;
mod der;
mod extensions;
mod host;
mod key;
mod policy;
mod refusal;
mod uri;

pub(crate) use certificate::Certificate;
pub(crate) use chain::{Authorities, Presented, Purpose};
pub(crate) use host::{check_host, is_host};
pub(crate) use refusal::{Refusal, validity_text};
