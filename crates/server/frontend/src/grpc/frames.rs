//! Checks the gRPC messages of a request while they arrive. The compression flag and the announced
//! length are checked before a message is buffered. Compressed messages are decompressed within the
//! same size limit.
//!
//! Owns:       the bytes of an incomplete compressed message.
//! Never:      buffers more than the receive limit for one message, compressed or not.
//! Invariants: the output is a sequence of complete, uncompressed messages, or ends in the error
//!             that grpc-go would send. In a unary call only the first message is read.
//! Source:     grpc-go 1.82 `rpc_util.go`; messages in `types::grpc_text`.

use std::io::Read;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use api::{Error, PREFIX_BYTES, Shape};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use flate2::read::GzDecoder;
use futures_util::Stream;
use http_body::Body;
use types::error::GrpcCode::{Internal, ResourceExhausted, Unknown};
use types::{EtcdError, grpc_text, limits};

use super::preamble::Encoding;
use super::stats::CallStats;
use crate::upload::Upload;

/// Deflate cannot shrink data by more than this factor.
const COMPRESSION_RATIO_MAX: usize = 1032;

/// The messages in a request body.
pub(crate) struct Frames<B> {
    body: B,
    check: Check,
    /// Bytes that have passed the check. They never end within a prefix.
    checked: Bytes,
    /// The beginning of a message that spans several chunks.
    partial: BytesMut,
    /// The number of bytes of the message in `partial` that are still to come.
    missing: usize,
    upload: Upload,
}

/// Checks one request body.
pub(crate) struct Check {
    /// Maximum size of one message in bytes, before and after decompression.
    limit: usize,
    encoding: Encoding,
    shape: Shape,
    state: State,
    /// The number of complete messages so far.
    messages: u64,
    stats: Arc<CallStats>,
    /// Index of the method in `api::METHODS`.
    method: usize,
    /// An error found in the received data. The error is returned after the messages before it have
    /// been passed on.
    refusal: Option<Error>,
    /// Received bytes that are not checked yet: a new chunk, or the rest of a chunk in which a
    /// compressed message has begun or ended.
    unread: Bytes,
}

enum State {
    /// Between messages or inside the prefix of a message; holds the bytes of the prefix received
    /// so far.
    Prefix(Vec<u8>),
    /// Inside an uncompressed message, which is passed on unchanged; holds the number of bytes
    /// still to come.
    Plain(usize),
    /// Inside a compressed message; holds the number of bytes still to come and the bytes received
    /// so far.
    Compressed { missing: usize, bytes: Vec<u8> },
    /// After the only message of a call without a request stream.
    Done,
}

impl Check {
    pub(crate) fn new(
        limit: usize,
        encoding: Encoding,
        shape: Shape,
        stats: Arc<CallStats>,
        method: usize,
    ) -> Self {
        Self {
            limit,
            encoding,
            shape,
            state: State::Prefix(Vec::new()),
            messages: 0,
            stats,
            method,
            refusal: None,
            unread: Bytes::new(),
        }
    }

    /// Checks received bytes and returns the bytes that the method may read. An error in a message
    /// is reported only after the messages before it have been passed on.
    fn take(&mut self, mut data: Bytes) -> Result<Bytes, Error> {
        // Usually a chunk consists of complete messages, and can be passed on without a copy.
        let whole = self.pass_whole(&data);
        if whole == data.len() || matches!(self.state, State::Done) {
            data.truncate(whole);
            return Ok(data);
        }

        // A chunk that lies within one uncompressed message needs no copy either.
        if let State::Plain(missing) = &mut self.state
            && data.len() <= *missing
        {
            *missing -= data.len();
            if *missing == 0 {
                self.ended(0);
            }
            return Ok(data);
        }

        // Any other chunk is rewritten step by step, with its messages decompressed.
        let mut out = BytesMut::from(&data[..whole]);
        let mut rest = &data[whole..];
        while !rest.is_empty() && !matches!(self.state, State::Done) {
            let was_compressed = self.is_in_compressed_message();
            match self.step(rest, &mut out) {
                Ok(unread) => rest = unread,
                Err(refusal) if out.is_empty() => return Err(refusal),
                Err(refusal) => {
                    self.refusal = Some(refusal);
                    break;
                }
            }

            // A small chunk can expand to many large messages. So stop where a compressed message
            // begins or ends. The caller can then reserve memory for the message, and pass the
            // message on before the next one is decompressed.
            if was_compressed != self.is_in_compressed_message() {
                self.unread = data.slice_ref(rest);
                break;
            }
        }
        Ok(out.freeze())
    }

