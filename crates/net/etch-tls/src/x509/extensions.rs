//! The extensions of a certificate.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::constraints::NameConstraints;
use super::der::{FIELD, INTEGER, NESTED_FIELD, OCTET_STRING, OID, Reader, SEQUENCE};
use super::uri;

const SUBJECT_KEY_ID: &[u8] = b"\x55\x1d\x0e";
const KEY_USAGE: &[u8] = b"\x55\x1d\x0f";
const ALTERNATIVE_NAMES: &[u8] = b"\x55\x1d\x11";
const BASIC_CONSTRAINTS: &[u8] = b"\x55\x1d\x13";
const NAME_CONSTRAINTS: &[u8] = b"\x55\x1d\x1e";
const DISTRIBUTION_POINTS: &[u8] = b"\x55\x1d\x1f";
const POLICIES: &[u8] = b"\x55\x1d\x20";
const POLICY_MAPPINGS: &[u8] = b"\x55\x1d\x21";
const AUTHORITY_KEY_ID: &[u8] = b"\x55\x1d\x23";
const POLICY_CONSTRAINTS: &[u8] = b"\x55\x1d\x24";
const EXTENDED_KEY_USAGE: &[u8] = b"\x55\x1d\x25";
const INHIBIT_ANY_POLICY: &[u8] = b"\x55\x1d\x36";
const AUTHORITY_ACCESS: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x01\x01";

/// The tags of the supported name types.
pub(super) const EMAIL: u8 = FIELD + 1;
pub(super) const DNS: u8 = FIELD + 2;
pub(super) const URI: u8 = FIELD + 6;
pub(super) const ADDRESS: u8 = FIELD + 7;

/// The bit `keyCertSign` in the first byte of the key usage.
const SIGNS_CERTIFICATES: u8 = 0x04;

/// What the extensions say. The default is that of a certificate without any.
#[derive(Debug, Default)]
pub(crate) struct Extensions {
    pub(super) is_ca: bool,
    /// Whether there are key usages, and signing certificates is not among them.
    pub(super) forbids_signing: bool,
    /// How many intermediates are allowed between this certificate and the leaf.
    pub(super) path_length: Option<usize>,
    /// The extended key usages. An empty list allows all.
    pub(super) purposes: Vec<Vec<u8>>,
    pub(crate) names: Names,
    pub(super) constraints: NameConstraints,
    pub(super) policies: Policies,
    pub(super) subject_key_id: Vec<u8>,
    pub(super) authority_key_id: Vec<u8>,
    /// Whether a critical extension is not understood, or not completely.
    pub(super) has_unhandled: bool,
}

/// The subject alternative names.
#[derive(Debug, Default)]
pub(crate) struct Names {
    /// The whole extension, if there is one.
    pub(super) encoded: Option<Vec<u8>>,
    pub(crate) dns: Vec<String>,
    pub(crate) addresses: Vec<IpAddr>,
    pub(super) emails: Vec<String>,
    /// For each URI its host and port; empty if it has none.
    pub(super) uri_hosts: Vec<String>,
}

/// The contents of the four policy extensions.
#[derive(Debug, Default)]
pub(super) struct Policies {
    pub(super) asserted: BTreeSet<Vec<u8>>,
    /// Pairs of an issuer's policy and the subject's equivalent policy.
    pub(super) mappings: Vec<(Vec<u8>, Vec<u8>)>,
    /// The number of further certificates after which a policy is required.
    pub(super) required_after: Option<usize>,
    /// The number of further certificates after which mappings are forbidden.
    pub(super) no_mapping_after: Option<usize>,
    /// The number of further certificates after which "any policy" does not count.
    pub(super) no_any_after: Option<usize>,
}

impl Extensions {
    pub(super) fn parse(list: Reader<'_>) -> Option<Self> {
        let (mut extensions, mut seen) = (Self::default(), BTreeSet::new());
        for mut fields in list.all(|list| list.nested(SEQUENCE))? {
            let (oid, is_critical) = (fields.oid()?, fields.flag()?);
            let is_only_a_hint =
                matches!(oid, SUBJECT_KEY_ID | AUTHORITY_KEY_ID | AUTHORITY_ACCESS);
            if !seen.insert(oid) || (is_critical && is_only_a_hint) {
                return None;
            }
            let is_understood = extensions.read(oid, fields.nested(OCTET_STRING)?)?;
            extensions.has_unhandled |= is_critical && !is_understood;
        }
        Some(extensions)
    }

