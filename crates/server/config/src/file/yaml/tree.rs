//! Parses YAML into a tree with line numbers, as leniently as Go's library does.

use std::collections::BTreeMap;
use std::rc::Rc;

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};

use super::scalar::Scalar;
use crate::file::{BYTES_MAX, LineError};

/// Limit for the nesting of maps and lists. etcd's keys have up to four levels.
const DEPTH_MAX: usize = 64;
/// Limit for a tree with its aliases expanded, which can make a small file very large.
const TREE_MAX_BYTES: usize = 8 * BYTES_MAX;
/// Limit for the bytes that are parsed again after repairs. Beyond it, the error is reported.
const REPARSED_MAX_BYTES: usize = 4 * BYTES_MAX;

/// The remedy for `{{ name }}`, which YAML reads as a map whose key is a map.
const TEMPLATE: &str = "{{ … }} is a placeholder that was not filled in; render the template, or \
                        write the value";

pub(super) struct Node {
    pub(super) line: usize,
    pub(super) value: Value,
    bytes: usize,
    height: usize,
}

pub(super) enum Value {
    Scalar(Scalar),
    List(Vec<Rc<Node>>),
    Map(Vec<(String, Rc<Node>)>),
}

impl Node {
    /// Whether this is `null` or an empty string.
    pub(super) fn is_empty(&self) -> bool {
        matches!(&self.value, Value::Scalar(scalar) if scalar.text.is_empty())
    }
}

/// The first document that is not empty, and the line where another one begins.
pub(super) type Document = (Option<Rc<Node>>, Option<usize>);

pub(super) fn parse(text: &str) -> Result<Document, LineError> {
    // YAML forbids tabs where people use them to indent and align.
    let untab = |line: &str| {
        let (indent, rest) = line.split_at(line.len() - line.trim_start().len());
        indent.replace('\t', "        ") + &rest.replacen(":\t", ": ", 1) + "\n"
    };
    let mut lines: Vec<String> = text.lines().map(untab).collect();
    let mut reparsed = 0;
    loop {
        let text = lines.concat();
        let mut reader = Reader {
            parser: Parser::new_from_str(&text),
            anchors: BTreeMap::new(),
            has_ended: false,
        };
        let SyntaxError { line, column, why } = match reader.document() {
            Ok(document) => return Ok(document),
            Err(failure) => failure,
        };
        reparsed += text.len();
        if reparsed > REPARSED_MAX_BYTES || repair(&mut lines, line, column, &why).is_none() {
            let is_template = |it: &String| it.contains("{{") || it.contains("{%");
            let has_template = lines.get(line.saturating_sub(1)).is_some_and(is_template);
            let why = format!("{why}; check the indentation, quotes and brackets up to this line");
            return Err((line, if has_template { TEMPLATE.to_owned() } else { why }));
        }
    }
}

/// Rewrites what Go's library accepts and YAML 1.2 does not: a comment without a space in front,
/// continuation lines of a value in brackets or quotes that are not indented, and `\'`. This
/// changes no value. Returns `None` for other errors.
fn repair(lines: &mut [String], line: usize, column: usize, why: &str) -> Option<()> {
    let (failed, below) = lines.get_mut(line.checked_sub(1)?..)?.split_first_mut()?;
    let indent = |line: &str| line.len() - line.trim_start().len();
    match why {
        "invalid indentation" | "invalid indentation in flow construct" => {
            failed.insert_str(0, &" ".repeat(column + 8));
        }
        "invalid indentation in quoted scalar" => {
            let next = below.iter_mut().find(|it| !it.trim().is_empty() && indent(it) <= column)?;
            next.insert_str(0, &" ".repeat(column + 1));
        }
        "comments must be separated from other tokens by whitespace" => {
            failed.insert(failed.char_indices().nth(column)?.0, ' ');
        }
        "while parsing a quoted scalar, found unknown escape character" => {
            let start = failed.char_indices().nth(column)?.0;
            let mut parts = [(failed, start)].into_iter().chain(below.iter_mut().map(|it| (it, 0)));
            parts.find_map(|(line, start)| {
                // Two backslashes stand for one, and escape nothing.
                let at = line[start..].replace("\\\\", "  ").find("\\'")?;
                Some(line.remove(start + at))
            })?;
        }
        _ => return None,
    }
    Some(())
}

