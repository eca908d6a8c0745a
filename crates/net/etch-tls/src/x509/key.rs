//! Public keys, and the signatures on certificates.

use aws_lc_rs::signature::{self, ParsedPublicKey, UnparsedPublicKey, VerificationAlgorithm};

use super::der::{INTEGER, NESTED_FIELD, NULL, Reader, SEQUENCE};

/// The start of the object identifiers of PKCS #1, which differ in their last byte.
const PKCS1: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01";
/// The same for signatures with ECDSA and SHA-2.
const ECDSA_WITH_SHA2: &[u8] = b"\x2a\x86\x48\xce\x3d\x04\x03";
/// The same for the hashes of SHA-2.
const SHA2: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x02";
const RSA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
const MGF1: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x08";
const ELLIPTIC_CURVE: &[u8] = b"\x2a\x86\x48\xce\x3d\x02\x01";
const DSA: &[u8] = b"\x2a\x86\x48\xce\x38\x04\x01";
const X25519: &[u8] = b"\x2b\x65\x6e";
const ED25519: &[u8] = b"\x2b\x65\x70";
const P256: &[u8] = b"\x2a\x86\x48\xce\x3d\x03\x01\x07";
const P384: &[u8] = b"\x2b\x81\x04\x00\x22";
const P521: &[u8] = b"\x2b\x81\x04\x00\x23";

const RSA_BITS_MIN: usize = 2048;
/// A larger key takes too long to verify with.
const RSA_BITS_MAX: usize = 8192;
/// The first byte of a point that has both coordinates.
const UNCOMPRESSED: u8 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Rsa,
    P256,
    P384,
    P521,
    Ed25519,
    /// A key that is too weak or of an unsupported type. Its certificate may still be sent as an
    /// unused extra.
    Unusable,
}

/// The public key of a certificate.
#[derive(Debug)]
pub(crate) struct Key {
    kind: Kind,
    /// The whole `SubjectPublicKeyInfo`.
    pub(crate) info: Vec<u8>,
    /// The content of its algorithm identifier.
    pub(crate) algorithm: Vec<u8>,
    /// The key itself.
    pub(crate) bytes: Vec<u8>,
}

impl Key {
    pub(super) fn parse(info: &[u8]) -> Option<Self> {
        let mut fields = Reader(info).nested(SEQUENCE)?;
        let algorithm = { fields }.bytes(SEQUENCE)?.to_vec();
        let (identifier, bytes) = (fields.algorithm()?, fields.aligned_bits()?);
        let kind = match identifier {
            (RSA, NULL) => rsa_kind(bytes)?,
            (ELLIPTIC_CURVE, curve) => curve_kind(Reader(curve).oid()?, bytes)?,
            (ED25519, []) if bytes.len() == 32 => Kind::Ed25519,
            (X25519, []) if bytes.len() == 32 => Kind::Unusable,
            (RSA | ED25519 | X25519 | DSA, _) => return None,
            _ => Kind::Unusable,
        };
        Some(Self { kind, info: info.to_vec(), algorithm, bytes: bytes.to_vec() })
    }

    pub(crate) fn is_usable(&self) -> bool {
        self.kind != Kind::Unusable
    }

    pub(super) fn has_signed(&self, scheme: Scheme, message: &[u8], signature: &[u8]) -> bool {
        use Hash::{Sha256, Sha384, Sha512};
        let algorithm: &'static dyn VerificationAlgorithm = match (self.kind, scheme) {
            (Kind::Rsa, Scheme::Pkcs1(Sha256)) => &signature::RSA_PKCS1_2048_8192_SHA256,
            (Kind::Rsa, Scheme::Pkcs1(Sha384)) => &signature::RSA_PKCS1_2048_8192_SHA384,
            (Kind::Rsa, Scheme::Pkcs1(Sha512)) => &signature::RSA_PKCS1_2048_8192_SHA512,
            (Kind::Rsa, Scheme::Pss(Sha256)) => &signature::RSA_PSS_2048_8192_SHA256,
            (Kind::Rsa, Scheme::Pss(Sha384)) => &signature::RSA_PSS_2048_8192_SHA384,
            (Kind::Rsa, Scheme::Pss(Sha512)) => &signature::RSA_PSS_2048_8192_SHA512,
            (Kind::P256, Scheme::Ecdsa(Sha256)) => &signature::ECDSA_P256_SHA256_ASN1,
            (Kind::P256, Scheme::Ecdsa(Sha384)) => &signature::ECDSA_P256_SHA384_ASN1,
            (Kind::P256, Scheme::Ecdsa(Sha512)) => &signature::ECDSA_P256_SHA512_ASN1,
            (Kind::P384, Scheme::Ecdsa(Sha256)) => &signature::ECDSA_P384_SHA256_ASN1,
            (Kind::P384, Scheme::Ecdsa(Sha384)) => &signature::ECDSA_P384_SHA384_ASN1,
            (Kind::P384, Scheme::Ecdsa(Sha512)) => &signature::ECDSA_P384_SHA512_ASN1,
            (Kind::P521, Scheme::Ecdsa(Sha256)) => &signature::ECDSA_P521_SHA256_ASN1,
            (Kind::P521, Scheme::Ecdsa(Sha384)) => &signature::ECDSA_P521_SHA384_ASN1,
            (Kind::P521, Scheme::Ecdsa(Sha512)) => &signature::ECDSA_P521_SHA512_ASN1,
            (Kind::Ed25519, Scheme::Ed25519) => &signature::ED25519,
            _ => return false,
        };
        UnparsedPublicKey::new(algorithm, &self.bytes).verify(message, signature).is_ok()
    }
}

