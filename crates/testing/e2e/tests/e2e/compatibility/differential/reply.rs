//! A reply as a set of named fields, and the differences between two replies.

use std::collections::BTreeMap;
use std::fmt;

/// The value shown for a field that only one of the two replies has.
pub(super) const ABSENT: &str = "<absent>";
/// The name of the field that represents the result of the whole request.
const WHOLE: &str = "outcome";
/// Permitted difference in seconds between the remaining TTLs of two servers. Both servers round
/// TTLs down to seconds.
const TTL_SLACK_SECONDS: i64 = 1;
/// Permitted difference in seconds if both remaining TTLs are long. On a busy machine, one server
/// may get the request later than the other.
const LONG_TTL_SLACK_SECONDS: i64 = 5;
const LONG_TTL_SECONDS: i64 = 100;

/// A reply as a set of fields. The key is the path of the field, such as `kvs[2].key`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Reply {
    fields: BTreeMap<String, String>,
}

impl Reply {
    /// Sets a field.
    pub(super) fn set(&mut self, path: impl Into<String>, value: impl Into<String>) {
        self.fields.insert(path.into(), value.into());
    }

    /// The value of a field.
    pub(super) fn get(&self, path: &str) -> Option<&str> {
        self.fields.get(path).map(String::as_str)
    }

    /// The value of a numeric field. As in protobuf, a missing field has the value zero.
    pub(super) fn number(&self, path: &str) -> i64 {
        self.get(path).and_then(|value| value.parse().ok()).unwrap_or(0)
    }

    /// Adds all fields of the reply `other`, with `prefix` before their paths.
    pub(super) fn merge(&mut self, prefix: &str, other: Reply) {
        for (path, value) in other.fields {
            self.fields.insert(format!("{prefix}{path}"), value);
        }
    }

    /// All fields in the order of their paths.
    pub(super) fn fields(&self) -> impl Iterator<Item = (&str, &str)> {
        self.fields.iter().map(|(path, value)| (path.as_str(), value.as_str()))
    }

    /// All fields by their path.
    pub(super) fn into_fields(self) -> BTreeMap<String, String> {
        self.fields
    }

    /// The fields whose values differ between this reply and `ours`.
    ///
    /// If only one of the two replies is an error, the whole reply counts as one difference.
    /// Differences in the fields of watch streams are reported in addition.
    pub(super) fn differences(&self, ours: &Reply) -> Vec<Difference> {
        let mut paths: Vec<&String> = self.fields.keys().chain(ours.fields.keys()).collect();
        paths.sort();
        paths.dedup();
        let is_response = |reply: &Reply| reply.get("code").map(|code| code == "Ok");
        if is_response(self) != is_response(ours) {
            paths.retain(|path| path.starts_with("stream ") || *path == WHOLE);
            let outcome = |reply: &Reply| {
                let text = |field| reply.get(field).unwrap_or_default().to_owned();
                format!("{} {}", text("code"), text("message")).trim().to_owned()
            };
            let whole = Difference { field: WHOLE.into(), go: outcome(self), ours: outcome(ours) };
            return [vec![whole], self.differences_in(ours, &paths)].concat();
        }
        self.differences_in(ours, &paths)
    }

    fn differences_in(&self, ours: &Reply, paths: &[&String]) -> Vec<Difference> {
        let difference = |path: &&String| {
            let of = |reply: &Reply| reply.get(path).unwrap_or(ABSENT).to_owned();
            let (go, ours) = (of(self), of(ours));
            let is_equal = go == ours || is_ttl(path) && are_near(&go, &ours);
            (!is_equal).then(|| Difference { field: (*path).clone(), go, ours })
        };
        paths.iter().filter_map(difference).collect()
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (path, value) in &self.fields {
            writeln!(formatter, "      {path}: {value}")?;
        }
        Ok(())
    }
}

/// A field whose values in the replies of Go's server and of ours differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Difference {
    pub(super) field: String,
    pub(super) go: String,
    pub(super) ours: String,
}

fn is_ttl(path: &str) -> bool {
    let name = path.rsplit(['.', '|']).next().unwrap_or(path);
    name.eq_ignore_ascii_case("ttl")
}

/// Whether two remaining TTLs are nearly equal. A missing TTL counts as zero, because servers omit
/// a TTL that they have rounded down to zero.
fn are_near(one: &str, other: &str) -> bool {
    let number = |text: &str| if text == ABSENT { Some(0) } else { text.parse::<i64>().ok() };
    match (number(one), number(other)) {
        (Some(one), Some(other)) => {
            let is_long = one.min(other) >= LONG_TTL_SECONDS;
            let slack = if is_long { LONG_TTL_SLACK_SECONDS } else { TTL_SLACK_SECONDS };
            one.abs_diff(other) <= slack.unsigned_abs()
        }
        _ => false,
    }
}

/// Converts bytes to readable text: printable ASCII stays, other bytes are escaped like `\xff`, and
/// long values are truncated.
pub(super) fn readable(bytes: &[u8]) -> String {
    const SHOWN_BYTES_MAX: usize = 200;
    let shown = &bytes[..bytes.len().min(SHOWN_BYTES_MAX)];
    let text = shown.escape_ascii().to_string();
    if shown.len() == bytes.len() {
        return text;
    }
    // The checksum covers all bytes, so it also shows differences in the part that is left out.
    format!("{text}... ({} bytes, crc {:08x})", bytes.len(), crc32c::crc32c(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_comparison_tolerates_only_small_ttl_differences() {
        let reply = |fields: &[(&str, &str)]| {
            let mut reply = Reply::default();
            for (path, value) in fields {
                reply.set(*path, *value);
            }
            reply
        };
        let go = reply(&[("node.ttl", "9"), ("TTL", "1"), ("version", "9")]);
        assert_eq!(go.differences(&go), []);
        let near = reply(&[("node.ttl", "10"), ("version", "9")]);
        assert_eq!(go.differences(&near), []);
        let far = reply(&[("node.ttl", "11"), ("TTL", "1"), ("version", "10"), ("new", "x")]);
        let fields: Vec<String> =
            go.differences(&far).into_iter().map(|difference| difference.field).collect();
        assert_eq!(fields, ["new", "node.ttl", "version"]);
    }
}