    fn is_in_compressed_message(&self) -> bool {
        matches!(self.state, State::Compressed { .. })
    }

    /// Returns how many bytes at the start of `data` are complete uncompressed messages, which need
    /// not be copied.
    fn pass_whole(&mut self, data: &[u8]) -> usize {
        // A prefix is the compression flag, here 0, and four bytes of length. A message that is too
        // large is left to `step`, which reports the error.
        let mut at = 0;
        while let State::Prefix(prefix) = &self.state
            && prefix.is_empty()
            && let [0, a, b, c, d, rest @ ..] = &data[at..]
            && let Ok(length) = self.length([*a, *b, *c, *d])
            && length <= rest.len()
        {
            at += PREFIX_BYTES + length;
            self.ended(length);
        }
        at
    }

    /// Consumes `data` up to the end of the current prefix or message, and returns the rest.
    fn step<'a>(&mut self, data: &'a [u8], out: &mut BytesMut) -> Result<&'a [u8], Error> {
        match &mut self.state {
            State::Prefix(prefix) => {
                let (head, rest) = data.split_at(data.len().min(PREFIX_BYTES - prefix.len()));
                prefix.extend_from_slice(head);
                if let Ok(prefix) = <[u8; PREFIX_BYTES]>::try_from(prefix.as_slice()) {
                    self.begin(prefix, out)?;
                }
                Ok(rest)
            }
            State::Plain(missing) => {
                let (head, rest) = data.split_at(data.len().min(*missing));
                *missing -= head.len();
                out.extend_from_slice(head);
                if *missing == 0 {
                    self.ended(0);
                }
                Ok(rest)
            }
            State::Compressed { missing, bytes } => {
                let (head, rest) = data.split_at(data.len().min(*missing));
                *missing -= head.len();
                bytes.extend_from_slice(head);
                if *missing == 0 {
                    let compressed = std::mem::take(bytes);
                    self.decompress(&compressed, out)?;
                }
                Ok(rest)
            }
            State::Done => Ok(&[]),
        }
    }

    /// Checks the complete prefix of a message and prepares for the message itself.
    fn begin(&mut self, prefix: [u8; PREFIX_BYTES], out: &mut BytesMut) -> Result<(), Error> {
        let [flag, length @ ..] = prefix;
        let length = self.length(length)?;

        // An empty message must end here, because no further byte may come to drive `step`.
        match (flag, self.encoding) {
            (0, _) => {
                out.extend_from_slice(&prefix);
                self.stats.received_bytes(length);
                self.state = State::Plain(length);
                if length == 0 {
                    self.ended(0);
                }
            }
            (1, Encoding::Gzip) => {
                self.state = State::Compressed { missing: length, bytes: Vec::new() };
                if length == 0 {
                    self.decompress(&[], out)?;
                }
            }
            (1, Encoding::None) => {
                return Err(Error::new(Internal, grpc_text::COMPRESSED_WITHOUT_ENCODING));
            }
            (flag, _) => return Err(Error::new(Internal, grpc_text::bad_payload_format(flag))),
        }
        Ok(())
    }

    /// Decodes the length in a prefix, and checks it against the limit.
    fn length(&self, bytes: [u8; 4]) -> Result<usize, Error> {
        let length = u32::from_be_bytes(bytes) as usize;
        if length > self.limit {
            return Err(Error::new(ResourceExhausted, grpc_text::too_large(length, self.limit)));
        }
        Ok(length)
    }

    /// Appends a complete compressed message to `out`, as if it had been sent uncompressed.
    fn decompress(&mut self, compressed: &[u8], out: &mut BytesMut) -> Result<(), Error> {
        // Reading one byte more than allowed shows that the decompressed message is too large.
        let read_max_bytes = self.limit as u64 + 1;
        let mut message = Vec::new();
        let read = GzDecoder::new(compressed).take(read_max_bytes).read_to_end(&mut message);
        read.map_err(|error| Error::new(Internal, grpc_text::bad_compression(error)))?;
        if message.len() > self.limit {
            let text = grpc_text::too_large_decompressed(self.limit);
            return Err(Error::new(ResourceExhausted, text));
        }

        out.put_u8(0);
        out.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
        out.extend_from_slice(&message);
        self.ended(message.len());
        Ok(())
    }

    /// Handles the end of a message. `uncounted_bytes` is the message's length, or 0 if the metrics
    /// already include that length.
    fn ended(&mut self, uncounted_bytes: usize) {
        self.messages += 1;
        self.stats.received_bytes(uncounted_bytes);
        self.stats.received(self.method);

        self.state = if self.expects_one() { State::Done } else { State::Prefix(Vec::new()) };
    }

    /// Whether the request consists of a single message, as in all calls without a request stream.
    fn expects_one(&self) -> bool {
        self.shape != Shape::BidiStream
    }

    /// Checks whether the request body may end here. If a message is truncated, grpc-go returns one
    /// code in a unary call and another in a stream.
    fn end(&self) -> Result<(), Error> {
        match &self.state {
            State::Prefix(prefix) if prefix.is_empty() => {
                if self.expects_one() && self.messages == 0 {
                    return Err(Error::new(Unknown, grpc_text::NO_MESSAGE));
                }
                Ok(())
            }
            State::Prefix(_) | State::Plain(_) | State::Compressed { .. } => match self.shape {
                Shape::Unary => Err(Error::new(Unknown, grpc_text::CUT_MESSAGE)),
                Shape::ServerStream | Shape::BidiStream => {
                    Err(Error::new(Internal, grpc_text::CUT_MESSAGE))
                }
            },
            State::Done => Ok(()),
        }
    }
}

