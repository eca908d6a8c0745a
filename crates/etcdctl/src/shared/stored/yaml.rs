//! Formats key-value pairs as YAML documents: a comment with the key, then the object like in `kubectl get -o yaml`.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use cli::escape;
use etch_client::RangeResponse;
use etch_client::mvccpb::KeyValue;
use kubernetes::{Stored, Value};

/// Makes one document for each key-value pair. If only the keys were requested, makes a list of keys; if only their
/// number was requested, returns this number.
pub(crate) fn yaml(response: &RangeResponse, is_keys_only: bool) -> String {
    let text = |bytes: &[u8]| Value::Text(String::from_utf8_lossy(bytes).into_owned());
    if response.kvs.is_empty() && response.count > 0 {
        return format!("count: {}\n", response.count);
    }
    if is_keys_only {
        let keys = response.kvs.iter().map(|pair| text(&pair.key));
        return kubernetes::yaml(&Value::List(keys.collect()));
    }
    let documents: Vec<String> = response.kvs.iter().map(document).collect();
    documents.join("---\n")
}

fn document(pair: &KeyValue) -> String {
    let KeyValue { key, create_revision, mod_revision, version, value, lease } = pair;
    let mut out = format!(
        "# {}\n# revision {mod_revision}, created at {create_revision}, version {version}, {} bytes",
        escape(key),
        value.len()
    );
    if *lease != 0 {
        let _ = write!(out, ", lease {lease:x}");
    }
    out.push('\n');
    match kubernetes::read(value) {
        Stored::Object(object) => out.push_str(&kubernetes::yaml(&object)),
        Stored::Text(text) => out.push_str(&kubernetes::yaml(&Value::Text(text))),
        Stored::Encrypted { provider, key } => {
            let parts = [("key", key), ("provider", provider)];
            let parts = parts.map(|(name, text)| (name.to_owned(), Value::Text(text)));
            let encrypted = ("encrypted".to_owned(), Value::Map(parts.to_vec()));
            out.push_str(&kubernetes::yaml(&Value::Map(vec![encrypted])));
        }
        Stored::Damaged(reason) => {
            let _ = write!(
                out,
                "# an object of Kubernetes that cannot be read: {reason}\n{}",
                binary(value)
            );
        }
        Stored::Bytes => out.push_str(&binary(value)),
    }
    out
}

fn binary(value: &[u8]) -> String {
    format!("!!binary {}\n", BASE64.encode(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_value_pair_is_printed_as_one_yaml_document() {
        let pair = |key: &'static str, value: &'static [u8], lease| KeyValue {
            key: key.into(),
            create_revision: 2,
            mod_revision: 3,
            version: 4,
            value: value.into(),
            lease,
        };
        let kvs = vec![
            pair("a\nb: c", b"12", 0),
            pair("b", b"k8s:enc:aescbc:v1:key1:\xff", 255),
            pair("c", b"\xff\0", 0),
            pair("d", b"k8s\0\xff", 0),
            pair("e", b"{\"b\":[],\"a\":1}", 0),
        ];
        let response = RangeResponse { kvs, ..RangeResponse::default() };
        let expected = "\
# a\\nb: c
# revision 3, created at 2, version 4, 2 bytes
\"12\"
---
# b
# revision 3, created at 2, version 4, 24 bytes, lease ff
encrypted:
  key: key1
  provider: aescbc
---
# c
# revision 3, created at 2, version 4, 2 bytes
!!binary /wA=
---
# d
# revision 3, created at 2, version 4, 5 bytes
# an object of Kubernetes that cannot be read: it ends too early
!!binary azhzAP8=
---
# e
# revision 3, created at 2, version 4, 14 bytes
a: 1
b: []
";
        assert_eq!(yaml(&response, false), expected);
        assert_eq!(yaml(&response, true), "- |-\n  a\n  b: c\n- b\n- c\n- d\n- e\n");
        assert_eq!(
            yaml(&RangeResponse { count: 7, ..RangeResponse::default() }, false),
            "count: 7\n"
        );
        assert_eq!(yaml(&RangeResponse::default(), false), "");
    }
}
