//! A parsed certificate.

use super::der::{FIELD, INTEGER, NESTED_FIELD, Reader, SEQUENCE, SET};
use super::extensions::Extensions;
use super::key::{Key, Scheme};

pub(super) const COMMON_NAME: &[u8] = b"\x55\x04\x03";

/// A well-formed certificate. Nothing about it has been verified.
#[derive(Debug)]
pub(crate) struct Certificate {
    version: i64,
    /// The serial number, without leading zeros.
    pub(crate) serial: Vec<u8>,
    /// The DER-encoded issuer. Names are equal only if their bytes are.
    pub(crate) issuer: Vec<u8>,
    pub(super) subject: Vec<u8>,
    /// The last common name of the subject; empty if it has none.
    pub(crate) common_name: String,
    /// In seconds since 1970.
    pub(super) not_before: i64,
    pub(super) not_after: i64,
    pub(crate) key: Key,
    pub(crate) extensions: Extensions,
    pub(super) scheme: Option<Scheme>,
    /// The part that the signature covers.
    pub(super) signed: Vec<u8>,
    pub(super) signature: Vec<u8>,
}

impl Certificate {
    /// Returns `None` if the certificate is malformed.
    pub(crate) fn parse(der: &[u8]) -> Option<Self> {
        let mut input = Reader(der);
        let mut outer = input.nested(SEQUENCE)?;
        let (signed, algorithm) = (outer.whole()?, outer.whole()?);
        let signature = outer.aligned_bits()?.to_vec();
        let mut fields = Reader(signed).nested(SEQUENCE)?;
        let version = version(&mut fields)?;
        let serial = fields.unsigned()?.to_vec();
        if !input.is_empty() || fields.whole()? != algorithm {
            return None;
        }
        let (oid, parameters) = Reader(algorithm).algorithm()?;
        let issuer = fields.whole().filter(|name| common_name(name).is_some())?;
        let mut validity = fields.nested(SEQUENCE)?;
        let subject = fields.whole()?;
        let key = Key::parse(fields.whole()?)?;
        if version > 1 {
            // The unique IDs of issuer and subject are ignored.
            fields.optional(FIELD + 1)?;
            fields.optional(FIELD + 2)?;
        }
        let mut extensions = Extensions::default();
        if version == 3 && fields.is_at(NESTED_FIELD + 3) {
            extensions = Extensions::parse(fields.nested(NESTED_FIELD + 3)?.nested(SEQUENCE)?)?;
        }
        Some(Self {
            version,
            serial,
            issuer: issuer.to_vec(),
            subject: subject.to_vec(),
            common_name: common_name(subject)?,
            not_before: validity.time()?,
            not_after: validity.time()?,
            key,
            extensions,
            scheme: Scheme::of(oid, parameters),
            signed: signed.to_vec(),
            signature,
        })
    }

    /// Returns whether the certificate may sign others when it is a trusted root. Before version 3
    /// there was no way to mark a CA.
    pub(super) fn may_sign_as_root(&self) -> bool {
        self.version < 3 || self.may_sign()
    }

    pub(super) fn may_sign(&self) -> bool {
        self.extensions.is_ca && !self.extensions.forbids_signing
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.signature == other.signature && self.signed == other.signed
    }
}

fn version(fields: &mut Reader<'_>) -> Option<i64> {
    if !fields.is_at(NESTED_FIELD) {
        return Some(1);
    }
    let mut field = fields.nested(NESTED_FIELD)?;
    let number = field.number(INTEGER)?;
    (field.is_empty() && (0..3).contains(&number)).then(|| number + 1)
}

/// Checks all parts of a distinguished name, and returns its last common name.
fn common_name(name: &[u8]) -> Option<String> {
    let (mut parts, mut found) = (Reader(name).nested(SEQUENCE)?, String::new());
    while !parts.is_empty() {
        for mut attribute in parts.nested(SET)?.all(|set| set.nested(SEQUENCE))? {
            if let (COMMON_NAME, text) = (attribute.oid()?, attribute.text()?) {
                found = text;
            }
        }
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, GeneralSubtree, KeyPair, SanType};

    use super::*;

    #[test]
    fn a_truncated_or_altered_certificate_never_parses_as_the_original() {
        let mut params = CertificateParams::new(["a.b".to_owned(), "::1".to_owned()]).unwrap();
        params.subject_alt_names.push(SanType::URI("a://u@b:1/%20#c".try_into().unwrap()));
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Constrained(1));
        params.key_usages = vec![rcgen::KeyUsagePurpose::KeyCertSign];
        params.name_constraints = Some(rcgen::NameConstraints {
            permitted_subtrees: vec![GeneralSubtree::Rfc822Name("a@b".to_owned())],
            excluded_subtrees: vec![GeneralSubtree::IpAddress("10.0.0.0/8".parse().unwrap())],
        });
        let der = params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec();
        let original = Certificate::parse(&der).unwrap();
        for at in 0..der.len() {
            assert!(Certificate::parse(&der[..at]).is_none(), "cut at {at}");
            for change in [1, 2, 4, 8, 16, 32, 64, 128, 255, der[at].max(1)] {
                let mut damaged = der.clone();
                damaged[at] ^= change;
                assert!(Certificate::parse(&damaged).is_none_or(|it| !it.is_same(&original)));
            }
        }
    }
}