impl<B> Frames<B> {
    pub(crate) fn new(body: B, check: Check) -> Self {
        let upload = if check.expects_one() { Upload::default() } else { Upload::of_stream() };
        Self { body, check, checked: Bytes::new(), partial: BytesMut::new(), missing: 0, upload }
    }

    /// Takes the next message out of the checked bytes, if it is complete. A message that has
    /// arrived in one chunk is not copied.
    fn next_message(&mut self) -> Option<Bytes> {
        // Between messages, a prefix comes next. `checked` never holds only part of a prefix.
        if self.missing == 0 {
            let &[_, length @ ..] = self.checked.first_chunk::<PREFIX_BYTES>()?;
            self.checked.advance(PREFIX_BYTES);
            self.missing = u32::from_be_bytes(length) as usize;
        }

        let part = self.checked.split_to(self.missing.min(self.checked.len()));
        self.missing -= part.len();
        if self.missing == 0 && self.partial.is_empty() {
            return Some(part);
        }

        // A client could announce a large message and never send it. So the buffer for the whole
        // message is allocated only once memory has been reserved for the message.
        if self.upload.is_reserved() {
            self.partial.reserve(part.len() + self.missing);
        }
        self.partial.extend_from_slice(&part);

        if self.missing > 0 {
            return None;
        }
        Some(std::mem::take(&mut self.partial).freeze())
    }

    /// Returns the size to reserve memory for, before more of the current message is checked. It is
    /// 0 between messages.
    fn expected_bytes(&self) -> usize {
        let State::Compressed { missing, bytes } = &self.check.state else {
            return self.partial.len() + self.missing;
        };

        // The size after decompression is not announced. But a small request must not queue behind
        // large ones, so a short message is decompressed on trial once all of it has arrived.
        let compressed_bytes = missing + bytes.len();
        if compressed_bytes <= limits::REQUEST_SMALL_BYTES {
            let rest = self.check.unread.get(..*missing);
            if !rest.is_some_and(|rest| is_large(Read::chain(&bytes[..], rest))) {
                return 0;
            }
        }
        compressed_bytes.saturating_mul(COMPRESSION_RATIO_MAX).min(self.check.limit)
    }
}

/// Whether a compressed message expands beyond the size of a small request. A message that is found
/// corrupt before that point is small.
fn is_large(compressed: impl Read) -> bool {
    let small_bytes = limits::REQUEST_SMALL_BYTES as u64;
    let mut start = GzDecoder::new(compressed).take(small_bytes + 1);
    std::io::copy(&mut start, &mut std::io::sink()).is_ok_and(|bytes| bytes > small_bytes)
}

