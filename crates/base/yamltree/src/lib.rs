//! The tree of a YAML file, for the server's configuration and for key files.
//!
//! Owns:       which syntax is accepted; aliases, tags and the limits of a tree.
//! Uses:       `saphyr-parser`.
//! Never:      interprets a scalar: `010` is not 8, and `no` is not false.
//! Invariants: what Go's library accepts is accepted. Valid YAML is never rewritten.
//! Source:     Go's `yaml.v2`; docs/format/key-files.md.
//!
//! Reading order: `tree`, `read`, `repair`.

mod read;
mod repair;
mod tree;

use std::rc::Rc;

use textfile::Position;
pub use tree::{Builder, Content, Field, Node, decode_base64};

/// Maximum nesting of maps and lists. It keeps the recursion within the stack.
pub const DEPTH_MAX: usize = 100;
/// Maximum number of nodes that the aliases of a file may repeat. Go's limit is similar.
pub const ALIASED_NODES_MAX: usize = 1_000_000;
/// Maximum size of the names and values that the aliases of a file may repeat.
pub const ALIASED_BYTES_MAX: usize = 128 << 20;

/// What a tree may hold. The sizes count with all aliases expanded.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The number of nodes.
    pub nodes: usize,
    /// The bytes of all values and of the names that lead to them.
    pub bytes: usize,
    /// Whether to refuse what Go's library silently drops: a repeated name, an unknown tag, and
    /// indentation with other spaces.
    pub is_lossless: bool,
}

/// Why a tree cannot be built.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    /// The parser's message.
    Syntax(String),
    /// A binary value is invalid.
    BadBase64,
    /// A name is a list or a map. This is how YAML reads a template's `{{ name }}`.
    NestedName,
    /// The tree is deeper than [`DEPTH_MAX`], or contains itself.
    TooDeep,
    /// The tree exceeds its [`Limits`].
    TooLarge,
    /// The aliases exceed [`ALIASED_NODES_MAX`] or [`ALIASED_BYTES_MAX`].
    TooManyAliases,
    /// A map has this name twice.
    RepeatedName(String),
    /// A tag is not one of YAML's own.
    UnknownTag,
    /// A line is indented with a non-breaking or wide space, which YAML takes for part of a name.
    OddIndentation,
}

/// A problem with its position.
pub type Error = (Position, Problem);

/// What a file holds.
pub struct Stream {
    /// The complete documents that are not empty.
    pub documents: Vec<Rc<Node>>,
    /// What kept the next document from being read.
    pub error: Option<Error>,
}

/// Reads the documents of a file whose lines end with `\n`.
#[must_use]
pub fn parse(text: &str, limits: Limits) -> Stream {
    let stream = read::stream(text, limits);
    match stream.error {
        Some((_, Problem::Syntax(_))) => read::stream(&repair::repaired(text), limits),
        _ => stream,
    }
}
