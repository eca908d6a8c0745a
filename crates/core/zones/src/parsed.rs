//! A record in the form from which answers are made.

use std::net::IpAddr;
use std::sync::Arc;

use skydns::{Record, RecordError};

use crate::name::Name;

/// Maximum size of a value. It ensures that the record's text fits into an answer over TCP.
const VALUE_MAX_BYTES: usize = 32 << 10;
/// The estimated memory that a tag takes besides its text, in the record and in the index's tag
/// map.
const TAG_BYTES: usize = 64;
const PRIORITY_DEFAULT: u16 = 10;
const WEIGHT_DEFAULT: u32 = 100;
/// Resolvers treat a higher TTL as 0 (RFC 2181, section 8).
const TTL_MAX_SECONDS: u32 = i32::MAX.cast_unsigned();

/// Why a key is missing from answers.
#[derive(Debug, thiserror::Error)]
pub enum InvalidRecordError {
    /// The value is not a record.
    #[error(transparent)]
    Json(#[from] RecordError),
    /// The value is too large.
    #[error("the value has more than {VALUE_MAX_BYTES} bytes")]
    Large,
    /// The host cannot be used.
    #[error("\"host\" is neither an IP address nor a DNS name; a port belongs in \"port\"")]
    Host,
    /// A number is out of range.
    #[error(
        "omitted from SRV, MX and NS answers: \"port\" and \"priority\" must be from 0 to 65535, and \"weight\" from \
         0 to 4294967295"
    )]
    Number,
    /// The key cannot be turned into a DNS name.
    #[error(
        "omitted from SRV, MX and NS answers: the key is not a valid DNS name; use 1 to 63 characters between slashes and \
         253 in all, or \"targetstrip\""
    )]
    Key,
    /// There is no room for the record.
    #[error("the DNS records reached their memory limit; delete some, or add memory")]
    Memory,
}

/// The parts of a record that answers are made of. Parts that could not be read are empty.
#[derive(Debug, Default)]
pub(crate) struct Parsed {
    pub(crate) host: Option<Host>,
    pub(crate) target: Option<Target>,
    pub(crate) text: Option<Arc<[u8]>>,
    pub(crate) group: Box<str>,
    /// The tags, in lower case, by which a query for `TAG.SERVICE` selects this record.
    pub(crate) tags: Box<[Box<[u8]>]>,
    /// The TTL in seconds, or 0 if the record sets none.
    pub(crate) ttl: u32,
    /// The ID of the key's lease, or 0 for none.
    pub(crate) lease: i64,
    pub(crate) is_flawed: bool,
}

#[derive(Debug)]
pub(crate) enum Host {
    Address(IpAddr),
    Name(Name),
}

/// What an SRV, MX or NS points to.
#[derive(Debug)]
pub(crate) struct Target {
    /// The host if it is a DNS name; otherwise the name derived from the key.
    pub(crate) name: Name,
    pub(crate) port: u16,
    pub(crate) priority: u16,
    /// The record's share of the traffic among records of the same priority. It is never 0.
    pub(crate) weight: u32,
    pub(crate) takes_mail: bool,
}

impl Parsed {
    /// Parses the value of the key at `path`. Returns the parts that can be used, even if there is
    /// also an error. `zone_labels` is the number of labels in the name of the key's zone.
    pub(crate) fn read(
        path: &[u8],
        zone_labels: usize,
        value: &[u8],
        lease: i64,
    ) -> (Self, Result<(), InvalidRecordError>) {
        let mut parsed = Self { lease, ..Self::default() };
        let outcome = parsed.fill(path, zone_labels, value);
        parsed.is_flawed = outcome.is_err();
        (parsed, outcome)
    }

    /// Sets the fields from a value. After an error, the fields that are already set stay in use.
    fn fill(
        &mut self,
        path: &[u8],
        zone_labels: usize,
        value: &[u8],
    ) -> Result<(), InvalidRecordError> {
        if value.len() > VALUE_MAX_BYTES {
            return Err(InvalidRecordError::Large);
        }

        let record = Record::parse(value)?;
        if !record.host.is_empty() {
            self.host = Some(Host::parse(&record.host).ok_or(InvalidRecordError::Host)?);
        }

        self.text = (!record.text.is_empty()).then(|| unescape(record.text.as_bytes()).into());
        self.group = record.group.as_str().into();
        self.tags =
            record.tags.iter().map(|tag| tag.as_bytes().to_ascii_lowercase().into()).collect();
        self.ttl = record.ttl.min(TTL_MAX_SECONDS);

        // Build `target`, which only SRV, MX and NS answers use. It comes last, so that a bad key,
        // port, priority or weight leaves the other fields usable. A target must be a DNS name. If
        // the host is an IP address, the name is derived from the key: `/lan/shop/web/x1` gives
        // `x1.web.shop.lan`.
        let name = match &self.host {
            None => return Ok(()),
            Some(Host::Name(name)) => name.clone(),
            Some(Host::Address(_)) => name_of_key(path, zone_labels, record.target_strip)
                .ok_or(InvalidRecordError::Key)?,
        };
        self.target = Some(Target::new(name, &record).ok_or(InvalidRecordError::Number)?);
        Ok(())
    }

