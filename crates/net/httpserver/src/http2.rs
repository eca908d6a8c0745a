//! The reading side of an HTTP/2 connection. It rewrites request headers that h2 would refuse or
//! misread, and drops empty data frames, because h2 accepts only a hundred of them per connection.
//!
//! Owns:       the received part of an incomplete frame, if the frame contains request headers.
//! Never:      keeps HPACK state. A changed value keeps its length, so that the tables of both ends
//!             stay the same size. Therefore a path or an authority is recognised only if its name
//!             is written out or has its index in the static table, as all encoders write it, and
//!             if it is complete in its frame; h2 refuses longer ones.
//! Invariants: all other frames are passed on unchanged.
//! Source:     RFC 9113 4 and 6.2, RFC 7541; docs/decisions/0041-http2-without-hyper.md.

mod hpack;

use std::io;
use std::mem::MaybeUninit;
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf};

use self::hpack::{AUTHORITY, Literal, PATH, next_literal};
use crate::request_hook::{PLACEHOLDER, RequestHook};
use crate::{authority, target};

/// Length of the connection preface.
const PREFACE_BYTES: usize = 24;
/// Length of a frame header.
const FRAME_HEAD: usize = 9;
/// The largest payload that a client may send under the default settings.
const FRAME_MAX_BYTES: usize = 16 * 1024;
const TYPE_HEADERS: u8 = 1;
/// The first bytes of an empty DATA frame without flags.
const EMPTY_DATA: [u8; 5] = [0; 5];
const FLAG_PADDED: u8 = 0x8;
const FLAG_PRIORITY: u8 = 0x20;
/// Length of the priority in a HEADERS frame: a stream ID and a weight.
const PRIORITY_BYTES: usize = 5;
/// A dummy header that takes as much room in HPACK's table as an empty `:authority`.
const NO_AUTHORITY: &[u8] = b"\x40\x0ano-address\x00";
/// Number of pseudo-headers besides `:authority`: method, scheme and path.
const OTHER_PSEUDO_HEADERS: usize = 3;
/// Bytes per read while a frame is incomplete.
const READ_BYTES: usize = 4096;

/// Reads from a client and passes the checked bytes to h2.
#[derive(Debug)]
pub(crate) struct Http2Input {
    /// Bytes received from the client. Those from index `start` on have not been passed to h2 yet.
    held: Vec<u8>,
    start: usize,
    /// Number of bytes in `held`, counted from index `start`, that h2 may get.
    approved: usize,
    /// Bytes still to come of the connection preface, or of a frame that need not be checked.
    unchecked_left: usize,
    request_hook: RequestHook,
}

/// Why h2 may not get the next frame as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Halt {
    /// Only a part of the frame has arrived.
    More,
    /// The frame contains request headers that must be rewritten.
    Rewrite,
    /// The frame is an empty DATA frame, which must be dropped.
    Skip,
}

impl Http2Input {
    /// Continues reading a connection; `first` has the bytes that have already been read from it.
    pub(crate) fn new(first: Vec<u8>, request_hook: RequestHook) -> Self {
        Self { held: first, start: 0, approved: 0, unchecked_left: PREFACE_BYTES, request_hook }
    }

    /// Gives h2 the next bytes of the connection, with the request headers rewritten where
    /// necessary.
    ///
    /// # Errors
    /// Fails if reading from the stream fails, or if rewritten request headers are too long for a
    /// frame.
    pub(crate) fn poll_read<S: AsyncRead + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            if self.approved > 0 {
                let count = self.approved.min(buf.remaining());
                buf.put_slice(&self.held[self.start..self.start + count]);
                self.start += count;
                self.approved -= count;
                return Poll::Ready(Ok(()));
            }

            // Usually nothing is held and nothing must change. To save a copy, read directly into
            // h2's buffer, and take back only the bytes that h2 may not get yet.
            if self.start == self.held.len() {
                self.held.clear();
                self.start = 0;
                let before = buf.filled().len();
                ready!(Pin::new(&mut *stream).poll_read(context, buf))?;

                let read = &buf.filled()[before..];
                let is_end = read.is_empty();
                let (approved, _) = scan(&mut self.unchecked_left, read);
                self.held.extend_from_slice(&read[approved..]);
                buf.set_filled(before + approved);

                // h2 would take a read without bytes for the end of the stream.
                if approved > 0 || is_end {
                    return Poll::Ready(Ok(()));
                }
            }

