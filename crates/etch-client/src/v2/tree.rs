//! Parses the JSON of deeply nested v2 directories. serde_json stops at about sixty nested directories, and its limit
//! can only be raised by a feature flag that would affect the whole workspace.
//!
//! Never:      parses strings and numbers itself; serde_json does that.
//! Invariants: nothing is nested deeper than [`DEPTH_MAX`] directories, and nesting takes no stack.

use serde::de::DeserializeOwned;

/// Maximum number of nested directories. Servers allow 256 levels, and a key is at most 32,000
/// bytes long.
const DEPTH_MAX: usize = 1000;

/// The error for invalid or too deeply nested JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed;

/// A position in a JSON text.
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
    depth: usize,
    /// Whether an object or list has just begun.
    is_at_first_item: bool,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(text: &'a [u8]) -> Self {
        Self { rest: text, depth: 0, is_at_first_item: false }
    }

    /// Fails if there is anything but white space after this position.
    pub(crate) fn end(&mut self) -> Result<(), Malformed> {
        if self.peek().is_none() { Ok(()) } else { Err(Malformed) }
    }

    /// Skips `null`. Returns whether there was one.
    pub(crate) fn skip_null(&mut self) -> bool {
        self.rest = self.rest.trim_ascii_start();
        let Some(rest) = self.rest.strip_prefix(b"null") else { return false };
        self.rest = rest;
        true
    }

    /// Parses an object. `field` is called with each name and must parse the value.
    pub(crate) fn object(
        &mut self,
        mut field: impl FnMut(&mut Self, &str) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        self.enter(b'{')?;
        while self.next_item(b'}')? {
            let name = self.name()?;
            field(self, &name)?;
        }
        Ok(())
    }

    /// Begins an object or a list, which opens with this bracket.
    pub(crate) fn enter(&mut self, open: u8) -> Result<(), Malformed> {
        self.take(open)?;
        self.depth += 1;
        self.is_at_first_item = true;

        // Each nested directory consists of an object and a list, so it counts twice.
        if self.depth > DEPTH_MAX * 2 { Err(Malformed) } else { Ok(()) }
    }

    /// Moves to the next field or item. If there is none, moves past the bracket `close`, and
    /// returns `false`.
    pub(crate) fn next_item(&mut self, close: u8) -> Result<bool, Malformed> {
        let is_first = std::mem::take(&mut self.is_at_first_item);
        if self.peek() == Some(close) {
            self.take(close)?;
            self.depth -= 1;
            return Ok(false);
        }

        if !is_first {
            self.take(b',')?;
        }
        Ok(true)
    }

    /// Parses the name of a field, and its colon.
    pub(crate) fn name(&mut self) -> Result<String, Malformed> {
        let name = self.scalar()?;
        self.take(b':')?;
        Ok(name)
    }

    /// Parses a string, a number, a boolean or `null`.
    pub(crate) fn scalar<T: DeserializeOwned>(&mut self) -> Result<T, Malformed> {
        let is_delimiter = |byte: &u8| b",]}: \t\r\n".contains(byte);
        let size = match self.peek() {
            Some(b'"') => quoted_size(self.rest).ok_or(Malformed)?,
            _ => self.rest.iter().position(is_delimiter).unwrap_or(self.rest.len()),
        };

        let (scalar, rest) = self.rest.split_at(size);
        self.rest = rest;
        serde_json::from_slice(scalar).map_err(|_| Malformed)
    }

    /// Skips a value of any type.
    pub(crate) fn skip(&mut self) -> Result<(), Malformed> {
        // The closing brackets of the objects and lists that are open, innermost last.
        let mut closers = Vec::new();
        loop {
            match self.peek() {
                Some(open @ (b'{' | b'[')) => {
                    self.enter(open)?;
                    closers.push(if open == b'{' { b'}' } else { b']' });
                }
                _ => drop(self.scalar::<serde_json::Value>()?),
            }

            // Leave the objects and lists that end here.
            while let Some(&close) = closers.last() {
                let has_item = self.next_item(close)?;
                if has_item {
                    break;
                }
                closers.pop();
            }

            // In an object, a name precedes the next value.
            match closers.last() {
                None => return Ok(()),
                Some(b'}') => drop(self.name()?),
                Some(_) => {}
            }
        }
    }

    fn take(&mut self, byte: u8) -> Result<(), Malformed> {
        if self.peek() != Some(byte) {
            return Err(Malformed);
        }
        self.rest = &self.rest[1..];
        Ok(())
    }

    /// Skips white space and returns the next byte, without moving past it.
    fn peek(&mut self) -> Option<u8> {
        self.rest = self.rest.trim_ascii_start();
        self.rest.first().copied()
    }
}

/// Returns the length of the quoted string at the beginning, with its quotes.
fn quoted_size(bytes: &[u8]) -> Option<usize> {
    let mut is_escaped = false;
    for (position, byte) in bytes.iter().enumerate().skip(1) {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => return Some(position + 1),
            _ => {}
        }
    }
    None
}
