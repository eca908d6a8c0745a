//! The structure of a document.
//!
//! Invariants: with its aliases expanded, no node is deeper or larger than the limits allow.

use std::collections::BTreeSet;
use std::rc::Rc;

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use textfile::Position;

use crate::{ALIASED_BYTES_MAX, ALIASED_NODES_MAX, DEPTH_MAX, Error, Limits, Problem};

/// Accepts what browsers accept, so that the console and this crate agree.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// A value in a document.
pub struct Node {
    /// Where it begins.
    pub position: Position,
    /// What it holds.
    pub content: Content,
    size: Size,
}

/// The kinds of values.
pub enum Content {
    /// `null`, `~` or nothing.
    Null,
    /// A scalar as it was typed.
    Text(String),
    /// The bytes of `!!binary`.
    Binary(Bytes),
    /// The items of a list.
    List(Vec<Rc<Node>>),
    /// The fields as they are written. See also [`Node::fields`].
    Map(Vec<Field>),
}

/// A name with its value.
pub struct Field {
    /// The name as it was typed.
    pub name: String,
    /// Where the name begins.
    pub position: Position,
    /// The value.
    pub value: Rc<Node>,
    /// Whether this is `<<`, which merges other maps into the one that contains it.
    pub is_merge: bool,
}

/// The size of a node when it is flattened. Aliases can make it exponential in the size of the file.
#[derive(Clone, Copy, Default)]
struct Size {
    keys: usize,
    nodes: usize,
    /// A lower bound for the names under the node and their values.
    bytes: usize,
    depth: usize,
}

impl Node {
    /// Returns the fields of a map with those that it merges. A map's own fields win, and then those
    /// of earlier maps. Other nodes have no fields.
    #[must_use]
    pub fn fields(&self) -> Vec<&Field> {
        let Content::Map(written) = &self.content else { return Vec::new() };
        let mut fields: Vec<&Field> = written.iter().filter(|field| !field.is_merge).collect();
        if fields.len() < written.len() {
            let mut names: BTreeSet<&str> = fields.iter().map(|field| &*field.name).collect();
            let merged = written.iter().flat_map(Field::merged).flat_map(|map| map.fields());
            fields.extend(merged.filter(|field| names.insert(&field.name)));
        }
        fields
    }

    /// Returns the field of a map with this name.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<&Self> {
        self.fields().into_iter().find(|field| field.name == name).map(|field| &*field.value)
    }

    /// Returns the text of a scalar, which is empty for `null`.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match &self.content {
            Content::Null => Some(""),
            Content::Text(text) => Some(text),
            _ => None,
        }
    }
}

impl Field {
    /// Returns the maps that this field merges. The first takes precedence.
    #[must_use]
    pub fn merged(&self) -> &[Rc<Node>] {
        match &self.value.content {
            _ if !self.is_merge => &[],
            Content::List(maps) => maps,
            _ => std::slice::from_ref(&self.value),
        }
    }
}

/// Decodes Base64, which may be wrapped into lines.
#[must_use]
pub fn decode_base64(text: &str) -> Option<Bytes> {
    BASE64.decode(text.split_ascii_whitespace().collect::<String>()).ok().map(Bytes::from)
}

/// Creates the nodes of one file.
pub struct Builder {
    limits: Limits,
    nodes: usize,
    /// What the aliases so far stand for.
    aliased: Size,
}

impl Builder {
    /// Begins a file.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        Self { limits, nodes: 0, aliased: Size::default() }
    }

    /// Creates a node.
    ///
    /// # Errors
    /// The node or the file exceeds the limits.
    pub fn node(&mut self, position: Position, content: Content) -> Result<Rc<Node>, Error> {
        self.count(1, position)?;
        if let Content::Map(fields) = &content
            && self.limits.is_lossless
        {
            check_fields(fields)?;
        }

        let size = match &content {
            Content::Null => Size::scalar(0),
            Content::Text(text) => Size::scalar(text.len()),
            Content::Binary(bytes) => Size::scalar(bytes.len()),
            Content::List(items) => Size::of(items.iter().map(|item| (1, item.size))),
            Content::Map(fields) => {
                Size::of(fields.iter().map(|field| (field.name.len(), field.value.size)))
            }
        };
        if size.depth > DEPTH_MAX {
            return Err((position, Problem::TooDeep));
        }
        if size.keys > self.limits.nodes || size.bytes > self.limits.bytes {
            return Err((position, Problem::TooLarge));
        }
        Ok(Rc::new(Node { position, content, size }))
    }

    /// Repeats a node. The limits of a tree alone would let a few lines take a gigabyte.
    pub(crate) fn alias(&mut self, node: &Rc<Node>, position: Position) -> Result<Rc<Node>, Error> {
        self.count(1, position)?;
        self.aliased.nodes += node.size.nodes;
        self.aliased.bytes += node.size.bytes;
        if self.aliased.nodes > ALIASED_NODES_MAX || self.aliased.bytes > ALIASED_BYTES_MAX {
            return Err((position, Problem::TooManyAliases));
        }
        Ok(Rc::clone(node))
    }

    /// Accounts for memory that is about as large as this number of nodes.
    pub(crate) fn count(&mut self, nodes: usize, position: Position) -> Result<(), Error> {
        self.nodes += nodes;
        if self.nodes > self.limits.nodes { Err((position, Problem::TooLarge)) } else { Ok(()) }
    }
}

impl Size {
    fn scalar(bytes: usize) -> Self {
        Self { keys: 1, nodes: 1, bytes, depth: 0 }
    }

    /// Adds up the children, each of which comes with the length of its name.
    fn of(children: impl Iterator<Item = (usize, Self)>) -> Self {
        let mut total = Self::default();
        for (name_bytes, child) in children {
            let bytes = name_bytes.saturating_mul(child.keys).saturating_add(child.bytes);
            total.bytes = total.bytes.saturating_add(bytes);
            total.keys = total.keys.saturating_add(child.keys);
            total.nodes += child.nodes;
            total.depth = total.depth.max(child.depth);
        }

        // The name of an empty list or map takes memory too.
        Self { keys: total.keys.max(1), nodes: total.nodes + 1, depth: total.depth + 1, ..total }
    }
}

/// Rejects fields that would be lost: one with a repeated name, or a merge of what is not a map.
fn check_fields(fields: &[Field]) -> Result<(), Error> {
    let mut seen = BTreeSet::new();
    if let Some(field) = fields.iter().find(|field| !field.is_merge && !seen.insert(&field.name)) {
        return Err((field.position, Problem::RepeatedName(field.name.clone())));
    }

    let mut merged = fields.iter().flat_map(Field::merged);
    match merged.find(|node| !matches!(node.content, Content::Map(_))) {
        Some(node) => {
            Err((node.position, Problem::Syntax("<< takes a map or a list of maps".to_owned())))
        }
        None => Ok(()),
    }
}
