//! The request for a stream and the reading of its response, directly on the connection.
//!
//! Owns:       the connection and its read buffer.
//! Invariants: the buffer grows only while reads fill it, up to [`limits::STREAM_READ_BYTES_MAX`].

use std::future::poll_fn;
use std::io;
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, ReadBuf};

use super::body::{Body, malformed};
use crate::dial::BoxedIo;
use crate::limits;

/// Limits for a response head: its size in bytes, and its number of headers.
const HEAD_BYTES_MAX: usize = 64 * 1024;
const HEADERS_MAX: usize = 100;

/// The head of a response.
pub(super) struct Head {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
}

/// A response whose body is being read.
pub(super) struct Response {
    io: BoxedIo,
    body: Body,
    buffer: Vec<u8>,
    /// The bytes of `buffer` that were received but not parsed yet.
    unread: Range<usize>,
}

impl Response {
    /// Sends a request and reads the head of its response. The caller limits the time.
    pub(super) async fn to(request: &[u8], mut io: BoxedIo) -> io::Result<(Head, Self)> {
        io.write_all(request).await?;
        io.flush().await?;

        let mut buffer = Vec::new();
        let mut start = 0;
        loop {
            match parse_head(&buffer[start..])? {
                // A response with status 1xx precedes the real one.
                Some((head, length)) if head.status.is_informational() => start += length,
                Some((head, length)) => {
                    let body = Body::of(head.status, &head.headers)?;

                    // The bytes after the head are the beginning of the body.
                    let unread = start + length..buffer.len();
                    buffer.resize(buffer.len().max(limits::STREAM_BUFFER_KEPT_BYTES), 0);
                    return Ok((head, Self { io, body, buffer, unread }));
                }
                None if buffer.len() >= HEAD_BYTES_MAX => {
                    return Err(malformed("response headers are too large"));
                }
                None => {
                    buffer.reserve(1024);
                    if io.read_buf(&mut buffer).await? == 0 {
                        let text = "connection closed before message completed";
                        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, text));
                    }
                }
            }
        }
    }

    /// Returns the next data of the body; `None` at its clean end. Reads from the connection at
    /// most once, so the data is empty if that read has brought only framing.
    pub(super) fn poll_data(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Option<&[u8]>>> {
        if self.body.is_over() {
            return Poll::Ready(Ok(None));
        }
        if self.unread.is_empty() {
            ready!(self.poll_fill(cx))?;
        }

        let mut input = &self.buffer[self.unread.clone()];
        let data = self.body.next_data(&mut input)?;
        self.unread.start = self.unread.end - input.len();
        Poll::Ready(Ok(Some(data.unwrap_or_default())))
    }

    /// Returns the whole body; `None` if it is longer than `limit` bytes or incomplete.
    pub(super) async fn read_up_to(mut self, limit: usize) -> Option<Vec<u8>> {
        let mut all = Vec::new();
        poll_fn(|cx| {
            while all.len() <= limit {
                match ready!(self.poll_data(cx)) {
                    Ok(Some(data)) => all.extend_from_slice(data),
                    Ok(None) => return Poll::Ready(Some(std::mem::take(&mut all))),
                    Err(_broken) => break,
                }
            }
            Poll::Ready(None)
        })
        .await
    }

    /// Frees the part of the buffer that only heavy traffic needs.
    pub(super) fn shrink(&mut self) {
        self.buffer.truncate(self.unread.end.max(limits::STREAM_BUFFER_KEPT_BYTES));
        self.buffer.shrink_to_fit();
    }

    /// Reads from the connection into the buffer, which must have no unread bytes.
    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The last read has filled the buffer, so a larger buffer will save system calls.
        if self.unread.end == self.buffer.len() {
            self.buffer.resize((2 * self.buffer.len()).min(limits::STREAM_READ_BYTES_MAX), 0);
        }

        self.unread = 0..0;
        let mut read = ReadBuf::new(&mut self.buffer);
        ready!(Pin::new(&mut self.io).poll_read(cx, &mut read))?;
        self.unread.end = read.filled().len();

        // An empty read means that the peer has closed the connection.
        if self.unread.is_empty() {
            return Poll::Ready(self.body.close());
        }
        Poll::Ready(Ok(()))
    }
}

/// Returns the head at the start of `bytes` and its length; `None` if it is not complete yet.
fn parse_head(bytes: &[u8]) -> io::Result<Option<(Head, usize)>> {
    let invalid = || malformed("invalid HTTP response");
    let mut fields = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = httparse::Response::new(&mut fields);
    let httparse::Status::Complete(length) = parsed.parse(bytes).map_err(|_| invalid())? else {
        return Ok(None);
    };

    let status =
        parsed.code.and_then(|code| StatusCode::from_u16(code).ok()).ok_or_else(invalid)?;
    let mut headers = HeaderMap::new();
    for field in parsed.headers {
        let name = HeaderName::from_bytes(field.name.as_bytes()).map_err(|_| invalid())?;
        headers.append(name, HeaderValue::from_bytes(field.value).map_err(|_| invalid())?);
    }
    Ok(Some((Head { status, headers }, length)))
}
