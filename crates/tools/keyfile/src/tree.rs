//! The structure of a YAML or JSON document.
//!
//! Invariants: with its aliases expanded, no node is deeper or larger than the limits allow.

use std::collections::BTreeSet;
use std::rc::Rc;

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;

use crate::{BYTES_MAX, DEPTH_MAX, Error, KEYS_MAX, Position, Problem};

/// Limits the memory of a tree. A listing has up to seven nodes for each key.
const NODES_MAX: usize = 8 * KEYS_MAX;

/// Accepts what browsers accept, so that the console and this crate agree.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

pub(crate) struct Node {
    pub(crate) position: Position,
    pub(crate) content: Content,
    size: Size,
}

pub(crate) enum Content {
    /// A scalar as it was typed. Null is the empty text.
    Text(String),
    Binary(Bytes),
    List(Vec<Rc<Node>>),
    Map(Vec<Field>),
}

#[derive(Clone)]
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) position: Position,
    pub(crate) value: Rc<Node>,
}

/// The size of a node when it is flattened. Aliases can make it exponential in the size of the file.
#[derive(Clone, Copy, Default)]
struct Size {
    keys: usize,
    /// A lower bound for the names under the node and their values.
    bytes: usize,
    depth: usize,
}

impl Node {
    /// Returns the field of a map with this name.
    pub(crate) fn field(&self, name: &str) -> Option<&Self> {
        let Content::Map(fields) = &self.content else { return None };
        fields.iter().find(|field| field.name == name).map(|field| &*field.value)
    }

    pub(crate) fn text(&self) -> Option<&str> {
        if let Content::Text(text) = &self.content { Some(text) } else { None }
    }

    /// Decodes a scalar that must be Base64.
    pub(crate) fn base64(&self) -> Result<Bytes, Error> {
        self.text().and_then(decode_base64).ok_or_else(|| Problem::BadBase64.at(self.position))
    }
}

/// Decodes Base64, which may be wrapped into lines.
pub(crate) fn decode_base64(text: &str) -> Option<Bytes> {
    BASE64.decode(text.split_ascii_whitespace().collect::<String>()).ok().map(Bytes::from)
}

/// Creates the nodes of one file.
#[derive(Default)]
pub(crate) struct Builder {
    nodes: usize,
}

impl Builder {
    pub(crate) fn node(&mut self, position: Position, content: Content) -> Result<Rc<Node>, Error> {
        self.count(1, position)?;
        if let Content::Map(fields) = &content {
            check_names(fields)?;
        }

        let size = match &content {
            Content::Text(text) => Size { keys: 1, bytes: text.len(), depth: 0 },
            Content::Binary(bytes) => Size { keys: 1, bytes: bytes.len(), depth: 0 },
            Content::List(items) => Size::of(items.iter().map(|item| (1, item.size))),
            Content::Map(fields) => {
                Size::of(fields.iter().map(|field| (field.name.len(), field.value.size)))
            }
        };
        if size.depth > DEPTH_MAX {
            return Err(Problem::TooDeep.at(position));
        }
        if size.keys > NODES_MAX || size.bytes > BYTES_MAX {
            return Err(Problem::TooLarge.at(position));
        }
        Ok(Rc::new(Node { position, content, size }))
    }

    /// Accounts for memory that is about as large as this number of nodes.
    pub(crate) fn count(&mut self, nodes: usize, position: Position) -> Result<(), Error> {
        self.nodes += nodes;
        if self.nodes > NODES_MAX { Err(Problem::TooLarge.at(position)) } else { Ok(()) }
    }
}

impl Size {
    /// Adds up the children, each of which comes with the length of its name.
    fn of(children: impl Iterator<Item = (usize, Self)>) -> Self {
        let mut total = Self::default();
        for (name_bytes, child) in children {
            let bytes = name_bytes.saturating_mul(child.keys).saturating_add(child.bytes);
            total.bytes = total.bytes.saturating_add(bytes);
            total.keys = total.keys.saturating_add(child.keys);
            total.depth = total.depth.max(child.depth);
        }

        // An empty list or map is a key too.
        Self { keys: total.keys.max(1), bytes: total.bytes, depth: total.depth + 1 }
    }
}

/// Rejects a repeated name. Other tools keep the last one, which silently drops the first.
fn check_names(fields: &[Field]) -> Result<(), Error> {
    let mut seen = BTreeSet::new();
    match fields.iter().find(|field| !seen.insert(&field.name)) {
        Some(field) => Err(Problem::RepeatedKey(field.name.clone()).at(field.position)),
        None => Ok(()),
    }
}
