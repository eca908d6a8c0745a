//! Parses certificate revocation lists.
//!
//! Source:     RFC 5280, section 5.1.

use super::der::{BIT_STRING, INTEGER, NESTED_FIELD, Reader, SEQUENCE};

/// The content of one revocation list.
pub struct RevocationList<'a> {
    pub(crate) issuer: &'a [u8],
    /// Without leading zeros.
    pub(crate) serials: Vec<Vec<u8>>,
    /// The bytes after the list.
    pub(crate) rest: &'a [u8],
}

/// Parses the revocation list at the start of `der`, or returns `None` if it is malformed. As in
/// etcd, its dates and signature are not verified.
#[must_use]
pub fn revoked_serials(der: &[u8]) -> Option<RevocationList<'_>> {
    let mut input = Reader(der);
    let mut outer = input.nested(SEQUENCE)?;
    let mut fields = outer.nested(SEQUENCE)?;
    let _algorithm = outer.bytes(SEQUENCE)?;
    let _signature = outer.bytes(BIT_STRING)?;

    let _version = fields.optional(INTEGER)?;
    let _algorithm = fields.bytes(SEQUENCE)?;
    let issuer = fields.is_at(SEQUENCE).then(|| fields.whole())??;
    let _this_update = fields.is_at_time().then(|| fields.any())??;
    if fields.is_at_time() {
        let _next_update = fields.any()?;
    }
    let serials = fields.optional(SEQUENCE)?.all(|entries| {
        let serial = entries.nested(SEQUENCE)?.bytes(INTEGER)?;
        Some(serial.iter().copied().skip_while(|byte| *byte == 0).collect())
    })?;
    let _extensions = fields.optional(NESTED_FIELD)?;
    // Entries that were not recognised must not pass for an empty list.
    fields.is_empty().then_some(RevocationList { issuer, serials, rest: input.0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sequence(parts: &[&[u8]]) -> Vec<u8> {
        let content = parts.concat();
        [vec![SEQUENCE, u8::try_from(content.len()).unwrap()], content].concat()
    }

    #[test]
    fn a_crl_parses_with_any_combination_of_optional_fields() {
        const TIME: &[u8] = b"\x17\x0d200101000000Z";
        const EMPTY: &[u8] = b"\x30\x00";
        let list = |fields: &[&[u8]]| sequence(&[&sequence(fields), EMPTY, b"\x03\x01\x00"]);
        let entry = |serial: &[u8]| sequence(&[serial, TIME]);
        let entries = sequence(&[&entry(b"\x02\x01\x07"), &entry(b"\x02\x02\x00\x80")]);
        for present in 0..16 {
            let optional = |bit: u8, field| if present & bit == 0 { &[][..] } else { field };
            let der = list(&[
                optional(1, b"\x02\x01\x01"),
                EMPTY,
                EMPTY,
                TIME,
                optional(2, TIME),
                optional(4, &entries),
                optional(8, b"\xa0\x02\x30\x00"),
            ]);
            let expected = if present & 4 == 0 { vec![] } else { vec![vec![7], vec![0x80]] };
            assert_eq!(revoked_serials(&der).map(|it| it.serials), Some(expected), "{present:04b}");
            assert!((0..der.len()).all(|end| revoked_serials(&der[..end]).is_none()));
        }
        assert!(revoked_serials(&list(&[EMPTY, EMPTY, &entries])).is_none());
        assert!(revoked_serials(&list(&[EMPTY, EMPTY, TIME, b"\x05\x00", &entries])).is_none());
    }
}
