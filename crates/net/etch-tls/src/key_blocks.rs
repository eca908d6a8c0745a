//! Finds keys in PEM data by their content, as Go does.
//!
//! Go ignores which format a block's label names. So installers write PKCS#1 under `PRIVATE KEY`, or
//! use labels such as `ED25519 PRIVATE KEY`, and nobody notices.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::PrivateKeyDer;

/// Returns the label and the content of each well-formed block, in their order.
#[must_use]
pub fn pem_blocks(pem: &[u8]) -> Vec<(String, Vec<u8>)> {
    let block = |text: &str| {
        let (label, rest) = text.split_once("-----")?;
        let (body, _) = rest.split_once(&format!("-----END {label}-----"))?;
        // Lines with a colon are headers, such as `Comment: ...`.
        let lines = body.lines().filter(|line| !line.contains(':'));
        let encoded: String = lines.flat_map(str::split_whitespace).collect();
        Some((label.to_owned(), STANDARD.decode(encoded).ok()?))
    };

    // A block begins at the start of a line, and not within a comment.
    let text = format!("\n{}", String::from_utf8_lossy(pem).trim_start_matches('\u{feff}'));
    text.replace('\r', "\n").split("\n-----BEGIN ").skip(1).filter_map(block).collect()
}

/// Returns the first block whose label ends with `PRIVATE KEY`. It must have an unencrypted key in
/// PKCS#1, PKCS#8 or SEC 1.
pub(crate) fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, crate::TlsError> {
    let mut blocks = pem_blocks(pem).into_iter();
    let found = blocks.find(|(label, _)| label.ends_with("PRIVATE KEY"));
    let (_, der) = found.ok_or(crate::TlsError::NoKey)?;
    PrivateKeyDer::try_from(der).map_err(|_| crate::TlsError::BadKey)
}
