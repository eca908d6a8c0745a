//! Turns nested maps and lists into paths.

use bytes::Bytes;
use yamltree::{Content, Field, Node};

use crate::contents::Collector;
use crate::layers::Shape;
use crate::{Error, Location, Position, Problem, name, sops};

/// A map with only this field stands for a binary value, which JSON cannot hold otherwise.
pub(crate) const BASE64_FIELD: &str = "$base64";

/// Decodes a scalar that must be Base64.
pub(crate) fn base64(node: &Node) -> Result<Bytes, Error> {
    let bytes = node.text().and_then(yamltree::decode_base64);
    bytes.ok_or_else(|| Problem::BadBase64.at(node.position))
}

/// Adds the fields of a document.
pub(crate) fn add_fields(document: &Node, collector: &mut Collector<'_>) -> Result<(), Error> {
    add_children("", &document.fields(), collector)
}

/// Adds the fields of a map, whose names begin with `parent`.
fn add_children(
    parent: &str,
    fields: &[&Field],
    collector: &mut Collector<'_>,
) -> Result<(), Error> {
    if let Some(metadata) = fields.iter().find(|field| sops::is_metadata(field)) {
        return Err(Problem::Encrypted.at(metadata.position));
    }
    fields.iter().try_for_each(|Field { name, position, value, .. }| {
        add(&format!("{parent}{name}"), *position, value, collector)
    })
}

/// Adds the keys at and under `path`, which is named at `position`.
fn add(
    path: &str,
    position: Position,
    node: &Node,
    collector: &mut Collector<'_>,
) -> Result<(), Error> {
    let add_value = |collector: &mut Collector<'_>, value| {
        let kind = collector.kind_of(path);
        collector.add(&name::unescape(path), kind, value, Location::At(position))
    };
    let separator = if path.ends_with('/') { "" } else { "/" };
    let first = collector.contents.entries.len();

    let mut shape = match &node.content {
        Content::Null => return add_value(collector, Bytes::new()),
        Content::Text(text) => {
            return add_value(collector, Bytes::copy_from_slice(text.as_bytes()));
        }
        Content::Binary(bytes) => return add_value(collector, bytes.clone()),
        Content::List(items) => {
            for (index, item) in items.iter().enumerate() {
                add(&format!("{path}{separator}{index}"), item.position, item, collector)?;
            }
            Shape::List
        }
        Content::Map(_) => match &node.fields()[..] {
            [only] if only.name == BASE64_FIELD => {
                return add_value(collector, base64(&only.value)?);
            }
            fields => {
                add_children(&format!("{path}{separator}"), fields, collector)?;
                Shape::Map
            }
        },
    };

    // The mere presence of a map can turn something on, as `tls: {}` does for Traefik.
    if shape == Shape::Map && collector.contents.entries.len() == first {
        add_value(collector, Bytes::new())?;
        shape = Shape::EmptyMap;
    }
    collector.add_container(path, shape, first);
    Ok(())
}
