//! Formats parts of messages like Go's `encoding/json`: fields with zero values are left out, bytes are in base64, and
//! 64-bit integers are numbers.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use etch_client::etcdserverpb::ResponseHeader;
use etch_client::mvccpb::KeyValue;
use gojson::Object;

/// Returns a JSON object. `fill` adds its fields.
pub(super) fn object(fill: impl FnOnce(&mut Object<'_>)) -> String {
    let mut out = String::new();
    push_object(&mut out, fill);
    out
}

/// Appends a JSON object to a string. `fill` adds its fields.
pub(super) fn push_object(out: &mut String, fill: impl FnOnce(&mut Object<'_>)) {
    let mut object = Object::open(out);
    fill(&mut object);
    object.finish();
}

/// Adds the field `header`, if there is a header.
pub(super) fn header(object: &mut Object<'_>, header: Option<&ResponseHeader>) {
    if let Some(header) = header {
        push_object(object.key("header"), |object| header_fields(object, header));
    }
}

/// Adds the fields of a header.
pub(super) fn header_fields(object: &mut Object<'_>, header: &ResponseHeader) {
    unsigned(object, "cluster_id", header.cluster_id);
    unsigned(object, "member_id", header.member_id);
    signed(object, "revision", header.revision);
    unsigned(object, "raft_term", header.raft_term);
}

/// Adds the fields of a key-value pair.
pub(super) fn pair(object: &mut Object<'_>, pair: &KeyValue) {
    bytes(object, "key", &pair.key);
    signed(object, "create_revision", pair.create_revision);
    signed(object, "mod_revision", pair.mod_revision);
    signed(object, "version", pair.version);
    bytes(object, "value", &pair.value);
    signed(object, "lease", pair.lease);
}

/// Adds an unsigned number, unless it is 0.
pub(super) fn unsigned(object: &mut Object<'_>, name: &'static str, value: u64) {
    if value != 0 {
        object.number(name, value);
    }
}

/// Adds a signed number, unless it is 0.
pub(super) fn signed(object: &mut Object<'_>, name: &'static str, value: i64) {
    if value != 0 {
        object.signed(name, value);
    }
}

/// Adds `true`, or nothing if the value is `false`.
pub(super) fn flag(object: &mut Object<'_>, name: &'static str, value: bool) {
    if value {
        object.boolean(name, true);
    }
}

/// Adds a string, unless it is empty.
pub(super) fn text(object: &mut Object<'_>, name: &'static str, value: &str) {
    if !value.is_empty() {
        object.string(name, value);
    }
}

/// Adds a list of strings, unless it is empty.
pub(super) fn texts(object: &mut Object<'_>, name: &'static str, values: &[String]) {
    if !values.is_empty() {
        object.strings(name, values);
    }
}

/// Adds bytes, unless they are empty.
pub(super) fn bytes(object: &mut Object<'_>, name: &'static str, value: &[u8]) {
    if !value.is_empty() {
        object.string(name, &BASE64.encode(value));
    }
}

/// Adds bytes as a string. If they are not UTF-8, a string could not hold them, so they are added in
/// Base64 as `NAME_base64` instead.
pub(crate) fn text_or_base64(object: &mut Object<'_>, name: &str, value: &[u8]) {
    match str::from_utf8(value) {
        Ok(text) => gojson::push_string(object.entry(name), text),
        Err(_) => {
            gojson::push_string(object.entry(&format!("{name}_base64")), &BASE64.encode(value))
        }
    }
}

/// Adds a list of objects, unless it is empty.
pub(super) fn list<T>(
    object: &mut Object<'_>,
    name: &'static str,
    items: &[T],
    mut fill: impl FnMut(&mut Object<'_>, &T),
) {
    if !items.is_empty() {
        gojson::push_list(object.key(name), items, |out, item| {
            push_object(out, |object| fill(object, item));
        });
    }
}

/// Adds a list of byte strings. An empty list becomes `null`.
pub(super) fn byte_strings(
    object: &mut Object<'_>,
    name: &'static str,
    values: &[impl AsRef<[u8]>],
) {
    let out = object.key(name);
    if values.is_empty() {
        out.push_str("null");
    } else {
        gojson::push_list(out, values, |out, value| {
            gojson::push_string(out, &BASE64.encode(value.as_ref()));
        });
    }
}
