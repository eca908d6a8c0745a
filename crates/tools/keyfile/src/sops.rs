//! Recognizes files that SOPS has encrypted, by the checksum in their metadata. A ciphertext alone
//! is an ordinary value, because a store may hold one.

use yamltree::{Field, Node};

/// How each encrypted value begins.
const CIPHERTEXT: &str = "ENC[";

/// Whether a field of a map is the metadata.
pub(crate) fn is_metadata(field: &Field) -> bool {
    let checksum = || field.value.field("mac").and_then(Node::text);
    field.name == "sops" && checksum().is_some_and(|text| text.starts_with(CIPHERTEXT))
}

/// Whether a file has the metadata, in any syntax of SOPS: YAML, JSON, INI or dotenv.
pub(crate) fn is_encrypted_file(bytes: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(bytes) else { return false };
    text.match_indices(CIPHERTEXT).any(|(offset, _)| {
        let before = text[..offset].trim_end_matches([' ', '"', '\'', ':', '=']);
        before.strip_suffix("mac").is_some_and(|rest| !rest.ends_with(char::is_alphanumeric))
    }) && text.contains("sops")
}
