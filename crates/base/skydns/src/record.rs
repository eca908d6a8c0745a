//! The JSON in the value of a key.

use std::collections::BTreeMap;

use gojson::read::{self, Value as Json};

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
pub struct RecordError(String);

impl Record {
    /// Reads a record as Go does: field names in any case, `null` for a missing field, and unknown
    /// fields ignored.
    ///
    /// # Errors
    /// The value is not a JSON object, or a field has the wrong type.
    pub fn parse(value: &[u8]) -> Result<Self, RecordError> {
        let Json::Object(fields) = read::parse(value).map_err(RecordError)? else {
            return Err(RecordError("expected a JSON object".to_owned()));
        };

        let mut record = Self::default();
        for (name, value) in fields {
            record.set(&name.to_ascii_lowercase(), value).map_err(|expected| {
                RecordError(format!("{:?} must be {expected}", name.to_ascii_lowercase()))
            })?;
        }
        Ok(record)
    }

    /// Sets a field. The error says what the field takes.
    fn set(&mut self, name: &str, value: Json) -> Result<(), &'static str> {
        match (name, value) {
            // CoreDNS ignores these fields, so invalid values in them must not invalidate the record.
            ("tags", Json::List(tags)) => {
                self.tags =
                    tags.into_iter().map(text).collect::<Result<_, _>>().unwrap_or_default();
            }
            ("meta", Json::Object(meta)) => {
                let meta = meta.into_iter().map(|(name, value)| text(value).map(|it| (name, it)));
                self.meta = meta.collect::<Result<_, _>>().unwrap_or_default();
            }
            ("tags", _) => self.tags.clear(),
            ("meta", _) => self.meta.clear(),

            (_, Json::Null) => {}
            ("host", value) => self.host = text(value)?,
            ("port", value) => self.port = number(value)?,
            ("priority", value) => self.priority = number(value)?,
            ("weight", value) => self.weight = number(value)?,
            ("text", value) => self.text = text(value)?,
            ("mail", Json::Boolean(mail)) => self.mail = mail,
            ("mail", _) => return Err("true or false"),
            ("ttl", value) => self.ttl = number(value)?,
            ("targetstrip", value) => self.target_strip = number(value)?,
            ("group", value) => self.group = text(value)?,
            _ => {}
        }
        Ok(())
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

fn text(value: Json) -> Result<String, &'static str> {
    if let Json::Text(text) = value { Ok(text) } else { Err("a string") }
}

fn number<T: std::str::FromStr>(value: Json) -> Result<T, &'static str> {
    let Json::Number(digits) = value else { return Err("a number, without quotes") };
    digits.parse().map_err(|_| "a whole number within its range")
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