fn rsa_kind(bytes: &[u8]) -> Option<Kind> {
    let mut fields = Reader(bytes).nested(SEQUENCE)?;
    let (modulus, exponent) = (fields.unsigned()?, fields.number(INTEGER)?);
    let bits = modulus.len() * 8 - usize::try_from(modulus.first()?.leading_zeros()).ok()?;
    let is_usable = bits >= RSA_BITS_MIN && (3..=i64::from(i32::MAX)).contains(&exponent);
    let kind = if is_usable { Kind::Rsa } else { Kind::Unusable };
    (exponent > 0 && bits <= RSA_BITS_MAX).then_some(kind)
}

fn curve_kind(curve: &[u8], point: &[u8]) -> Option<Kind> {
    let (kind, algorithm) = match curve {
        P256 => (Kind::P256, &signature::ECDSA_P256_SHA256_ASN1),
        P384 => (Kind::P384, &signature::ECDSA_P384_SHA384_ASN1),
        P521 => (Kind::P521, &signature::ECDSA_P521_SHA512_ASN1),
        _ => return None,
    };
    (point.first() == Some(&UNCOMPRESSED) && ParsedPublicKey::new(algorithm, point).is_ok())
        .then_some(kind)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

/// How a certificate is signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scheme {
    Pkcs1(Hash),
    Pss(Hash),
    Ecdsa(Hash),
    Ed25519,
}

impl Scheme {
    /// Returns `None` for an algorithm that is unknown or broken, such as those with SHA-1.
    pub(super) fn of(oid: &[u8], parameters: &[u8]) -> Option<Self> {
        Some(match oid.split_last()? {
            (10, PKCS1) => Self::Pss(pss_hash(parameters)?),
            (11, PKCS1) => Self::Pkcs1(Hash::Sha256),
            (12, PKCS1) => Self::Pkcs1(Hash::Sha384),
            (13, PKCS1) => Self::Pkcs1(Hash::Sha512),
            (2, ECDSA_WITH_SHA2) => Self::Ecdsa(Hash::Sha256),
            (3, ECDSA_WITH_SHA2) => Self::Ecdsa(Hash::Sha384),
            (4, ECDSA_WITH_SHA2) => Self::Ecdsa(Hash::Sha512),
            _ if oid == ED25519 && parameters.is_empty() => Self::Ed25519,
            _ => return None,
        })
    }
}

/// Message and mask must use the same hash, and the salt must be as long as that hash.
fn pss_hash(parameters: &[u8]) -> Option<Hash> {
    let hash = |mut identifier: Reader<'_>| {
        let (oid, [] | NULL) = identifier.algorithm()? else { return None };
        match oid.strip_prefix(SHA2)? {
            [1] => Some((Hash::Sha256, 32)),
            [2] => Some((Hash::Sha384, 48)),
            [3] => Some((Hash::Sha512, 64)),
            _ => None,
        }
    };
    let mut fields = Reader(parameters).nested(SEQUENCE)?;
    let of_message = hash(fields.nested(NESTED_FIELD)?)?;
    let (MGF1, of_mask) = fields.nested(NESTED_FIELD + 1)?.algorithm()? else { return None };
    let salt = fields.nested(NESTED_FIELD + 2)?.number(INTEGER)?;
    let has_usual_end = fields.is_empty() || fields.nested(NESTED_FIELD + 3)?.number(INTEGER)? == 1;
    (hash(Reader(of_mask))? == of_message && salt == of_message.1 && has_usual_end)
        .then_some(of_message.0)
}