            match scan(&mut self.unchecked_left, &self.held[self.start..]) {
                (0, Halt::More) => {
                    let read = ready!(self.poll_more(stream, context))?;
                    if read == 0 {
                        return Poll::Ready(Ok(()));
                    }
                }
                (0, Halt::Rewrite) => self.rewrite()?,
                (0, Halt::Skip) => self.start += FRAME_HEAD,
                (approved, _) => self.approved = approved,
            }
        }
    }

    /// Appends one read of `stream` to `held`. Returns its size, which is 0 at the end of the
    /// stream.
    fn poll_more<S: AsyncRead + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let mut bytes = [MaybeUninit::uninit(); READ_BYTES];
        let mut read = ReadBuf::uninit(&mut bytes);
        ready!(Pin::new(stream).poll_read(context, &mut read))?;

        self.held.drain(..self.start);
        self.start = 0;
        self.held.extend_from_slice(read.filled());
        Poll::Ready(Ok(read.filled().len()))
    }

    /// Rewrites the request headers in the first frame of the buffer, so that h2 may get the frame.
    fn rewrite(&mut self) -> io::Result<()> {
        let frame = &self.held[self.start..];
        let frame = &frame[..FRAME_HEAD + payload_length(frame)];
        let block = block_range(frame).unwrap_or(FRAME_HEAD..FRAME_HEAD);

        // Copy the frame, with a replacement for each field that h2 would misread.
        let mut rewritten = frame[..block.start].to_vec();
        let mut copied = block.start;
        let fields = &frame[..block.end];
        let mut at = block.start;
        while let Some(literal) = next_literal(fields, &mut at) {
            if let Some(value) = misread_value(&literal, fields) {
                rewritten.extend_from_slice(&frame[copied..literal.field_start]);
                let before = &frame[block.start..literal.field_start];
                let name = &frame[literal.field_start..literal.name_end];
                rewritten.extend(self.replacement(&literal, before, name, &value));
                copied = literal.value.end;
            }
        }
        rewritten.extend_from_slice(&frame[copied..]);

        // The client's value may be Huffman-coded. The replacement is not, so the frame can grow.
        let length = rewritten.len() - FRAME_HEAD;
        if length > FRAME_MAX_BYTES {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "request headers are too large",
            ));
        }
        rewritten[..3].copy_from_slice(&u32::try_from(length).unwrap_or(0).to_be_bytes()[1..]);

        // The new frame must not be scanned again, or its placeholder would be replaced too.
        self.approved = rewritten.len();
        let end = self.start + frame.len();
        self.held.splice(self.start..end, rewritten);
        Ok(())
    }

    /// Returns the field that h2 gets in place of one whose `value` it would misread. `before` has
    /// the earlier fields of the block, and `name` the bytes of the field up to its value.
    fn replacement(&self, literal: &Literal, before: &[u8], name: &[u8], value: &[u8]) -> Vec<u8> {
        let value = if PATH.contains(&literal.name) {
            self.request_hook.placeholder(value)
        } else if value.is_empty()
            && literal.is_indexed
            && hpack::count_fields(before) >= OTHER_PSEUDO_HEADERS
        {
            // h2 rejects an empty authority. grpc-go sends it last, where a plain header is
            // allowed.
            return NO_AUTHORITY.to_vec();
        } else {
            // Any other authority is overwritten, and an empty one must grow to one byte. At worst,
            // h2 then evicts its oldest table entry early and closes the connection; it never
            // decodes the wrong header.
            vec![authority::FILLER; value.len().max(1)]
        };
        [name, &hpack::plain_string(&value)].concat()
    }
}

/// Returns how many of `bytes` h2 may get unchanged, and why it may not get the next frame.
/// `unchecked_left` is the number of bytes still to come of an earlier frame.
fn scan(unchecked_left: &mut usize, bytes: &[u8]) -> (usize, Halt) {
    let mut at = 0;
    loop {
        let step = (*unchecked_left).min(bytes.len() - at);
        *unchecked_left -= step;
        at += step;

        let frame = &bytes[at..];
        if frame.len() < FRAME_HEAD {
            return (at, Halt::More);
        }
        if frame.starts_with(&EMPTY_DATA) {
            return (at, Halt::Skip);
        }

        // A frame needs no check if it has no request headers, or if h2 refuses its length.
        let length = payload_length(frame);
        if frame[3] != TYPE_HEADERS || length > FRAME_MAX_BYTES {
            *unchecked_left = FRAME_HEAD + length;
            continue;
        }

        // A rewrite can change the length at the start of the frame, so wait for the whole frame.
        if frame.len() < FRAME_HEAD + length {
            return (at, Halt::More);
        }
        if needs_rewrite(&frame[..FRAME_HEAD + length]) {
            return (at, Halt::Rewrite);
        }
        at += FRAME_HEAD + length;
    }
}

fn payload_length(frame: &[u8]) -> usize {
    usize::from(frame[0]) << 16 | usize::from(frame[1]) << 8 | usize::from(frame[2])
}

/// The position of the HPACK header block in a complete HEADERS frame, without the frame's padding
/// and priority.
fn block_range(frame: &[u8]) -> Option<Range<usize>> {
    let flags = frame[4];
    let mut start = FRAME_HEAD;
    let mut end = frame.len();

    // The first byte of a padded payload has the length of the padding at its end.
    if flags & FLAG_PADDED != 0 {
        let padding = usize::from(*frame.get(start)?);
        end = end.checked_sub(padding)?;
        start += 1;
    }
    if flags & FLAG_PRIORITY != 0 {
        start += PRIORITY_BYTES;
    }
    (start <= end).then_some(start..end)
}

/// Whether h2 would misread a field of this complete HEADERS frame. A malformed frame is left for
/// h2 to refuse.
fn needs_rewrite(frame: &[u8]) -> bool {
    let Some(block) = block_range(frame) else { return false };
    let fields = &frame[..block.end];

    let mut at = block.start;
    while let Some(literal) = next_literal(fields, &mut at) {
        if misread_value(&literal, fields).is_some() {
            return true;
        }
    }
    false
}

/// Returns the decoded value if it must be rewritten: a path that h2 would misread, or an authority
/// that names no host.
fn misread_value(literal: &Literal, block: &[u8]) -> Option<Vec<u8>> {
    let is_path = PATH.contains(&literal.name);
    if !is_path && literal.name != AUTHORITY {
        return None;
    }

    // The bits of most Huffman-coded paths show that decoding them is unnecessary.
    let encoded = &block[literal.value.clone()];
    if is_path && literal.is_coded && !hpack::may_need_escape(encoded) {
        return None;
    }
    let value = if literal.is_coded { hpack::decode(encoded)? } else { encoded.to_vec() };

    // A client may send a path that looks like a placeholder. Without a rewrite, the server would
    // replace that path with another request's target.
    let is_misread = if is_path {
        target::is_misread(&value) || value.starts_with(PLACEHOLDER)
    } else {
        authority::needs_filler(&value)
    };
    is_misread.then_some(value)
}

#[cfg(test)]
mod tests;