struct SyntaxError {
    line: usize,
    /// Counted in characters, from 0.
    column: usize,
    why: String,
}

fn failure(line: usize, why: &str) -> SyntaxError {
    SyntaxError { line, column: 0, why: why.to_owned() }
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Rc<Node>>,
    /// Whether a document has ended. Go reads only one, and ignores errors after it.
    has_ended: bool,
}

impl Reader<'_> {
    fn document(&mut self) -> Result<Document, SyntaxError> {
        let first = self.next_document()?;
        let further = match self.next_document() {
            Ok(node) => node.map(|node| node.line),
            Err(failure) if self.has_ended => Some(failure.line),
            Err(failure) => return Err(failure),
        };
        Ok((first, further))
    }

    fn next_document(&mut self) -> Result<Option<Rc<Node>>, SyntaxError> {
        loop {
            match self.node(0)? {
                Some(node) if node.is_empty() => {}
                found => return Ok(found),
            }
        }
    }

    /// Reads the next node; `None` at the end of a list, a map or the file.
    fn node(&mut self, depth: usize) -> Result<Option<Rc<Node>>, SyntaxError> {
        let Some(next) = self.parser.next() else { return Ok(None) };
        let (event, span) = next.map_err(|it| SyntaxError {
            line: it.marker().line(),
            column: it.marker().col(),
            why: it.info().to_owned(),
        })?;
        let line = span.start.line();
        let (anchor, value) = match event {
            _ if depth > DEPTH_MAX => return Err(failure(line, "too deeply nested")),
            Event::Scalar(text, style, anchor, tag) => {
                let scalar = Scalar::new(&text, style == ScalarStyle::Plain, tag.as_deref());
                (anchor, Value::Scalar(scalar.map_err(|why| failure(line, why))?))
            }
            Event::Alias(anchor) => {
                let node = self.anchors.get(&anchor).cloned();
                return node.map(Some).ok_or_else(|| failure(line, "an anchor contains itself"));
            }
            Event::SequenceStart(anchor, _) => (anchor, self.list(depth + 1)?),
            Event::MappingStart(anchor, _) => (anchor, self.map(depth + 1)?),
            Event::SequenceEnd | Event::MappingEnd | Event::StreamEnd => return Ok(None),
            Event::DocumentEnd => {
                self.has_ended = true;
                return self.node(depth);
            }
            _ => return self.node(depth),
        };
        let node = Rc::new(measured(line, value)?);
        if anchor != 0 {
            self.anchors.insert(anchor, Rc::clone(&node));
        }
        Ok(Some(node))
    }

    fn list(&mut self, depth: usize) -> Result<Value, SyntaxError> {
        let items = std::iter::from_fn(|| self.node(depth).transpose());
        items.collect::<Result<_, _>>().map(Value::List)
    }

    fn map(&mut self, depth: usize) -> Result<Value, SyntaxError> {
        let mut entries = Vec::new();
        while let Some(key) = self.node(depth)? {
            let Value::Scalar(name) = &key.value else {
                return Err(failure(key.line, "expected a string as the key, not a map or list"));
            };
            let name = name.text.to_lowercase();
            entries.extend(self.node(depth)?.map(|value| (name, value)));
        }
        Ok(Value::Map(entries))
    }
}

/// Makes a node, unless it is too large.
fn measured(line: usize, value: Value) -> Result<Node, SyntaxError> {
    let (mut bytes, mut height) = (size_of::<Node>(), 0);
    let mut add = |key: &str, node: &Node| {
        bytes = bytes.saturating_add(key.len() + node.bytes);
        height = height.max(node.height + 1);
    };
    match &value {
        Value::List(items) => items.iter().for_each(|item| add("", item)),
        Value::Map(entries) => entries.iter().for_each(|(key, value)| add(key, value)),
        Value::Scalar(scalar) => bytes += scalar.text.len(),
    }
    if bytes > TREE_MAX_BYTES || height > DEPTH_MAX {
        return Err(failure(line, "too many settings"));
    }
    Ok(Node { line, value, bytes, height })
}
