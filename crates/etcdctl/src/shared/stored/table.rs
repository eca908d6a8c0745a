//! Formats key-value pairs as tables. Kubernetes objects are shown by kind and name, other values by their first
//! characters.

use cli::escape;
use etch_client::RangeResponse;
use etch_client::mvccpb::KeyValue;
use kubernetes::{Stored, Value};

/// Number of characters of a value that are shown.
const VALUE_CHARS: usize = 40;

/// Makes one table for each kind of value. If only the number of keys was requested, returns this
/// number.
pub(crate) fn table(response: &RangeResponse) -> String {
    if response.kvs.is_empty() && response.count > 0 {
        return cli::table(&["count"], &[vec![response.count.to_string()]]);
    }
    let (mut objects, mut others) = (Vec::new(), Vec::new());
    for pair in &response.kvs {
        let [size, revision, lease] = numbers(pair);
        let key = escape(&pair.key);
        match object(&pair.value) {
            Some((kind, name)) => objects.push(vec![key, kind, name, size, revision, lease]),
            None => others.push(vec![key, short(&pair.value), size, revision, lease]),
        }
    }
    let mut out = String::new();
    if !objects.is_empty() {
        let heads = ["key", "kind", "namespace/name", "size", "mod revision", "lease"];
        out.push_str(&cli::table(&heads, &objects));
    }
    if !others.is_empty() || objects.is_empty() {
        let heads = ["key", "value", "size", "mod revision", "lease"];
        out.push_str(&cli::table(&heads, &others));
    }
    out
}

fn numbers(pair: &KeyValue) -> [String; 3] {
    let lease = if pair.lease == 0 { String::new() } else { format!("{:x}", pair.lease) };
    [cli::human_size(pair.value.len() as u64), pair.mod_revision.to_string(), lease]
}

/// Returns kind and name of a Kubernetes object; `None` for other values.
fn object(value: &[u8]) -> Option<(String, String)> {
    let object = match kubernetes::read(value) {
        Stored::Object(object) => object,
        Stored::Encrypted { provider, key } => {
            return Some((format!("encrypted ({provider}, {key})"), String::new()));
        }
        Stored::Damaged(_) | Stored::Text(_) | Stored::Bytes => return None,
    };
    let text = |path: &[&str]| object.text_at(path).map(|text| escape(text.as_bytes()));
    let (kind, name) = (text(&["kind"])?, text(&["metadata", "name"]).unwrap_or_default());
    let namespace = text(&["metadata", "namespace"]).map(|it| it + "/").unwrap_or_default();
    matches!(object, Value::Map(_)).then(|| (kind, namespace + &name))
}

/// Returns a value's first characters, or its total `size` if the value is not text.
pub(crate) fn glimpse(start: &[u8], size: u64) -> String {
    let start = &start[..start.len().min(4 * VALUE_CHARS + 4)];
    let is_text = !start.contains(&0)
        && str::from_utf8(start).err().is_none_or(|error| error.error_len().is_none());
    match size {
        0 => "(empty)".to_owned(),
        _ if is_text => short(start),
        _ => format!("({})", cli::human_size(size)),
    }
}

