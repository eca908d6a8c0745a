//! Reads snapshot files of etcd 0.4: a tree as JSON, either plain or in an envelope with a checksum.
//!
//! Never:      reads files of etcd 2 and later; members read those themselves.
//! Source:     docs/format/v2-json.md for the tree; etcd 0.4 for the envelope. It begins with a line of eight
//!             hexadecimal digits, the CRC-32 of everything after that line. JSON follows, which contains the tree in
//!             base64.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::Deserialize;

/// The directory in which etcd 0.4 keeps its own members and settings.
const INTERNAL: &str = "/_etcd";

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) value: String,
    /// Remaining time to live in seconds; 0 if the key has expired.
    pub(super) ttl: Option<u64>,
}

#[derive(Deserialize)]
struct Envelope {
    state: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Store {
    root: Node,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Node {
    #[serde(default)]
    value: String,
    #[serde(default)]
    expire_time: String,
    #[serde(default)]
    children: Option<BTreeMap<String, Node>>,
}

/// Returns all keys of users, sorted; then those that `hidden` names in [`INTERNAL`].
pub(super) fn entries(bytes: &[u8], hidden: &[String], now: i64) -> Result<Vec<Entry>, String> {
    let store: Store = if bytes.first() == Some(&b'{') {
        serde_json::from_slice(bytes).map_err(|error| error.to_string())?
    } else {
        serde_json::from_slice(&opened(bytes)?).map_err(|error| error.to_string())?
    };
    let mut entries = Vec::new();
    collect(&store.root, "", now, &mut entries)?;
    for key in hidden {
        let mut node = &store.root;
        let names: Vec<&str> = key.split('/').filter(|name| !name.is_empty()).collect();
        for name in &names {
            let child = node.children.as_ref().and_then(|children| children.get(*name));
            node = child.ok_or_else(|| format!("Key not found ({key})"))?;
        }
        let path: String = names.iter().map(|name| format!("/{name}")).collect();
        if names.first() == Some(&&INTERNAL[1..]) {
            collect(node, &path, now, &mut entries)?;
        }
    }
    Ok(entries)
}

/// Takes the tree out of its envelope, if it has one.
fn opened(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let bad = || "not an etcd 0.4 snapshot".to_owned();
    let (line, rest) = bytes.split_at_checked(9).ok_or_else(bad)?;
    let digits = std::str::from_utf8(&line[..8]).map_err(|_| bad())?;
    let checksum = u32::from_str_radix(digits, 16).map_err(|_| bad())?;
    if line[8] != b'\n' {
        return Err(bad());
    }
    let found = crc32(rest);
    if found != checksum {
        return Err(format!("checksum is {found:08x} instead of {checksum:08x}"));
    }
    let envelope: Envelope = serde_json::from_slice(rest).map_err(|error| error.to_string())?;
    BASE64.decode(&envelope.state).map_err(|_| bad())
}

fn collect(node: &Node, path: &str, now: i64, entries: &mut Vec<Entry>) -> Result<(), String> {
    let Some(children) = &node.children else {
        let seconds = seconds(&node.expire_time)
            .ok_or_else(|| format!("{path}: {:?} is not a valid time", node.expire_time))?;
        let ttl = seconds.map(|seconds| u64::try_from(seconds.saturating_sub(now)).unwrap_or(0));
        entries.push(Entry { key: path.to_owned(), value: node.value.clone(), ttl });
        return Ok(());
    };
    for (name, child) in children {
        let path = format!("{path}/{name}");
        if path != INTERNAL {
            collect(child, &path, now, entries)?;
        }
    }
    Ok(())
}

/// Converts a time in RFC 3339 to seconds since 1970. Go's zero time, which means "never", becomes `Some(None)`.
fn seconds(text: &str) -> Option<Option<i64>> {
    if text.is_empty() || text.starts_with("0001-01-01") {
        return Some(None);
    }
    Some(Some(chrono::DateTime::parse_from_rfc3339(text).ok()?.timestamp()))
}

fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = u32::MAX;
    for byte in bytes {
        crc ^= u32::from(*byte);
        for _ in 0..8 {
            crc = if crc & 1 == 1 { crc >> 1 ^ 0xedb8_8320 } else { crc >> 1 };
        }
    }
    !crc
}

#[cfg(test)]
mod tests {
    use super::*;

