//! Finds where the requests of an HTTP/1 connection begin and end.
//!
//! Owns:       the position in the stream.
//! Never:      parses headers: hyper reports how long each body is.
//! Invariants: the end of a request head is found where hyper finds it, at the first empty line.
//!             Bytes after a head are not passed on before hyper has reported the length of the
//!             body.
//! Source:     RFC 9112 2 and 6; `httparse`.

use memchr::memchr;

use super::chunks::Chunks;
use crate::request_hook::BodySize;
use crate::target;

/// First byte of a TLS connection; no HTTP request begins with it.
const TLS_HANDSHAKE: u8 = 0x16;
/// More than the length of any HTTP method.
const METHOD_MAX_BYTES: usize = 64;
/// Maximum length of a request line whose target is corrected. A longer line is passed on
/// unchanged, because hyper refuses targets of 65,535 bytes or more.
const LINE_MAX_BYTES: usize = 68 * 1024;

/// What to do with the next bytes that the client has sent.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Pass this many bytes on to hyper unchanged.
    Pass(usize),
    /// Discard this many bytes.
    Skip(usize),
    /// Discard this many bytes, and pass the bytes in the second field on to hyper instead.
    Replace(usize, Vec<u8>),
    /// Wait for more bytes from the client.
    More,
    /// Stop: the bytes cannot be a request, and the client would not understand a reply.
    End,
}

/// The start of the next request is unknown: hyper continues to read without having reported the
/// size of the last body, or that body is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the start of the next request is unknown")]
pub(crate) struct UnknownStartError;

/// What the next byte of a connection belongs to.
#[derive(Debug, Default)]
pub(crate) enum Requests {
    /// The start of a request line.
    #[default]
    Line,
    /// The headers of a request; the field tells what has arrived of the current line.
    Headers(LineSoFar),
    /// What follows a complete request head. It may be a body; hyper has not reported its length
    /// yet.
    Head,
    /// A request body of known length; this many bytes of it are still to come.
    Sized(u64),
    Chunked(Chunks),
    /// Data that hyper will refuse, so it is passed on without checks.
    Refused,
}

/// What has arrived of the current line of a request head. An empty line ends the head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineSoFar {
    Empty,
    Return,
    Text,
}

impl LineSoFar {
    fn followed_by(self, bytes: &[u8]) -> Self {
        match (self, bytes) {
            (_, []) => self,
            (Self::Empty, b"\r") => Self::Return,
            _ => Self::Text,
        }
    }
}

impl Requests {
    /// Decides what to do with the next bytes. `body` returns the body size that hyper has reported
    /// since the end of the last request head, if any.
    pub(crate) fn next(
        &mut self,
        bytes: &[u8],
        body: impl FnOnce() -> Option<BodySize>,
    ) -> Result<Step, UnknownStartError> {
        // hyper reads past a head only after it has parsed that head, so the size is known by now.
        if let Self::Head = self {
            *self = match body().ok_or(UnknownStartError)? {
                BodySize::Bytes(0) => Self::Line,
                BodySize::Bytes(size) => Self::Sized(size),
                BodySize::Chunked => Self::Chunked(Chunks::default()),
            };
        }

        if bytes.is_empty() {
            return Ok(Step::More);
        }
        match self {
            Self::Line => Ok(self.parse_line(bytes)),
            Self::Headers(_) => Ok(Step::Pass(self.parse_headers(bytes))),
            Self::Sized(left) => {
                let step = usize::try_from(*left).unwrap_or(usize::MAX).min(bytes.len());
                self.took(step);
                Ok(Step::Pass(step))
            }
            Self::Chunked(chunks) => {
                let step = chunks.follow(bytes).map_err(|_malformed| UnknownStartError)?;
                if chunks.is_over() {
                    *self = Self::Line;
                }
                Ok(Step::Pass(step))
            }
            Self::Head | Self::Refused => Ok(Step::Pass(bytes.len())),
        }
    }