    /// Returns the size of the fields' heap allocations.
    pub(crate) fn heap_bytes(&self) -> usize {
        let name = match (&self.host, &self.target) {
            (Some(Host::Name(name)), _) | (_, Some(Target { name, .. })) => name.as_bytes().len(),
            _ => 0,
        };
        let tags: usize = self.tags.iter().map(|tag| TAG_BYTES + tag.len()).sum();
        name + tags + self.text.as_ref().map_or(0, |text| text.len()) + self.group.len()
    }
}

impl Host {
    fn parse(text: &str) -> Option<Self> {
        if let Ok(address) = text.parse::<IpAddr>() {
            return Some(Self::Address(address.to_canonical()));
        }

        let name = Name::parse(text)?;

        // A mistyped address or a URL would become a CNAME that never resolves. A slash is allowed,
        // because delegated reverse zones have one in their names (RFC 2317).
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.*/".contains(&byte);
        if !text.bytes().all(is_plain) {
            return None;
        }

        // The mistyped addresses `10.0.0.256` and `10.0.0.0/8` consist of allowed characters.
        // Reject them by their last label, which has only digits and slashes.
        let is_number =
            |label: &[u8]| label.iter().all(|byte| byte.is_ascii_digit() || *byte == b'/');
        if name.labels().last().is_some_and(is_number) {
            return None;
        }

        Some(Self::Name(name))
    }
}

impl Target {
    fn new(name: Name, record: &Record) -> Option<Self> {
        let priority = record.priority.try_into().ok()?;
        let weight = record.weight.try_into().ok()?;
        Some(Self {
            name,
            port: record.port.try_into().ok()?,
            priority: if priority == 0 { PRIORITY_DEFAULT } else { priority },
            weight: if weight == 0 { WEIGHT_DEFAULT } else { weight },
            takes_mail: record.mail,
        })
    }
}

/// Returns the DNS name of a key without its first `strip` labels. If the shortened name would be
/// outside the zone, no label is stripped. As in CoreDNS, a dot in a key separates labels too.
fn name_of_key(path: &[u8], zone_labels: usize, strip: i64) -> Option<Name> {
    // A query for a name with a zero byte finds no key, so this name would never resolve.
    if path.contains(&0) {
        return None;
    }

    // A slash at the end of a key would yield an empty label, which a DNS name cannot have.
    let path = path.strip_suffix(b"/").unwrap_or(path).strip_prefix(b"/")?;
    let labels =
        path.rsplit(|byte| *byte == b'/').flat_map(|part| part.split(|byte| *byte == b'.'));

    // A negative `strip` is ignored too. `max(1)` keeps at least one label in the root zone.
    let strip = usize::try_from(strip)
        .ok()
        .filter(|strip| strip.saturating_add(zone_labels.max(1)) <= labels.clone().count());
    Name::from_labels(labels.skip(strip.unwrap_or(0)))
}

/// Decodes backslash escapes as in a zone file: both `\;` and the decimal `\059` give `;`. CoreDNS
/// reads a record's text in the same way.
fn unescape(mut text: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    loop {
        let (byte, rest) = match text {
            [b'\\', a @ b'0'..=b'9', b @ b'0'..=b'9', c @ b'0'..=b'9', rest @ ..] => {
                let add = |sum: u8, digit: &u8| sum.wrapping_mul(10).wrapping_add(digit - b'0');
                ([a, b, c].into_iter().fold(0, add), rest)
            }
            [] | [b'\\'] => return plain,
            [b'\\', byte, rest @ ..] | [byte, rest @ ..] => (*byte, rest),
        };
        plain.push(byte);
        text = rest;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn srv_answers_have_the_instances_of_the_shared_vectors() {
        let text = include_str!("../../../base/registry/tests/vectors.json");
        let vectors: Value = serde_json::from_str(text).unwrap();
        for case in vectors["records"].as_array().unwrap() {
            let path = format!("/internal/service/{}", case["key"].as_str().unwrap_or("web/a"));
            let value = case["value"].as_str().unwrap();
            let (parsed, _) = Parsed::read(path.as_bytes(), 2, value.as_bytes(), 0);

            let found =
                parsed.target.map(|it| format!(":{} {} {}", it.port, it.priority, it.weight));
            match (case["instance"].as_str(), found) {
                (Some(instance), Some(found)) => assert!(instance.contains(&found), "{case}"),
                (instance, found) => assert_eq!(instance, found.as_deref(), "{case}"),
            }
        }
    }
}
