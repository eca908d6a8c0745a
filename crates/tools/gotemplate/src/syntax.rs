//! From the text of a template to a checked tree.
//!
//! `gotmpl` does the parsing. First, `screen` and `nesting` reject input that it would wrongly
//! accept, and extract the literals, because it supports only UTF-8. Afterwards, `resolve` checks
//! the names.

mod nesting;
mod resolve;
mod screen;
pub(crate) mod show;

use std::collections::BTreeMap;

use bytes::Bytes;
use gotmpl::TemplateError;
use gotmpl::parse::{ListNode, Node, Parser, Pos};

use crate::functions::Function;
use crate::limits::SOURCE_MAX_BYTES;
use crate::value::shown;
use crate::{Dialect, Error};

/// A parsed template. The offset of a node is its position in `source`.
#[derive(Debug)]
pub(crate) struct Tree {
    pub(crate) name: String,
    source: Bytes,
    /// The template itself and those that it defines, by name.
    pub(crate) bodies: BTreeMap<Bytes, ListNode>,
    /// The contents of text nodes and strings, by offset.
    literals: BTreeMap<usize, Bytes>,
    /// The functions that identifiers name, by offset.
    functions: BTreeMap<usize, &'static Function>,
}

/// What is wrong, and at which offset.
type Refusal = (usize, String);

impl Tree {
    pub(crate) fn parse(name: &str, text: &[u8], dialect: Dialect) -> Result<Self, Error> {
        if text.len() > SOURCE_MAX_BYTES {
            let reason = format!("the template is larger than {} MiB", SOURCE_MAX_BYTES >> 20);
            return Err(Error::new(name, &[], &reason));
        }
        let mut tree = Self {
            name: name.to_owned(),
            source: Bytes::copy_from_slice(text),
            bodies: BTreeMap::new(),
            literals: BTreeMap::new(),
            functions: BTreeMap::new(),
        };
        match tree.fill(dialect) {
            Ok(()) => Ok(tree),
            Err((offset, reason)) => Err(tree.error(offset, &reason)),
        }
    }

    fn fill(&mut self, dialect: Dialect) -> Result<(), Refusal> {
        let screened = screen::screen(&self.source)?;
        self.literals = screened.literals;
        let masked = String::from_utf8_lossy(&screened.masked);
        let parsed = Parser::new(&masked, "{{", "}}").and_then(Parser::parse);
        let (root, defined) = parsed.map_err(|error| self.refusal(&masked, error))?;
        let mut bodies: Vec<(usize, Bytes, ListNode)> = Vec::new();
        for it in defined {
            let at = self.next_literal(it.pos);
            bodies.push((at, self.literal(at), it.body));
        }
        bodies.push((0, Bytes::from(self.name.clone()), root));
        for (at, name, mut body) in bodies {
            resolve::resolve(self, &mut body, &screened.masked, &screened.declarations, dialect)?;
            if self.bodies.get(&name).is_none_or(|earlier| self.is_blank(earlier)) {
                self.bodies.insert(name, body);
            } else if !self.is_blank(&body) {
                return Err((
                    at,
                    format!("multiple definition of template {}", gojson::quote(&name)),
                ));
            }
        }
        Ok(())
    }

    /// Rewrites a `gotmpl` error in terms of the original template.
    fn refusal(&self, masked: &str, error: TemplateError) -> Refusal {
        let (TemplateError::Parse { col, message, .. } | TemplateError::Lex { col, message, .. }) =
            error
        else {
            return (0, error.to_string());
        };
        // The masked source is a single line, and `gotmpl` counts columns in characters from 1.
        let position = masked.char_indices().nth(col.saturating_sub(1));
        let at = position.map_or(masked.len(), |(at, _)| at);
        let reason = match message.as_str() {
            "empty command" => "missing value for command".to_owned(),
            it if it.starts_with("expected ") => {
                format!("unexpected {} in action", gojson::quote(self.token(at)))
            }
            _ => message,
        };
        (at, reason)
    }

    fn is_blank(&self, body: &ListNode) -> bool {
        let is_blank = |at| shown(&self.literal(at)).trim().is_empty();
        body.nodes.iter().all(|node| matches!(node, Node::Text(it) if is_blank(it.pos.offset)))
    }

    /// The offset of the string that follows a keyword.
    fn next_literal(&self, keyword: Pos) -> usize {
        self.literals.range(keyword.offset..).next().map_or(keyword.offset, |(at, _)| *at)
    }

    /// The contents of the text node or string at an offset.
    pub(crate) fn literal(&self, at: usize) -> Bytes {
        self.literals.get(&at).cloned().unwrap_or_default()
    }

    /// The function that the identifier at an offset names.
    pub(crate) fn function(&self, at: usize) -> &'static Function {
        self.functions.get(&at).expect("every identifier was resolved")
    }

    /// The token at an offset, as it is written.
    fn token(&self, at: usize) -> &[u8] {
        let end = screen::token_end(&self.source, at).unwrap_or(at + 1);
        self.source.get(at..end).unwrap_or_default()
    }

    pub(crate) fn error(&self, at: usize, reason: &str) -> Error {
        Error::new(&self.name, &self.source[..at.min(self.source.len())], reason)
    }
}
