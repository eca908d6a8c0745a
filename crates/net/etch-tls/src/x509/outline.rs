//! Reads single fields of a certificate without validating the others. A member may present a
//! certificate that it would reject itself, because only the other side validates it.

use super::certificate::COMMON_NAME;
use super::der::{INTEGER, NESTED_FIELD, OID, Reader, SEQUENCE, SET};

/// The fields of a DER certificate, split but not validated. Never base trust on them.
#[derive(Debug)]
pub struct Outline<'a> {
    validity: Reader<'a>,
    subject: Reader<'a>,
    /// The encoded `SubjectPublicKeyInfo`.
    pub public_key: &'a [u8],
}

impl<'a> Outline<'a> {
    /// Returns `None` if `der` does not have the structure of a certificate.
    #[must_use]
    pub fn parse(der: &'a [u8]) -> Option<Self> {
        let mut fields = Reader(der).nested(SEQUENCE)?.nested(SEQUENCE)?;
        let _version = fields.optional(NESTED_FIELD)?;
        let _serial = fields.bytes(INTEGER)?;
        let _algorithm = fields.bytes(SEQUENCE)?;
        let _issuer = fields.bytes(SEQUENCE)?;
        Some(Self {
            validity: fields.nested(SEQUENCE)?,
            subject: fields.nested(SEQUENCE)?,
            public_key: fields.whole()?,
        })
    }

    /// Returns the subject's last non-empty common name, even if its string type does not allow its
    /// characters.
    #[must_use]
    pub fn common_name(&self) -> Option<String> {
        let sets = self.subject.all(|sets| sets.nested(SET)?.all(|set| set.nested(SEQUENCE)))?;
        sets.into_iter().flatten().rev().find_map(|mut attribute| {
            attribute.bytes(OID).filter(|oid| *oid == COMMON_NAME)?;
            let mut raw = attribute;
            let name =
                attribute.text().or_else(|| Some(String::from_utf8_lossy(raw.any()?.1).into()));
            name.filter(|name| !name.is_empty())
        })
    }

    /// Returns the start of the validity in seconds since 1970, unless it is malformed.
    #[must_use]
    pub fn not_before(&self) -> Option<i64> {
        let mut validity = self.validity;
        validity.time()
    }

    /// Returns the expiry in seconds since 1970, unless it is malformed.
    #[must_use]
    pub fn not_after(&self) -> Option<i64> {
        let mut validity = self.validity;
        let _not_before = validity.any()?;
        validity.time()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair, PublicKeyData as _};

    use super::super::Certificate;
    use super::*;

    #[test]
    fn name_expiry_and_key_are_readable_from_an_invalid_certificate() {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "m_1");
        params.not_after = rcgen::date_time_ymd(2000, 2, 29);
        params.serial_number = Some(b"serial".to_vec().into());
        let mut der = params.self_signed(&key).unwrap().der().to_vec();
        let serial_at = der.windows(6).position(|it| it == b"serial").unwrap();
        der[serial_at] |= 0x80;
        // As a PrintableString, the name must not have an underscore.
        let name_at = der.windows(5).rposition(|it| it == b"\x0c\x03m_1").unwrap();
        der[name_at] = 0x13;
        assert!(Certificate::parse(&der).is_none(), "the serial number is negative");

        let outline = Outline::parse(&der).unwrap();
        assert_eq!(outline.common_name().as_deref(), Some("m_1"));
        assert_eq!(outline.not_after(), Some(951_782_400));
        assert_eq!(outline.public_key, key.subject_public_key_info());
    }
}
