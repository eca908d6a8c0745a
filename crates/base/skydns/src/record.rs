//! The JSON in the value of a key.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserializer as _, MapAccess, Visitor};

/// One record. A field that the JSON lacks is zero or empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// An IPv4 address, an IPv6 address or a name.
    pub host: String,
    /// The port in SRV answers.
    pub port: i64,
    /// The priority in SRV answers and the preference in MX answers; 0 means 10.
    pub priority: i64,
    /// The share among records of the same priority; 0 means 100.
    pub weight: i64,
    /// The text in TXT answers.
    pub text: String,
    /// Whether the record is also an MX.
    pub mail: bool,
    /// Seconds for which resolvers may cache an answer; 0 means the default.
    pub ttl: u32,
    /// Number of leading labels to strip from a target name that is derived from the key.
    pub target_strip: i64,
    /// Records of different groups are not answered together.
    pub group: String,
    /// Tags of an instance, by which clients select it. Only etch has this field.
    pub tags: Vec<String>,
    /// Metadata of an instance. Only etch has this field; DNS does not show it.
    pub meta: BTreeMap<String, String>,
}

/// Why a value is not a record.
#[derive(Debug, thiserror::Error)]
#[error("not a SkyDNS record: {0}")]
pub struct RecordError(serde_json::Error);

impl Record {
    /// Reads a record as Go does: field names in any case, `null` for a missing field, and unknown
    /// fields ignored.
    ///
    /// # Errors
    /// The value is not a JSON object, or a field has the wrong type.
    pub fn parse(value: &[u8]) -> Result<Self, RecordError> {
        let text = gojson::replace_broken(value);
        let mut json = serde_json::Deserializer::from_str(&text);
        let record = json.deserialize_map(Fields).map_err(RecordError)?;
        json.end().map_err(RecordError)?;
        Ok(record)
    }

    /// Writes the record as SkyDNS does, without the fields that are zero or empty.
    #[must_use]
    pub fn to_json(&self) -> String {
        use serde_json::Value;
        let fields: [(&str, Value); 11] = [
            ("host", self.host.as_str().into()),
            ("port", self.port.into()),
            ("priority", self.priority.into()),
            ("weight", self.weight.into()),
            ("text", self.text.as_str().into()),
            ("mail", self.mail.into()),
            ("ttl", self.ttl.into()),
            ("targetstrip", self.target_strip.into()),
            ("group", self.group.as_str().into()),
            ("tags", self.tags.as_slice().into()),
            ("meta", self.meta.clone().into_iter().collect()),
        ];
        let written = fields.map(|(name, value)| (name, value.to_string()));
        let written: Vec<String> = written
            .iter()
            .filter(|(_, value)| !matches!(value.as_str(), "\"\"" | "0" | "false" | "[]" | "{}"))
            .map(|(name, value)| format!("\"{name}\":{value}"))
            .collect();
        format!("{{{}}}", written.join(","))
    }
}

struct Fields;

impl<'de> Visitor<'de> for Fields {
    type Value = Record;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Record, A::Error> {
        let mut record = Record::default();
        while let Some(name) = map.next_key::<String>()? {
            match name.to_ascii_lowercase().as_str() {
                "host" => read(&mut map, &mut record.host)?,
                "port" => read(&mut map, &mut record.port)?,
                "priority" => read(&mut map, &mut record.priority)?,
                "weight" => read(&mut map, &mut record.weight)?,
                "text" => read(&mut map, &mut record.text)?,
                "mail" => read(&mut map, &mut record.mail)?,
                "ttl" => read(&mut map, &mut record.ttl)?,
                "targetstrip" => read(&mut map, &mut record.target_strip)?,
                "group" => read(&mut map, &mut record.group)?,
                // CoreDNS ignores these fields, so invalid values in them must not invalidate the
                // record.
                "tags" => {
                    record.tags = serde_json::from_value(map.next_value()?).unwrap_or_default()
                }
                "meta" => {
                    record.meta = serde_json::from_value(map.next_value()?).unwrap_or_default()
                }
                _ => drop(map.next_value::<serde::de::IgnoredAny>()?),
            }
        }
        Ok(record)
    }
}

fn read<'de, A: MapAccess<'de>, T: serde::Deserialize<'de>>(
    map: &mut A,
    field: &mut T,
) -> Result<(), A::Error> {
    if let Some(value) = map.next_value::<Option<T>>()? {
        *field = value;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_read_as_go_reads_them() {
        for (value, expected) in [
            (r#"{"host":"a","port":80}"#, Some(r#"{"host":"a","port":80}"#)),
            (r#"{"Host":"a","TTL":5,"x":[1]} "#, Some(r#"{"host":"a","ttl":5}"#)),
            (r#"{"host":"a","host":"b","host":null}"#, Some(r#"{"host":"b"}"#)),
            (r#"{"mail":true,"tags":["x"]}"#, Some(r#"{"mail":true,"tags":["x"]}"#)),
            (r#"{"tags":7}"#, Some("{}")),
            (r#"{"port":"80"}"#, None),
            (r#"{"port":80.5}"#, None),
            (r#"{"ttl":-1}"#, None),
            ("{} x", None),
            ("oops", None),
        ] {
            let read = Record::parse(value.as_bytes()).ok().map(|record| record.to_json());
            assert_eq!(read.as_deref(), expected, "{value}");
        }
    }
}