    /// The number of bytes still to come of a body of known length. They need no checks, so they
    /// may be read directly into hyper's buffer.
    pub(crate) fn body_left(&self) -> Option<u64> {
        if let Self::Sized(left) = self { Some(*left) } else { None }
    }

    /// Records that hyper has received this many bytes of a request body.
    pub(crate) fn took(&mut self, bytes: usize) {
        if let Self::Sized(left) = self {
            *left = left.saturating_sub(bytes as u64);
            if *left == 0 {
                *self = Self::Line;
            }
        }
    }

    /// Whether the client has sent only a part of a request head. `held` has the received bytes
    /// that have not been passed on to hyper.
    pub(crate) fn is_within_head(&self, held: &[u8]) -> bool {
        match self {
            Self::Line => !held.is_empty(),
            Self::Headers(_) | Self::Refused => true,
            Self::Head | Self::Sized(_) | Self::Chunked(_) => false,
        }
    }

    /// Whether no request is in progress. `held` has the received bytes that have not been passed
    /// on to hyper.
    pub(crate) fn is_between(&self, held: &[u8]) -> bool {
        matches!(self, Self::Line) && held.is_empty()
    }

    /// Handles the bytes at the start of a request. There must be at least one.
    fn parse_line(&mut self, bytes: &[u8]) -> Step {
        // hyper also skips empty lines before a request.
        let empty = bytes.iter().take_while(|byte| matches!(byte, b'\r' | b'\n')).count();
        if empty > 0 {
            return Step::Skip(empty);
        }
        if bytes[0] == TLS_HANDSHAKE {
            return Step::End;
        }

        // The target can be corrected only once the line is complete.
        let Some(feed) = memchr(b'\n', bytes) else { return self.parse_partial_line(bytes) };
        let (line, following) = bytes.split_at(feed + 1);

        *self = Self::Headers(LineSoFar::Empty);
        match rewrite(line) {
            Some(rewritten) => Step::Replace(line.len(), rewritten),
            None => Step::Pass(line.len() + self.parse_headers(following)),
        }
    }

    /// Handles a request line of which only the beginning has arrived.
    fn parse_partial_line(&mut self, bytes: &[u8]) -> Step {
        let method = &bytes[..bytes.len().min(METHOD_MAX_BYTES)];
        match method.iter().position(|byte| !byte.is_ascii_graphic()) {
            None if bytes.len() < METHOD_MAX_BYTES => Step::More,
            // No HTTP method is this long. hyper would accept the line, but its target would not
            // have been checked.
            None => Step::End,
            Some(end @ 1..) if method[end] == b' ' && bytes.len() < LINE_MAX_BYTES => Step::More,
            // The method is invalid, or the line is too long. Let hyper send the error response.
            Some(_) => {
                *self = Self::Refused;
                Step::Pass(bytes.len())
            }
        }
    }

    /// Returns how many of these bytes belong to the request head.
    fn parse_headers(&mut self, bytes: &[u8]) -> usize {
        let Self::Headers(line) = self else { return 0 };

        let mut start = 0;
        while let Some(length) = memchr(b'\n', &bytes[start..]) {
            let is_empty = line.followed_by(&bytes[start..start + length]) != LineSoFar::Text;
            start += length + 1;
            if is_empty {
                *self = Self::Head;
                return start;
            }
            *line = LineSoFar::Empty;
        }

        // The last line continues in the next read.
        *line = line.followed_by(&bytes[start..]);
        bytes.len()
    }
}

/// Returns the request line with a corrected target, or `None` if hyper accepts the target as it
/// is.
fn rewrite(line: &[u8]) -> Option<Vec<u8>> {
    // The target lies between the first two spaces. Most targets have only plain bytes.
    let start = line.iter().position(|byte| *byte == b' ')? + 1;
    let first_not_plain = line[start..].iter().find(|byte| !target::is_plain(**byte))?;
    if *first_not_plain == b' ' {
        return None;
    }

    let length = memchr(b' ', &line[start..])?;
    let escaped = target::escape(&line[start..start + length])?;
    Some([&line[..start], &escaped, &line[start + length..]].concat())
}

#[cfg(test)]
mod tests;
