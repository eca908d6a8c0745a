//! Finds the frames in one direction of an HTTP/2 connection, whose bytes arrive in chunks.
//!
//! Source:     RFC 9113 4.1 and 6.

/// Length of the header of a frame.
pub(crate) const HEAD_BYTES: usize = 9;

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
pub(crate) const RST_STREAM: u8 = 3;
pub(crate) const SETTINGS: u8 = 4;
pub(crate) const PING: u8 = 6;
pub(crate) const GOAWAY: u8 = 7;

/// The position in a stream of frames.
#[derive(Debug, Default)]
pub(crate) struct Frames {
    head: [u8; HEAD_BYTES],
    /// Number of bytes received of the current frame header.
    head_filled: usize,
    /// Number of bytes still to come of the current frame's payload.
    payload_left: usize,
}

/// The header of a frame.
pub(crate) struct Head<'a> {
    pub(crate) kind: u8,
    pub(crate) flags: u8,
    pub(crate) stream: u32,
    /// The rest of the chunk in which the header ends.
    following: &'a [u8],
}

impl Head<'_> {
    /// The error code of a frame that ends a stream or the connection, if it is in the same chunk.
    pub(crate) fn error_code(&self) -> Option<u32> {
        let code = match self.kind {
            RST_STREAM => self.following,
            // The ID of the last stream comes first.
            GOAWAY => self.following.get(4..)?,
            _ => return None,
        };
        code.first_chunk().copied().map(u32::from_be_bytes)
    }
}

impl Frames {
    /// Calls `seen` for each frame header that ends in `bytes`.
    pub(crate) fn push(&mut self, mut bytes: &[u8], mut seen: impl FnMut(Head<'_>)) {
        while !bytes.is_empty() {
            // Skip the payload of the current frame.
            if self.payload_left > 0 {
                let count = self.payload_left.min(bytes.len());
                self.payload_left -= count;
                bytes = &bytes[count..];
                continue;
            }

            // Collect the next header, which may be spread over several chunks.
            let count = (HEAD_BYTES - self.head_filled).min(bytes.len());
            self.head[self.head_filled..self.head_filled + count].copy_from_slice(&bytes[..count]);
            self.head_filled += count;
            bytes = &bytes[count..];

            if self.head_filled == HEAD_BYTES {
                let [high, middle, low, kind, flags, stream @ ..] = self.head;
                self.payload_left = u32::from_be_bytes([0, high, middle, low]) as usize;
                self.head_filled = 0;

                // The highest bit of the stream ID is reserved.
                let stream = u32::from_be_bytes(stream) & 0x7fff_ffff;
                seen(Head { kind, flags, stream, following: bytes });
            }
        }
    }

    /// Whether the last frame is complete.
    pub(crate) fn is_between(&self) -> bool {
        self.head_filled == 0 && self.payload_left == 0
    }
}
