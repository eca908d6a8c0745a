//! Parses JSON like Go's `encoding/json`: the same inputs are rejected, with the same error
//! messages.
//!
//! Owns:       nothing.
//! Uses:       `std`.
//! Never:      converts values to types of the caller.
//! Invariants: every input gives a value or an error; memory use is proportional to the input.
//! Source:     replies of etcd 3.4.23 (Go 1.19) to bad bodies.

/// Maximum nesting depth of lists and objects. etcd allows 10,000, for which this server's thread
/// stacks are too small.
const DEPTH_MAX: usize = 256;

/// A parsed JSON value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// `null`
    Null,
    /// `true` or `false`
    Boolean(bool),
    /// A number, as written.
    Number(String),
    /// A string, with invalid UTF-8 replaced.
    Text(String),
    /// An array.
    List(Vec<Value>),
    /// An object: names and values in order, including repeated names.
    Object(Vec<(String, Value)>),
}

impl Value {
    /// The name that Go's errors use for a value of the wrong type.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean(_) => "bool",
            Self::Number(_) => "number",
            Self::Text(_) => "string",
            Self::List(_) => "array",
            Self::Object(_) => "object",
        }
    }
}

/// Parses input that consists of one value.
///
/// # Errors
/// Go's error message for the first invalid byte.
pub fn parse(input: &[u8]) -> Result<Value, String> {
    let mut reader = Reader { input, at: 0, depth: 0 };
    let value = reader.value()?;
    match reader.next_word() {
        None => Ok(value),
        Some(_) => Err(reader.stray("after top-level value")),
    }
}

struct Reader<'a> {
    input: &'a [u8],
    at: usize,
    depth: usize,
}