    const TREE: &str = r#"{"Root":{"Path":"/","CreatedIndex":0,"ModifiedIndex":0,
        "ExpireTime":"0001-01-01T00:00:00Z","ACL":"","Value":"","Children":{
        "b":{"Path":"/b","ExpireTime":"0001-01-01T00:00:00Z","Value":"2","Children":null},
        "a":{"Path":"/a","ExpireTime":"0001-01-01T00:00:00Z","Value":"","Children":{
          "_c":{"Path":"/a/_c","ExpireTime":"0001-01-01T00:00:00Z","Value":"h","Children":null},
          "x":{"Path":"/a/x","ExpireTime":"1970-01-01T01:00:10.5+01:00","Value":"1","Children":null}}},
        "_etcd":{"Path":"/_etcd","ExpireTime":"0001-01-01T00:00:00Z","Value":"","Children":{
          "m":{"Path":"/_etcd/m","ExpireTime":"0001-01-01T00:00:00Z","Value":"3","Children":null}}}
        }},"CurrentIndex":7,"CurrentVersion":2}"#;

    fn entry(key: &str, value: &str, ttl: Option<u64>) -> Entry {
        Entry { key: key.to_owned(), value: value.to_owned(), ttl }
    }

    #[test]
    fn import_lists_the_snapshot_keys_and_internal_ones_only_on_request() {
        let expected =
            vec![entry("/a/_c", "h", None), entry("/a/x", "1", Some(7)), entry("/b", "2", None)];
        assert_eq!(entries(TREE.as_bytes(), &[], 3).unwrap(), expected);
        let with_hidden = entries(TREE.as_bytes(), &["_etcd".to_owned()], 3).unwrap();
        assert_eq!(with_hidden.last().unwrap(), &entry("/_etcd/m", "3", None));
        assert!(entries(TREE.as_bytes(), &["/none".to_owned()], 3).is_err());
    }

    #[test]
    fn a_snapshot_file_with_a_wrong_checksum_or_format_is_refused() {
        // This base64 text was made with: printf '{"Root":{"Children":{"a":{"Value":"1"}}}}' |
        // base64
        let state = "eyJSb290Ijp7IkNoaWxkcmVuIjp7ImEiOnsiVmFsdWUiOiIxIn19fX0=";
        let json =
            format!(r#"{{"lastIndex":7,"lastTerm":1,"peers":null,"state":"{state}","path":""}}"#);
        let file = format!("{:08x}\n{json}", crc32(json.as_bytes()));
        assert_eq!(entries(file.as_bytes(), &[], 0).unwrap(), [entry("/a", "1", None)]);
        let damaged = file.replace("lastTerm\":1", "lastTerm\":2");
        assert!(entries(damaged.as_bytes(), &[], 0).unwrap_err().starts_with("checksum is "));
        for file in ["", "x", "0000000g\n{}", "00000000 {}", "{", "{\"Root\":7}"] {
            assert!(entries(file.as_bytes(), &[], 0).is_err(), "{file:?}");
        }
        assert_eq!(crc32(b"123456789"), 0xcbf4_3926);
    }

    #[test]
    fn timestamps_are_parsed_to_unix_seconds() {
        for (text, expected) in [
            ("1970-01-01T00:00:00Z", Some(Some(0))),
            ("2000-02-29T12:00:00.25Z", Some(Some(951_825_600))),
            ("2014-10-17T21:59:12-07:00", Some(Some(1_413_608_352))),
            ("0001-01-01T00:00:00Z", Some(None)),
            ("yesterday", None),
            ("2014-13-01T00:00:00Z", None),
            ("2014-10-17T21:59:12", None),
        ] {
            assert_eq!(seconds(text), expected, "{text}");
        }
    }
}
