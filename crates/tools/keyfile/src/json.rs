//! Parses JSON. `serde_json` checks the syntax and decodes strings, but its values have no
//! positions, and would turn `1.10` into `1.1`.

use std::rc::Rc;

use serde::de::IgnoredAny;
use yamltree::{Builder, Content, Field, Node};

use crate::{DEPTH_MAX, Error, LIMITS, Position, Problem};

/// In valid JSON, commas and colons carry no more information than white space.
const SEPARATORS: [char; 5] = [' ', '\t', '\n', ',', ':'];

/// Checks the syntax.
pub(crate) fn check(text: &str) -> Result<(), Error> {
    let Err(error) = serde_json::from_str::<IgnoredAny>(text) else { return Ok(()) };

    let message = error.to_string();
    let reason = message.split(" at line ").next().unwrap_or_default();
    // `serde_json` counts columns in bytes.
    let line = text.split('\n').nth(error.line().saturating_sub(1)).unwrap_or_default();
    let column = line.char_indices().take_while(|(offset, _)| *offset < error.column()).count();
    let position = Position { line: error.line(), column: column.max(1) };
    Err(Problem::BadJson(reason.to_owned()).at(position))
}

pub(crate) fn parse(text: &str) -> Result<Rc<Node>, Error> {
    check(text)?;
    Reader { rest: text, position: Position::START, builder: Builder::new(LIMITS) }.node(0)
}

/// A position in a text that is known to be valid JSON.
struct Reader<'a> {
    rest: &'a str,
    position: Position,
    builder: Builder,
}

impl<'a> Reader<'a> {
    fn node(&mut self, depth: usize) -> Result<Rc<Node>, Error> {
        let (token, position) = self.token();
        if depth > DEPTH_MAX {
            return Err(Problem::TooDeep.at(position));
        }

        let content = match token {
            "{" => {
                let mut fields = Vec::new();
                while !self.is_at_end() {
                    let (name, position) = self.token();
                    let name = string(name, position)?;
                    fields.push(Field {
                        name,
                        position,
                        value: self.node(depth + 1)?,
                        is_merge: false,
                    });
                }
                Content::Map(fields)
            }
            "[" => {
                let mut items = Vec::new();
                while !self.is_at_end() {
                    items.push(self.node(depth + 1)?);
                }
                Content::List(items)
            }
            "null" => Content::Null,
            _ if token.starts_with('"') => Content::Text(string(token, position)?),
            number_or_boolean => Content::Text(number_or_boolean.to_owned()),
        };
        Ok(self.builder.node(position, content)?)
    }

    /// Whether the current object or array ends here. If so, moves past its bracket.
    fn is_at_end(&mut self) -> bool {
        self.skip_separators();
        let is_at_end = self.rest.starts_with(['}', ']']);
        if is_at_end {
            self.take(1);
        }
        is_at_end
    }

    /// Returns the next opening bracket or scalar.
    fn token(&mut self) -> (&'a str, Position) {
        self.skip_separators();
        let ends_scalar = |it: char| SEPARATORS.contains(&it) || "}]".contains(it);
        let length = match self.rest.as_bytes().first() {
            Some(b'{' | b'[') => 1,
            Some(b'"') => string_length(self.rest.as_bytes()),
            _ => self.rest.find(ends_scalar).unwrap_or(self.rest.len()),
        };

        let position = self.position;
        (self.take(length), position)
    }

    fn skip_separators(&mut self) {
        self.take(self.rest.len() - self.rest.trim_start_matches(SEPARATORS).len());
    }

    fn take(&mut self, length: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(length);
        self.rest = rest;
        self.position = self.position.after(taken);
        taken
    }
}

/// Returns the length of the string at the start of `bytes`, with both quotes.
fn string_length(bytes: &[u8]) -> usize {
    let mut end = 1;
    while bytes[end] != b'"' {
        end += if bytes[end] == b'\\' { 2 } else { 1 };
    }
    end + 1
}

fn string(token: &str, position: Position) -> Result<String, Error> {
    // The syntax check covers everything but the pairing of surrogates.
    serde_json::from_str(token).map_err(|_| Problem::HalfCharacter.at(position))
}
