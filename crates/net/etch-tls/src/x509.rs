//! Validates certificates as Go's `crypto/x509` does, for servers and clients alike.
//!
//! Owns:       the parsing of certificates, the search for a chain, and every rule for a chain.
//! Uses:       `aws-lc-rs` for keys and signatures.
//! Never:      reads a file or a clock.
//! Invariants: nothing that Go 1.26 refuses is accepted; the work for one handshake is bounded.
//! Source:     RFC 5280; docs/decisions/0053-certificate-validation.md.

mod certificate;
mod chain;
mod constraints;
mod der;
mod extensions;
mod host;
mod key;
mod outline;
mod policy;
mod refusal;
mod revocations;
mod uri;

pub(crate) use certificate::Certificate;
pub(crate) use chain::{Authorities, Presented, Purpose};
pub(crate) use host::{check_host, is_host};
pub use outline::Outline;
pub(crate) use refusal::{VerifyError, validity_text};
pub use revocations::revoked_serials;

/// Verifies DER certificates as a handshake does, but without a connection or a clock. `host` is the
/// server's name, or `None` for a client certificate. `now` is in seconds since 1970.
///
/// # Errors
/// The reason for which a handshake would reject the chain.
pub fn verify_chain(
    leaf: &[u8],
    intermediates: &[Vec<u8>],
    root: &[u8],
    host: Option<&str>,
    now: i64,
) -> Result<(), String> {
    let verify = || {
        let roots = Authorities::new(vec![Certificate::parse(root).ok_or(VerifyError::Malformed)?]);
        let presented = Presented::parse(leaf, intermediates)?;
        roots.verify(&presented, host.map_or(Purpose::Client, Purpose::Server), now).map(drop)
    };
    verify().map_err(|refusal| refusal.to_string())
}
