//! Finds the data in the body of an HTTP/1 response that arrives in parts.
//!
//! Never:      I/O; copies.
//! Source:     RFC 9112 6.3, 7.1.

use std::io;

use http::{HeaderMap, StatusCode, header};

/// Maximum number of framing bytes between two chunks, or after the last one.
const FRAMING_BYTES_MAX: usize = 16 * 1024;

/// The position in a body.
#[derive(Debug)]
pub(super) struct Body {
    state: State,
    /// Bytes since the last data.
    framing_bytes: usize,
}

/// What the parser expects next. Each line of the framing ends with CR LF.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The body has no chunks, and ends with the connection.
    UntilClose,
    /// The body has no chunks, and this many bytes are still to come.
    Length(u64),
    /// The first hex digit of a chunk's size.
    SizeStart,
    /// More digits, after those with this value.
    Size(u64),
    /// In the size line, after the digits.
    Extension(u64),
    /// The LF of the size line.
    SizeEnd(u64),
    /// This many bytes of the chunk are still to come.
    Data(u64),
    /// The CR after a chunk's data.
    DataReturn,
    /// The LF after a chunk's data.
    DataEnd,
    /// After the last chunk: a trailer line, or the empty line that ends the body.
    TrailerStart,
    /// The rest of a trailer line.
    Trailer,
    /// The LF of a trailer line.
    TrailerEnd,
    /// The LF of the empty line that ends the body.
    LastEnd,
    Over,
}

impl Body {
    /// Creates the parser for a response's body.
    ///
    /// # Errors
    /// The announced length is not a number.
    pub(super) fn of(status: StatusCode, headers: &HeaderMap) -> io::Result<Self> {
        // The order of the cases is that of RFC 9112 6.3. Only the last transfer coding counts.
        let coding = headers.get_all(header::TRANSFER_ENCODING).iter().next_back();
        let state = if matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED) {
            State::Over
        } else if let Some(coding) = coding {
            let last = coding.as_bytes().rsplit(|byte| *byte == b',').next().unwrap_or_default();
            let is_chunked = last.trim_ascii().eq_ignore_ascii_case(b"chunked");
            if is_chunked { State::SizeStart } else { State::UntilClose }
        } else if let Some(length) = headers.get(header::CONTENT_LENGTH) {
            match length.to_str().ok().and_then(|text| text.parse().ok()) {
                Some(0) => State::Over,
                Some(length) => State::Length(length),
                None => return Err(malformed("invalid content length")),
            }
        } else {
            State::UntilClose
        };
        Ok(Self { state, framing_bytes: 0 })
    }

    /// Takes bytes from the start of `input`, and returns the next data among them; `None` when
    /// `input` is used up or the body is over.
    ///
    /// # Errors
    /// The chunks are malformed.
    pub(super) fn next_data<'a>(&mut self, input: &mut &'a [u8]) -> io::Result<Option<&'a [u8]>> {
        while let Some((&byte, rest)) = input.split_first() {
            match self.state {
                State::Over => break,
                State::UntilClose => return Ok(Some(std::mem::take(input))),
                State::Length(left) => {
                    let (data, left) = take_up_to(input, left);
                    self.state = if left == 0 { State::Over } else { State::Length(left) };
                    return Ok(Some(data));
                }
                State::Data(left) => {
                    let (data, left) = take_up_to(input, left);
                    self.state = if left == 0 { State::DataReturn } else { State::Data(left) };
                    self.framing_bytes = 0;
                    return Ok(Some(data));
                }
                _ => {
                    self.parse_framing(byte)?;
                    *input = rest;
                }
            }
        }
        Ok(None)
    }

    pub(super) fn is_over(&self) -> bool {
        self.state == State::Over
    }

    /// Notes the end of the connection.
    ///
    /// # Errors
    /// The body is not complete.
    pub(super) fn close(&mut self) -> io::Result<()> {
        if !matches!(self.state, State::UntilClose | State::Over) {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "unexpected EOF"));
        }
        self.state = State::Over;
        Ok(())
    }

    /// Advances the state by a byte that is not data.
    fn parse_framing(&mut self, byte: u8) -> io::Result<()> {
        // The grammar allows extensions and trailers of any length.
        self.framing_bytes += 1;
        if self.framing_bytes > FRAMING_BYTES_MAX {
            return Err(malformed("invalid chunk"));
        }

        self.state = self.after(byte).ok_or_else(|| malformed("invalid chunk"))?;
        Ok(())
    }

    /// Returns the state after a byte that is not data; `None` if it is not allowed there.
    fn after(&self, byte: u8) -> Option<State> {
        let digit = char::from(byte).to_digit(16).map(u64::from);
        Some(match (self.state, byte, digit) {
            (State::SizeStart, _, Some(digit)) => State::Size(digit),
            (State::Size(size), _, Some(digit)) => State::Size(size.checked_mul(16)? + digit),
            (State::Size(size) | State::Extension(size), b'\r', _) => State::SizeEnd(size),
            (State::Size(size), b';' | b' ' | b'\t', _) => State::Extension(size),
            (State::Extension(size), _, _) if byte != b'\n' => State::Extension(size),
            (State::SizeEnd(0) | State::TrailerEnd, b'\n', _) => State::TrailerStart,
            (State::SizeEnd(size), b'\n', _) => State::Data(size),
            (State::DataReturn, b'\r', _) => State::DataEnd,
            (State::DataEnd, b'\n', _) => State::SizeStart,
            (State::TrailerStart, b'\r', _) => State::LastEnd,
            (State::Trailer, b'\r', _) => State::TrailerEnd,
            (State::TrailerStart | State::Trailer, _, _) => State::Trailer,
            (State::LastEnd, b'\n', _) => State::Over,
            _ => return None,
        })
    }
}