    /// Reads one extension, and returns whether it was understood.
    fn read(&mut self, oid: &[u8], mut value: Reader<'_>) -> Option<bool> {
        match oid {
            ALTERNATIVE_NAMES => return self.names.read(value),
            NAME_CONSTRAINTS => return self.constraints.read(value),
            BASIC_CONSTRAINTS => {
                let mut fields = value.nested(SEQUENCE)?;
                self.is_ca = fields.flag()?;
                if fields.is_at(INTEGER) {
                    self.path_length = Some(fields.number(INTEGER)?.try_into().ok()?);
                }
            }
            KEY_USAGE => {
                let bits = value.bits()?;
                let [first, second] = [0, 1].map(|at| bits.get(at).copied().unwrap_or(0));
                // Nine bits are defined.
                let has_any = first != 0 || second >= 0x80;
                self.forbids_signing = has_any && first & SIGNS_CERTIFICATES == 0;
            }
            EXTENDED_KEY_USAGE => {
                self.purposes = value.nested(SEQUENCE)?.all(|list| Some(list.oid()?.to_vec()))?;
            }
            SUBJECT_KEY_ID => self.subject_key_id = value.bytes(OCTET_STRING)?.to_vec(),
            AUTHORITY_KEY_ID => {
                self.authority_key_id = value.nested(SEQUENCE)?.optional(FIELD)?.0.to_vec();
            }
            DISTRIBUTION_POINTS => drop(value.nested(SEQUENCE)?.all(skip_distribution_point)?),
            AUTHORITY_ACCESS => drop(value.nested(SEQUENCE)?.all(skip_access_method)?),
            _ => return self.policies.read(oid, value),
        }
        Some(true)
    }
}

impl Names {
    /// Returns whether at least one name was understood.
    fn read(&mut self, mut value: Reader<'_>) -> Option<bool> {
        self.encoded = Some(value.0.to_vec());
        let names = value.nested(SEQUENCE)?.all(Reader::any)?;
        for &(tag, name) in &names {
            match tag {
                DNS => self.dns.push(ascii(name)?.to_owned()),
                ADDRESS => self.addresses.push(address(name)?),
                EMAIL => self.emails.push(ascii(name)?.to_owned()),
                URI => self.uri_hosts.push(uri::host(ascii(name)?)?.to_owned()),
                _ => {}
            }
        }
        Some(names.iter().any(|(tag, _)| matches!(*tag, DNS | ADDRESS | EMAIL | URI)))
    }
}

impl Policies {
    /// Returns whether this is a policy extension.
    fn read(&mut self, oid: &[u8], mut value: Reader<'_>) -> Option<bool> {
        // A negative number has no effect.
        let count = |from: &mut Reader<'_>, tag| Some(usize::try_from(from.number(tag)?).ok());
        match oid {
            POLICIES => {
                let list =
                    value.nested(SEQUENCE)?.all(|list| list.nested(SEQUENCE)?.large_oid())?;
                self.asserted = list.iter().map(|policy| policy.to_vec()).collect();
                return (self.asserted.len() == list.len()).then_some(true);
            }
            POLICY_MAPPINGS => {
                self.mappings = value.nested(SEQUENCE)?.all(|list| {
                    let mut pair = list.nested(SEQUENCE)?;
                    Some((pair.bytes(OID)?.to_vec(), pair.bytes(OID)?.to_vec()))
                })?;
            }
            POLICY_CONSTRAINTS => {
                let mut fields = value.nested(SEQUENCE)?;
                if fields.is_at(FIELD) {
                    self.required_after = count(&mut fields, FIELD)?;
                }
                if fields.is_at(FIELD + 1) {
                    self.no_mapping_after = count(&mut fields, FIELD + 1)?;
                }
            }
            INHIBIT_ANY_POLICY => self.no_any_after = count(&mut value, INTEGER)?,
            _ => return Some(false),
        }
        Some(true)
    }
}

fn skip_distribution_point(list: &mut Reader<'_>) -> Option<()> {
    let mut point = list.nested(SEQUENCE)?;
    if point.is_at(NESTED_FIELD) {
        let mut names = point.nested(NESTED_FIELD)?.nested(NESTED_FIELD)?;
        while names.is_at(URI) {
            names.any()?;
        }
    }
    Some(())
}

fn skip_access_method(list: &mut Reader<'_>) -> Option<()> {
    let mut fields = list.nested(SEQUENCE)?;
    fields.oid()?;
    fields.optional(URI).map(drop)
}

pub(super) fn ascii(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| text.is_ascii())
}

pub(super) fn address(bytes: &[u8]) -> Option<IpAddr> {
    let short = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    short.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}