impl Reader<'_> {
    fn peek(&self) -> Option<u8> {
        self.input.get(self.at).copied()
    }

    /// Skips white space and returns the next byte without consuming it.
    fn next_word(&mut self) -> Option<u8> {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\r' | b'\n')) {
            self.at += 1;
        }
        self.peek()
    }

    /// Skips white space and consumes the next byte if it is `byte`. Returns whether it was.
    fn take(&mut self, byte: u8) -> bool {
        let is_there = self.next_word() == Some(byte);
        self.at += usize::from(is_there);
        is_there
    }

    /// Go's error message for an unexpected next byte, or for an unexpected end of the input.
    fn stray(&self, place: &str) -> String {
        match self.peek() {
            Some(byte) => format!("invalid character {} {place}", quote(byte)),
            None => "unexpected end of JSON input".to_owned(),
        }
    }

    /// Go's error message for an unexpected byte inside a literal, a number or an escape. Like Go,
    /// it reports the end of the input as an unexpected space.
    fn broken(&self, place: &str) -> String {
        format!("invalid character {} {place}", quote(self.peek().unwrap_or(b' ')))
    }

    fn value(&mut self) -> Result<Value, String> {
        match self.next_word() {
            Some(b'{') => self.nested(Self::object),
            Some(b'[') => self.nested(Self::list),
            Some(b'"') => self.text().map(Value::Text),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(b't') => self.literal("true", Value::Boolean(true)),
            Some(b'f') => self.literal("false", Value::Boolean(false)),
            Some(b'n') => self.literal("null", Value::Null),
            _ => Err(self.stray("looking for beginning of value")),
        }
    }

    fn nested(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<Value, String>,
    ) -> Result<Value, String> {
        if self.depth == DEPTH_MAX {
            return Err(self.stray("exceeded max depth"));
        }
        self.at += 1;
        self.depth += 1;
        let value = read(self);
        self.depth -= 1;
        value
    }

    fn object(&mut self) -> Result<Value, String> {
        let mut fields = Vec::new();
        if self.take(b'}') {
            return Ok(Value::Object(fields));
        }
        loop {
            if self.next_word() != Some(b'"') {
                return Err(self.stray("looking for beginning of object key string"));
            }
            let name = self.text()?;
            if !self.take(b':') {
                return Err(self.stray("after object key"));
            }
            fields.push((name, self.value()?));
            if self.take(b'}') {
                return Ok(Value::Object(fields));
            }
            if !self.take(b',') {
                return Err(self.stray("after object key:value pair"));
            }
        }
    }

    fn list(&mut self) -> Result<Value, String> {
        let mut values = Vec::new();
        if self.take(b']') {
            return Ok(Value::List(values));
        }
        loop {
            values.push(self.value()?);
            if self.take(b']') {
                return Ok(Value::List(values));
            }
            if !self.take(b',') {
                return Err(self.stray("after array element"));
            }
        }
    }

    fn literal(&mut self, word: &str, value: Value) -> Result<Value, String> {
        for expected in word.bytes() {
            if self.peek() != Some(expected) {
                let expected = char::from(expected);
                return Err(self.broken(&format!("in literal {word} (expecting '{expected}')")));
            }
            self.at += 1;
        }
        Ok(value)
    }

    fn number(&mut self) -> Result<Value, String> {
        let start = self.at;
        self.at += usize::from(self.peek() == Some(b'-'));
        if self.peek() == Some(b'0') {
            self.at += 1;
        } else {
            self.digits("in numeric literal")?;
        }
        if self.peek() == Some(b'.') {
            self.at += 1;
            self.digits("after decimal point in numeric literal")?;
        }
        if matches!(self.peek(), Some(b'e' | b'E')) {
            self.at += 1;
            self.at += usize::from(matches!(self.peek(), Some(b'+' | b'-')));
            self.digits("in exponent of numeric literal")?;
        }
        Ok(Value::Number(self.input[start..self.at].iter().copied().map(char::from).collect()))
    }

    fn digits(&mut self, place: &str) -> Result<(), String> {
        let start = self.at;
        while self.peek().is_some_and(|byte| byte.is_ascii_digit()) {
            self.at += 1;
        }
        if self.at == start { Err(self.broken(place)) } else { Ok(()) }
    }

    fn text(&mut self) -> Result<String, String> {
        self.at += 1;
        let mut bytes = Vec::new();
        loop {
            match self.peek() {
                Some(b'"') => break,
                Some(b'\\') => {
                    self.at += 1;
                    let c = self.escape()?;
                    bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
                }
                Some(byte) if byte >= b' ' => {
                    let rest = &self.input[self.at..];
                    let end = rest.iter().position(|byte| matches!(byte, ..b' ' | b'"' | b'\\'));
                    let plain = &rest[..end.unwrap_or(rest.len())];
                    bytes.extend_from_slice(plain);
                    self.at += plain.len();
                }
                _ => return Err(self.stray("in string literal")),
            }
        }
        self.at += 1;
        Ok(crate::replace_broken(&bytes))
    }

    /// Parses the part of an escape after the backslash.
    fn escape(&mut self) -> Result<char, String> {
        let c = match self.peek() {
            Some(byte @ (b'"' | b'\\' | b'/')) => char::from(byte),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.code_point(),
            _ => return Err(self.broken("in string escape code")),
        };
        self.at += 1;
        Ok(c)
    }

    /// Parses the part of a `\u1234` escape after its backslash, or two such escapes that form a
    /// surrogate pair. Half a pair is replaced by U+FFFD.
    fn code_point(&mut self) -> Result<char, String> {
        let first = self.code_unit()?;
        if let Some(c) = char::from_u32(first) {
            return Ok(c);
        }
        let behind = self.at;
        if self.input.get(behind..behind + 2) == Some(b"\\u") {
            self.at += 1;
            let second = self.code_unit()?;
            if (0xd800..0xdc00).contains(&first) && (0xdc00..0xe000).contains(&second) {
                let code = 0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00);
                return Ok(char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER));
            }
            self.at = behind;
        }
        Ok(char::REPLACEMENT_CHARACTER)
    }

    fn code_unit(&mut self) -> Result<u32, String> {
        self.at += 1;
        let mut code = 0;
        for _ in 0..4 {
            let digit = self.peek().and_then(|byte| char::from(byte).to_digit(16));
            let digit = digit.ok_or_else(|| self.broken("in \\u hexadecimal character escape"))?;
            code = code * 16 + digit;
            self.at += 1;
        }
        Ok(code)
    }
}

