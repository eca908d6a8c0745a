//! Splits a stream of text into JSON objects, looking at each byte once.

use api::Error;
use bytes::{Buf as _, Bytes, BytesMut};
use futures_util::TryStreamExt as _;
use types::{grpc_text, limits};

use super::exchange::Texts;
use super::{invalid, json};
use crate::upload::Upload;

/// Maximum nesting of objects and lists, which is enough for 30 levels of transactions.
const DEPTH_MAX: usize = 100;
/// Go's gateway treats this as an empty request, and some clients send it.
const NULL: &[u8] = b"null";

/// Reads the JSON objects of a request body.
pub(crate) struct Splitter {
    /// `None` after the end.
    chunks: Option<Texts>,
    /// The rest of the last chunk.
    unread: Bytes,
    /// Maximum size of one object in bytes.
    limit: usize,
    /// The size for which a large object reserves memory: `limit`, or the length of a shorter body.
    expected: usize,
    /// The caller must finish it after each object.
    pub(super) upload: Upload,
}

/// The position within one object.
#[derive(Default)]
struct Scan {
    depth: usize,
    in_string: bool,
    is_escaped: bool,
    /// How many letters of [`NULL`] have been seen outside of any object.
    null_bytes: usize,
}

impl Splitter {
    /// Creates a splitter for objects of at most `limit` bytes.
    pub(crate) fn new(chunks: Texts, limit: usize) -> Self {
        Self {
            chunks: Some(chunks),
            unread: Bytes::new(),
            limit,
            expected: limit,
            upload: Upload::of_stream(),
        }
    }

    /// Reserves no more memory than a body of this length needs.
    pub(super) fn with_length(self, length: Option<u64>) -> Self {
        let length = length.and_then(|length| length.try_into().ok());
        Self { expected: self.limit.min(length.unwrap_or(usize::MAX)), ..self }
    }

    /// Returns the text of the next object. Its syntax is checked only as far as needed to find
    /// its end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let mut scan = Scan::default();
        let mut text = BytesMut::new();

        while self.fill().await? {
            // White space between objects does not count towards the limit.
            if text.is_empty() {
                self.unread.advance(self.unread.len() - self.unread.trim_ascii_start().len());
            }

            let end = scan.find_end(&self.unread)?;
            text.extend_from_slice(&self.unread.split_to(end.unwrap_or(self.unread.len())));
            if text.len() > self.limit {
                return Err(json::too_large(text.len(), self.limit));
            }
            if end.is_some() {
                return Ok(Some(text.freeze()));
            }

            // JSON announces no length, so a large object reserves memory for the worst case.
            if text.len() > limits::REQUEST_SMALL_BYTES {
                self.upload.reserve(self.expected).await?;
            }
        }

        // The body has ended, which is an error unless it has ended between objects.
        match text.trim_ascii() {
            [] => Ok(None),
            [b'{', ..] => Err(invalid(grpc_text::CUT_MESSAGE.to_owned())),
            _ => Err(invalid("the request is not a JSON object".to_owned())),
        }
    }

    /// Reads up to the end of the body, so that a request whose body is truncated has no effect.
    pub(super) async fn skip_rest(&mut self) -> Result<(), Error> {
        let mut skipped = 0;
        while self.fill().await? {
            skipped += std::mem::take(&mut self.unread).len();
            if skipped > self.limit {
                return Err(json::too_large(skipped, self.limit));
            }
        }
        Ok(())
    }

    /// Waits for unread bytes; returns `false` at the end of the body.
    async fn fill(&mut self) -> Result<bool, Error> {
        while self.unread.is_empty()
            && let Some(chunks) = &mut self.chunks
        {
            match chunks.try_next().await? {
                Some(chunk) => {
                    self.upload.received(chunk.len());
                    self.unread = chunk;
                }
                None => self.chunks = None,
            }
        }
        Ok(!self.unread.is_empty())
    }
}

impl Scan {
    /// Returns how many of these bytes belong to the object, if it ends within them.
    fn find_end(&mut self, bytes: &[u8]) -> Result<Option<usize>, Error> {
        for (at, byte) in bytes.iter().enumerate() {
            match byte {
                // `null` in place of an object has no closing brace, so count its letters.
                _ if self.depth == 0 && !self.in_string && *byte == NULL[self.null_bytes] => {
                    self.null_bytes += 1;
                    if self.null_bytes == NULL.len() {
                        return Ok(Some(at + 1));
                    }
                }

                // Brackets within a string do not count, and an escaped quote does not end it.
                _ if self.is_escaped => self.is_escaped = false,
                b'"' => self.in_string = !self.in_string,
                _ if self.in_string => self.is_escaped = *byte == b'\\',

                b'{' | b'[' if self.depth == DEPTH_MAX => {
                    return Err(invalid(format!(
                        "the request is nested more than {DEPTH_MAX} levels deep"
                    )));
                }
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' if self.depth <= 1 => return Ok(Some(at + 1)),
                b'}' | b']' => self.depth -= 1,
                _ => {}
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{StreamExt as _, stream};

    use super::*;

    #[tokio::test]
    async fn a_body_is_split_into_json_objects_at_any_chunk_size() {
        let objects = [r#"{"a":"}\"\\"}"#, "{}", r#"{"b":[{"c":"["}]}"#];
        let body = format!(" {}\r\n{}{} \n", objects[0], objects[1], objects[2]);
        for size in 1..=body.len() {
            let chunks: Vec<_> = body.as_bytes().chunks(size).map(Bytes::copy_from_slice).collect();
            let mut splitter =
                Splitter::new(stream::iter(chunks).map(Ok).boxed(), objects[2].len());
            for object in objects {
                assert_eq!(splitter.next().await, Ok(Some(object.into())), "{size}");
            }
            assert_eq!(splitter.next().await, Ok(None));
        }
    }
}