impl<B: Body<Data = Bytes> + Unpin> Stream for Frames<B> {
    type Item = Result<Bytes, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let refusal = loop {
            // The messages before an error are passed on first.
            if let Some(message) = self.next_message() {
                return Poll::Ready(Some(Ok(self.upload.finish(message))));
            }
            if let Some(refusal) = self.check.refusal.take() {
                break refusal;
            }

            // Read no more of a large message until there is memory for all of it.
            let expected_bytes = self.expected_bytes();
            if expected_bytes > 0 {
                let reserved = ready!(self.upload.poll_reserve(expected_bytes, context));
                if let Err(error) = reserved {
                    break error.into();
                }
            }

            // A new chunk may complete a compressed message that turns out to be large. So the loop
            // starts again, and reserves memory for that message before it is decompressed.
            if self.check.unread.is_empty() {
                let data = match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                    Some(Ok(frame)) => frame.into_data().unwrap_or_default(),
                    // A reset stream or a lost connection does not count as an invalid message.
                    Some(Err(_)) => return Poll::Ready(Some(Err(EtcdError::Canceled.into()))),
                    None => match self.check.end() {
                        Ok(()) => return Poll::Ready(None),
                        Err(refusal) => break refusal,
                    },
                };
                self.upload.received(data.len());
                self.check.unread = data;
                continue;
            }

