//! Turns nested maps and lists into paths.

use bytes::Bytes;
use yamltree::{Content, Field, Node};

use crate::contents::Collector;
use crate::{Error, Location, Position, Problem, name};

/// A map with only this field stands for a binary value, which JSON cannot hold otherwise.
pub(crate) const BASE64_FIELD: &str = "$base64";

/// Decodes a scalar that must be Base64.
pub(crate) fn base64(node: &Node) -> Result<Bytes, Error> {
    let bytes = node.text().and_then(yamltree::decode_base64);
    bytes.ok_or_else(|| Problem::BadBase64.at(node.position))
}

/// Adds the fields of a document.
pub(crate) fn add_fields(document: &Node, collector: &mut Collector<'_>) -> Result<(), Error> {
    let fields = document.fields();
    fields.iter().try_for_each(|field| add(&field.name, field.position, &field.value, collector))
}

/// Adds the keys at and under `path`, which is named at `position`.
fn add(
    path: &str,
    position: Position,
    node: &Node,
    collector: &mut Collector<'_>,
) -> Result<(), Error> {
    let separator = if path.ends_with('/') { "" } else { "/" };
    let value = match &node.content {
        Content::Null => Bytes::new(),
        Content::Text(text) => Bytes::copy_from_slice(text.as_bytes()),
        Content::Binary(bytes) => bytes.clone(),
        Content::List(items) if items.is_empty() => Bytes::from_static(b"[]"),
        Content::List(items) => {
            return items.iter().enumerate().try_for_each(|(index, item)| {
                add(&format!("{path}{separator}{index}"), item.position, item, collector)
            });
        }
        Content::Map(_) => match &node.fields()[..] {
            [] => Bytes::from_static(b"{}"),
            [only] if only.name == BASE64_FIELD => base64(&only.value)?,
            fields => {
                return fields.iter().try_for_each(|Field { name, position, value, .. }| {
                    add(&format!("{path}{separator}{name}"), *position, value, collector)
                });
            }
        },
    };

    let kind = collector.kind_of(path);
    collector.add(&name::unescape(path), kind, value, Location::At(position))
}
