//! The reader of PEM, for certificates, keys and revocation lists. It accepts all that Go does.
//!
//! Go ignores which format a block's label names. So installers write PKCS#1 under `PRIVATE KEY`, or
//! use labels such as `ED25519 PRIVATE KEY`, and nobody notices.

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

const BEGIN: &str = "-----BEGIN";
pub(crate) const END: &str = "-----END";
pub(crate) const CERTIFICATE: &str = "CERTIFICATE";
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// The parts of PEM data.
pub(crate) enum Part {
    /// A well-formed block. It counts as commented out unless it begins its line.
    Block { label: String, der: Vec<u8>, is_commented_out: bool },
    /// A block that cannot be decoded.
    Malformed { has_end: bool },
    /// The text around the blocks.
    Text(String),
}

pub(crate) fn parts(pem: &[u8]) -> Vec<Part> {
    // Only ASCII has a meaning in PEM, so the encoding of other characters does not matter.
    let text = String::from_utf8_lossy(pem).replace('\r', "\n");
    let mut sections = text.split(BEGIN);
    let mut before = sections.next().unwrap_or_default();

    let mut parts = vec![Part::Text(before.to_owned())];
    for section in sections {
        // A byte order mark in front of a block is no comment.
        let mut line = before.chars().rev().take_while(|it| *it != '\n');
        let is_commented_out = line.any(|it| it.is_ascii());
        before = section;

        match block(section) {
            Some((label, der, after)) => {
                parts.push(Part::Block { label: label.to_owned(), der, is_commented_out });
                parts.push(Part::Text(after.to_owned()));
            }
            None => parts.push(Part::Malformed { has_end: section.contains(END) }),
        }
    }
    parts
}

/// Reads what follows a [`BEGIN`]. Returns the label, the content, and the text after the block.
fn block(section: &str) -> Option<(&str, Vec<u8>, &str)> {
    let (label, rest) = section.strip_prefix(' ')?.split_once("-----")?;
    let (body, after) = rest.split_once(&format!("{END} {label}-----"))?;

    // Lines with a colon are headers, such as `Comment: ...`.
    let lines = body.lines().filter(|line| !line.contains(':'));
    let encoded: String = lines.flat_map(str::split_whitespace).collect();
    Some((label, BASE64.decode(encoded).ok()?, after))
}

/// Returns the label and the content of each well-formed block, in their order.
#[must_use]
pub fn pem_blocks(pem: &[u8]) -> Vec<(String, Vec<u8>)> {
    let block = |part| match part {
        Part::Block { label, der, is_commented_out: false } => Some((label, der)),
        _ => None,
    };
    parts(pem).into_iter().filter_map(block).collect()
}

/// Returns the well-formed blocks with the label `CERTIFICATE`.
#[must_use]
pub fn certificates_in(pem: &[u8]) -> Vec<CertificateDer<'static>> {
    let blocks = pem_blocks(pem).into_iter().filter(|(label, _)| label == CERTIFICATE);
    blocks.map(|(_, der)| der.into()).collect()
}

/// Returns the first block whose label ends with `PRIVATE KEY`. It must have an unencrypted key in
/// PKCS#1, PKCS#8 or SEC 1.
pub(crate) fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, crate::TlsError> {
    let mut blocks = pem_blocks(pem).into_iter();
    let found = blocks.find(|(label, _)| label.ends_with("PRIVATE KEY"));
    let (_, der) = found.ok_or(crate::TlsError::NoKey)?;
    PrivateKeyDer::try_from(der).map_err(|_| crate::TlsError::BadKey)
}