/// Describes a change as `old -> new`. If the values begin alike, shows where they first differ.
pub(crate) fn difference(old: &[u8], new: &[u8]) -> String {
    let [old_start, new_start] = [old, new].map(|value| glimpse(value, value.len() as u64));
    if old_start != new_start {
        return format!("{old_start} -> {new_start}");
    }

    let same = old.iter().zip(new).take_while(|(old, new)| old == new).count();
    let (Ok(old), Ok(new)) = (str::from_utf8(old), str::from_utf8(new)) else {
        return format!("{old_start} -> {new_start}, different from byte {} on", same + 1);
    };
    // The first different byte may be inside a character.
    let same = (0..=same).rfind(|end| old.is_char_boundary(*end)).unwrap_or(0);
    let common = &old[..same];
    let line = common.matches('\n').count() + 1;
    let line_start = common.rfind('\n').map_or(0, |newline| newline + 1);

    // The context is escaped first, so that it cannot crowd out the difference.
    let context = escape(&common.as_bytes()[line_start..]);
    let context = match context.char_indices().rev().nth(VALUE_CHARS / 2) {
        Some((start, _)) => format!("...{}", &context[start..]),
        None => context,
    };
    let [old, new] = [old, new].map(|value| {
        let rest = &value[same..];
        // A newline at the very start is the difference itself.
        let end = rest.bytes().skip(1).position(|byte| byte == b'\n');
        let shown = short(&rest.as_bytes()[..end.map_or(rest.len(), |end| end + 1)]);
        if rest.is_empty() { format!("{context}(end)") } else { format!("{context}{shown}") }
    });
    format!("first in line {line}: {old} -> {new}")
}

fn short(value: &[u8]) -> String {
    // A character has at most four bytes in UTF-8, so the shown characters are within these first
    // bytes.
    let head = &value[..value.len().min(VALUE_CHARS * 4 + 4)];
    let text = escape(head);
    match text.char_indices().nth(VALUE_CHARS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_is_visible_wherever_it_is() {
        let head = "a line\n".repeat(29);
        let long = "x".repeat(100);
        let context = format!("...{}", &long[..21]);
        for (old, new, expected) in [
            ("old".into(), "new".into(), "old -> new".to_owned()),
            (
                format!("{head}port 80\nend"),
                format!("{head}port 81\nend"),
                "first in line 30: port 80 -> port 81".to_owned(),
            ),
            (head.clone(), format!("{head}\n"), r"first in line 30: (end) -> \n".to_owned()),
            (
                format!("{long}\u{e4}"),
                format!("{long}\u{f6}"),
                format!("first in line 1: {context}\u{e4} -> {context}\u{f6}"),
            ),
        ] {
            assert_eq!(difference(old.as_bytes(), new.as_bytes()), expected);
        }
        assert_eq!(difference(b"\0\xff", b"\0\xfe"), "(2 B) -> (2 B), different from byte 2 on");
    }

    #[test]
    fn kubernetes_objects_and_plain_values_are_printed_as_table_rows() {
        let pair = |key: &'static str, value: &[u8], lease| KeyValue {
            key: key.into(),
            mod_revision: 3,
            value: value.to_vec().into(),
            lease,
            ..KeyValue::default()
        };
        let object = br#"{"kind":"Shop","metadata":{"name":"corner","namespace":"ns"}}"#;
        let kvs = vec![
            pair("/r/shops/ns/corner", object, 16),
            pair("/r/secrets/s", b"k8s:enc:kms:v2:vault:x", 0),
            pair("plain", b"a\nb", 0),
            pair("long", &[b'x'; 2000], 0),
        ];
        let expected = "\
+--------------------+------------------------+----------------+------+--------------+-------+
|        KEY         |          KIND          | NAMESPACE/NAME | SIZE | MOD REVISION | LEASE |
+--------------------+------------------------+----------------+------+--------------+-------+
| /r/shops/ns/corner |                   Shop |      ns/corner | 61 B |            3 |    10 |
|       /r/secrets/s | encrypted (kms, vault) |                | 22 B |            3 |       |
+--------------------+------------------------+----------------+------+--------------+-------+
+-------+---------------------------------------------+--------+--------------+-------+
|  KEY  |                    VALUE                    |  SIZE  | MOD REVISION | LEASE |
+-------+---------------------------------------------+--------+--------------+-------+
| plain |                                        a\\nb |    3 B |            3 |       |
|  long | xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx... | 2.0 kB |            3 |       |
+-------+---------------------------------------------+--------+--------------+-------+
";
        assert_eq!(table(&RangeResponse { kvs, ..RangeResponse::default() }), expected);
    }
}
