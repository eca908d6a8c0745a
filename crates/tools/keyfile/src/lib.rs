//! Keys and values as files: writes YAML and JSON, and reads those, other tools' listings and
//! directories. Also the roles and users of auth as a file.
//!
//! Owns:       the formats of `etcdctl export`, `diff` and `apply`.
//! Uses:       `yamltree` and `serde_json` for syntax; the file system, to read a directory.
//! Never:      sends requests, prints, or puts a value into an error message.
//! Invariants: what [`Export`] writes, [`parse`] reads back byte for byte. A source is read
//!             completely or not at all. The console reads `tests/vectors.json` to the same keys.
//! Source:     docs/format/key-files.md.
//!
//! Reading order: `contents` (the result), `export`, `name`; then the stages of reading a file:
//! `yamltree` or `json`, and `flatten` or `listing`; then `directory` with `links`;
//! then `layers`; then `access`.

pub mod access;

mod contents;
mod directory;
mod error;
mod export;
mod flatten;
mod json;
mod layers;
mod links;
mod listing;
mod name;
mod skipped;
mod sops;

pub use contents::{Contents, Entry, Naming};
pub use directory::{Hidden, read_directory};
pub use error::{Error, Location, Problem};
pub use export::Export;
pub use links::Roots;
pub use skipped::Skipped;
pub use textfile::Position;

use std::rc::Rc;

use contents::Collector;
use yamltree::{Content, Limits, Node, Stream};

/// Maximum size of a file in bytes, and of its names and values with all aliases expanded.
pub const BYTES_MAX: usize = 1 << 30;
/// Maximum number of keys in a file or directory.
pub const KEYS_MAX: usize = 2_000_000;
/// Maximum nesting of maps, lists or directories. It keeps the recursion within the stack.
pub const DEPTH_MAX: usize = yamltree::DEPTH_MAX;

/// A listing has up to seven nodes for each key.
const LIMITS: Limits = Limits { nodes: 8 * KEYS_MAX, bytes: BYTES_MAX, is_lossless: true };

/// The syntax of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// YAML, whose scalars all stay text.
    Yaml,
    /// JSON, whose numbers stay as typed.
    Json,
}

/// Reads a file. Without a format, the file is JSON if it begins with a bracket, and otherwise YAML.
///
/// # Errors
/// The first problem in the file, with its position.
pub fn parse(bytes: &[u8], format: Option<Format>, naming: Naming<'_>) -> Result<Contents, Error> {
    let document = &document(bytes, format)?;
    let mut collector = Collector::new(naming);
    match &document.content {
        Content::List(entries) => listing::add_consul(entries, &mut collector)?,
        Content::Map(_) if listing::is_range_response(document) => {
            listing::add_range_response(document, &mut collector)?;
        }
        Content::Map(_) if listing::is_v2(document) => {
            return Err(Problem::V2Listing.at(document.position));
        }
        Content::Map(_) => flatten::add_fields(document, &mut collector)?,
        Content::Null | Content::Text(_) | Content::Binary(_) => {
            return Err(Problem::NoObject.at(document.position));
        }
    }
    collector.finish()
}

/// Reads the only document of a file.
fn document(bytes: &[u8], format: Option<Format>) -> Result<Rc<Node>, Error> {
    if bytes.len() > BYTES_MAX {
        return Err(Problem::TooLarge.into());
    }
    let text = textfile::decode(bytes).map_err(|error| Problem::UnknownEncoding.at(error.0))?;
    export::check_complete(&text)?;

    let has_bracket = text.trim_start().starts_with(['{', '[']);
    let is_json = match format {
        Some(Format::Json) => true,
        // JSON is meant to be valid YAML, but the YAML parser rejects its surrogate pairs.
        Some(Format::Yaml) => has_bracket && json::check(&text).is_ok(),
        None => has_bracket,
    };
    let documents = if is_json {
        vec![json::parse(&text)?]
    } else {
        let Stream { documents, error } = yamltree::parse(&text, LIMITS);
        error.map_or(Ok(documents), Err)?
    };

    match &documents[..] {
        [only] => Ok(Rc::clone(only)),
        // A failed command before a pipe or a redirection leaves such a file.
        [] => Err(Problem::NoDocument.into()),
        [_, second, ..] => Err(Problem::SeveralDocuments.at(second.position)),
    }
}