/// Formats a byte as Go does: in single quotes, as the character with that code.
fn quote(byte: u8) -> String {
    let shown = match byte {
        b'\'' => "\\'".to_owned(),
        b'\\' => "\\\\".to_owned(),
        7 => "\\a".to_owned(),
        8 => "\\b".to_owned(),
        9 => "\\t".to_owned(),
        10 => "\\n".to_owned(),
        11 => "\\v".to_owned(),
        12 => "\\f".to_owned(),
        13 => "\\r".to_owned(),
        0..=0x1f | 0x7f => format!("\\x{byte:02x}"),
        // No-break space and soft hyphen are not printable either.
        0x80..=0xa0 | 0xad => format!("\\u{byte:04x}"),
        _ => char::from(byte).to_string(),
    };
    format!("'{shown}'")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_of_each_type_parses_to_the_expected_value() {
        let text = |text: &str| Value::Text(text.to_owned());
        let number = |text: &str| Value::Number(text.to_owned());
        let cases: [(&[u8], Value); 8] = [
            (b" null ", Value::Null),
            (b"[true, false,[]]", {
                let nested = Value::List(Vec::new());
                Value::List(vec![Value::Boolean(true), Value::Boolean(false), nested])
            }),
            (b"{\"a\" : 1, \"a\":{}}", {
                let second = Value::Object(Vec::new());
                Value::Object(vec![("a".to_owned(), number("1")), ("a".to_owned(), second)])
            }),
            (b"-0.5e+10", number("-0.5e+10")),
            (br#""\"\\\/\b\f\n\r\t\u00e9""#, text("\"\\/\u{8}\u{c}\n\r\t\u{e9}")),
            (br#""\ud83d\ude00\ud83d\ud83d\ude00\ude00x""#, text("😀\u{fffd}😀\u{fffd}x")),
            (b"\"a\xff\xe4b\"", text("a\u{fffd}\u{fffd}b")),
            (b"\"\"", text("")),
        ];
        for (input, expected) in cases {
            assert_eq!(parse(input), Ok(expected), "{}", String::from_utf8_lossy(input));
        }
    }

    /// The expected messages are replies of etcd 3.4.23.
    #[test]
    fn malformed_json_gives_the_same_error_messages_as_go() {
        let cases: [(&[u8], &str); 33] = [
            (b"", "unexpected end of JSON input"),
            (b"\"", "unexpected end of JSON input"),
            (br#"{"x":"\""#, "unexpected end of JSON input"),
            (b"{\"a\"", "unexpected end of JSON input"),
            (b" {} x", "invalid character 'x' after top-level value"),
            (b"noo", "invalid character 'o' in literal null (expecting 'u')"),
            (b"nul", "invalid character ' ' in literal null (expecting 'l')"),
            (b"{\"a\"1}", "invalid character '1' after object key"),
            (b"{\"a\":1 2}", "invalid character '2' after object key:value pair"),
            (b"{\"a\":1,}", "invalid character '}' looking for beginning of object key string"),
            (b"{a}", "invalid character 'a' looking for beginning of object key string"),
            (b"[1 2]", "invalid character '2' after array element"),
            (b"[1,]", "invalid character ']' looking for beginning of value"),
            (br#"{"a":"\x"}"#, "invalid character 'x' in string escape code"),
            (br#"{"a":"\u12x4"}"#, "invalid character 'x' in \\u hexadecimal character escape"),
            (b"{\"a\":\"\n\"}", "invalid character '\\n' in string literal"),
            (b"-", "invalid character ' ' in numeric literal"),
            (b"-a", "invalid character 'a' in numeric literal"),
            (b"1.a", "invalid character 'a' after decimal point in numeric literal"),
            (b"1ea", "invalid character 'a' in exponent of numeric literal"),
            (b"01", "invalid character '1' after top-level value"),
            (b"'", "invalid character '\\'' looking for beginning of value"),
            (b"\x01", "invalid character '\\x01' looking for beginning of value"),
            (b"\x7f", "invalid character '\\x7f' looking for beginning of value"),
            (b"\xff", "invalid character '\u{ff}' looking for beginning of value"),
            (b"\x80", "invalid character '\\u0080' looking for beginning of value"),
            (b"\xad", "invalid character '\\u00ad' looking for beginning of value"),
            (b"tru", "invalid character ' ' in literal true (expecting 'e')"),
            (b"fx", "invalid character 'x' in literal false (expecting 'a')"),
            (b"{\"a\":", "unexpected end of JSON input"),
            (b"[", "unexpected end of JSON input"),
            (b"[}", "invalid character '}' looking for beginning of value"),
            (&[b'['; 10_001], "invalid character '[' exceeded max depth"),
        ];
        for (input, expected) in cases {
            let shown = String::from_utf8_lossy(&input[..input.len().min(20)]).into_owned();
            assert_eq!(parse(input), Err(expected.to_owned()), "{shown}");
        }
    }
}