            let data = std::mem::take(&mut self.check.unread);
            match self.check.take(data) {
                Ok(checked) => self.checked = checked,
                Err(refusal) => break refusal,
            }
        };

        self.check.stats.broken(self.check.method);
        Poll::Ready(Some(Err(refusal)))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn check(limit: usize, encoding: Encoding, shape: Shape) -> Check {
        Check::new(limit, encoding, shape, Arc::new(CallStats::new(false)), 0)
    }

    /// Passes the chunks of a request body through `check`. Returns the bytes that the method would
    /// get, or the code and text of the error.
    fn feed(mut check: Check, chunks: &[&[u8]]) -> Result<Vec<u8>, (i32, String)> {
        let mut out = Vec::new();
        let mut run = || {
            for chunk in chunks {
                let mut data = Bytes::copy_from_slice(chunk);
                while !data.is_empty() {
                    out.extend_from_slice(&check.take(data)?);
                    data = std::mem::take(&mut check.unread);
                }
            }
            check.refusal.take().map_or_else(|| check.end(), Err)
        };
        let result: Result<(), Error> = run();
        match result {
            Ok(()) => Ok(out),
            Err(error) => Err((error.code as i32, error.to_string())),
        }
    }

    fn gzip(message: &[u8]) -> Vec<u8> {
        let mut writer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        writer.write_all(message).unwrap();
        let packed = writer.finish().unwrap();
        let mut framed = vec![1];
        framed.extend_from_slice(&u32::try_from(packed.len()).unwrap().to_be_bytes());
        framed.extend_from_slice(&packed);
        framed
    }

    #[test]
    fn the_message_size_limit_is_enforced_across_chunk_boundaries() {
        let stream = || check(3, Encoding::None, Shape::BidiStream);
        let two = [0, 0, 0, 0, 3, 1, 2, 3, 0, 0, 0, 0, 1, 9];
        assert_eq!(feed(stream(), &[&two]), Ok(two.to_vec()));
        for at in 1..two.len() {
            assert_eq!(feed(stream(), &[&two[..at], &two[at..]]), Ok(two.to_vec()), "{at}");
        }
        let text = "grpc: received message larger than max (4 vs. 3)".to_owned();
        assert_eq!(feed(stream(), &[&[0, 0, 0], &[0, 4]]), Err((8, text)));
        let text = "grpc: received message larger than max (4294967295 vs. 3)".to_owned();
        assert_eq!(feed(stream(), &[&[0, 255, 255, 255, 255]]), Err((8, text)));
    }

    #[test]
    fn valid_messages_before_an_invalid_message_are_still_delivered() {
        let good = [0, 0, 0, 0, 3, 1, 2, 3];
        for bad in [&[0, 0, 0, 0, 4][..], &[9, 0, 0, 0, 0], &[1, 0, 0, 0, 1, 7]] {
            let mut check = check(3, Encoding::None, Shape::BidiStream);
            let all = [&good[..], &good, bad].concat();
            assert_eq!(check.take(all.into()).unwrap(), good.repeat(2), "{bad:?}");
            assert!(check.refusal.is_some());
            assert!(check.take(bad.to_vec().into()).is_err(), "{bad:?} alone");
        }
    }

    #[test]
    fn a_unary_call_needs_one_complete_message_and_ignores_extra_data() {
        let unary = || check(3, Encoding::None, Shape::Unary);
        let message = [0, 0, 0, 0, 1, 7];
        assert_eq!(feed(unary(), &[&message]), Ok(message.to_vec()));
        assert_eq!(feed(unary(), &[&message, &[0, 0, 0]]), Ok(message.to_vec()));
        assert_eq!(feed(unary(), &[&[&message[..], &message].concat()]), Ok(message.to_vec()));
        assert_eq!(feed(unary(), &[&[0, 0, 0, 0, 0]]), Ok(vec![0; 5]));
        assert_eq!(feed(unary(), &[]), Err((2, "EOF".to_owned())));
        assert_eq!(feed(unary(), &[&message[..3]]), Err((2, "unexpected EOF".to_owned())));
        assert_eq!(feed(unary(), &[&message[..5]]), Err((2, "unexpected EOF".to_owned())));
        assert_eq!(feed(check(3, Encoding::None, Shape::BidiStream), &[]), Ok(vec![]));
    }

    #[test]
    fn a_truncated_stream_message_fails_with_code_internal() {
        let message = [0, 0, 0, 0, 1, 7];
        for shape in [Shape::ServerStream, Shape::BidiStream] {
            for length in 1..message.len() {
                let cut = feed(check(3, Encoding::None, shape), &[&message[..length]]);
                assert_eq!(cut, Err((13, "unexpected EOF".to_owned())), "{length}");
            }
        }
        let after_one = [&message[..], &message[..3]].concat();
        let stream = check(3, Encoding::None, Shape::BidiStream);
        assert_eq!(feed(stream, &[&after_one]), Err((13, "unexpected EOF".to_owned())));
        let none = feed(check(3, Encoding::None, Shape::ServerStream), &[]);
        assert_eq!(none, Err((2, "EOF".to_owned())));
    }

    #[test]
    fn an_unexpected_or_unknown_compression_flag_is_refused() {
        let text = "grpc: compressed flag set with identity or empty encoding".to_owned();
        let packed = gzip(b"abc");
        assert_eq!(feed(check(99, Encoding::None, Shape::Unary), &[&packed]), Err((13, text)));
        let text = "grpc: received unexpected payload format 2".to_owned();
        assert_eq!(
            feed(check(3, Encoding::Gzip, Shape::Unary), &[&[2, 0, 0, 0, 1, 1]]),
            Err((13, text))
        );
    }

    #[tokio::test]
    async fn the_compressed_messages_of_one_chunk_are_decompressed_one_at_a_time() {
        use futures_util::TryStreamExt as _;

        let message = vec![0; 1 << 16];
        let body = http_body_util::Full::new(Bytes::from(gzip(&message).repeat(8)));
        let mut frames = Frames::new(body, check(1 << 16, Encoding::Gzip, Shape::BidiStream));
        for _ in 0..8 {
            assert_eq!(frames.try_next().await.unwrap().unwrap(), message);
            assert_eq!(frames.checked.len(), 0, "later messages are held decompressed");
        }
        assert!(frames.try_next().await.unwrap().is_none());
    }

    #[test]
    fn only_a_message_that_is_large_after_decompression_waits_for_memory() {
        let small = limits::REQUEST_SMALL_BYTES;
        for (bytes, is_large) in [(100, false), (small, false), (small + 1, true), (1 << 20, true)]
        {
            let mut frames = Frames::new((), check(2 << 20, Encoding::Gzip, Shape::Unary));
            frames.check.take(gzip(&vec![0; bytes]).into()).unwrap();
            let expected_bytes = frames.expected_bytes();
            assert_eq!(expected_bytes > small, is_large, "{bytes}");
            assert!(expected_bytes >= bytes || !is_large, "{bytes}");
        }
    }

    #[test]
    fn gzip_messages_are_decompressed_unless_oversized_or_corrupt() {
        let unary = |limit| check(limit, Encoding::Gzip, Shape::Unary);
        let packed = gzip(b"abc");
        let plain = b"\0\0\0\0\x03abc".to_vec();
        for at in 1..packed.len() {
            assert_eq!(feed(unary(99), &[&packed[..at], &packed[at..]]), Ok(plain.clone()));
        }
        assert_eq!(feed(unary(99), &[&plain]), Ok(plain));
        let bomb = gzip(&vec![0; 1 << 20]);
        let text = "grpc: received message after decompression larger than max 65536".to_owned();
        assert_eq!(feed(unary(1 << 16), &[&bomb]), Err((8, text)));
        for bad in [&[1, 0, 0, 0, 3, 1, 2, 3][..], &[1, 0, 0, 0, 0]] {
            let (code, text) = feed(unary(99), &[bad]).unwrap_err();
            assert_eq!(code, 13);
            assert!(text.starts_with("grpc: failed to decompress the message: "), "{text}");
        }
        let mut cut = packed;
        cut.truncate(cut.len() - 4);
        cut[4] -= 4;
        assert_eq!(feed(unary(99), &[&cut]).unwrap_err().0, 13);
    }
}