/// Takes up to `wanted` bytes from the start of `input`. Also returns how many are still missing.
fn take_up_to<'a>(input: &mut &'a [u8], wanted: u64) -> (&'a [u8], u64) {
    let count = usize::try_from(wanted).unwrap_or(usize::MAX).min(input.len());
    let (data, rest) = input.split_at(count);
    *input = rest;
    (data, wanted - count as u64)
}

pub(super) fn malformed(text: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    const CHUNKED: Option<(&str, &str)> = Some(("transfer-encoding", "chunked"));

    /// Returns the data of a body that arrives in parts of `part` bytes, and is then closed.
    fn read(
        header: Option<(&'static str, &'static str)>,
        wire: &str,
        part: usize,
    ) -> Option<String> {
        let mut headers = HeaderMap::new();
        if let Some((name, value)) = header {
            headers.insert(name, HeaderValue::from_static(value));
        }
        let mut body = Body::of(StatusCode::OK, &headers).ok()?;
        let mut all = Vec::new();
        for mut input in wire.as_bytes().chunks(part) {
            while let Some(data) = body.next_data(&mut input).ok()? {
                all.extend_from_slice(data);
            }
        }
        body.close().ok()?;
        String::from_utf8(all).ok()
    }

    #[test]
    fn bodies_are_decoded_for_any_split_of_the_input() {
        let endless = format!("1;{}\r\na\r\n0\r\n\r\n", "x".repeat(FRAMING_BYTES_MAX));
        for (header, wire, expected) in [
            (CHUNKED, "0\r\n\r\n", Some("")),
            (CHUNKED, "3\r\nabc\r\nA\r\n0123456789\r\n0\r\n\r\nmore", Some("abc0123456789")),
            (CHUNKED, "001 ;a=\"b\"\r\nx\r\n0;c\r\nA: b\r\nC: d\r\n\r\n", Some("x")),
            (Some(("transfer-encoding", "x, Chunked")), "2\r\n\r\n\r\n0\r\n\r\n", Some("\r\n")),
            (Some(("content-length", "3")), "abcdef", Some("abc")),
            (Some(("content-length", "0")), "abc", Some("")),
            (None, "3\r\nabc", Some("3\r\nabc")),
            (Some(("content-length", "4")), "abc", None),
            (Some(("content-length", "x")), "abc", None),
            (CHUNKED, "3\r\nabc\r\n", None),
            (CHUNKED, "0\r\n", None),
            (CHUNKED, "\r\n\r\n", None),
            (CHUNKED, "x\r\n0\r\n\r\n", None),
            (CHUNKED, "1\na\r\n0\r\n\r\n", None),
            (CHUNKED, "1;\n\r\na\r\n0\r\n\r\n", None),
            (CHUNKED, "1\r\nab\r\n0\r\n\r\n", None),
            (CHUNKED, "10000000000000000\r\n\r\n", None),
            (CHUNKED, &endless, None),
        ] {
            for part in [1, 2, 3, 7, 100_000] {
                assert_eq!(read(header, wire, part).as_deref(), expected, "{wire:?} by {part}");
            }
        }
    }
}
